//! Brings the folder up to date from the hosts. It first copies what a newer copy has applied, and then adds the hosts' edits.
//!
//! A fetch writes to no host, so it never makes another copy of the folder stale.

mod edits;

use std::collections::BTreeSet;

use anyhow::{Result, ensure};
use edits::EditedFiles;
use ollin_folder::source::{AppliedFolder, DESCRIPTION_FILE, Files, SourceFolder, sha256};
use ollin_hosts::fleet::Fleet;
use ollin_hosts::list::first_few;
use ollin_hosts::observed::{HostName, Installation, Observed};
use ollin_hosts::record::{is_keystore, with_hashed_keys};
use ollin_schema::{CommandRefused, RefusalCode};

use crate::plan::{AcceptWord, ApplyFindings, Consent, require_cluster};

const UNDESCRIBED: &str = "this copy is outdated, and no replica that was read has the description of the newest one. Fetch while \
    all hosts can be reached. If 0.6.0 has applied that copy, apply it once with this release. If it is lost, add its hosts, \
    nodes and publishers.txt here, and fetch with `--accept folder-complete`";

/// The state of a fetch from the hosts. It changes the folder only in memory.
pub(crate) struct Fetch<'a> {
    folder: &'a mut SourceFolder,
    fleet: &'a mut Fleet,
    scope: FetchScope,
    /// The files of a newer copy that were not found on the hosts.
    outdated: BTreeSet<String>,
    findings: ApplyFindings,
}

/// The files that a fetch takes.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum FetchScope {
    WithoutKeys,
    WithKeys,
}

impl<'a> Fetch<'a> {
    pub(crate) fn new(folder: &'a mut SourceFolder, fleet: &'a mut Fleet, scope: FetchScope) -> Self {
        Self { folder, fleet, scope, outdated: BTreeSet::new(), findings: ApplyFindings::default() }
    }

    /// Fetches, and observes again if the description has changed. The folder stays stale unless it has become complete.
    pub(crate) async fn run(mut self, observed: &mut Observed, consent: &Consent) -> Result<ApplyFindings> {
        let faults = Vec::from_iter(observed.unreachable.values().cloned()).join("; ");
        ensure!(!observed.replicas.is_empty(), "no replica's host can be reached: {faults}");
        let is_declared_complete = consent.accept.contains(&AcceptWord::FolderComplete);
        let is_stale = !runs_of(observed).is_subset(&self.folder.history.runs);
        let newer = newest_folder(observed).filter(|_| is_stale).cloned();
        match &newer {
            Some(newer) => self.copy(newer, observed).await?,
            None if is_stale => ensure!(is_declared_complete, CommandRefused::new(RefusalCode::StaleFolder, UNDESCRIBED)),
            None => {}
        }
        require_cluster(observed, &self.folder.cluster().cluster_id, &self.folder.history)?;
        let is_unrelated = newer.is_none() && (is_stale || self.folder.history.runs.is_empty());
        self.take_edits(observed, if is_unrelated { EditedFiles::All } else { EditedFiles::Unrecorded }).await?;
        self.folder.require_kept_keys()?;
        let is_complete = self.outdated.is_empty() || is_declared_complete;
        if !is_complete {
            self.findings.remaining.push(format!(
                "this copy still lacks the applied version of {}: run --fetch-keys while all hosts can be reached. If no host has \
                 that version, add `--accept folder-complete`",
                first_few(&self.outdated)
            ));
        } else if newer.is_some()
            && newest_folder(observed).map(AppliedFolder::digest) != newer.as_ref().map(AppliedFolder::digest)
        {
            self.findings.remaining.push("fetch again, because another host has a still newer description".to_owned());
        } else {
            self.folder.history.runs.extend(runs_of(observed));
            self.folder.history.runs.extend(newer.into_iter().flat_map(|newer| newer.history.runs));
        }
        self.findings.errors.extend(observed.unreachable.iter().map(|(name, reason)| format!("{name} was not read: {reason}")));
        Ok(self.findings)
    }

    async fn copy(&mut self, newer: &AppliedFolder, observed: &mut Observed) -> Result<()> {
        self.findings.warnings.extend(self.folder.copy_applied(newer, files_by_hash(observed))?);
        if self.folder.unsaved().contains(DESCRIPTION_FILE) {
            // A host that this copy did not list has its own certificates.
            self.fleet.lock_again(self.folder).await?;
            *observed = self.fleet.observe().await;
            self.findings.warnings.extend(self.folder.copy_applied(newer, files_by_hash(observed))?);
        }
        self.outdated = self.folder.outdated_files(newer);
        if self.scope == FetchScope::WithKeys {
            self.copy_keys(newer, observed).await?;
        }
        let own = self.folder.as_applied().hashes.into_keys();
        let only_here = BTreeSet::from_iter(own.filter(|path| is_keystore(path) && !newer.hashes.contains_key(path)));
        if !only_here.is_empty() {
            let paths = first_few(&only_here);
            self.findings
                .warnings
                .push(format!("only this copy has {paths}, which the next run delivers unless you move it out"));
        }
        let applied = &mut self.folder.history.applied_hashes;
        applied.retain(|path, _| self.outdated.contains(path));
        applied.extend(newer.hashes.clone().into_iter().filter(|(path, _)| !self.outdated.contains(path)));
        Ok(())
    }

    /// Takes each outdated keystore from a replica that has its applied version.
    async fn copy_keys(&mut self, newer: &AppliedFolder, observed: &Observed) -> Result<()> {
        let own = self.folder.as_applied().hashes;
        for (id, replica) in &observed.replicas {
            if !self.outdated.iter().any(|path| is_keystore(path)) {
                break;
            }
            let mut keys = self.read_keys(&HostName::Replica(*id), &replica.host).await?;
            keys.retain(|path, file| newer.hashes.get(path) == Some(&sha256(file)) && self.outdated.remove(path));
            self.findings.warnings.extend(keys.keys().filter_map(|path| self.folder.discard_warning(path, own.get(path))));
            self.folder.absorb(&[(*id, keys.into_iter().map(|(path, file)| (path, Some(file))).collect())].into())?;
        }
        Ok(())
    }

    async fn take_edits(&mut self, observed: &mut Observed, edited: EditedFiles) -> Result<()> {
        let before = self.folder.as_applied().hashes;
        self.take_replicas_edits(observed, edited).await?;
        self.take_companions_edits(observed, edited)?;
        let after = self.folder.as_applied().hashes;
        // A file that was edited on every host has no applied version left, and needs none.
        self.outdated.retain(|path| before.get(path) == after.get(path));
        if edited == EditedFiles::All && !self.folder.history.runs.is_empty() {
            let replaced = before.iter().filter(|(path, hash)| after.get(*path) != Some(hash));
            self.findings.warnings.extend(replaced.filter_map(|(path, hash)| self.folder.discard_warning(path, Some(hash))));
        }
        observed.add_fetched(&self.folder.history.fetched);
        self.fleet.fetched.clone_from(&self.folder.history.fetched);
        Ok(())
    }

    /// Returns the keystores whose hashes were observed at a host.
    async fn read_keys(&self, name: &HostName, host: &Installation) -> Result<Files> {
        let keys = self.fleet.read_keystores(name).await?;
        let is_unchanged = with_hashed_keys(&keys).iter().eq(host.files.iter().filter(|(path, _)| is_keystore(path)));
        ensure!(is_unchanged, "the keys of {name} have changed during the fetch: try again");
        Ok(keys)
    }
}

/// Returns the last run of each host that has had one.
fn runs_of(observed: &Observed) -> BTreeSet<String> {
    observed.hosts().map(|(_, host)| host.record.run.clone()).filter(|run| !run.is_empty()).collect()
}

/// Returns a replica's description of the folder, provided that no host has got a later one.
fn newest_folder(observed: &Observed) -> Option<&AppliedFolder> {
    let covers_all_hosts = |folder: &&AppliedFolder| {
        let digest = Some(folder.digest());
        let mut records = observed.hosts().map(|(_, host)| &host.record).filter(|record| !record.run.is_empty());
        records.all(|record| record.folder_digest == digest || folder.history.runs.contains(&record.run))
    };
    let folders = observed.replicas.values().filter_map(|replica| replica.host.record.folder.as_ref());
    folders.filter(covers_all_hosts).max_by_key(|folder| folder.history.runs.len())
}

fn files_by_hash(observed: &Observed) -> Files {
    observed.replicas.values().flat_map(|replica| replica.host.files.values()).map(|file| (sha256(file), file.clone())).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use ollin_hosts::record::AppliedRecord;

    /// Returns the record of the run with this number, which has applied this version of the folder.
    fn record(run: u8, version: &str) -> AppliedRecord {
        let mut folder = AppliedFolder::default();
        folder.hashes.insert(DESCRIPTION_FILE.to_owned(), version.to_owned());
        folder.history.runs.extend((1..=run).map(|run| run.to_string()));
        AppliedRecord {
            run: run.to_string(),
            folder_digest: Some(folder.digest()),
            folder: Some(folder),
            ..AppliedRecord::default()
        }
    }

    /// Returns the version that is fetched from two replicas and a node with these records.
    fn newest(records: [AppliedRecord; 3]) -> Option<String> {
        let mut observed = Observed::default();
        for (name, record) in [HostName::Replica(1), HostName::Replica(2), HostName::Node("a".to_owned())].iter().zip(records) {
            observed.host_mut(name).record = record;
        }
        newest_folder(&observed).map(|folder| folder.hashes[DESCRIPTION_FILE].clone())
    }

    #[test]
    fn a_description_is_fetched_only_if_no_host_has_got_a_later_one() {
        assert_eq!(newest([record(2, "new"), record(1, "old"), record(1, "old")]).unwrap(), "new", "a replica has missed a run");
        assert_eq!(newest([record(1, "old"), record(1, "old"), record(2, "old")]).unwrap(), "old", "a node has got it later");
        assert_eq!(newest([record(1, "old"), record(1, "old"), record(2, "new")]), None, "both replicas have missed a run");
    }

    #[test]
    fn the_record_of_release_0_6_is_read_and_completes_no_copy() {
        let old = || serde_json::from_str(r#"{"run": "2", "files": {}, "accounts": []}"#).unwrap();
        assert_eq!(newest([old(), old(), old()]), None);
        assert_eq!(newest([record(1, "old"), old(), old()]), None);
        assert_eq!(newest([record(3, "new"), old(), old()]).unwrap(), "new");
    }
}
