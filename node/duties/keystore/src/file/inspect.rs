//! Gives [`crate::document`] the loader's parser, for files that are in memory.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use alloy_primitives::Address;

use super::directory::{FileKind, is_hidden};
use super::{LoadDiagnostics, keystore_files, parse_json, read_documents, select_keystores, v3};
use crate::document::entries::Documents;
use crate::fault::{FieldLocation, KeystoreError};
use crate::json::Json;

/// Returns the file at `path`, or the JSON files that the loader would read in the directory at `path`.
pub(crate) fn list_keystores(path: &Path) -> Result<Vec<PathBuf>, KeystoreError> {
    keystore_files(path, &mut LoadDiagnostics::default())
}

/// Parses each file by itself, and returns those that are keystores.
pub(crate) fn parse_keystores(files: &BTreeMap<PathBuf, &[u8]>) -> Result<Documents, KeystoreError> {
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
    let documents = read_documents(&select_keystores(parsed, &mut reading), &mut reading);
    reading.require_no_fault().map(|()| documents)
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
