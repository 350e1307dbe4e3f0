//! Reads and changes the `coinbase` of each attester in the text of keystore files, so that every other byte stays as it is.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::io::{self, Write};
use std::os::unix::fs::{MetadataExt, OpenOptionsExt, fchown};
use std::path::{Path, PathBuf};

use alloy::primitives::{Address, keccak256};
use ollin_keys::KeysError;
use serde::Deserialize;
use serde_json::value::RawValue;

use crate::error::StakeError;

/// The texts of a keystore's files, by their paths.
pub(super) struct KeystoreTexts(BTreeMap<PathBuf, String>);

/// The fields of a JSON object, each as a part of the object's text.
type Fields<'a> = BTreeMap<String, &'a RawValue>;

impl KeystoreTexts {
    pub(super) fn read(path: &Path) -> Result<Self, StakeError> {
        ollin_keystore::attester_addresses(path).map_err(KeysError::from)?;
        let mut paths = vec![path.to_owned()];
        if path.is_dir() {
            paths = fs::read_dir(path)
                .and_then(|entries| entries.map(|entry| Ok(entry?.path())).collect())
                .map_err(file_error(path))?;
            paths.retain(|file| file.is_file() && file.extension().is_some_and(|end| end.eq_ignore_ascii_case("json")));
        }
        let mut texts = BTreeMap::new();
        for path in paths {
            // The loader above has accepted the folder, so a file that is not a keystore may be skipped.
            let text = String::from_utf8(fs::read(&path).map_err(file_error(&path))?).unwrap_or_default();
            texts.extend(parse::<Fields<'_>>(&text).contains_key("schemaVersion").then_some((path, text)));
        }
        Ok(Self(texts))
    }

    /// Returns each attester with the address that gets its rewards.
    pub(super) fn coinbases(&self) -> Result<BTreeSet<(Address, Address)>, StakeError> {
        let coinbase_in = |object: &str| parse::<Option<Address>>(field(object, "coinbase"));
        // An official node applies the last file's default to all files.
        let default = self.0.values().rev().find_map(|text| coinbase_in(text));
        let mut pairs = BTreeSet::new();
        for text in self.0.values() {
            for entry in items(field(text, "validators")) {
                let coinbase = coinbase_in(entry).or(default);
                pairs.extend(
                    addresses(field(entry, "attester"))?.into_iter().map(|attester| (attester, coinbase.unwrap_or(attester))),
                );
            }
        }
        Ok(pairs)
    }

    /// Returns the texts with the `new` coinbases, by attester.
    pub(super) fn with_coinbases(&self, new: &BTreeMap<Address, Address>) -> Result<Self, StakeError> {
        let mut texts = BTreeMap::new();
        for (path, text) in &self.0 {
            let mut changed = text.clone();
            // From the last entry to the first, so that the earlier positions stay valid.
            for entry in items(field(text, "validators")).into_iter().rev() {
                let start = position(text, entry);
                changed.replace_range(
                    start..start + entry.len(),
                    &corrected(entry, new)?.join(&format!(",{}", indentation(&text[..start]))),
                );
            }
            texts.insert(path.clone(), changed);
        }
        Ok(Self(texts))
    }

    /// Writes the files that differ from `old`, and returns the paths of their copies.
    pub(super) fn replace(&self, old: &Self) -> Result<Vec<PathBuf>, StakeError> {
        let changed = self.0.iter().filter(|(path, text)| old.0[*path] != **text);
        // All files are written before any is replaced, so that a full disk changes none.
        let staged = changed
            .map(|(path, text)| stage_file(path, &old.0[path], text).map_err(file_error(path)))
            .collect::<Result<Vec<_>, _>>()?;
        staged.into_iter().map(|[path, new, copy]| fs::rename(new, &path).map(|()| copy).map_err(file_error(&path))).collect()
    }
}

/// Returns the entries that take the place of one entry of `validators`. Attesters with different coinbases each get their own.
fn corrected(entry: &str, new: &BTreeMap<Address, Address>) -> Result<Vec<String>, StakeError> {
    let accounts = field(entry, "attester");
    if !field(accounts, "mnemonic").is_empty() {
        let wanted = Vec::from_iter(addresses(accounts)?.iter().map(|attester| new.get(attester).copied()));
        if BTreeSet::from_iter(&wanted).len() > 1 {
            return Ok(divided_by_index(entry, &wanted));
        }
    }
    let mut groups: Vec<(Option<Address>, Vec<&str>)> = Vec::new();
    for account in items(accounts) {
        let wanted = BTreeSet::from_iter(addresses(account)?.iter().map(|attester| new.get(attester).copied()));
        let coinbase = wanted.first().copied().flatten().filter(|_| wanted.len() == 1);
        match groups.last_mut() {
            Some((last, members)) if *last == coinbase => members.push(account),
            Some(_) | None => groups.push((coinbase, vec![account])),
        }
    }
    let to_entry = |(coinbase, members): &(Option<Address>, Vec<&str>)| {
        let own = if groups.len() == 1 {
            entry.to_owned()
        } else {
            replace_part(entry, accounts, &format!("[{}]", members.join(", ")))
        };
        coinbase.map_or_else(|| own.clone(), |coinbase| with_coinbase(&own, coinbase))
    };
    Ok(groups.iter().map(to_entry).collect())
}

/// Divides an entry whose attesters come from a mnemonic. `wanted` has each key's new coinbase, in the order of derivation.
fn divided_by_index(entry: &str, wanted: &[Option<Address>]) -> Vec<String> {
    let accounts = field(entry, "attester");
    let number = |name: &str| parse::<usize>(field(accounts, name));
    let mut entries = Vec::new();
    for (account, coinbases) in (number("accountIndex")..).zip(wanted.chunks(number("addressCount").max(1))) {
        let mut index = number("addressIndex");
        for range in coinbases.chunk_by(PartialEq::eq) {
            let (phrase, count) = (field(accounts, "mnemonic"), range.len());
            let keys = format!(
                r#"{{"mnemonic": {phrase}, "accountIndex": {account}, "addressIndex": {index}, "addressCount": {count}}}"#
            );
            let own = replace_part(entry, accounts, &keys);
            entries.push(range[0].map_or_else(|| own.clone(), |coinbase| with_coinbase(&own, coinbase)));
            index += count;
        }
    }
    entries
}

fn with_coinbase(entry: &str, coinbase: Address) -> String {
    match field(entry, "coinbase") {
        "" => {
            let accounts = field(entry, "attester");
            let space = indentation(entry.split('"').next().unwrap_or_default());
            replace_part(entry, accounts, &format!("{accounts},{space}\"coinbase\": \"{coinbase}\""))
        }
        old => replace_part(entry, old, &format!("\"{coinbase}\"")),
    }
}

/// Writes a file's new text and a copy of its old one beside it, with its owner and its mode. Returns the three paths in that order:
/// the file, the new text, the copy. The last two do not end in `.json`, so no node reads them.
fn stage_file(path: &Path, old: &str, new: &str) -> io::Result<[PathBuf; 3]> {
    let path = path.canonicalize()?;
    if fs::read(&path)? != old.as_bytes() {
        return Err(io::Error::other("it has changed meanwhile, so run the command again"));
    }
    let metadata = path.metadata()?;
    let write = |extension: &str, text: &str| {
        let target = path.with_added_extension(extension);
        let mut file = File::options().write(true).create(true).truncate(true).mode(0o600).open(&target)?;
        fchown(&file, Some(metadata.uid()), Some(metadata.gid()))?;
        file.set_permissions(metadata.permissions())?;
        file.write_all(text.as_bytes())?;
        file.sync_all().map(|()| target)
    };
    let copy = write(&format!("before-{:.8}", alloy::hex::encode(keccak256(old))), old)?;
    Ok([path.clone(), write("partial", new)?, copy])
}

fn parse<'a, T: Deserialize<'a> + Default>(text: &'a str) -> T {
    serde_json::from_str(text.trim_start_matches('\u{feff}')).unwrap_or_default()
}

/// Returns the part of `object` that is the value of a field, or an empty text if the field is missing.
fn field<'a>(object: &'a str, name: &str) -> &'a str {
    parse::<Fields<'a>>(object).remove(name).map_or("", RawValue::get)
}

/// Returns the parts of `value` that are its items. A value that is not a list is its only item.
fn items(value: &str) -> Vec<&str> {
    match value {
        "" | "null" => Vec::new(),
        list if list.starts_with('[') => parse::<Vec<&RawValue>>(list).into_iter().map(RawValue::get).collect(),
        item => vec![item],
    }
}

fn addresses(accounts: &str) -> Result<Vec<Address>, StakeError> {
    Ok(ollin_keystore::account_addresses(accounts).map_err(KeysError::from)?)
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

fn file_error(path: &Path) -> impl Fn(io::Error) -> StakeError {
    move |source| StakeError::File { path: path.to_owned(), source }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn the_keys_of_one_mnemonic_get_different_coinbases_and_stay_the_same_keys() {
        let phrase = "test test test test test test test test test test test junk";
        let keys = json!({ "mnemonic": phrase, "accountIndex": 1, "accountCount": 2, "addressIndex": 5, "addressCount": 3 });
        let old = Address::repeat_byte(9);
        let file = json!({ "schemaVersion": 1, "validators": [{ "attester": keys, "coinbase": old }] });
        let attesters = addresses(&keys.to_string()).unwrap();
        let new = [(1, 1), (2, 2), (3, 2)].map(|(position, byte)| (attesters[position], Address::repeat_byte(byte))).into();
        let corrected = KeystoreTexts([(PathBuf::new(), file.to_string())].into()).with_coinbases(&new).unwrap();
        let expected = attesters.iter().map(|attester| (*attester, new.get(attester).copied().unwrap_or(old)));
        assert_eq!(corrected.coinbases().unwrap(), expected.collect());
    }
}
