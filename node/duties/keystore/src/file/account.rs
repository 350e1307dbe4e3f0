//! Parsing of the account entries in a keystore file, and their resolution to keys or remote signers.

use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};
use std::rc::Rc;

use alloy_primitives::Address;
use zeroize::Zeroizing;

use super::bls::BlsSource;
use super::diagnostics::{LoadDiagnostics, LoadMode};
use super::directory::{DirectoryListing, FileKind, UnreadableFile};
use super::mnemonic::MnemonicAccount;
use super::purpose::BareAddresses;
use super::remote_signer::SignerSettings;
use super::{v3, value};
use crate::fault::{FieldLocation, KeystoreFault};
use crate::json::Json;
use crate::key::Key;
use crate::signer::Signer;

/// The maximum number of accounts in one list.
const ACCOUNTS_MAX: usize = 10_000;

/// An account entry as written in the file, before any key is decrypted or derived.
pub(super) enum AccountEntry {
    Key(Key),
    /// The keys are in an encrypted JSON V3 file, or in a directory of such files.
    File {
        path: PathBuf,
        password: Zeroizing<String>,
    },
    Mnemonic(MnemonicAccount),
    /// The key is not on this host. If `signer` is `None`, the `remoteSigner` of the enclosing validator or of the keystore
    /// applies, and without one the hardware module.
    Address {
        address: Address,
        signer: Option<Rc<SignerSettings>>,
    },
    /// The entry is valid in the official format, but Ollin cannot open it. The fault counts only if the account is used.
    Unsupported(KeystoreFault),
}

/// An account entry of a keystore file, with its location in the file for error messages.
pub(super) struct LocatedAccount {
    pub(super) place: FieldLocation,
    account: AccountEntry,
    bls: Option<BlsSource>,
}

/// The local key or remote signer that an account entry resolved to, with the entry's location for error messages.
#[derive(Clone, Debug)]
pub(super) struct LocatedSigner {
    pub(super) place: FieldLocation,
    pub(super) signer: Signer,
    pub(super) bls: Option<BlsSource>,
}

/// The purpose of an account entry in a keystore file, which determines the JSON forms that the entry may take.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum AccountRole {
    /// The entry is an attester, so the form `{eth, bls}` is also allowed.
    Attester,
    Other,
}

/// Parses a field that holds a single account, a list of accounts, or a mnemonic.
pub(super) fn read_all(
    place: &FieldLocation,
    json: &Json,
    role: AccountRole,
    reading: &mut LoadDiagnostics,
) -> Vec<LocatedAccount> {
    match json {
        Json::List(items) if items.len() > ACCOUNTS_MAX => {
            reading.fault(place.fault(format!("has {} accounts", items.len()), format!("at most {ACCOUNTS_MAX}"), ""));
            Vec::new()
        }
        Json::List(items) => {
            let items = items.iter().enumerate();
            items.filter_map(|(index, item)| read_one(&place.index(index), item, role, reading)).collect()
        }
        Json::Object(_) if json.member("mnemonic").is_some() => {
            let phrase = MnemonicAccount::read(place, json, reading);
            phrase
                .map(|phrase| LocatedAccount { place: place.clone(), bls: None, account: AccountEntry::Mnemonic(phrase) })
                .into_iter()
                .collect()
        }
        Json::Null | Json::Bool | Json::Number(_) | Json::OtherNumber | Json::Text(_) | Json::Object(_) => {
            read_one(place, json, role, reading).into_iter().collect()
        }
    }
}

/// Parses a single account entry. Returns `None` and records a fault if the entry is invalid.
pub(super) fn read_one(
    place: &FieldLocation,
    json: &Json,
    role: AccountRole,
    reading: &mut LoadDiagnostics,
) -> Option<LocatedAccount> {
    if role == AccountRole::Attester && json.member("eth").is_some() {
        return read_pair(place, json, reading);
    }
    let outcome = match json {
        Json::Text(text) if value::is_address(text) => {
            value::address(place, json).map(|address| AccountEntry::Address { address, signer: None })
        }
        Json::Text(text) => value::private_key(place, text).map(AccountEntry::Key),
        Json::Object(_) if json.member("path").is_some() => return read_file(place, json, reading),
        Json::Object(_) if json.member("remoteSignerUrl").is_some() || json.member("address").is_some() => {
            return read_remote(place, json, reading);
        }
        Json::Object(_) if json.member("mnemonic").is_some() => Err(place.key("mnemonic").fault(
            "is inside a list",
            "a mnemonic in place of the whole list",
            "write {\"mnemonic\": ...} without the brackets around it",
        )),
        Json::Object(_) => {
            let expected = "an account: a private key, {path, password}, {address, remoteSignerUrl}, or {mnemonic}";
            Err(place.fault("is an object of another form", expected, "compare its field names with the guide"))
        }
        Json::Null | Json::Bool | Json::Number(_) | Json::OtherNumber | Json::List(_) => Err(place.fault(
            format!("is {}", json.kind()),
            "an account: a private key, {path, password}, {address, remoteSignerUrl}, or {mnemonic}",
            "",
        )),
    };
    let account = reading.ok_or_record(outcome)?;
    Some(LocatedAccount { place: place.clone(), bls: None, account })
}

/// Parses an account of the form `{address, remoteSignerUrl}`.
fn read_remote(place: &FieldLocation, json: &Json, reading: &mut LoadDiagnostics) -> Option<LocatedAccount> {
    super::document::reject_unknown_fields(place, json, &["address", "remoteSignerUrl", "certPath", "certPass"], reading);
    let signer = SignerSettings::read_members(place, json, reading);
    let place_of_address = place.key("address");
    let Some(address) = json.member("address") else {
        reading.fault(place_of_address.fault("is missing", "the address whose key the signer holds", ""));
        return None;
    };
    let address = reading.ok_or_record(value::address(&place_of_address, address))?;
    let account = AccountEntry::Address { address, signer: Some(Rc::new(signer?)) };
    Some(LocatedAccount { place: place.clone(), bls: None, account })
}

/// Parses an attester of the form `{eth, bls}`, in which `bls` is optional.
fn read_pair(place: &FieldLocation, json: &Json, reading: &mut LoadDiagnostics) -> Option<LocatedAccount> {
    super::document::reject_unknown_fields(place, json, &["eth", "bls"], reading);
    let bls = json.member("bls").and_then(|bls| BlsSource::read(&place.key("bls"), bls, reading));
    Some(LocatedAccount { bls, ..read_one(&place.key("eth"), json.member("eth")?, AccountRole::Other, reading)? })
}

/// Parses an account of the form `{path, password}`.
fn read_file(place: &FieldLocation, json: &Json, reading: &mut LoadDiagnostics) -> Option<LocatedAccount> {
    super::document::reject_unknown_fields(place, json, &["path", "password"], reading);
    let path_place = place.key("path");
    let path = reading.ok_or_record(value::text(
        &path_place,
        json.member("path")?,
        "the path of a JSON V3 key file or of a directory of them",
    ));
    let Some(password) = json.member("password") else {
        let remedy = "there is no prompt, write the password beside the path";
        let fault = place.key("password").fault("is missing", "the password of the key file", remedy);
        return Some(LocatedAccount { place: place.clone(), bls: None, account: AccountEntry::Unsupported(fault) });
    };
    let password = reading.ok_or_record(value::text(&place.key("password"), password, "the password of the key file"));
    let account = AccountEntry::File { path: PathBuf::from(path?), password: Zeroizing::new(password?.to_owned()) };
    Some(LocatedAccount { place: place.clone(), bls: None, account })
}

impl LocatedAccount {
    /// Sets `signer` as the remote signer of this account, if the account was given only as an address.
    pub(super) fn with_default_signer(mut self, signer: Option<&Rc<SignerSettings>>) -> Self {
        if let AccountEntry::Address { signer: own @ None, .. } = &mut self.account {
            *own = signer.cloned();
        }
        self
    }

    /// Resolves the entry to its signers, decrypting key files and deriving keys from a mnemonic as needed.
    pub(super) fn resolve(self, reading: &mut LoadDiagnostics) -> Vec<LocatedSigner> {
        let Self { place, account, bls } = self;
        let keys = match account {
            AccountEntry::Key(key) => vec![key],
            AccountEntry::Mnemonic(phrase) => phrase.keys(&place, reading),
            AccountEntry::File { path, password } => decrypt_key_files(&place, &path, &password, reading),
            AccountEntry::Address { address, signer: Some(settings) } => {
                let remote = settings.open(address, reading);
                return Vec::from_iter(remote.map(|remote| LocatedSigner { place, bls, signer: Signer::Remote(remote) }));
            }
            AccountEntry::Address { address, signer: None } if reading.bare_addresses == BareAddresses::InModule => {
                return vec![LocatedSigner { place, bls, signer: Signer::InModule(address) }];
            }
            AccountEntry::Address { signer: None, .. } => {
                let remedy = "name who holds its key in `remoteSigner` or in OLLIN_PKCS11_MODULE, or put the key itself here";
                reading.fault(place.fault("is an address", "an account that can sign", remedy));
                return Vec::new();
            }
            AccountEntry::Unsupported(fault) => {
                reading.fault(fault);
                return Vec::new();
            }
        };
        let signer = |key| LocatedSigner { place: place.clone(), bls: bls.clone(), signer: Signer::Deterministic(key) };
        keys.into_iter().map(signer).collect()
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
