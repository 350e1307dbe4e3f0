//! Proves that the folder has every key of a node's old keystore, before that keystore is set aside.

use std::collections::BTreeSet;
use std::path::Path;

use anyhow::{Result, anyhow};
use ollin_keystore::document::{KeystoreFolder, KeystoreTable};

use crate::source::held_key::HeldKey;
use crate::source::{Files, SourceFolder, disk};

impl SourceFolder {
    /// Returns a check that passes if this folder has every key in some keystores. A key file that those name stands among them
    /// under its whole path.
    ///
    /// # Errors
    /// If the folder's own keystores are invalid.
    pub fn proof_of_keys(&self) -> Result<impl Fn(&Files) -> Result<()> + use<>> {
        let held = HeldKey::all_of(&self.keystores()?.table()?);
        let root = self.root.clone();
        Ok(move |files: &Files| require_held(&held, &read_table(&root, files)?))
    }
}

fn require_held(held: &BTreeSet<HeldKey>, table: &KeystoreTable) -> Result<()> {
    HeldKey::all_of(table).difference(held).next().map_or(Ok(()), |key| Err(anyhow!("the cluster's folder lacks {key}")))
}

fn read_table(root: &Path, files: &Files) -> Result<KeystoreTable> {
    if files.keys().all(|name| KeystoreFolder::is_keystore_name(name)) {
        return Ok(KeystoreFolder::parse(Path::new("the node"), files)?.table()?);
    }
    // A folder of key files is found only on a disk.
    let copy = disk::temporary_folder(root)?;
    disk::write_unsynced(copy.path(), files)?;
    Ok(KeystoreFolder::read(copy.path())?.table()?)
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn key(number: u8) -> String {
        format!("0x{number:064x}")
    }

    fn table(entry: &Value, top_level: &Value) -> KeystoreTable {
        let mut document = json!({ "schemaVersion": 1, "validators": [{ "attester": key(1), "feeRecipient": key(0) }] });
        document["validators"][0].as_object_mut().unwrap().extend(entry.as_object().unwrap().clone());
        document.as_object_mut().unwrap().extend(top_level.as_object().unwrap().clone());
        read_table(Path::new("."), &[("a.json".to_owned(), document.to_string().into_bytes())].into()).unwrap()
    }

    #[test]
    fn a_keystore_is_proven_only_if_the_folder_has_each_kind_of_key_in_it() {
        let none = json!({});
        let plain = table(&none, &none);
        for (kind, more) in [
            ("an attester", table(&json!({ "attester": [key(1), key(2)] }), &none)),
            ("a BLS key", table(&json!({ "attester": { "eth": key(1), "bls": key(2) } }), &none)),
            ("a publisher", table(&json!({ "publisher": [key(2)] }), &none)),
            ("a funding account", table(&none, &json!({ "fundingAccount": key(2) }))),
            ("a slasher", table(&none, &json!({ "slasher": key(2) }))),
        ] {
            require_held(&HeldKey::all_of(&more), &plain).expect(kind);
            assert!(require_held(&HeldKey::all_of(&plain), &more).is_err(), "{kind}");
        }
    }

    #[test]
    fn an_address_in_the_folder_is_no_proof_of_a_private_key() {
        let none = json!({});
        let plain = table(&none, &none);
        let address = plain.entries[0].attesters[0].address;
        let remote = table(&json!({ "attester": address, "remoteSigner": "http://signer:9000" }), &none);
        assert!(require_held(&HeldKey::all_of(&remote), &plain).is_err());
        require_held(&HeldKey::all_of(&plain), &remote).unwrap();
    }
}
