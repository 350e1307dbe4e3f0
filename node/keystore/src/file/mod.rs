//! Keystore files: found, parsed, merged, resolved to keys.

mod account;
mod bls;
mod document;
#[cfg(test)]
mod fuzz;
mod merge;
mod mnemonic;
mod reading;
mod stranger;
mod v3;
mod value;

use std::collections::BTreeMap;
use std::fs::{self, File, Metadata};
use std::io::{self, Read};
use std::path::{Path, PathBuf};

use alloy_primitives::Address;
use zeroize::Zeroizing;

use crate::attester::AttesterEntry;
use crate::fault::{KeystoreError, Place};
use crate::json::Json;
use crate::key::Key;
use crate::signer::Signer;
pub use bls::BlsSource;
use reading::Reading;
use stranger::Stranger;

/// The code for files that others can read.
pub(super) const MODE: &str = "keystore_mode";

/// A keystore of hundreds of attesters has far less.
const FILE_BYTES_MAX: u64 = 16 * 1024 * 1024;

/// Loaded keys that cannot sign yet: they are not bound to a chain and rollup.
#[derive(Debug, Default)]
pub struct UnboundKeystore {
    pub(crate) attesters: BTreeMap<Address, (AttesterEntry, Signer)>,
    pub(crate) publishers: BTreeMap<Address, Key>,
    bls: BTreeMap<Address, BlsSource>,
    warnings: Vec<Warning>,
}

/// Something about the files that an operator should know. Holds no secret.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Warning {
    /// For programs: `keystore_mode`, `keystore_unused`, `keystore_recipient`.
    pub code: &'static str,
    /// For a person.
    pub message: String,
}

impl UnboundKeystore {
    /// All attesters, by address.
    pub fn attesters(&self) -> impl Iterator<Item = &AttesterEntry> {
        self.attesters.values().map(|(entry, _)| entry)
    }

    /// Whether a remote signer holds the attester's key.
    pub fn is_remote(&self, attester: &Address) -> bool {
        matches!(self.attesters.get(attester), Some((_, Signer::Varying(_))))
    }

    /// The BLS key that is written beside an attester. Binding drops it.
    pub fn bls(&self, attester: &Address) -> Option<&BlsSource> {
        self.bls.get(attester)
    }

    /// What an operator should know about the files.
    pub fn warnings(&self) -> &[Warning] {
        &self.warnings
    }

    /// Codes of those that stay wrong until somebody acts, each once. The others speak of entries that many a good keystore has.
    pub fn lasting_warnings(&self) -> Vec<&'static str> {
        let is_open = self.warnings.iter().any(|warning| warning.code == MODE);
        if is_open { vec![MODE] } else { Vec::new() }
    }
}

/// Loads a file, or every `*.json` of a directory (not recursively), in the order of their names.
pub(crate) fn load(path: &Path) -> Result<UnboundKeystore, KeystoreError> {
    let unreadable = |source| KeystoreError::Unreadable { path: path.to_owned(), source };
    let files = match fs::metadata(path).map_err(unreadable)?.is_dir() {
        true => json_files(path).map_err(unreadable)?,
        false => vec![path.to_owned()],
    };
    if files.is_empty() {
        return Err(KeystoreError::Empty { path: path.to_owned() });
    }
    let mut reading = Reading::default();
    let parsed = parse(&files, &mut reading)?;
    let signer = merge::signer_of_all(&parsed, &mut reading);
    let documents: Vec<_> =
        parsed.iter().filter_map(|(place, json)| document::read(place, json, signer.as_ref(), &mut reading)).collect();
    let resolved = merge::resolve(documents, &mut reading);
    if !reading.faults.is_empty() {
        return Err(KeystoreError::Invalid { faults: reading.faults });
    }
    for warning in &reading.warnings {
        tracing::warn!(code = warning.code, "{}", warning.message);
    }
    Ok(UnboundKeystore {
        attesters: resolved.attesters,
        publishers: resolved.publishers,
        bls: resolved.bls,
        warnings: reading.warnings,
    })
}

/// The keystores among the files. Others that are known for what they are may lie beside them.
fn parse(files: &[PathBuf], reading: &mut Reading) -> Result<Vec<(Place, Json)>, KeystoreError> {
    let (mut parsed, mut strangers) = (Vec::new(), Vec::new());
    for file in files {
        let place = Place::file(file);
        let (text, metadata) = match read(file) {
            Err(error) if error.kind() == io::ErrorKind::InvalidData => {
                reading.fault(place.fault("is not UTF-8", "a keystore file", error.to_string()));
                continue;
            }
            read => read.map_err(|source| KeystoreError::Unreadable { path: file.clone(), source })?,
        };
        // The parser's text holds a position and a rule, never a value.
        let json = Json::parse(&text).map_err(|error| place.fault("is not JSON", "a keystore file", error.to_string()));
        let Some(json) = reading.keep(json) else { continue };
        if let Some(stranger) = Stranger::of(&json) {
            strangers.push((place, stranger));
        } else {
            reading.warn_about_mode(file, &metadata);
            parsed.push((place, json));
        }
    }
    for (place, Stranger { what, remedy }) in strangers {
        if parsed.is_empty() {
            reading.fault(place.fault(format!("is {what}"), "a keystore file", remedy));
        } else {
            reading.warn("keystore_unused", format!("{} is not read as a keystore: it is {what}", place.path().display()));
        }
    }
    Ok(parsed)
}

/// The `*.json` files of a directory, by name: every replica reads them in the same order.
fn json_files(directory: &Path) -> io::Result<Vec<PathBuf>> {
    let mut files = Vec::new();
    for entry in fs::read_dir(directory)? {
        let path = entry?.path();
        let is_json = path.extension().is_some_and(|extension| extension.eq_ignore_ascii_case("json"));
        if is_json && path.is_file() {
            files.push(path);
        }
    }
    files.sort();
    Ok(files)
}

/// A file's text, wiped when dropped.
fn read(path: &Path) -> io::Result<(Zeroizing<String>, Metadata)> {
    let file = File::open(path)?;
    let metadata = file.metadata()?;
    if metadata.len() > FILE_BYTES_MAX {
        return Err(io::Error::new(io::ErrorKind::FileTooLarge, format!("more than {FILE_BYTES_MAX} bytes")));
    }
    // Room for all of it at once: a growing string would leave copies behind.
    let room = usize::try_from(metadata.len()).unwrap_or_default().saturating_add(1);
    let mut bytes = Zeroizing::new(Vec::with_capacity(room));
    file.take(FILE_BYTES_MAX).read_to_end(&mut bytes)?;
    Ok((Zeroizing::new(ollin_text::decode(&bytes)?.to_owned()), metadata))
}

#[cfg(test)]
mod tests;
