//! Resolves the accounts of a keystore to keys or remote signers.

use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};

use super::bls::BlsSource;
use super::diagnostics::{LoadDiagnostics, LoadMode};
use super::directory::{DirectoryListing, FileKind, UnreadableFile};
use super::purpose::BareAddresses;
use super::{v3, value};
use crate::document::Account;
use crate::document::entries::LocatedAccount;
use crate::fault::FieldLocation;
use crate::key::Key;
use crate::signer::Signer;

/// The local key or remote signer that an account entry resolved to, with the entry's location for error messages.
#[derive(Clone, Debug)]
pub(super) struct LocatedSigner {
    pub(super) place: FieldLocation,
    pub(super) signer: Signer,
    pub(super) bls: Option<BlsSource>,
}

impl LocatedAccount {
    /// Resolves the account to its signers, decrypting key files and deriving keys from a mnemonic as needed.
    pub(super) fn resolve(&self, reading: &mut LoadDiagnostics) -> Vec<LocatedSigner> {
        let place = &self.place;
        let local = |keys: Vec<Key>| Vec::from_iter(keys.into_iter().map(Signer::Deterministic));
        let signers = match self.account.eth() {
            Account::Encrypted { path, password: Some(password) } => {
                local(decrypt_key_files(place, path.as_ref(), password, reading))
            }
            Account::Encrypted { password: None, .. } => {
                let remedy = "there is no prompt, write the password beside the path";
                reading.fault(place.key("password").fault("is missing", "the password of the key file", remedy));
                Vec::new()
            }
            Account::Remote { address, signer } => {
                Vec::from_iter(signer.open(&self.signer_place, *address, reading).map(Signer::Remote))
            }
            Account::Address(address) if reading.bare_addresses == BareAddresses::InModule => vec![Signer::InModule(*address)],
            Account::Address(_) => {
                let remedy = "name who holds its key in `remoteSigner` or in OLLIN_PKCS11_MODULE, or put the key itself here";
                reading.fault(place.fault("is an address", "an account that can sign", remedy));
                Vec::new()
            }
            Account::PrivateKey(_) | Account::Mnemonic(_) | Account::WithBls { .. } => {
                local(written_keys(place, &self.account, reading))
            }
        };
        let bls = BlsSource::of(&self.account);
        signers.into_iter().map(|signer| LocatedSigner { place: place.clone(), bls: bls.clone(), signer }).collect()
    }
}

/// Returns the keys of a private key or a mnemonic, in their order. Calls that share a `reading` stretch each phrase once.
pub(crate) fn written_keys(place: &FieldLocation, account: &Account, reading: &mut LoadDiagnostics) -> Vec<Key> {
    match account.eth() {
        Account::PrivateKey(text) => {
            Vec::from_iter(reading.ok_or_record(value::private_key(place, text)).map(|secret| Key::from_secret(secret.into())))
        }
        Account::Mnemonic(range) => range.keys(place, reading),
        Account::Address(_) | Account::WithBls { .. } | Account::Encrypted { .. } | Account::Remote { .. } => Vec::new(),
    }
}

/// Decrypts a JSON V3 file, or every `*.json` file in a directory, using the same password for each.
fn decrypt_key_files(place: &FieldLocation, path: &Path, password: &str, reading: &mut LoadDiagnostics) -> Vec<Key> {
    let mut keys = Vec::new();
    for file in key_files(place, path, reading) {
        // Trying a wrong password on a thousand files would delay the reload of the corrected keystore by many minutes.
        if reading.mode == LoadMode::Reload && !reading.faults.is_empty() {
            break;
        }
        let opened = v3::decrypt(place, &file, password, reading);
        keys.extend(reading.ok_or_record(opened));
    }
    keys
}

/// Returns the key file at `path`, or the key files in the directory at `path`. Those that cannot be read are reported instead.
fn key_files(place: &FieldLocation, path: &Path, reading: &mut LoadDiagnostics) -> Vec<PathBuf> {
    reading.stamps.add(path);
    let DirectoryListing { files, unreadable } = list_key_files(path, reading).unwrap_or_else(|error| DirectoryListing {
        files: Vec::new(),
        unreadable: vec![UnreadableFile::new(path.to_owned(), error)],
    });
    let place = place.key("path");
    if files.is_empty() && unreadable.is_empty() {
        // A mount that has gone away leaves an empty directory.
        let found = format!("is {}, which holds no *.json file", path.display());
        reading.report_unreadable(place.fault(found, "at least one key file", ""));
    }
    for UnreadableFile { path, error } in unreadable {
        let found = value::describe_unreadable(&path, &error);
        reading.report_unreadable(place.fault(found, "a JSON V3 key file", "check path and owner"));
    }
    files
}

fn list_key_files(path: &Path, reading: &mut LoadDiagnostics) -> io::Result<DirectoryListing> {
    let metadata = fs::metadata(path)?;
    if metadata.is_dir() {
        return DirectoryListing::read(path, FileKind::EncryptedKey, reading);
    }
    // A pipe is not opened on trial, because its content can be read only once.
    if metadata.is_file() {
        File::open(path)?;
    }
    Ok(DirectoryListing { files: vec![path.to_owned()], unreadable: Vec::new() })
}
