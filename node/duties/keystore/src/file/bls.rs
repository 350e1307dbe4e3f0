//! Parsing of an attester's `bls` field, which holds the key that the attester registers with. That key signs no duties, so it is
//! accessible without a grant.

use std::fmt;
use std::path::PathBuf;

use alloy_primitives::hex;
use zeroize::Zeroizing;

use super::diagnostics::LoadDiagnostics;
use super::value;
use super::warning::KeystoreWarningCode;
use crate::fault::FieldLocation;
use crate::json::Json;

/// An attester's BLS key, or the path to it, as given in a keystore. A replica never decrypts or uses this key.
#[derive(Clone)]
pub enum BlsSource {
    /// The keystore contains the private key itself, as big-endian bytes.
    Key(Zeroizing<[u8; 32]>),
    /// The key is in an encrypted EIP-2335 file.
    File {
        path: PathBuf,
        /// The password of the key file, if the keystore gives it.
        password: Option<Zeroizing<String>>,
    },
}

impl BlsSource {
    pub(super) fn read(place: &FieldLocation, json: &Json, reading: &mut LoadDiagnostics) -> Option<Self> {
        reading.note(KeystoreWarningCode::Unused, format!("{place} is only for registering: a sequencer signs with its ETH key"));
        if let Some(path) = json.member("path") {
            super::document::reject_unknown_fields(place, json, &["path", "password"], reading);
            let password = json.member("password").and_then(Json::text).map(|text| Zeroizing::new(text.to_owned()));
            return Some(Self::File { path: path.text()?.into(), password });
        }
        let text = reading.ok_or_record(value::text(place, json, "a BLS private key or {path, password}"))?;
        let mut key = Zeroizing::new([0; 32]);
        if !text.starts_with("0x") || hex::decode_to_slice(text, key.as_mut_slice()).is_err() {
            reading.fault(place.fault(
                value::describe_secret(text),
                "a BLS private key: 0x and 64 hex digits",
                "copy the key again",
            ));
            return None;
        }
        Some(Self::Key(key))
    }
}

impl fmt::Debug for BlsSource {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("BlsSource").finish_non_exhaustive()
    }
}
