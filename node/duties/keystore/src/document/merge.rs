//! Merges the keystores of several official nodes, which list the same attesters, each with the node's own publishers.
//!
//! A replica refuses a folder that lists an attester twice. Each attester therefore stays only in the first file that lists it, and
//! its entry there gets the publishers and funding accounts of the later entries.

use std::collections::BTreeMap;

use super::table::add_new;
use super::{Accounts, KeystoreDocument, KeystoreFolder, TableAccount, TableEntry, Validator, ValidatorFields};
use crate::fault::{FieldLocation, KeystoreError};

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

    /// Removes each attester and prover that an earlier file has too. Returns whether an attester was removed.
    ///
    /// # Errors
    /// If two files give one attester a different coinbase, fee recipient or remote signer.
    pub fn remove_repetitions(&mut self) -> Result<bool, KeystoreError> {
        let original = self.table()?.entries;
        let mut merged = original.clone();
        let mut firsts = BTreeMap::new();
        let mut has_removed = false;
        for (position, entry) in original.iter().enumerate() {
            merged[position].attesters.clear();
            for attester in &entry.attesters {
                let (first, first_key) = *firsts.entry(attester.address).or_insert((position, attester));
                // A repetition within one file is a mistake, which the loader reports.
                if original[first].file == entry.file {
                    merged[position].attesters.push(attester.clone());
                    continue;
                }
                require_agreement((first_key, &original[first]), (attester, entry))?;
                add_new(&mut merged[first].publishers, &entry.publishers);
                add_new(&mut merged[first].funders, &entry.funders);
                has_removed = true;
            }
        }
        let validators = self.documents.values_mut().flat_map(|document| &mut document.validators);
        validators.zip(original.iter().zip(&merged)).for_each(|(validator, (old, new))| write_changes(validator, old, new));
        self.remove_leftovers();
        Ok(has_removed)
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

/// Writes the lists of accounts that have changed. The others keep their form, such as that of a mnemonic.
fn write_changes(validator: &mut Validator, old: &TableEntry, new: &TableEntry) {
    let list = |keys: &[TableAccount]| Accounts::List(keys.iter().map(|key| key.account.clone()).collect());
    if new.attesters.len() != old.attesters.len() {
        validator.attester = list(&new.attesters);
    }
    if new.publishers.len() != old.publishers.len() {
        validator.fields.publisher = Some(list(&new.publishers));
    }
    if new.funders.len() != old.funders.len() {
        validator.fields.funding_account = Some(list(&new.funders));
    }
}
