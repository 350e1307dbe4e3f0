//! Takes the files that were changed on the hosts into the folder.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::{Result, ensure};
use ollin_init::source::logins::secrets;
use ollin_init::source::{FileChanges, Files, SourceFolder, Standing, must_be_equal, sha256};
use ollin_schema::{CommandRefused, RefusalCode};
use ollin_text::comma_separated;

use crate::fleet::Fleet;
use crate::observed::{HostName, Installation, Observed};
use crate::record::{differing, is_keystore, with_hashed_keys};

/// The files that a fetch takes.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum FetchScope {
    WithoutKeys,
    WithKeys,
}

/// Changes `folder` and the records in `observed`, both in memory. Returns the hosts whose records must be stored.
pub(crate) async fn fetch(
    folder: &mut SourceFolder,
    fleet: &Fleet,
    observed: &mut Observed,
    scope: FetchScope,
) -> Result<Vec<HostName>> {
    let faults = Vec::from_iter(observed.unreachable.values().cloned()).join("; ");
    ensure!(!observed.replicas.is_empty(), "no replica's host can be reached: {faults}");
    let runs = BTreeSet::from_iter(observed.hosts().map(|(_, host)| host.record.run.clone()).filter(|run| !run.is_empty()));
    // The records of a newer folder vouch for files that this one has never had.
    let is_stale = folder.history.runs.is_empty() || !runs.is_subset(&folder.history.runs);
    let is_in_use = |id: &u64| folder.description().hosts[id].standing != Standing::Removed;
    let hosts = observed.replicas.iter_mut().filter(|(id, replica)| is_in_use(id) && replica.host.has_replica());
    let mut hosts = BTreeMap::from_iter(hosts.map(|(id, replica)| (*id, &mut replica.host)));
    let mut paths = folder.known_paths()?;
    paths.extend(hosts.values().flat_map(|host| host.files.keys().chain(host.record.files.keys())).cloned());
    // An edit at a host that has missed a run may rest on a file with a revoked secret, so all hosts' versions are compared then.
    let is_disputed = |path: &&String| {
        let is_edited = hosts.values().any(|host| must_be_equal(path, &host.files) && !host.record.knows(&host.files, path));
        is_edited && BTreeSet::from_iter(hosts.values().map(|host| host.record.files.get(*path))).len() > 1
    };
    let disputed = BTreeSet::from_iter(paths.iter().filter(is_disputed));
    let mut changes = BTreeMap::new();
    let mut conflicts = BTreeSet::new();
    for (id, host) in &mut hosts {
        let changed = paths.iter().filter(|path| is_stale || disputed.contains(path) || !host.record.knows(&host.files, path));
        let (keys, mut taken): (Vec<_>, Vec<_>) = changed.partition(|path| is_keystore(path));
        let mut files = host.files.clone();
        if scope == FetchScope::WithKeys {
            files.extend(fleet.read_keystores(&HostName::Replica(*id)).await?);
            taken.extend(keys);
        } else if is_stale {
            // A record without any accepted version makes each difference in these keys count as an edit on the host.
            host.record.files.extend(keys.into_iter().map(|path| (path.clone(), BTreeSet::new())));
        }
        if !is_stale {
            let own = with_hashed_keys(&folder.replica_files(*id)?);
            conflicts.extend(changed_on_both_sides(&own, host).filter(|path| taken.contains(&path)));
        }
        changes.insert(*id, FileChanges::from_iter(taken.iter().map(|path| ((*path).clone(), files.get(*path).cloned()))));
        taken.iter().for_each(|path| host.record.expect(&host.files, path));
    }
    require_agreement(&changes, &hosts)?;
    if !conflicts.is_empty() {
        let message = format!(
            "a fetch would undo this folder's own changes of {}: repeat the hosts' changes here, and apply with `--overwrite`",
            comma_separated(&conflicts)
        );
        return Err(CommandRefused::new(RefusalCode::EditedOnHost, message).into());
    }
    folder.absorb(&changes)?;
    folder.history.runs.extend(runs);
    let mut names = Vec::from_iter(hosts.into_keys().map(HostName::Replica));
    for (name, node) in &mut observed.nodes {
        const SETTINGS: &str = "companion/companion.env";
        let Installation { files, record, .. } = &mut node.host;
        if is_stale {
            record.files.values_mut().for_each(BTreeSet::clear);
        }
        if files.contains_key(SETTINGS) && !record.knows(files, SETTINGS) {
            folder.absorb_companion(name, files)?;
            record.expect(files, SETTINGS);
            names.push(HostName::Node(name.clone()));
        }
    }
    Ok(names)
}

/// Returns the paths that the folder, whose files are `own`, and the host have changed in different ways since the last run.
fn changed_on_both_sides(own: &Files, Installation { files, record, .. }: &Installation) -> impl Iterator<Item = String> {
    // Without an accepted version, it is unknown which side has changed the file.
    let is_recorded = |path: &String| !record.run.is_empty() && !record.files.get(path).is_some_and(BTreeSet::is_empty);
    // A fetch keeps the newer cluster.json.
    let paths = differing(own, files).into_iter().filter(is_recorded).filter(|path| path != "cluster/cluster.json");
    paths.filter(|path| !record.knows(own, path) && !record.knows(files, path))
}

/// Refuses to choose between two versions of a file that all hosts must share.
fn require_agreement(
    changes: &BTreeMap<u64, FileChanges>,
    hosts: &BTreeMap<u64, &mut Installation>,
) -> Result<(), CommandRefused> {
    let shared = changes.iter().flat_map(|(id, own)| own.keys().filter(|path| must_be_equal(path, &hosts[id].files)));
    for path in BTreeSet::from_iter(shared) {
        let versions = BTreeMap::from_iter(changes.iter().filter_map(|(id, own)| Some((id, own.get(path)?))));
        if BTreeSet::from_iter(versions.values()).len() > 1 {
            let described =
                Vec::from_iter(versions.iter().map(|(id, file)| format!("replica {id} has {}", describe(path, file.as_ref()))));
            let message =
                format!("the hosts disagree on {path} ({}): give them the same file, and try again", described.join("; "));
            return Err(CommandRefused::new(RefusalCode::HostsDisagree, message));
        }
    }
    Ok(())
}

/// Describes one version of a file without its secrets.
fn describe(path: &str, contents: Option<&Vec<u8>>) -> String {
    let Some(contents) = contents else { return "no such file".to_owned() };
    let logins = secrets(&Files::from([(path.to_owned(), contents.clone())]));
    let names = logins.iter().filter(|(_, secret)| !secret.is_empty()).map(|(login, _)| login);
    let details =
        if logins.is_empty() { format!("{} bytes", contents.len()) } else { format!("the logins {}", comma_separated(names)) };
    format!("SHA-256 {:.8} with {details}", sha256(contents))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_conflicts_only_if_the_folder_and_the_host_have_changed_it_differently() {
        const PATH: &str = "cluster/secrets";
        let version = |text: &str| Files::from_iter((!text.is_empty()).then(|| (PATH.to_owned(), text.into())));
        let conflicts = |[applied, in_folder, on_host]: [&str; 3]| {
            let mut host = Installation { files: version(on_host), ..Installation::default() };
            host.record.run = "run".to_owned();
            host.record.expect(&version(applied), PATH);
            changed_on_both_sides(&version(in_folder), &host).count() == 1
        };
        assert_eq!([["a", "b", "c"], ["a", "", "c"], ["a", "b", ""], ["", "b", "c"]].map(conflicts), [true; 4]);
        assert_eq!([["a", "a", "c"], ["a", "b", "a"], ["a", "b", "b"], ["", "", "c"]].map(conflicts), [false; 4]);
    }
}
