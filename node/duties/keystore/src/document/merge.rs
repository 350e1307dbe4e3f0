//! Merges the keystores of several official nodes, which list the same attesters, each with the node's own publishers.
//!
//! A replica refuses a folder that lists an attester twice. Each attester therefore stays only in the first file that lists it, and
//! its entry there gets the publishers and funding accounts of the later entries.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::Arc;

use alloy_primitives::Address;

use super::table::new_among;
use super::{Account, Accounts, KeystoreDocument, KeystoreFolder, TableAccount, TableEntry, Validator, ValidatorFields};
use crate::fault::{FieldLocation, KeystoreError};

/// An entry's publishers or funding accounts during the merge.
#[derive(Clone)]
struct SenderList {
    known: Arc<[TableAccount]>,
    /// The accounts whose key files are missing, so that their addresses are unknown.
    unopened: Vec<Account>,
    has_grown: bool,
}

impl KeystoreFolder {
    /// Puts the files of several nodes into one folder, in which each entry still means the same. The referenced files move below
    /// `directory`, because one path may stand for different files on two nodes.
    pub fn join(mut folders: Vec<Self>, directory: &str) -> Self {
        folders.iter_mut().for_each(|folder| drop(folder.relocate(directory)));
        let have_same_defaults = folders.windows(2).all(|pair| pair[0].defaults() == pair[1].defaults());
        let mut joined = Self::default();
        for mut folder in folders {
            if !have_same_defaults {
                folder.move_defaults_into_entries();
            }
            joined.documents.extend(folder.documents);
            joined.texts.extend(folder.texts);
            joined.referenced.contents.extend(folder.referenced.contents);
        }
        let newest = joined.documents.values().map(|document| document.schema_version).max().unwrap_or_default();
        joined.documents.values_mut().for_each(|document| document.schema_version = newest);
        joined
    }

    /// Keeps the funding account of one node's `files` idle once they are joined, and returns its address.
    ///
    /// A node up to 6.2 ignores a top-level funding account if it loads several files, and always ignores that of an entry. So the
    /// account moves into its file's entries. Files that repeat an attester are of different nodes, and stay as they are.
    ///
    /// # Errors
    /// If the files have different funding accounts.
    pub fn keep_funding_account_idle(&mut self, files: &BTreeSet<PathBuf>) -> Result<Option<Address>, KeystoreError> {
        let table = self.table()?;
        let mut attesters = BTreeSet::new();
        let mut of_files = table.attesters().filter(|(_, entry)| files.contains(&entry.file));
        let are_loaded_together = files.len() > 1 && of_files.all(|(key, _)| attesters.insert(key.address));
        let funder_of = |path| Some((path, table.files.get(path)?.funders.first()?.address));
        let funders = Vec::from_iter(files.iter().filter_map(funder_of));
        let Some(&(first_path, address)) = funders.first().filter(|_| are_loaded_together) else { return Ok(None) };
        if let Some((path, _)) = funders.iter().find(|(_, other)| *other != address) {
            let found = format!("differs from that in {}, and a node up to 6.2 uses neither", first_path.display());
            let remedy = "remove the field from these copies, or write the same account in all";
            return Err(FieldLocation::file(path)
                .key("fundingAccount")
                .fault(found, "one account in a node's files", remedy)
                .into());
        }
        for (path, _) in funders {
            let account = self.documents.get_mut(path).and_then(|document| document.defaults.funding_account.take());
            let has_entries = !table.entries_in(path).is_empty();
            let receiving =
                self.documents.iter_mut().filter(|(other, _)| *other == path || (!has_entries && files.contains(*other)));
            for Validator { fields, .. } in receiving.flat_map(|(_, document)| &mut document.validators) {
                fields.funding_account = fields.funding_account.take().or_else(|| account.clone());
            }
        }
        Ok(Some(address))
    }

    /// Removes each attester and prover that an earlier file has too. Returns whether an attester was removed.
    ///
    /// # Errors
    /// If two files give one attester a different coinbase, fee recipient or remote signer, or if they have different provers.
    pub fn remove_repetitions(&mut self) -> Result<bool, KeystoreError> {
        let entries = self.table()?.entries;
        let validators = self.documents.values().flat_map(|document| &document.validators);
        let original =
            Vec::from_iter(entries.iter().zip(validators).map(|(entry, validator)| self.senders_of(entry, &validator.fields)));
        let mut senders = original.clone();
        let mut kept = vec![Vec::new(); entries.len()];
        let mut firsts = BTreeMap::new();
        let mut merged_pairs = BTreeSet::new();
        for (position, entry) in entries.iter().enumerate() {
            for attester in &entry.attesters {
                let (first, first_key) = *firsts.entry(attester.address).or_insert((position, attester));
                // A repetition within one file is a mistake, which the loader reports.
                if entries[first].file == entry.file {
                    kept[position].push(attester.account.clone());
                    continue;
                }
                require_agreement((first_key, &entries[first]), (attester, entry))?;
                if merged_pairs.insert((first, position)) {
                    senders[first].iter_mut().zip(&original[position]).for_each(|(list, further)| list.add(further));
                }
            }
        }
        for (position, validator) in self.documents.values_mut().flat_map(|document| &mut document.validators).enumerate() {
            if kept[position].len() != entries[position].attesters.len() {
                validator.attester = Accounts::List(kept[position].clone());
            }
            let [publishers, funders] = &senders[position];
            publishers.write_to(&mut validator.fields.publisher);
            funders.write_to(&mut validator.fields.funding_account);
        }
        self.remove_leftovers();
        self.require_one_prover().map(|()| !merged_pairs.is_empty())
    }

    /// Returns an entry's publishers and its funding accounts.
    fn senders_of(&self, entry: &TableEntry, fields: &ValidatorFields) -> [SenderList; 2] {
        let lists = [(Arc::clone(&entry.publishers), &fields.publisher), (entry.funders[..].into(), &fields.funding_account)];
        lists.map(|(known, field)| SenderList {
            known,
            unopened: field.iter().flat_map(Accounts::items).filter(|account| self.referenced.lacks(account)).cloned().collect(),
            has_grown: false,
        })
    }

    fn require_one_prover(&self) -> Result<(), KeystoreError> {
        let mut files = self.documents.iter().filter(|(_, document)| document.prover.is_some()).map(|(path, _)| path);
        let (Some(first), Some(second)) = (files.next(), files.next()) else { return Ok(()) };
        let found = format!("differs from that in {}", first.display());
        let remedy = "run the other prover as a node of its own, and take it out of this copy";
        Err(FieldLocation::file(second).key("prover").fault(found, "one prover in all files", remedy).into())
    }

    /// Removes the entries without attesters, the repeated provers, and then the files that say nothing.
    fn remove_leftovers(&mut self) {
        let mut provers = Vec::new();
        for document in self.documents.values_mut() {
            document.validators.retain(|validator| !validator.attester.items().is_empty());
            document.prover.take_if(|prover| provers.contains(&*prover));
            provers.extend(document.prover.clone());
        }
        self.documents.retain(|_, document| {
            *document != KeystoreDocument { schema_version: document.schema_version, ..Default::default() }
        });
    }

    fn move_defaults_into_entries(&mut self) {
        let ValidatorFields { coinbase, fee_recipient, remote_signer, .. } = self.defaults();
        for document in self.documents.values_mut() {
            for Validator { fields, .. } in &mut document.validators {
                fields.coinbase = fields.coinbase.take().or(coinbase.clone());
                fields.fee_recipient = fields.fee_recipient.take().or(fee_recipient.clone());
                fields.remote_signer = fields.remote_signer.take().or(remote_signer.clone());
            }
            for account in document.top_level_accounts_mut().flat_map(Accounts::items_mut) {
                *account = account.with_signer(remote_signer.as_ref());
            }
            document.defaults.coinbase = None;
            document.defaults.fee_recipient = None;
            document.defaults.remote_signer = None;
        }
    }
}

impl SenderList {
    fn add(&mut self, further: &Self) {
        let count = self.known.len();
        if !Arc::ptr_eq(&self.known, &further.known) {
            self.known = self.known.iter().chain(new_among(&self.known, further.known.iter())).cloned().collect();
        }
        let new = Vec::from_iter(further.unopened.iter().filter(|account| !self.unopened.contains(account)).cloned());
        self.has_grown |= self.known.len() > count || !new.is_empty();
        self.unopened.extend(new);
    }

    /// Writes a list that has grown. Any other field keeps its form, such as that of a mnemonic.
    fn write_to(&self, field: &mut Option<Accounts>) {
        if self.has_grown {
            *field = Some(Accounts::List(self.known.iter().map(|key| &key.account).chain(&self.unopened).cloned().collect()));
        }
    }
}

fn require_agreement(
    (first_key, first): (&TableAccount, &TableEntry),
    (key, entry): (&TableAccount, &TableEntry),
) -> Result<(), KeystoreError> {
    let signer_url = |key: &TableAccount| key.account.signer().map(|signer| signer.remote_signer_url.clone());
    let field = if first.coinbase_of(key) != entry.coinbase_of(key) {
        "coinbase"
    } else if first.fee_recipient != entry.fee_recipient {
        "feeRecipient"
    } else if signer_url(first_key) != signer_url(key) {
        "remoteSigner"
    } else {
        return Ok(());
    };
    let found = format!("and {} give the attester {} different values of `{field}`", first.file.display(), key.address);
    Err(FieldLocation::file(&entry.file).fault(found, "one value", "write the right one in both").into())
}
