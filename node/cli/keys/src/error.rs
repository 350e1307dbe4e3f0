//! The error type of `ollin keys`. No variant contains a secret.

use std::io;
use std::path::PathBuf;
use std::sync::Arc;

use alloy::primitives::Address;
use ollin_console::path::sought_in;
use ollin_keystore::{KeystoreError, ModuleError};
use ollin_schema::RefusalCode;

/// An error that stopped an `ollin keys` command. No file was kept and no result was printed.
#[derive(Debug, thiserror::Error)]
pub enum KeysError {
    /// A file already exists at the output path.
    #[error("{0} exists already and will not be overwritten: choose another path, or move the file away")]
    Exists(PathBuf),
    /// The staker output would be written into the keystore directory, where an official node would try to load it as a keystore.
    #[error(
        "{0} would be in the keystore directory, where an official node fails to load it: give --staker-output a file in another folder"
    )]
    BesideKeystore(PathBuf),
    /// The file given with a flag does not have the content that the flag requires.
    #[error("the file of {flag} {found}, expected {expected}")]
    Content {
        flag: &'static str,
        found: String,
        /// A description of valid content, with a suggested fix.
        expected: &'static str,
    },
    /// An attester's BLS key is missing or unusable.
    #[error(
        "the BLS key of attester {attester} {found}: `ollin keys new --from-mnemonic FILE --count N --staker-output` derives it"
    )]
    Bls { attester: Address, found: String },
    #[error(transparent)]
    Keystore(#[from] KeystoreError),
    #[error(transparent)]
    Module(#[from] Arc<ModuleError>),
    #[error("the thread for the hardware module cannot be started")]
    ModuleThread(#[source] io::Error),
    /// The file given with the named flag cannot be read. The message omits the path, because the operator may have typed the
    /// secret itself in place of a path.
    #[error("the file of {0} cannot be read{folder} (give the name of a file, or - for standard input)", folder = sought_in(.1))]
    Read(&'static str, PathBuf, #[source] io::Error),
    #[error("{0} cannot be written, and nothing was kept")]
    Write(PathBuf, #[source] io::Error),
    /// The mnemonic yields no valid key at this index. The probability is 2^-127 for each key.
    #[error("the mnemonic has no key at index {0}: use another one")]
    Derivation(u32),
}

impl KeysError {
    /// Returns a machine-readable code if the command rejected its input, or `None` if IO or key derivation failed.
    pub fn code(&self) -> Option<RefusalCode> {
        match self {
            Self::Exists(_) => Some(RefusalCode::Exists),
            Self::BesideKeystore(_) => Some(RefusalCode::BesideKeystore),
            Self::Content { .. } => Some(RefusalCode::Content),
            Self::Bls { .. } => Some(RefusalCode::BlsKey),
            Self::Keystore(KeystoreError::Unreadable { .. }) | Self::Read(..) | Self::Write(..) | Self::Derivation(_) => None,
            Self::Module(_) | Self::ModuleThread(_) => None,
            Self::Keystore(_) => Some(RefusalCode::Keystore),
        }
    }
}
