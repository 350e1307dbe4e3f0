//! Takes the files that somebody has changed on the hosts into the folder.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::Result;
use ollin_folder::source::logins::secrets;
use ollin_folder::source::{FileChanges, Files, Standing, must_be_equal, sha256};
use ollin_hosts::companion_files::COMPANION_SETTINGS;
use ollin_hosts::list::first_few;
use ollin_hosts::observed::{HostName, Installation, Observed};
use ollin_hosts::record::{differing, digest, is_keystore, with_hashed_keys};
use ollin_schema::{CommandRefused, RefusalCode};
use ollin_text::comma_separated;

use super::{Fetch, FetchScope};

/// The files on the hosts that count as edited.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum EditedFiles {
    /// Those that no run has written.
    Unrecorded,
    /// All, because no record tells how they relate to this folder.
    All,
}

impl Fetch<'_> {
    pub(super) async fn take_replicas_edits(&mut self, observed: &Observed, edited: EditedFiles) -> Result<()> {
        let is_in_use = |id: &u64| match self.folder.description().hosts[id].standing {
            Standing::Joining => !observed.replicas[id].is_retired(&self.folder.history),
            Standing::Member => observed.cluster.as_ref().is_none_or(|cluster| cluster.members.contains_key(id)),
            Standing::Removed => false,
        };
        let hosts = observed.replicas.iter().filter(|(id, replica)| is_in_use(id) && replica.host.has_replica());
        let hosts = BTreeMap::from_iter(hosts.map(|(id, replica)| (*id, &replica.host)));
        let own_paths = self.folder.known_paths()?;
        let mut paths = own_paths.clone();
        paths.extend(hosts.values().flat_map(|host| host.files.keys().chain(host.record.files.keys())).cloned());
        let is_lost_key = |path: &String| {
            is_keystore(path) && !own_paths.contains(path) && hosts.values().all(|host| host.files.contains_key(path))
        };
        let from_all = paths.iter().filter(|path| edited == EditedFiles::All || is_lost_key(path) || is_disputed(path, &hosts));
        let from_all = BTreeSet::from_iter(from_all);
        let mut changes = BTreeMap::new();
        for (id, host) in &hosts {
            let changed = paths.iter().filter(|path| from_all.contains(path) || !host.record.knows(&host.files, path));
            changes.insert(*id, self.read_edits((*id, host), changed.cloned().collect(), edited).await?);
        }
        require_agreement(&changes, &hosts)?;
        self.folder.absorb(&changes)
    }

    /// Returns the files at `paths` that may be taken from one replica's host, and notes them as fetched.
    async fn read_edits(
        &mut self,
        (id, host): (u64, &Installation),
        paths: BTreeSet<String>,
        edited: EditedFiles,
    ) -> Result<FileChanges> {
        let name = HostName::Replica(id);
        let own = with_hashed_keys(&self.folder.replica_files(id)?);
        let takes_keys = self.scope == FetchScope::WithKeys && self.folder.description().keys.is_some();
        let is_deleted = |path: &String| own.contains_key(path) && !host.files.contains_key(path);
        let (taken, left): (BTreeSet<_>, _) =
            paths.into_iter().partition(|path| !is_keystore(path) || (takes_keys && !is_deleted(path)));
        if takes_keys && !left.is_empty() {
            self.findings.warnings.push(format!(
                "{name} lacks {}, and a fetch removes no key: move that out of this folder, or deliver it with --overwrite",
                first_few(&left)
            ));
        }
        if edited == EditedFiles::All {
            // Without any accepted version, each difference in these keys counts as an edit on the host.
            self.notes_on(&name, host).extend(left.into_iter().map(|path| (path, BTreeSet::new())));
        } else {
            // Neither a missing key nor an outdated file is a change of the folder's own.
            let is_own = |path: &String| (own.contains_key(path) || !is_keystore(path)) && !self.is_outdated(path);
            require_no_conflict(
                &changed_on_both_sides(&own, host).filter(|path| taken.contains(path) && is_own(path)).collect(),
            )?;
        }
        self.notes_on(&name, host).extend(taken.iter().map(|path| (path.clone(), [digest(&host.files, path)].into())));
        let mut files = host.files.clone();
        if taken.iter().any(|path| is_keystore(path)) {
            files.extend(self.read_keys(&name, host).await?);
        }
        Ok(taken.into_iter().map(|path| (path.clone(), files.remove(&path))).collect())
    }

    pub(super) fn take_companions_edits(&mut self, observed: &Observed, edited: EditedFiles) -> Result<()> {
        for (name, node) in observed.nodes.iter().filter(|(_, node)| node.host.files.contains_key(COMPANION_SETTINGS)) {
            let Installation { files, record, .. } = &node.host;
            if edited == EditedFiles::All || !record.knows(files, COMPANION_SETTINGS) {
                self.folder.absorb_companion(name, files)?;
                let notes = self.notes_on(&HostName::Node(name.clone()), &node.host);
                notes.insert(COMPANION_SETTINGS.to_owned(), [digest(files, COMPANION_SETTINGS)].into());
            }
        }
        Ok(())
    }

    /// Returns the versions of a host's files that the folder accepts in place of those in the host's record.
    fn notes_on(&mut self, name: &HostName, host: &Installation) -> &mut BTreeMap<String, BTreeSet<Option<String>>> {
        let notes = self.folder.history.fetched.entry(name.to_string()).or_default();
        if notes.run != host.record.run {
            notes.run.clone_from(&host.record.run);
            notes.files.clear();
        }
        &mut notes.files
    }

    /// Checks whether the folder lacks the applied version of the file that the hosts have at `path`.
    fn is_outdated(&self, path: &str) -> bool {
        self.outdated.iter().any(|own| own.rsplit('/').next() == path.rsplit('/').next())
    }
}

/// Checks whether a shared file was edited while a host has missed a run. The edit may then rest on a revoked secret.
fn is_disputed(path: &str, hosts: &BTreeMap<u64, &Installation>) -> bool {
    let is_edited = hosts.values().any(|host| must_be_equal(path, &host.files) && !host.record.knows(&host.files, path));
    is_edited && BTreeSet::from_iter(hosts.values().map(|host| host.record.files.get(path))).len() > 1
}

fn require_no_conflict(paths: &BTreeSet<String>) -> Result<(), CommandRefused> {
    if paths.is_empty() {
        return Ok(());
    }
    let message = format!(
        "a fetch would undo this folder's own changes of {}: repeat the hosts' changes here, and apply with `--overwrite`",
        comma_separated(paths)
    );
    Err(CommandRefused::new(RefusalCode::EditedOnHost, message))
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
fn require_agreement(changes: &BTreeMap<u64, FileChanges>, hosts: &BTreeMap<u64, &Installation>) -> Result<(), CommandRefused> {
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
        assert!(conflicts(["a", "b", "c"]), "edited on both sides");
        assert!(conflicts(["a", "", "c"]), "deleted here, edited there");
        assert!(conflicts(["a", "b", ""]), "edited here, deleted there");
        assert!(conflicts(["", "b", "c"]), "added on both sides");
        assert!(!conflicts(["a", "a", "c"]), "edited there");
        assert!(!conflicts(["a", "b", "a"]), "edited here");
        assert!(!conflicts(["a", "b", "b"]), "edited alike");
        assert!(!conflicts(["", "", "c"]), "added there");
    }
}
