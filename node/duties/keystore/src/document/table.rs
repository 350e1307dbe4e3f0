//! The meaning of a folder of keystores: each attester's coinbase, fee recipient, publishers and signer, and the other accounts.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use alloy_primitives::{Address, B256, keccak256};
use ollin_console::secret;
use zeroize::Zeroizing;

use super::entries::{LocatedAccount, entries, top_level_accounts};
use super::{Account, KeystoreFolder, REFERENCED_FOLDER, Secret};
use crate::fault::{FieldLocation, KeystoreError};
use crate::file::{LoadDiagnostics, inspect, written_keys};

#[derive(Clone, Default)]
pub struct KeystoreTable {
    /// The validators of all files, in their order.
    pub entries: Vec<TableEntry>,
    pub files: BTreeMap<PathBuf, FileAccounts>,
}

/// An entry of `validators`, with the defaults applied.
#[derive(Clone)]
pub struct TableEntry {
    pub file: PathBuf,
    /// The entry's position in its file.
    pub index: usize,
    pub attesters: Vec<TableAccount>,
    coinbase: Option<Address>,
    pub fee_recipient: Option<B256>,
    pub publishers: Arc<[TableAccount]>,
    /// True if `publishers` is the list of all files' top-level publishers, which such entries share.
    pub has_default_publishers: bool,
    /// The funding accounts inside this entry, which official nodes ignore.
    pub funders: Vec<TableAccount>,
}

/// The accounts at the top level of a file.
#[derive(Clone)]
pub struct FileAccounts {
    pub default_publishers: Vec<TableAccount>,
    pub funders: Vec<TableAccount>,
    pub slashers: Vec<TableAccount>,
    pub provers: Vec<TableAccount>,
}

/// A single key.
#[derive(Clone)]
pub struct TableAccount {
    pub address: Address,
    /// The key in a form that may stand in any list of any file. It is no mnemonic or directory, and names its remote signer.
    pub account: Account,
    /// The address of the first key that was written together with this one, as a range of a mnemonic.
    pub first_of_range: Address,
}

/// The state of one pass over a folder's accounts.
pub(super) struct AccountReader<'a> {
    folder: &'a KeystoreFolder,
    /// The results so far, by the hash of the account's JSON. Every entry may name the same mnemonic, which is slow to derive.
    known: BTreeMap<B256, Vec<TableAccount>>,
    reading: LoadDiagnostics,
}

impl KeystoreFolder {
    /// Returns the table. It lacks the accounts whose files are in [`Self::missing_files`].
    ///
    /// # Errors
    /// If a mnemonic or a key file is invalid, or if an attester's key file is missing.
    pub fn table(&self) -> Result<KeystoreTable, KeystoreError> {
        let mut reader = AccountReader::new(self);
        let mut table = KeystoreTable::default();
        for (path, accounts) in top_level_accounts(&self.documents) {
            let accounts = FileAccounts {
                default_publishers: reader.senders(accounts.publishers)?,
                funders: reader.senders(accounts.funders)?,
                slashers: reader.senders(accounts.slashers)?,
                provers: reader.senders(accounts.provers)?,
            };
            table.files.insert(path.to_owned(), accounts);
        }
        let default_publishers: Arc<[_]> =
            new_among(&[], table.files.values().flat_map(|file| &file.default_publishers)).cloned().collect();
        for entry in entries(&self.documents) {
            let publishers = entry.publishers.map(|own| reader.senders(own)).transpose()?;
            table.entries.push(TableEntry {
                file: entry.place.path().to_owned(),
                index: entry.index,
                attesters: reader.all(&entry.attesters)?,
                coinbase: entry.coinbase.map(|(_, coinbase)| coinbase),
                fee_recipient: entry.fee_recipient.and_then(|text| text.parse().ok()),
                has_default_publishers: publishers.is_none(),
                publishers: publishers.map_or_else(|| Arc::clone(&default_publishers), Arc::from),
                funders: reader.senders(entry.funders)?,
            });
        }
        Ok(table)
    }
}

impl KeystoreTable {
    /// Returns each attester with its entry.
    pub fn attesters(&self) -> impl Iterator<Item = (&TableAccount, &TableEntry)> {
        self.entries.iter().flat_map(|entry| entry.attesters.iter().map(move |attester| (attester, entry)))
    }

    /// Returns the entries of one file.
    pub fn entries_in(&self, file: &Path) -> &[TableEntry] {
        let later = &self.entries[self.entries.partition_point(|entry| entry.file.as_path() < file)..];
        &later[..later.partition_point(|entry| entry.file == file)]
    }

    /// Returns the entries' publishers. The default list comes once, but an account may be in several lists.
    pub fn publishers(&self) -> impl Iterator<Item = &TableAccount> {
        let mut has_defaults = false;
        let is_new = move |entry: &&TableEntry| !entry.has_default_publishers || !std::mem::replace(&mut has_defaults, true);
        self.entries.iter().filter(is_new).flat_map(|entry| entry.publishers.iter())
    }

    /// Returns the funding accounts of all files and entries.
    pub fn funders(&self) -> impl Iterator<Item = &TableAccount> {
        self.files.values().flat_map(|file| &file.funders).chain(self.entries.iter().flat_map(|entry| &entry.funders))
    }

    /// Returns the publishers, the funding accounts, the slashers and the provers. An account may be repeated.
    pub fn senders(&self) -> impl Iterator<Item = &TableAccount> {
        let others = self.files.values().flat_map(|file| file.slashers.iter().chain(&file.provers));
        self.publishers().chain(self.funders()).chain(others)
    }

    /// Returns the accounts at each remote signer, by the signer's URL.
    pub fn remote_accounts(&self) -> BTreeMap<&str, BTreeSet<Address>> {
        let mut by_url = BTreeMap::<_, BTreeSet<_>>::new();
        for key in self.attesters().map(|(key, _)| key).chain(self.senders()) {
            if let Some(signer) = key.account.signer() {
                by_url.entry(signer.remote_signer_url.as_str()).or_default().insert(key.address);
            }
        }
        by_url
    }

    /// Returns the account from which an official node tops up its publishers. Its loader drops that field if it merges files.
    pub fn funder_of_official_node(&self) -> Option<&TableAccount> {
        self.files.values().next().filter(|_| self.files.len() == 1)?.funders.first()
    }
}

impl TableEntry {
    /// Returns the address that gets the rewards of one of this entry's attesters.
    pub fn coinbase_of(&self, attester: &TableAccount) -> Address {
        self.coinbase.unwrap_or(attester.address)
    }
}

impl TableAccount {
    /// Returns the account with this private key, or `None` if the bytes are no valid key.
    pub fn of_private_key(bytes: &[u8; 32]) -> Option<Self> {
        crate::key::Key::from_bytes(bytes).as_ref().map(Self::of_key)
    }

    fn of_key(key: &crate::key::Key) -> Self {
        Self { address: key.address(), account: Account::PrivateKey(Secret::new(&key.to_hex())), first_of_range: key.address() }
    }
}

impl<'a> AccountReader<'a> {
    pub(super) fn new(folder: &'a KeystoreFolder) -> Self {
        Self { folder, known: BTreeMap::new(), reading: LoadDiagnostics::default() }
    }

    /// Returns every key of `accounts`, in their order.
    pub(super) fn all(&mut self, accounts: &[LocatedAccount]) -> Result<Vec<TableAccount>, KeystoreError> {
        let mut keys = Vec::new();
        for LocatedAccount { place, account, .. } in accounts {
            for account in self.folder.referenced.split_directory(account) {
                let hash = keccak256(Zeroizing::new(serde_json::to_vec(&account).unwrap_or_default()));
                if !self.known.contains_key(&hash) {
                    let opened = self.open(place, &account)?;
                    self.known.insert(hash, opened);
                }
                keys.extend_from_slice(&self.known[&hash]);
            }
        }
        Ok(keys)
    }

    /// Returns the keys of accounts that send transactions, except for those whose files only a node has.
    fn senders(&mut self, mut accounts: Vec<LocatedAccount>) -> Result<Vec<TableAccount>, KeystoreError> {
        accounts.retain(|located| !self.folder.referenced.lacks(&located.account));
        self.all(&accounts)
    }

    fn open(&mut self, place: &FieldLocation, account: &Account) -> Result<Vec<TableAccount>, KeystoreError> {
        let address = match account {
            Account::Address(address) | Account::Remote { address, .. } => *address,
            Account::Encrypted { path, password } => self.address_in_file(&place.key("path"), path, password.as_deref())?,
            Account::PrivateKey(_) | Account::Mnemonic(_) => {
                let keys = written_keys(place, account, &mut self.reading);
                self.reading.require_no_fault()?;
                return Ok(keys
                    .iter()
                    .map(|key| TableAccount { first_of_range: keys[0].address(), ..TableAccount::of_key(key) })
                    .collect());
            }
            Account::WithBls { eth, .. } => {
                let keys = self.open(place, eth)?.into_iter();
                return Ok(keys.map(|key| TableAccount { account: account.with_eth(key.account), ..key }).collect());
            }
        };
        Ok(vec![TableAccount { address, account: account.clone(), first_of_range: address }])
    }

    fn address_in_file(&self, place: &FieldLocation, path: &str, password: Option<&str>) -> Result<Address, KeystoreError> {
        let found = format!("is {}", secret::hide(path));
        let Some(contents) = self.folder.referenced.contents.get(path) else {
            let remedy = format!(
                "copy it into {}, or with its own folder beside the keystore if several key files have its name",
                place.path().with_file_name(REFERENCED_FOLDER).display()
            );
            return Err(place.fault(found + ", which cannot be read as a key file", "a JSON V3 key file", remedy).into());
        };
        Ok(inspect::key_file_address(contents, password.unwrap_or_default()).map_err(|rule| place.fault(found, rule, ""))?)
    }
}

/// Returns those of `further` whose addresses `known` lacks, each once.
pub(super) fn new_among<'a, I: Iterator<Item = &'a TableAccount>>(
    known: &[TableAccount],
    further: I,
) -> impl Iterator<Item = &'a TableAccount> + use<'a, I> {
    let mut addresses = BTreeSet::from_iter(known.iter().map(|key| key.address));
    further.filter(move |key| addresses.insert(key.address))
}
