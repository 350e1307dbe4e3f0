//! Writes the folder of a further host, or gives a host's folder a new address.

use std::fs;
use std::net::IpAddr;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, bail};
use ollin_config::SettingNature;
use ollin_consensus::certificates::{self, NewReplica};
use ollin_consensus::{ClusterFile, ReplicaAddress};
use ollin_drop_in::CompanionConfig;
use ollin_protocol::units::ReplicaId;

use super::ExtendReport;
use super::cluster_folder::{ClusterFolder, assignment, entry_names, value_of};
use crate::arguments::{ClusterUse, DEFAULT_CLUSTER_PORT, Host};
use crate::file::name_of_copy;
use crate::folders::{COMPOSE_FILE, EXECUTABLE_MODE, FILE_MODE, OLLIN_SCRIPT, copy_into, start_hosts_script, write_file};
use crate::port_names::{host_names, shared_names};
use crate::runtime::Runtime;

/// The mode of files without secrets, which a service must be able to read after root has copied them.
const PUBLIC_MODE: u32 = 0o644;
const AUTHORITY_FILES: [&str; 2] = ["ca.pem", "ca-key.pem"];

/// A new host's `.env`, derived from another host's.
#[derive(Default)]
struct DerivedSettings {
    lines: Vec<String>,
    /// The variables whose values belong to the other host.
    left_out: Vec<String>,
    warnings: Vec<String>,
}

/// Writes the folder of a new replica, as a copy of the replaced host's folder, or else of the newest one.
pub(super) fn add(folder: &ClusterFolder, host: &Host, replaced: Option<u64>) -> Result<ExtendReport> {
    let old_host = replaced.map(|id| folder.host(id)).transpose()?;
    let model = format!("host-{}", replaced.unwrap_or(folder.host_ids[folder.host_ids.len() - 1]));
    let id = folder.cluster.replicas.iter().map(|replica| replica.id.get()).fold(0, u64::max).saturating_add(1);
    let (name, script, address) = (format!("host-{id}"), format!("start-host-{id}"), unused_address(folder, id, host)?);
    [&name, &script, &format!("certificates/replica-{id}")].iter().try_for_each(|new| folder.require_absent(new))?;

    let authority = stage_authority(folder)?;
    copy_into(&folder.path("certificates/cluster.json"), &authority)?;
    let cluster = certificates::extend(&authority, &[NewReplica::full(ReplicaId::new(id), address)])?;
    let replica = cluster.replica(ReplicaId::new(id)).context("the new replica is not listed")?;
    finish_certificates(folder, replica, &shared_names(&folder.path("certificates"))?)?;

    let mut settings = derive_settings(folder, &model, id, host)?;
    settings.warnings.extend(write_compose_files(folder, &model, &name)?);
    write_file(&folder.staged(&name).join(".env"), FILE_MODE, settings.lines.join("\n") + "\n")?;
    // A copy of a signing log must never reach another replica.
    let private =
        settings.left_out.iter().map(|variable| format!("cluster/{}", name_of_copy(variable))).chain(["data".to_owned()]);
    copy_missing(
        &folder.path(&model),
        &folder.staged(&name),
        &Vec::from_iter(private.map(|file| folder.path(&model).join(file))),
    )?;
    write_file(&folder.staged(&script), EXECUTABLE_MODE, start_hosts_script([(id, host)], folder.usage(), folder.runtime()))?;

    let command = match replaced {
        Some(old) => format!("`ollin cluster replace {old} {id} --cluster-file cluster.json`. Then stop replica {old}"),
        None => format!("`ollin cluster add {id} --cluster-file cluster.json` and `ollin cluster promote {id}`"),
    };
    let install = if folder.runtime() == Runtime::Systemd { "Install Ollin on the new host. " } else { "" };
    let mut steps = vec![
        format!(
            "{name} is made from {model}, which lacks what you have changed only on the hosts. Replace its keys and its files of \
             secrets, login keys and schemas with those of a running host, or a revoked secret or a removed key works again. \
             Carry changed settings over too."
        ),
        format!("{install}Run ./{script}, which copies the folder to {} and starts the replica.", host.name),
        format!("Copy certificates/cluster.json to a host that stays. There, run {command}."),
        distribute_cluster_file(folder, &cluster)?,
    ];
    steps.extend(update_clients(folder, old_host.as_ref(), host)?);
    steps.extend(replaced.map(|old| format!("Move host-{old} out of this folder, so that later commands do not use it.")));
    settings.warnings.extend(folder.outdated_list_warnings()?);
    Ok(ExtendReport { directory: folder.path(name), warnings: settings.warnings, steps })
}

/// Writes a replica's new address into every `cluster.json`, and gives its ports a certificate with the old and the new names.
pub(super) fn change_address(folder: &ClusterFolder, id: u64, host: &Host) -> Result<ExtendReport> {
    let (old_host, address, name) = (folder.host(id)?, unused_address(folder, id, host)?, format!("host-{id}"));
    let certificate = folder.path(format!("certificates/replica-{id}/ports-cert.pem"));
    let names =
        host_names(&certificate).with_context(|| format!("the host names in {} cannot be read", certificate.display()))?;
    let mut cluster = folder.cluster.clone();
    let replica = cluster.replicas.iter_mut().find(|replica| replica.id.get() == id).context("the replica is not listed")?;
    replica.address.clone_from(&address);
    stage_authority(folder)?;
    finish_certificates(folder, replica, &names)?;
    write_cluster_file(folder, "certificates", &cluster)?;

    let mut steps = vec![
        distribute_cluster_file(folder, &cluster)?,
        format!(
            "On the host of replica {id}, also overwrite the two files ports-*.pem with those in {name}/cluster. Keep their owner."
        ),
    ];
    if host.port != old_host.port && folder.runtime() == Runtime::Compose {
        steps.push(format!("Set OLLIN_CLUSTER_PORT={} in that host's .env.", host.port));
    }
    for (variable, value) in folder.read(format!("{name}/.env"))?.lines().filter_map(assignment) {
        let is_address =
            matches!(SettingNature::of(variable, &value), Some(SettingNature::ListenAddress | SettingNature::PublishedAddress));
        if is_address && belongs_to_one_host(variable, &value) {
            steps.push(format!("{variable} is {value} in that host's .env: correct it if that address changes."));
        }
    }
    steps.push(format!("Restart replica {id} with its own data. It must be reachable at {address}."));
    steps.push(format!("While all other voters are running, run `ollin cluster move {id} {address}` on another host."));
    steps.extend(update_clients(folder, Some(&old_host), host)?);
    Ok(ExtendReport { directory: folder.path(name), warnings: folder.outdated_list_warnings()?, steps })
}

/// Gives a new host this release's files for Compose, because older ones drop newer variables. Returns a warning if there is one.
fn write_compose_files(folder: &ClusterFolder, model: &str, name: &str) -> Result<Option<String>> {
    if folder.runtime() == Runtime::Systemd {
        return Ok(None);
    }
    write_file(&folder.staged(name).join("ollin"), EXECUTABLE_MODE, OLLIN_SCRIPT)?;
    write_file(&folder.staged(name).join("docker-compose.yml"), FILE_MODE, COMPOSE_FILE)?;
    let differs = folder.read(format!("{model}/docker-compose.yml"))? != COMPOSE_FILE;
    Ok(differs.then(|| format!("{name} has this release's docker-compose.yml: carry over your own changes from that of {model}")))
}

/// Writes `cluster` into the existing hosts' folders, and returns the step that does so on the hosts. A replica that has lost its
/// data finds the others through that file.
fn distribute_cluster_file(folder: &ClusterFolder, cluster: &ClusterFile) -> Result<String> {
    folder.host_ids.iter().try_for_each(|id| write_cluster_file(folder, &format!("host-{id}/cluster"), cluster))?;
    Ok(format!("Overwrite {}/cluster.json on every host with certificates/cluster.json.", folder.remote_cluster_folder()))
}

fn write_cluster_file(folder: &ClusterFolder, holder: &str, cluster: &ClusterFile) -> Result<()> {
    write_file(&folder.staged(holder).join("cluster.json"), PUBLIC_MODE, serde_json::to_string_pretty(cluster)? + "\n")
}

/// Returns the address of `host`, unless a replica other than `owner` has it.
fn unused_address(folder: &ClusterFolder, owner: u64, host: &Host) -> Result<String> {
    let address = format!("{}:{}", host.name, host.port);
    if let Some(ReplicaAddress { id, .. }) =
        folder.cluster.replicas.iter().find(|replica| replica.address == address && replica.id.get() != owner)
    {
        bail!(
            "replica {id} has the address {address} already: name another host or port. If that replica is still a member, you can \
             instead start it from its backup, and run `ollin cluster heal {id}`"
        );
    }
    Ok(address)
}

/// Copies the authority's files to the staged certificates, and returns that folder.
fn stage_authority(folder: &ClusterFolder) -> Result<PathBuf> {
    let authority = folder.staged("certificates");
    for path in AUTHORITY_FILES.map(|file| folder.path("certificates").join(file)) {
        copy_into(&path, &authority)
            .with_context(|| format!("a new certificate needs {}: restore it from your backup", path.display()))?;
    }
    Ok(authority)
}

/// Makes the certificate for a replica's ports, and copies all its staged certificates into its host's folder.
fn finish_certificates(folder: &ClusterFolder, replica: &ReplicaAddress, names: &[String]) -> Result<()> {
    let (authority, id) = (folder.staged("certificates"), replica.id);
    certificates::for_ports(&authority, replica, names)?;
    AUTHORITY_FILES.iter().try_for_each(|file| fs::remove_file(authority.join(file)))?;
    copy_missing(&authority.join(format!("replica-{id}")), &folder.staged(format!("host-{id}/cluster")), &[])
}

fn derive_settings(folder: &ClusterFolder, model: &str, id: u64, host: &Host) -> Result<DerivedSettings> {
    let all = folder.host_ids.iter().map(|id| folder.read(format!("host-{id}/.env"))).collect::<Result<Vec<_>>>()?;
    let (original, mut derived) = (folder.read(format!("{model}/.env"))?, DerivedSettings::default());

    if host.port != DEFAULT_CLUSTER_PORT && folder.runtime() == Runtime::Compose {
        derived.lines.push(format!("OLLIN_CLUSTER_PORT={}", host.port));
    }
    for line in original.lines() {
        match assignment(line) {
            Some((name @ "OLLIN_REPLICA_ID", _)) => derived.lines.push(format!("{name}={id}")),
            Some(("OLLIN_CLUSTER_PORT", _)) => {}
            Some((name @ "OLLIN_PORTS_LISTEN_ADDRESS", value)) if value.parse().is_ok_and(|ip: IpAddr| ip.is_unspecified()) => {
                derived.lines.push(format!("{name}={}", if host.is_ipv6() { "::" } else { "0.0.0.0" }));
            }
            Some((name, value)) if belongs_to_one_host(name, &value) => {
                // Without this variable, the ports would be open to everybody.
                derived.lines.extend(
                    matches!(name, "OLLIN_LISTEN_ADDRESS" | "OLLIN_ADMIN_LISTEN_ADDRESS").then(|| format!("{name}=127.0.0.1")),
                );
                derived
                    .warnings
                    .push(format!("the value of {name} belongs to {model}, and was not copied: set it in host-{id}/.env"));
                derived.left_out.push(name.to_owned());
            }
            Some((name, _)) if all.iter().any(|other| value_of(other, name) != value_of(&original, name)) => {
                derived.warnings.push(format!("{name} differs between the hosts, and was copied from {model}: check it"));
                derived.lines.push(line.to_owned());
            }
            Some(_) | None => derived.lines.push(line.to_owned()),
        }
    }
    Ok(derived)
}

fn belongs_to_one_host(name: &str, value: &str) -> bool {
    let fits_all_hosts = value.trim_matches(['[', ']']).parse().is_ok_and(|ip: IpAddr| ip.is_unspecified() || ip.is_loopback());
    SettingNature::of(name, value).is_some_and(|nature| match nature {
        SettingNature::Identity | SettingNature::IdentityFile | SettingNature::Membership => true,
        SettingNature::ListenAddress | SettingNature::PublishedAddress => !fits_all_hosts,
        SettingNature::Portable
        | SettingNature::Chain
        | SettingNature::Endpoints
        | SettingNature::InputFile
        | SettingNature::InstalledPath
        | SettingNature::OutputPath => false,
    })
}

/// Copies the files under `from` that `to` lacks, except for those in `skipped`.
fn copy_missing(from: &Path, to: &Path, skipped: &[PathBuf]) -> Result<()> {
    if skipped.iter().any(|path| path == from) || to.is_file() {
        return Ok(());
    }
    let unreadable = || format!("{} cannot be read", from.display());
    let metadata = from.metadata().with_context(unreadable)?;
    if metadata.is_dir() {
        entry_names(from)?.iter().try_for_each(|name| copy_missing(&from.join(name), &to.join(name), skipped))
    } else if metadata.is_file() {
        write_file(to, metadata.permissions().mode() & EXECUTABLE_MODE, fs::read(from).with_context(unreadable)?)
    } else {
        bail!("{} is neither a file nor a folder: move it away", from.display())
    }
}

/// Writes each companion's list of hosts, and returns the steps that tell the companions and Prometheus of the new host.
fn update_clients(folder: &ClusterFolder, old: Option<&Host>, new: &Host) -> Result<Vec<String>> {
    let (mut files, mut steps) = (Vec::new(), Vec::new());
    for node in &folder.nodes {
        let (mut hosts, file) = (folder.companion_hosts(node)?, node.join("companion").join(CompanionConfig::HOSTS_FILE_NAME));
        hosts.retain(|host| *host != new.name && old.is_none_or(|old| *host != old.name));
        hosts.push(new.name.clone());
        write_file(&folder.staged(&file), PUBLIC_MODE, hosts.join("\n") + "\n")?;
        files.push(file.display().to_string());
    }
    if !files.is_empty() {
        steps.push(format!(
            "Put each companion's new list beside its file `secret`: {}. A companion of 0.4.0 or earlier needs \
             the list in OLLIN_REPLICA_HOSTS, and a restart.",
            files.join(", ")
        ));
    } else if folder.usage() == ClusterUse::Signing {
        let in_place_of = old.map(|old| format!(", in place of {}", old.name)).unwrap_or_default();
        steps.push(format!("Add {} to each companion's file `{}`{in_place_of}.", new.name, CompanionConfig::HOSTS_FILE_NAME));
    }
    steps.push(format!("Let Prometheus scrape {}:8080.", new.name));
    Ok(steps)
}
