//! Collection of faults and warnings while keystore files are loaded.

use std::collections::BTreeSet;
use std::fs::Metadata;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use nix::unistd::{Group, Uid, User};

use super::client_certificate::OpenedCertificates;
use super::mnemonic::PhraseRoots;
use super::{BareAddresses, FileStamps, KeyCache, KeystorePurpose, KeystoreWarning, KeystoreWarningCode};
use crate::fault::{FieldLocation, KeystoreError, KeystoreFault};

/// The faults and warnings found so far while loading keystore files, with the records that the next reload needs.
#[derive(Debug, Default)]
pub(crate) struct LoadDiagnostics {
    pub(super) mode: LoadMode,
    pub(crate) bare_addresses: BareAddresses,
    pub(super) certificates: OpenedCertificates,
    pub(super) faults: Vec<KeystoreFault>,
    /// The fields `"publisher": []`, which official nodes accept. They are faults only for a replica that publishes.
    pub(super) empty_publisher_lists: Vec<KeystoreFault>,
    /// The reasons why keys of publishers and funding accounts were skipped. Each is also among the warnings.
    pub(crate) skipped_senders: Vec<KeystoreFault>,
    /// The files that a replica's start has left out because they cannot be read. On other occasions they are among the faults.
    pub(crate) skipped_files: Vec<KeystoreFault>,
    /// The entries of directories that this reading has taken for parts of the keystore.
    pub(crate) listed_files: BTreeSet<PathBuf>,
    /// The `listed_files` of the reading whose keys are in use, during a reload.
    pub(crate) earlier_files: BTreeSet<PathBuf>,
    /// The warnings in the order in which they were found.
    pub(super) warnings: Vec<KeystoreWarning>,
    pub(crate) distinct_warnings: BTreeSet<KeystoreWarning>,
    pub(super) notes: Vec<KeystoreWarning>,
    pub(crate) stamps: FileStamps,
    pub(crate) cache: KeyCache,
    pub(super) phrase_roots: PhraseRoots,
}

/// The occasion on which keystore files are read.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum LoadMode {
    #[default]
    First,
    /// A replica starts. It signs with the keys that it can read, so that one missing mount does not stop all attesters.
    Start,
    Reload,
}

impl LoadDiagnostics {
    pub(crate) fn new(mode: LoadMode, cache: KeyCache) -> Self {
        Self { mode, cache, ..Self::default() }
    }

    pub(crate) fn require_no_fault(&mut self) -> Result<(), KeystoreError> {
        let faults = std::mem::take(&mut self.faults);
        if faults.is_empty() { Ok(()) } else { Err(KeystoreError::Invalid { faults }) }
    }

    pub(super) fn fault(&mut self, fault: KeystoreFault) {
        self.faults.push(fault);
    }

    /// Records a file that cannot be read, which is a fault on every occasion but a replica's start.
    pub(super) fn report_unreadable(&mut self, fault: KeystoreFault) {
        if self.mode == LoadMode::Start { self.skipped_files.push(fault) } else { self.fault(fault) }
    }

    /// Turns all but the first `count` skipped files into faults.
    pub(super) fn fail_for_files_skipped_after(&mut self, count: usize) {
        self.faults.extend(self.skipped_files.drain(count..));
    }

    pub(super) fn warn_about_skipped_files(&mut self, purpose: KeystorePurpose) {
        let until =
            if purpose == KeystorePurpose::Signing { "it can be read" } else { "it can be read and the replica restarts" };
        for fault in self.skipped_files.clone() {
            self.warn(KeystoreWarningCode::Unused, format!("the keys of a file do not sign until {until}: {fault}"));
        }
    }

    /// Returns the value of an `Ok`. For an `Err`, adds the validation error to the collected errors and returns `None`.
    pub(super) fn ok_or_record<T>(&mut self, outcome: Result<T, KeystoreFault>) -> Option<T> {
        outcome.map_err(|fault| self.fault(fault)).ok()
    }

    pub(super) fn warn(&mut self, code: KeystoreWarningCode, message: String) {
        let warning = KeystoreWarning { code, message };
        if self.distinct_warnings.insert(warning.clone()) {
            self.warnings.push(warning);
        }
    }

    pub(super) fn note(&mut self, code: KeystoreWarningCode, message: String) {
        self.notes.push(KeystoreWarning { code, message });
    }

    pub(super) fn warn_about_mode(&mut self, file: &Path, metadata: &Metadata) {
        let (mode, name) = (metadata.mode() & 0o777, file.display());
        if is_open_to_others(mode, metadata.uid(), || has_other_members(metadata.gid())) {
            let remedy =
                format!("run chmod 600 {name}, or give a Kubernetes Secret `defaultMode: 0440` and the pod an `fsGroup`");
            self.warn(KeystoreWarningCode::Mode, format!("{name} has mode {mode:o}, others can read it: {remedy}"));
        }
    }

    pub(super) fn warn_unused(&mut self, place: &FieldLocation, reason: &str) {
        self.warn(KeystoreWarningCode::Unused, format!("{place} is not used: {reason}"));
    }
}

/// Checks whether a file's permissions give access to anyone but root and this replica. Group read access is accepted if root
/// owns the file and the group has no other members, because root shares a secret with a service in that way.
pub(super) fn is_open_to_others(mode: u32, owner: u32, is_group_shared: impl Fn() -> bool) -> bool {
    mode & 0o037 != 0 || (mode & 0o040 != 0 && (owner != 0 || is_group_shared()))
}

fn has_other_members(group: u32) -> bool {
    let own = User::from_uid(Uid::effective()).ok().flatten().map(|user| user.name);
    Group::from_gid(group.into()).ok().flatten().is_some_and(|group| group.mem.into_iter().any(|member| Some(member) != own))
}
