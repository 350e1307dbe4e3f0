//! The keystore files that a node or a replica reads together.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use alloy_primitives::Address;
use ollin_text::limit;

use super::entries::{default_coinbase, default_recipient, default_signer};
use super::references::{FileSearch, ReferencedFiles};
use super::{Account, KeystoreDocument, Secret, ValidatorFields};
use crate::fault::{FieldLocation, KeystoreError};
use crate::file::inspect;

#[derive(Clone, Default)]
pub struct KeystoreFolder {
    /// The documents, by the paths of their files.
    pub documents: BTreeMap<PathBuf, KeystoreDocument>,
    /// The documents as they were read, each with its text.
    pub(super) texts: BTreeMap<PathBuf, (KeystoreDocument, Secret)>,
    pub(super) referenced: ReferencedFiles,
}

impl KeystoreFolder {
    /// Reads a keystore file, or those in a directory.
    ///
    /// # Errors
    /// If a keystore cannot be read or is invalid. A file that one refers to may be missing.
    pub fn read(path: &Path) -> Result<Self, KeystoreError> {
        let mut files = BTreeMap::new();
        for path in inspect::list_keystores(path)? {
            match ollin_text::read_bytes(&path, limit::KEYSTORE) {
                Ok(bytes) => files.insert(path, bytes),
                Err(source) => return Err(KeystoreError::Unreadable { path, source }),
            };
        }
        let directory = if path.is_dir() { path } else { path.parent().unwrap_or(path) };
        let search = FileSearch { directory, in_memory: &BTreeMap::new(), may_come_from_host: false };
        Self::parse_files(&files.iter().map(|(path, bytes)| (path.clone(), &bytes[..])).collect(), &search)
    }

    /// Reads the keystores among `files`, whose names are relative to `directory`.
    ///
    /// # Errors
    /// If a keystore is invalid. A file that one refers to may be missing.
    pub fn parse(directory: &Path, files: &BTreeMap<String, Vec<u8>>) -> Result<Self, KeystoreError> {
        let top_level = files.iter().filter(|(name, _)| Self::is_keystore_name(name));
        let search = FileSearch { directory, in_memory: files, may_come_from_host: true };
        Self::parse_files(&top_level.map(|(name, bytes)| (directory.join(name), &bytes[..])).collect(), &search)
    }

    /// Checks whether a loader reads the file with this path in its directory.
    pub fn is_keystore_name(name: &str) -> bool {
        !name.contains('/') && name.to_ascii_lowercase().ends_with(".json")
    }

    fn parse_files(files: &BTreeMap<PathBuf, &[u8]>, search: &FileSearch<'_>) -> Result<Self, KeystoreError> {
        let mut folder = Self::default();
        folder.add_files(files)?;
        folder.referenced = search.find_all(folder.documents.values())?;
        Ok(folder)
    }

    pub(super) fn add_files(&mut self, files: &BTreeMap<PathBuf, &[u8]>) -> Result<(), KeystoreError> {
        for (path, document) in inspect::parse_keystores(files)? {
            let text = Secret::new(&String::from_utf8_lossy(&ollin_text::to_utf8(files[&path])));
            self.documents.insert(path.clone(), document.clone());
            self.texts.insert(path, (document, text));
        }
        Ok(())
    }

    /// Returns the contents of each keystore file. A file whose document is unchanged keeps every byte.
    pub fn files(&self) -> impl Iterator<Item = (&PathBuf, Vec<u8>)> {
        self.documents.iter().map(|(path, document)| {
            let unchanged = self.texts.get(path).filter(|(read, _)| read == document);
            (path, unchanged.map_or_else(|| document.to_bytes(), |(_, text)| text.as_bytes().to_vec()))
        })
    }

    /// Returns the default coinbase, fee recipient and remote signer.
    pub fn defaults(&self) -> ValidatorFields {
        ValidatorFields {
            coinbase: default_coinbase(&self.documents).map(|(_, text)| text.clone()),
            fee_recipient: default_recipient(&self.documents).cloned(),
            remote_signer: default_signer(&self.documents).map(|(_, signer)| signer.clone()),
            ..ValidatorFields::default()
        }
    }

    /// Returns the private keys and the mnemonics.
    pub fn secrets(&self) -> BTreeSet<String> {
        let secret_of = |account: &Account| match account.eth() {
            Account::PrivateKey(key) => Some(key.to_string()),
            Account::Mnemonic(range) => Some(range.mnemonic.to_string()),
            Account::Address(_) | Account::WithBls { .. } | Account::Encrypted { .. } | Account::Remote { .. } => None,
        };
        let mut secrets = BTreeSet::new();
        for mut document in self.documents.values().cloned() {
            document.for_each_account_field(|accounts| secrets.extend(accounts.items().iter().filter_map(secret_of)));
        }
        secrets
    }

    /// Returns each attester with the address that gets its rewards. It opens no other account.
    ///
    /// # Errors
    /// If an attester's address cannot be found out, or if there is no attester.
    pub fn coinbases(&self) -> Result<BTreeSet<(Address, Address)>, KeystoreError> {
        let mut only_attesters = self.clone();
        for document in only_attesters.documents.values_mut() {
            document.remove_senders();
            document.slasher = None;
            document.prover = None;
        }
        let table = only_attesters.table()?;
        if table.entries.is_empty() {
            let place = FieldLocation::file(&self.documents.keys().next().cloned().unwrap_or_default());
            return Err(place.key("validators").fault("is empty", "at least one validator", "").into());
        }
        Ok(table.attesters().map(|(attester, entry)| (attester.address, entry.coinbase_of(attester))).collect())
    }
}

/// Returns the addresses of the attesters in a keystore file, or in a directory of them. It contacts no remote signer, opens no
/// publisher, and decrypts a key file only if the file does not state its address.
///
/// # Errors
/// [`KeystoreError`] if a file is invalid, or if the keystore lists no attester.
pub fn attester_addresses(path: &Path) -> Result<BTreeSet<Address>, KeystoreError> {
    Ok(KeystoreFolder::read(path)?.coinbases()?.into_iter().map(|(attester, _)| attester).collect())
}
