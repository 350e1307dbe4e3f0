//! Changes the `coinbase` of attesters in the text of keystore files, so that every other byte stays as it is.

use std::collections::{BTreeMap, BTreeSet};

use alloy_primitives::Address;
use serde::Deserialize;
use serde_json::value::RawValue;

use super::entries::locate;
use super::table::AccountReader;
use super::{Account, Accounts, KeystoreFolder, MnemonicRange};
use crate::fault::{FieldLocation, KeystoreError};

/// Some attesters of an entry that get the same coinbase.
struct AttesterGroup {
    /// The text of their field `attester`.
    accounts: String,
    /// Their new coinbase, or `None` if they keep the old one.
    coinbase: Option<Address>,
}

impl KeystoreFolder {
    /// Returns the folder with the `new` coinbases, by attester. An entry whose attesters get different ones is divided. A directory
    /// of key files cannot be divided, so it keeps its coinbase then.
    ///
    /// # Errors
    /// If an attester's address cannot be found out.
    pub fn with_coinbases(&self, new: &BTreeMap<Address, Address>) -> Result<Self, KeystoreError> {
        let mut reader = AccountReader::new(self);
        let mut folder = self.clone();
        for (path, bytes) in self.files() {
            let text = String::from_utf8_lossy(&bytes);
            let mut changed = text.to_string();
            // From the last entry to the first, so that the earlier positions stay valid.
            for (entry, validator) in items(field(&text, "validators")).into_iter().zip(&self.documents[path].validators).rev() {
                let mut wanted = Vec::new();
                for account in locate(&FieldLocation::file(path), Some(&validator.attester), None).chunks(1) {
                    let keys = reader.all(account)?;
                    wanted.push(Vec::from_iter(keys.iter().map(|key| new.get(&key.address).copied())));
                }
                let groups = groups_of(&validator.attester, field(entry, "attester"), &wanted);
                let entries = Vec::from_iter(groups.iter().map(|group| group.entry_like(entry)));
                let start = position(&text, entry);
                changed.replace_range(start..start + entry.len(), &entries.join(&format!(",{}", indentation(&text[..start]))));
            }
            folder.add_files(&[(path.clone(), changed.as_bytes())].into())?;
        }
        Ok(folder)
    }
}

impl AttesterGroup {
    /// Returns the text of this group's entry, whose other fields are those of `original`.
    fn entry_like(&self, original: &str) -> String {
        let entry = replace_part(original, field(original, "attester"), &self.accounts);
        match (self.coinbase, field(&entry, "coinbase")) {
            (None, _) => entry,
            (Some(coinbase), "") => {
                let space = indentation(entry.split('"').next().unwrap_or_default());
                replace_part(&entry, field(&entry, "attester"), &format!("{},{space}\"coinbase\": \"{coinbase}\"", self.accounts))
            }
            (Some(coinbase), old) => replace_part(&entry, old, &format!("\"{coinbase}\"")),
        }
    }
}

/// Divides the field `attester`, which has this `text`. For each of its items, `wanted` has each key's new coinbase.
fn groups_of(attesters: &Accounts, text: &str, wanted: &[Vec<Option<Address>>]) -> Vec<AttesterGroup> {
    let agree = |coinbases: &[Option<Address>]| BTreeSet::from_iter(coinbases).len() == 1;
    if let (Accounts::One(Account::Mnemonic(range)), [coinbases]) = (attesters, wanted)
        && !agree(coinbases)
    {
        return divided_by_index(range, coinbases);
    }
    let common = wanted.iter().map(|coinbases| coinbases.first().copied().flatten().filter(|_| agree(coinbases)));
    let listed = Vec::from_iter(items(text).into_iter().zip(common));
    let group = |members: &[(&str, Option<Address>)]| {
        let list = format!("[{}]", Vec::from_iter(members.iter().map(|(item, _)| *item)).join(", "));
        AttesterGroup { accounts: if members.len() == listed.len() { text.to_owned() } else { list }, coinbase: members[0].1 }
    };
    listed.chunk_by(|left, right| left.1 == right.1).map(group).collect()
}

/// Divides the keys of a mnemonic. `wanted` has each key's new coinbase, in the order of derivation.
fn divided_by_index(range: &MnemonicRange, wanted: &[Option<Address>]) -> Vec<AttesterGroup> {
    let phrase = serde_json::json!(range.mnemonic);
    let mut groups = Vec::new();
    for (account, coinbases) in range.accounts().zip(wanted.chunks(range.addresses().len())) {
        for equal in Vec::from_iter(range.addresses().zip(coinbases)).chunk_by(|left, right| left.1 == right.1) {
            let ((index, coinbase), count) = (equal[0], equal.len());
            let accounts = format!(
                r#"{{"mnemonic": {phrase}, "accountIndex": {account}, "addressIndex": {index}, "addressCount": {count}}}"#
            );
            groups.push(AttesterGroup { accounts, coinbase: *coinbase });
        }
    }
    groups
}

fn parse<'a, T: Deserialize<'a> + Default>(text: &'a str) -> T {
    serde_json::from_str(text.trim_start_matches('\u{feff}')).unwrap_or_default()
}

/// Returns the part of `object` that is the value of a field, or an empty text if the field is missing.
fn field<'a>(object: &'a str, name: &str) -> &'a str {
    parse::<BTreeMap<String, &RawValue>>(object).remove(name).map_or("", RawValue::get)
}

/// Returns the parts of `value` that are its items. A value that is not a list is its only item.
fn items(value: &str) -> Vec<&str> {
    match value {
        "" | "null" => Vec::new(),
        list if list.starts_with('[') => parse::<Vec<&RawValue>>(list).into_iter().map(RawValue::get).collect(),
        item => vec![item],
    }
}

/// Returns the offset of `part`, which must be a slice of `text`.
fn position(text: &str, part: &str) -> usize {
    part.as_ptr().addr() - text.as_ptr().addr()
}

fn replace_part(text: &str, part: &str, new: &str) -> String {
    let start = position(text, part);
    [&text[..start], new, &text[start + part.len()..]].concat()
}

/// Returns the white space at the end of `text`.
fn indentation(text: &str) -> &str {
    &text[text.trim_end().len()..]
}
