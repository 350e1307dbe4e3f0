//! Gives [`crate::document`] the loader's checks and key derivation, for files that are in memory.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use alloy_primitives::Address;

use super::account::{self, AccountRole};
use super::directory::{FileKind, is_hidden};
use super::{LoadDiagnostics, document, keystore_files, parse_json, select_keystores, v3};
use crate::fault::{FieldLocation, KeystoreError};
use crate::json::Json;
use crate::key::Key;
use crate::signer::Signer;

/// Returns the file at `path`, or the JSON files that the loader would read in the directory at `path`.
pub(crate) fn list_keystores(path: &Path) -> Result<Vec<PathBuf>, KeystoreError> {
    keystore_files(path, &mut LoadDiagnostics::default())
}

/// Checks each file by itself, and returns the paths of those that are keystores.
pub(crate) fn check_keystores(files: &BTreeMap<PathBuf, &[u8]>) -> Result<Vec<PathBuf>, KeystoreError> {
    let mut reading = LoadDiagnostics::default();
    let mut parsed = Vec::new();
    for (path, bytes) in files {
        let place = FieldLocation::file(path);
        let text = ollin_text::decode(bytes);
        if is_hidden(path) && !text.as_ref().is_ok_and(|text| FileKind::Keystore.is_suggested_by(text)) {
            continue;
        }
        parsed.extend(reading.ok_or_record(parse_json(&place, text)).map(|json| (place, json)));
    }
    let keystores = select_keystores(parsed, &mut reading);
    for (place, json) in &keystores {
        let signer = document::signer(place, json, &mut reading);
        document::read(place, json, signer.as_ref(), &mut reading);
    }
    reading.require_no_fault()?;
    Ok(keystores.iter().map(|(place, _)| place.path().to_owned()).collect())
}

/// Returns the keys in the JSON text of a private key or a mnemonic, in their order. Calls that share a `reading` stretch each
/// phrase once.
pub(crate) fn derive_keys(
    place: &FieldLocation,
    account: &str,
    reading: &mut LoadDiagnostics,
) -> Result<Vec<Key>, KeystoreError> {
    let accounts = account::read_all(place, &Json::parse(account).unwrap_or(Json::Null), AccountRole::Other, reading);
    let opened = accounts.into_iter().flat_map(|account| account.resolve(reading));
    let keys = opened.filter_map(|account| match account.signer {
        Signer::Deterministic(key) => Some(key),
        Signer::Remote(_) | Signer::InModule(_) => None,
    });
    let keys = keys.collect();
    reading.require_no_fault().map(|()| keys)
}

/// Checks whether `contents` are those of an encrypted key, of the format JSON V3 or EIP-2335.
pub(crate) fn is_encrypted_key(contents: &[u8]) -> bool {
    json_in(contents).is_some_and(|json| v3::crypto(&json).is_some())
}

/// Returns the address of a JSON V3 key file, or else a description of what was expected. It decrypts the file only if the file
/// does not state its address.
pub(crate) fn key_file_address(contents: &[u8], password: &str) -> Result<Address, &'static str> {
    v3::KeyFile::parse(&json_in(contents).unwrap_or(Json::Null))?.address(password).ok_or("a file that the password opens")
}

fn json_in(contents: &[u8]) -> Option<Json> {
    Json::parse(&ollin_text::decode(contents).ok()?).ok()
}
