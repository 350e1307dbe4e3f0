//! The steps that remain after `ollin cluster extend` for an operator who manages the hosts by hand.

use anyhow::Result;
use ollin_config::SettingNature;
use ollin_drop_in::CompanionConfig;

use crate::arguments::{ClusterUse, Host};
use crate::runtime::Runtime;
use crate::settings::belongs_to_one_host;
use crate::source::SourceFolder;

pub(super) fn for_new_node(folder: &SourceFolder, name: &str) -> Vec<String> {
    vec![
        format!(
            "Append the line in {name}/companion/secret to {}/secrets on every host. No restart is needed.",
            remote_folder(folder)
        ),
        format!("If the replicas have OLLIN_PORTS_LOGIN_KEYS_FILE, give {name} its keys in that file."),
        format!("Copy the files in {name} to the node's host, and run `start-companion` there."),
        "Start the node with the settings in node.env, and with publishers that no other node uses. Keep any lower fee ceiling \
         that it has."
            .to_owned(),
    ]
}

pub(super) fn for_new_host(folder: &SourceFolder, id: u64, replaced: Option<u64>) -> Result<Vec<String>> {
    let host = folder.address(id)?;
    let command = match replaced {
        Some(old) => format!("`ollin cluster replace {old} {id} --cluster-file cluster.json`. Then stop replica {old}"),
        None => format!("`ollin cluster add {id} --cluster-file cluster.json` and `ollin cluster promote {id}`"),
    };
    let install = if folder.description().runtime == Runtime::Systemd { "Install Ollin on the new host. " } else { "" };
    let mut steps = vec![
        format!(
            "host-{id} lacks what you have changed only on the hosts. Replace its keys and its files of secrets, login keys and \
             schemas with those of a running host, or a revoked secret or a removed key works again. Carry changed settings over too."
        ),
        format!("{install}Run ./start-host-{id}, which copies the folder to {} and starts the replica.", host.name),
        format!("Copy certificates/cluster.json to a host that stays. There, run {command}."),
        distribute_cluster_file(folder),
    ];
    steps.extend(update_clients(folder, replaced.map(|old| folder.address(old)).transpose()?.as_ref(), &host));
    steps.extend(replaced.map(|old| format!("Move host-{old} out of this folder, so that later commands do not use it.")));
    Ok(steps)
}

pub(super) fn for_moved_host(folder: &SourceFolder, id: u64, old: &Host) -> Result<Vec<String>> {
    let host = folder.address(id)?;
    let mut steps = vec![
        distribute_cluster_file(folder),
        format!(
            "On the host of replica {id}, also overwrite the two files ports-*.pem with those in host-{id}/cluster. Keep their owner."
        ),
    ];
    if host.port != old.port && folder.description().runtime == Runtime::Compose {
        steps.push(format!("Set OLLIN_CLUSTER_PORT={} in that host's .env.", host.port));
    }
    steps.push(format!("Restart replica {id} with its own data. It must be reachable at {host}."));
    steps.push(format!("While all other voters are running, run `ollin cluster move {id} {host}` on another host."));
    steps.extend(update_clients(folder, Some(old), &host));
    Ok(steps)
}

/// Returns a warning for each setting of a moved host that may hold its old address.
pub(super) fn old_address_warnings(folder: &SourceFolder, id: u64) -> Result<Vec<String>> {
    let mut settings = folder.host_variables(id)?;
    settings.extend(folder.applied_variables(&format!("host-{id}/.env")).unwrap_or_default());
    settings.retain(|name, value| {
        let is_address =
            matches!(SettingNature::of(name, value), Some(SettingNature::ListenAddress | SettingNature::PublishedAddress));
        is_address && belongs_to_one_host(name, value)
    });
    Ok(settings
        .iter()
        .map(|(name, value)| format!("{name} is {value} on that host: correct it if that address changes"))
        .collect())
}

/// Returns the step that updates `cluster.json`, through which a replica that has lost its data finds the others.
fn distribute_cluster_file(folder: &SourceFolder) -> String {
    format!("Overwrite {}/cluster.json on every host with certificates/cluster.json.", remote_folder(folder))
}

/// Returns the steps that tell the companions and Prometheus of a new address.
fn update_clients(folder: &SourceFolder, old: Option<&Host>, new: &Host) -> Vec<String> {
    const LIST: &str = CompanionConfig::HOSTS_FILE_NAME;
    let files = Vec::from_iter(folder.description().nodes.keys().map(|node| format!("{node}/companion/{LIST}")));
    if old.is_some_and(|old| old.name == new.name) {
        return Vec::new();
    }
    let mut steps = Vec::new();
    if !files.is_empty() {
        steps.push(format!("Put each companion's new list beside its file `secret`: {}.", files.join(", ")));
    } else if folder.description().usage == ClusterUse::Signing {
        let in_place_of = old.map(|old| format!(", in place of {}", old.name)).unwrap_or_default();
        steps.push(format!("Add {} to each companion's file `{LIST}`{in_place_of}.", new.name));
    }
    steps.push(format!("Let Prometheus scrape {}.", new.name));
    steps
}

/// Returns the path of the folder `cluster` on a host that runs.
fn remote_folder(folder: &SourceFolder) -> String {
    match folder.description().runtime {
        Runtime::Compose => format!("~/{}/cluster", folder.description().usage.remote_folder()),
        Runtime::Systemd => Runtime::Systemd.cluster_directory().to_owned(),
    }
}
