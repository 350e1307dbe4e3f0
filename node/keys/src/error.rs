//! Why a command on keys was not carried out. No variant holds a secret.

use std::io;
use std::path::PathBuf;

use alloy::primitives::Address;
use ollin_keystore::KeystoreError;

/// Why nothing was written or shown.
#[derive(Debug, thiserror::Error)]
pub enum KeysError {
    /// A file is in the way.
    #[error("{0} exists already, and no file is ever written over: name another place, or move it away")]
    Exists(PathBuf),
    /// The staker output would be taken for a keystore.
    #[error(
        "{0} would lie beside the keystore, where an official node fails on it: give --staker-output a file in another folder"
    )]
    BesideKeystore(PathBuf),
    /// A file does not hold what its flag asks for.
    #[error("the file of {flag} {found}, expected {expected}")]
    Content {
        /// The flag that names it.
        flag: &'static str,
        /// What is wrong.
        found: String,
        /// The rule, with the remedy.
        expected: &'static str,
    },
    /// An attester has no BLS key that can be used.
    #[error(
        "the BLS key of attester {attester} {found}: `ollin keys new --from-mnemonic FILE --count N --staker-output` derives it"
    )]
    Bls {
        /// Whose.
        attester: Address,
        /// What is wrong.
        found: String,
    },
    /// The keystore is refused.
    #[error(transparent)]
    Keystore(#[from] KeystoreError),
    /// A file cannot be read. Its name is left out: it may be the secret itself, typed in the wrong place.
    #[error("the file of {0} cannot be read (give the name of a file, or - for standard input)")]
    Read(&'static str, #[source] io::Error),
    /// A file cannot be written.
    #[error("{0} cannot be written, and nothing was kept")]
    Write(PathBuf, #[source] io::Error),
    /// A chance of 2^-127 for each key.
    #[error("the mnemonic has no key at index {0}: use another one")]
    Derivation(u32),
}

impl KeysError {
    /// The code of a refusal; `None` for what could not be done.
    pub fn code(&self) -> Option<&'static str> {
        match self {
            Self::Exists(_) => Some("exists"),
            Self::BesideKeystore(_) => Some("beside_keystore"),
            Self::Content { .. } => Some("content"),
            Self::Bls { .. } => Some("bls_key"),
            Self::Keystore(KeystoreError::Unreadable { .. }) | Self::Read(..) | Self::Write(..) | Self::Derivation(_) => None,
            Self::Keystore(_) => Some("keystore"),
        }
    }
}
