//! Keystore accounts that are derived from a mnemonic, written as `{mnemonic, addressIndex, accountIndex, addressCount,
//! accountCount}`.

use std::cell::LazyCell;
use std::collections::BTreeMap;
use std::fmt;

use alloy_primitives::{B256, keccak256};
use coins_bip32::xkeys::{Parent, XPriv};
use coins_bip39::{English, Mnemonic};
use k256::ecdsa::SigningKey;

use super::diagnostics::LoadDiagnostics;
use super::parse::reject_unknown_fields;
use super::value;
use crate::document::{MnemonicRange, Secret};
use crate::fault::FieldLocation;
use crate::json::Json;
use crate::key::Key;

/// The upper limit for derivation indices. Higher values denote hardened BIP-32 indices, which cannot be given here.
const INDEX_MAX: u32 = 0x7fff_ffff;
/// The maximum number of keys derived from one mnemonic entry.
const KEYS_MAX: u32 = 10_000;
/// The bit that marks a BIP-32 index as hardened.
const HARDENED: u32 = 1 << 31;

/// The keys at `m/44'/60'` that one reading has derived, by the hash of their phrase. A phrase is slow to stretch, and every entry
/// of a keystore may name the same one.
#[derive(Default)]
pub(super) struct PhraseRoots(BTreeMap<B256, Option<XPriv>>);

impl PhraseRoots {
    /// Returns the key at `m/44'/60'/account'/0`, or `None` if `phrase` is invalid.
    fn parent_key(&mut self, phrase: &str, account: u32) -> Option<XPriv> {
        // Discard the library's errors, because they may quote a word of the secret phrase.
        let derive = || Mnemonic::<English>::new_from_phrase(phrase).ok()?.derive_key("m/44'/60'", None).ok();
        let root = self.0.entry(keccak256(phrase)).or_insert_with(derive).as_ref()?;
        root.derive_child(HARDENED | account).ok()?.derive_child(0).ok()
    }
}

impl fmt::Debug for PhraseRoots {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "PhraseRoots({} phrases)", self.0.len())
    }
}

/// Parses an account of the form `{mnemonic, ...}`. The phrase is checked when its keys are derived.
pub(super) fn read(place: &FieldLocation, json: &Json, reading: &mut LoadDiagnostics) -> Option<MnemonicRange> {
    reject_unknown_fields(place, json, &["mnemonic", "addressIndex", "accountIndex", "addressCount", "accountCount"], reading);
    let earlier_faults = reading.faults.len();
    let phrase = reading.ok_or_record(value::text(&place.key("mnemonic"), json.member("mnemonic")?, "a BIP-39 phrase"));
    let mut number = |name, min, max| reading.ok_or_record(value::number(&place.key(name), json.member(name)?, min, max));
    let range = MnemonicRange {
        address_index: number("addressIndex", 0, INDEX_MAX),
        account_index: number("accountIndex", 0, INDEX_MAX),
        address_count: number("addressCount", 1, KEYS_MAX),
        account_count: number("accountCount", 1, KEYS_MAX),
        mnemonic: Secret::new(phrase?),
    };
    let (accounts, addresses) = (range.accounts(), range.addresses());
    if accounts.end.max(addresses.end) > INDEX_MAX
        || (accounts.end - accounts.start) * (addresses.end - addresses.start) > KEYS_MAX
    {
        reading.fault(place.fault("specifies too many keys", format!("at most {KEYS_MAX} keys, with indices below 2^31"), ""));
    }
    (reading.faults.len() == earlier_faults).then_some(range)
}

impl MnemonicRange {
    /// Derives the keys at `m/44'/60'/account'/0/address`, ordered by account index and then by address index.
    ///
    /// Source: npm @aztec/node-keystore 4.1.2, `src/keystore_manager.ts`.
    pub(super) fn keys(&self, place: &FieldLocation, reading: &mut LoadDiagnostics) -> Vec<Key> {
        let (phrase, mut keys) = (self.mnemonic.trim(), Vec::new());
        for account in self.accounts() {
            // A reload finds most keys in the cache, and then needs no parent.
            let parent = LazyCell::new(|| reading.phrase_roots.parent_key(phrase, account));
            for address in self.addresses() {
                let path = format!("m/44'/60'/{account}'/0/{address}");
                let derive = || Some(Key::from_secret(SigningKey::clone(parent.as_ref()?.derive_child(address).ok()?.as_ref())));
                let Some(key) = reading.cache.get_or_open(phrase, &path, derive) else {
                    let found = format!("is <{} words>", phrase.split_whitespace().count());
                    reading.fault(place.key("mnemonic").fault(
                        found,
                        "a BIP-39 phrase in English with a right checksum",
                        Self::remedy(phrase),
                    ));
                    return Vec::new();
                };
                keys.push(key);
            }
        }
        keys
    }

    /// Returns the advice for a phrase from which no key can be derived.
    fn remedy(phrase: &str) -> String {
        let has_other_spacing = phrase.split(' ').any(|word| word.is_empty() || word.contains(char::is_whitespace));
        match ollin_console::mnemonic::stray_characters(phrase) {
            Some(strays) => format!("it holds {strays}: write only the words, separated by spaces"),
            None if has_other_spacing => "separate its words by single spaces".to_owned(),
            None if phrase.contains(char::is_uppercase) => "write its words in lower case".to_owned(),
            None => "check the number and the spelling of its words".to_owned(),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use alloy::signers::local::MnemonicBuilder;
    use serde_json::json;

    use super::*;

    const PHRASES: [&str; 2] = [
        "test test test test test test test test test test test junk",
        "legal winner thank year wave sausage worth useful legal winner thank yellow",
    ];

    #[test]
    fn entries_that_share_a_phrase_share_its_root_and_get_the_keys_of_their_whole_paths() {
        let mut reading = LoadDiagnostics::default();
        for (account, address) in [(0, 0), (0, 7), (3, 0), (INDEX_MAX - 1, INDEX_MAX - 1)] {
            for phrase in PHRASES {
                let entry = json!({ "mnemonic": phrase, "accountIndex": account, "addressIndex": address }).to_string();
                let place = FieldLocation::file(Path::new("a.json"));
                let keys = read(&place, &Json::parse(&entry).unwrap(), &mut reading).unwrap().keys(&place, &mut reading);
                let path = format!("m/44'/60'/{account}'/0/{address}");
                let expected = MnemonicBuilder::english().phrase(phrase).derivation_path(&path).unwrap().build().unwrap();
                assert_eq!(Vec::from_iter(keys.iter().map(Key::address)), [expected.address()], "{path}");
            }
        }
        assert_eq!(format!("{:?}", reading.phrase_roots), "PhraseRoots(2 phrases)");
    }
}
