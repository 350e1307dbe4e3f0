//! Reloads the keystore of a drop-in replica, when the keystore's files change.

use std::collections::BTreeSet;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, mpsc};
use std::time::Duration;

use alloy_primitives::Address;
use ollin_consensus::format_error_chain;
use tokio::sync::oneshot;

use crate::fault::KeystoreError;
use crate::file::{
    self, BareAddresses, FileStamps, KeyCache, KeystorePurpose, KeystoreWarning, KeystoreWarningCode, LoadDiagnostics, LoadMode,
    UnboundKeystore,
};
use crate::keystore::Keystore;

/// The interval between checks of the files. Changed files are read once they have stayed the same for one interval.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// The number of polls after which a failed reload is repeated although no file has changed. The cause may lie outside the files,
/// such as a lack of file descriptors.
const RETRY_AFTER_POLLS: u32 = 60;

/// The task that replaces a keystore's keys when its files change. While a file is invalid or cannot be read, the
/// earlier keys stay in use.
#[derive(Debug)]
pub struct KeystoreReloader {
    path: PathBuf,
    bare_addresses: BareAddresses,
    /// The state of the files when they were last read, successfully or not.
    last_read: FileStamps,
    last_polled: FileStamps,
    /// The number of polls since the last reload, if that reload failed.
    polls_since_failure: Option<u32>,
    /// The entries of directories from which the keys in use were read.
    files_in_use: BTreeSet<PathBuf>,
    cache: KeyCache,
    logged_warnings: BTreeSet<KeystoreWarning>,
}

/// The state of a keystore's files, for the replica's status.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ReloadStatus {
    /// True if a file is invalid or cannot be read. The keys in use are then those of an earlier reading, or those that the
    /// replica could read when it started.
    pub has_failed: bool,
    /// True if other users have access to a file from which the current keys were read.
    pub is_exposed: bool,
    /// The attesters whose keys this process has held, and holds no longer.
    pub removed: BTreeSet<Address>,
}

impl KeystoreReloader {
    pub(crate) fn new(path: &Path, first: LoadDiagnostics) -> Self {
        Self {
            path: path.to_owned(),
            bare_addresses: first.bare_addresses,
            last_polled: first.stamps.clone(),
            last_read: first.stamps,
            polls_since_failure: (!first.skipped_files.is_empty()).then_some(0),
            files_in_use: first.listed_files,
            cache: first.cache,
            logged_warnings: first.distinct_warnings,
        }
    }

    /// Keeps `keystore` up to date until the returned future is dropped.
    ///
    /// The work runs on a thread outside the runtime. Decrypting many keys takes minutes, and neither duties nor the replica's
    /// shutdown may wait for that.
    ///
    /// # Errors
    /// If the thread cannot be started, or ends unexpectedly.
    pub async fn run(mut self, keystore: Arc<Keystore>) -> io::Result<()> {
        let ((_keep_running, stop), (running, ended)) = (mpsc::sync_channel::<()>(0), oneshot::channel::<()>());
        std::thread::Builder::new().name("keystore-reload".to_owned()).spawn(move || {
            while stop.recv_timeout(POLL_INTERVAL) == Err(mpsc::RecvTimeoutError::Timeout) {
                self.poll(&keystore);
            }
            drop(running);
        })?;
        ended.await.map_err(|_| io::Error::other("the thread that reloads the keystore has ended"))
    }

    fn poll(&mut self, keystore: &Keystore) {
        let previous = std::mem::replace(&mut self.last_polled, self.last_read.current());
        self.polls_since_failure = self.polls_since_failure.map(|polls| polls.saturating_add(1));
        let is_due = self.last_polled != self.last_read || self.polls_since_failure >= Some(RETRY_AFTER_POLLS);
        if is_due && self.last_polled == previous {
            self.reload(keystore);
        }
    }

    fn reload(&mut self, keystore: &Keystore) {
        let mut reading = LoadDiagnostics::new(LoadMode::Reload, self.cache.take());
        reading.bare_addresses = self.bare_addresses;
        reading.earlier_files.clone_from(&self.files_in_use);
        let outcome = file::open(&self.path, KeystorePurpose::Signing, &mut reading);
        self.cache = reading.cache;
        // A file has changed meanwhile, so the outcome may mix two versions of the keystore. A later poll reads it again.
        if reading.stamps.current() != reading.stamps {
            return;
        }
        self.last_read = reading.stamps;
        match outcome {
            Ok(loaded) if self.loses_sender_to_fault(&loaded, keystore) && !reading.skipped_senders.is_empty() => {
                self.report_failure(&KeystoreError::Invalid { faults: reading.skipped_senders }, keystore);
            }
            Ok(loaded) => {
                self.files_in_use = reading.listed_files;
                self.install(loaded, keystore);
            }
            Err(error) => self.report_failure(&error, keystore),
        }
    }

    /// Checks whether `loaded` lacks a publisher or funding account that is in use, and newly skips such a key. The key's file may
    /// then be half written. An account that the operator has taken out of the keystore raises no warning.
    fn loses_sender_to_fault(&self, loaded: &UnboundKeystore, keystore: &Keystore) -> bool {
        let (earlier, new) = (keystore.keys(), &loaded.keys);
        let is_lost = earlier.publishers.keys().any(|publisher| !new.publishers.contains_key(publisher))
            || earlier.funders.keys().any(|funder| !new.funders.contains_key(funder));
        let mut skipped = loaded.warnings().iter().filter(|warning| warning.code == KeystoreWarningCode::Publisher);
        is_lost && skipped.any(|warning| !self.logged_warnings.contains(warning))
    }

    fn install(&mut self, loaded: UnboundKeystore, keystore: &Keystore) {
        loaded.warnings().iter().filter(|warning| !self.logged_warnings.contains(*warning)).for_each(KeystoreWarning::log);
        (self.logged_warnings, self.polls_since_failure) = (loaded.warnings().iter().cloned().collect(), None);
        let (earlier, attesters) = (keystore.keys(), &loaded.keys.attesters);
        let ever_held = keystore.reload_status().removed.into_iter().chain(earlier.attesters.keys().copied());
        let removed = ever_held.filter(|attester| !attesters.contains_key(attester)).collect();
        tracing::info!(attesters = attesters.len(), before = earlier.attesters.len(), "keystore reloaded");
        let status = ReloadStatus { has_failed: false, is_exposed: loaded.is_exposed(), removed };
        *keystore.keys.write() = Arc::new(loaded.keys);
        *keystore.reload_status.lock() = status;
    }

    fn report_failure(&mut self, error: &KeystoreError, keystore: &Keystore) {
        tracing::warn!(error = format_error_chain(error), "the keystore was not reloaded, and the earlier keys stay in use");
        self.polls_since_failure = Some(0);
        keystore.reload_status.lock().has_failed = true;
    }
}

#[cfg(test)]
mod tests;
