//! Parsing of an attester's `bls` field, which holds the key that the attester registers with. That key signs no duties, so it is
//! accessible without a grant.

use std::fmt;
use std::path::PathBuf;

use zeroize::Zeroizing;

use super::diagnostics::LoadDiagnostics;
use super::warning::KeystoreWarningCode;
use super::{account, value};
use crate::document::{Account, Secret};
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

/// Parses an attester's field `bls`.
pub(super) fn read(place: &FieldLocation, json: &Json, reading: &mut LoadDiagnostics) -> Option<Account> {
    reading.note(KeystoreWarningCode::Unused, format!("{place} is only for registering: a sequencer signs with its ETH key"));
    if json.member("path").is_some() {
        return account::read_file(place, json, reading);
    }
    let text = reading.ok_or_record(value::text(place, json, "a BLS private key or {path, password}"))?;
    let fault = || place.fault(value::describe_secret(text), "a BLS private key: 0x and 64 hex digits", "copy the key again");
    reading.ok_or_record(value::key_bytes(text).map(|_| Account::PrivateKey(Secret::new(text))).ok_or_else(fault))
}

impl BlsSource {
    pub(super) fn of(attester: &Account) -> Option<Self> {
        let Account::WithBls { bls: Some(bls), .. } = attester else { return None };
        match &**bls {
            Account::PrivateKey(text) => value::key_bytes(text).map(Self::Key),
            Account::Encrypted { path, password } => {
                Some(Self::File { path: path.into(), password: password.as_deref().map(|text| text.to_owned().into()) })
            }
            Account::Address(_) | Account::WithBls { .. } | Account::Remote { .. } | Account::Mnemonic(_) => None,
        }
    }
}

impl fmt::Debug for BlsSource {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("BlsSource").finish_non_exhaustive()
    }
}
