//! Loading of keystore files. This module finds the files, parses and merges them, and resolves their accounts to keys.

mod account;
mod bls;
mod client_certificate;
mod diagnostics;
mod directory;
#[cfg(test)]
mod fuzz;
pub(crate) mod inspect;
mod key_cache;
mod merge;
mod mnemonic;
mod non_keystore;
mod open;
mod parse;
mod purpose;
mod remote_signer;
mod stamps;
mod v3;
mod value;
mod warning;

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, Metadata};
use std::io;
use std::path::{Path, PathBuf};

use alloy_primitives::Address;
use ollin_text::limit;
use zeroize::Zeroizing;

use crate::attester::AttesterEntry;
use crate::document::entries::Documents;
use crate::fault::{FieldLocation, KeystoreError, KeystoreFault};
use crate::hardware::ModuleClient;
use crate::json::Json;
use crate::key_set::KeySet;
use crate::reload::KeystoreReloader;
use crate::signer::Signer;
pub use bls::BlsSource;
pub(crate) use diagnostics::{LoadDiagnostics, LoadMode};
use directory::{DirectoryListing, FileKind, UnreadableFile};
pub(crate) use key_cache::KeyCache;
use non_keystore::NonKeystoreFile;
pub(crate) use open::written_keys;
pub use purpose::{BareAddresses, KeystorePurpose};
pub(crate) use stamps::FileStamps;
pub use warning::{KeystoreWarning, KeystoreWarningCode};

/// A loaded keystore that cannot sign yet, because it is not bound to a chain and rollup.
#[derive(Debug, Default)]
pub struct UnboundKeystore {
    pub(crate) keys: KeySet,
    pub(crate) module: Option<ModuleClient>,
    reloader: Option<KeystoreReloader>,
    bls: BTreeMap<Address, BlsSource>,
    warnings: Vec<KeystoreWarning>,
    notes: Vec<KeystoreWarning>,
    /// True if a replica's start has left out files that cannot be read.
    pub(crate) is_incomplete: bool,
}

impl UnboundKeystore {
    /// Returns all attesters, ordered by address.
    pub fn attesters(&self) -> impl Iterator<Item = &AttesterEntry> {
        self.keys.attesters.values().map(|(entry, _)| entry)
    }

    /// Checks whether a remote signer holds the attester's key.
    pub fn is_remote(&self, attester: &Address) -> bool {
        matches!(self.keys.attesters.get(attester), Some((_, Signer::Remote(_))))
    }

    /// Returns the attesters, publishers and funding accounts whose keys are expected in the hardware module.
    pub fn module_accounts(&self) -> BTreeSet<Address> {
        self.keys.module_accounts()
    }

    /// Sets the hardware module that signs for the accounts that are given only as addresses.
    #[must_use]
    pub fn with_module(self, module: Option<ModuleClient>) -> Self {
        Self { module, ..self }
    }

    /// Returns the attester's BLS key entry, if it has one. It is available only before `bind`, which discards all BLS keys.
    pub fn bls(&self, attester: &Address) -> Option<&BlsSource> {
        self.bls.get(attester)
    }

    /// Takes the reloader for these keys. Only a keystore that was loaded for [`KeystorePurpose::Signing`] has one, because a
    /// sequencer's publishers must not change while their transactions are pending.
    pub fn take_reloader(&mut self) -> Option<KeystoreReloader> {
        self.reloader.take()
    }

    pub fn warnings(&self) -> &[KeystoreWarning] {
        &self.warnings
    }

    /// Returns remarks on entries that Aztec's guide recommends, such as a fee recipient of zeros. They need no action.
    pub fn notes(&self) -> &[KeystoreWarning] {
        &self.notes
    }

    /// Checks whether other users have access to one of the files. This is the only warning that the operator needs to act on,
    /// as the other warnings concern entries that are common in valid keystores.
    pub fn is_exposed(&self) -> bool {
        self.warnings.iter().any(|warning| warning.code == KeystoreWarningCode::Mode)
    }
}

/// Loads a keystore file, or every `*.json` file of a directory in name order. Subdirectories are not searched.
pub(crate) fn load(
    path: &Path,
    purpose: KeystorePurpose,
    mode: LoadMode,
    bare_addresses: BareAddresses,
) -> Result<UnboundKeystore, KeystoreError> {
    let mut reading = LoadDiagnostics::new(mode, KeyCache::default());
    reading.bare_addresses = bare_addresses;
    let mut loaded = open(path, purpose, &mut reading)?;
    loaded.warnings.iter().for_each(KeystoreWarning::log);
    if purpose == KeystorePurpose::Signing {
        loaded.reloader = Some(KeystoreReloader::new(path, reading));
    }
    Ok(loaded)
}

/// Reads the keystore at `path` and opens its accounts, without logging its warnings.
pub(crate) fn open(
    path: &Path,
    purpose: KeystorePurpose,
    reading: &mut LoadDiagnostics,
) -> Result<UnboundKeystore, KeystoreError> {
    let resolved =
        merge::resolve(&read_documents(&read_json(&keystore_files(path, reading)?, reading)?, reading), purpose, reading);
    if resolved.keys.attesters.is_empty() || !reading.faults.is_empty() {
        reading.fail_for_files_skipped_after(0);
    }
    reading.require_no_fault()?;
    reading.warn_about_skipped_files(purpose);
    reading.cache.drop_unused();
    let (warnings, notes) = (reading.warnings.clone(), std::mem::take(&mut reading.notes));
    let is_incomplete = !reading.skipped_files.is_empty();
    Ok(UnboundKeystore { keys: resolved.keys, module: None, reloader: None, bls: resolved.bls, warnings, notes, is_incomplete })
}

fn read_documents(files: &[(FieldLocation, Json)], reading: &mut LoadDiagnostics) -> Documents {
    files.iter().filter_map(|(place, json)| Some((place.path().to_owned(), parse::read(place, json, reading)?))).collect()
}

/// Returns the file at `path`, or the keystore files in the directory at `path`. Only a replica's start goes on without a file
/// that cannot be read, and only if there is another file.
fn keystore_files(path: &Path, reading: &mut LoadDiagnostics) -> Result<Vec<PathBuf>, KeystoreError> {
    reading.stamps.add(path);
    let fail = |source| KeystoreError::Unreadable { path: path.to_owned(), source };
    if !fs::metadata(path).map_err(fail)?.is_dir() {
        return Ok(vec![path.to_owned()]);
    }
    let DirectoryListing { files, unreadable } = DirectoryListing::read(path, FileKind::Keystore, reading).map_err(fail)?;
    for UnreadableFile { path, error } in unreadable {
        if reading.mode != LoadMode::Start || files.is_empty() {
            return Err(KeystoreError::Unreadable { path, source: error });
        }
        let (found, remedy) = (format!("cannot be read ({error})"), "check the path and the owner of the file");
        reading.report_unreadable(FieldLocation::file(&path).fault(found, "a keystore file", remedy));
    }
    if files.is_empty() { Err(KeystoreError::Empty { path: path.to_owned() }) } else { Ok(files) }
}

/// Parses the files as JSON and returns those that are keystores.
fn read_json(files: &[PathBuf], reading: &mut LoadDiagnostics) -> Result<Vec<(FieldLocation, Json)>, KeystoreError> {
    let mut parsed = Vec::new();
    for file in files {
        let place = FieldLocation::file(file);
        let json = match read(file, reading.mode) {
            Ok((text, metadata)) => parse_json(&place, Ok(Cow::Borrowed(text.as_str()))).inspect(|json| {
                if NonKeystoreFile::detect(json).is_none() {
                    reading.warn_about_mode(file, &metadata);
                }
            }),
            Err(error) if error.kind() == io::ErrorKind::InvalidData => parse_json(&place, Err(error)),
            Err(source) => return Err(KeystoreError::Unreadable { path: file.clone(), source }),
        };
        parsed.extend(reading.ok_or_record(json).map(|json| (place, json)));
    }
    Ok(select_keystores(parsed, reading))
}

/// Parses the result of decoding a keystore file.
fn parse_json(place: &FieldLocation, decoded: io::Result<Cow<'_, str>>) -> Result<Json, KeystoreFault> {
    let text = decoded.map_err(|error| place.fault("is not text", "a keystore file", error.to_string()))?;
    // The parser's message is safe to show, because it gives a position and a syntax rule but never a value.
    Json::parse(&text).map_err(|error| place.fault("is not JSON", "a keystore file", error.to_string()))
}

/// Skips encrypted key files and staker outputs with a warning. If no file is a keystore, they are reported as errors instead.
fn select_keystores(files: Vec<(FieldLocation, Json)>, reading: &mut LoadDiagnostics) -> Vec<(FieldLocation, Json)> {
    let (mut parsed, mut strangers) = (Vec::new(), Vec::new());
    for (place, json) in files {
        match NonKeystoreFile::detect(&json) {
            Some(stranger) => strangers.push((place, stranger)),
            None => parsed.push((place, json)),
        }
    }
    for (place, NonKeystoreFile { what, remedy }) in strangers {
        if parsed.is_empty() {
            reading.fault(place.fault(format!("is {what}"), "a keystore file", remedy));
        } else {
            reading
                .warn(KeystoreWarningCode::Unused, format!("{} is not read as a keystore: it is {what}", place.path().display()));
        }
    }
    parsed
}

/// Returns a file's text and metadata. The text is zeroed when dropped.
fn read(path: &Path, mode: LoadMode) -> io::Result<(Zeroizing<String>, Metadata)> {
    let metadata = fs::metadata(path)?;
    // Opening a pipe a second time would wait for a writer forever.
    if mode == LoadMode::Reload && !metadata.is_file() {
        return Err(io::Error::other("not a regular file, so only a restart reads it"));
    }
    let bytes = Zeroizing::new(ollin_text::read_bytes(path, limit::KEYSTORE)?);
    Ok((Zeroizing::new(ollin_text::decode(&bytes)?.into_owned()), metadata))
}

#[cfg(test)]
mod tests;
