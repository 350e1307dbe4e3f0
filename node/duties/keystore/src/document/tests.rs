use std::collections::BTreeMap;
use std::path::Path;

use alloy_primitives::{Address, B256, address};
use ollin_fuzz::Fuzz;
use serde_json::{Value, json};

use super::*;

const PHRASE: &str = "test test test test test test test test test test test junk";
/// The first account of `PHRASE`, whose key is also in `KEY_FILE`.
const FIRST: Address = address!("0xf39Fd6e51aad88F6F4ce6aB8827279cffFb92266");
const KEY_FILE: &str = include_str!("../../fixtures/v3.json");

fn key(number: u8) -> String {
    format!("{number:#066x}")
}

fn keystore(validator: &Value) -> Value {
    json!({ "schemaVersion": 2, "feeRecipient": B256::ZERO, "validators": [validator] })
}

/// Returns a folder with one keystore, and with a key file `sub/key.json`.
fn folder(name: &str, keystore: &Value) -> KeystoreFolder {
    let files = [("key.json".to_owned(), keystore.to_string().into()), ("sub/key.json".to_owned(), KEY_FILE.into())];
    KeystoreFolder::parse(Path::new(name), &files.into()).unwrap()
}

fn with_every_field() -> Value {
    let file = json!({ "path": "/var/lib/keystore/sub/key.json", "password": "test" });
    let signer = json!({ "remoteSignerUrl": "https://a.test", "certPath": "a.p12", "certPass": "x" });
    let remote = json!({ "address": Address::repeat_byte(1), "remoteSignerUrl": "http://b.test" });
    let validator = json!({
        "attester": [{ "eth": file, "bls": key(2) }, remote], "publisher": [key(3), Address::repeat_byte(4)], "remoteSigner": signer,
        "coinbase": Address::repeat_byte(5), "feeRecipient": B256::ZERO, "fundingAccount": key(6),
    });
    json!({
        "schemaVersion": 2, "validators": [validator], "remoteSigner": "http://c.test", "coinbase": FIRST, "feeRecipient": B256::ZERO,
        "publisher": { "mnemonic": PHRASE, "addressIndex": 1 }, "fundingAccount": key(7), "slasher": [key(8)],
        "prover": { "id": FIRST, "publisher": [key(9)] },
    })
}

#[test]
fn a_document_is_written_with_every_field_that_it_had() {
    let written = folder("keys", &with_every_field()).documents[Path::new("keys/key.json")].to_bytes();
    assert_eq!(serde_json::from_slice::<Value>(&written).unwrap(), with_every_field());
}

#[test]
fn a_fuzzed_document_is_refused_or_survives_a_round_trip() {
    let parse = |bytes: &[u8]| KeystoreFolder::parse(Path::new("absent"), &[("a.json".to_owned(), bytes.to_vec())].into());
    Fuzz::new("keystore-document").seeds([with_every_field().to_string().into_bytes()]).dictionary(&["null"]).run(|bytes| {
        for document in parse(bytes).unwrap_or_default().documents.values() {
            assert!(parse(&document.to_bytes()).unwrap().documents.values().eq([document]));
        }
    });
}

#[test]
fn a_key_file_is_found_by_the_end_of_its_path_and_moves_with_its_keystore() {
    for path in ["/var/lib/keystore/sub/key.json", "sub/key.json", "../keys/sub/key.json"] {
        let mut original = folder("keys", &keystore(&json!({ "attester": { "path": path, "password": "test" } })));
        let mut files = original.relocate("/etc/ollin/keys");
        files.extend(original.files().map(|(_, contents)| ("key.json".to_owned(), contents)));
        let mut moved = KeystoreFolder::parse(Path::new("fetched"), &files).unwrap();
        assert_eq!(moved.coinbases().unwrap(), [(FIRST, FIRST)].into(), "{path}");
        assert!(moved.relocate("/etc/ollin/keys").keys().all(|name| files.contains_key(name)), "a second move changes no name");
    }
}

#[test]
fn a_keystore_from_a_host_gets_no_other_file_of_this_machine() {
    let root = tempfile::tempdir().unwrap();
    let secret = root.path().join("ca-key.pem");
    std::fs::write(&secret, "secret").unwrap();
    std::fs::create_dir(root.path().join("keys")).unwrap();
    for path in [secret.to_str().unwrap(), "../ca-key.pem"] {
        let validator = json!({
            "attester": { "eth": FIRST, "bls": { "path": path } }, "publisher": { "path": path, "password": "" },
            "remoteSigner": { "remoteSignerUrl": "https://a.test", "certPath": path },
        });
        assert!(folder(root.path().join("keys").to_str().unwrap(), &keystore(&validator)).relocate("/keys").is_empty(), "{path}");
    }
}

#[test]
fn an_attester_is_merged_by_its_address_in_whatever_form_the_nodes_have_it() {
    let forms = [json!({ "path": "sub/key.json", "password": "test" }), json!({ "mnemonic": PHRASE, "addressCount": 2 })];
    let nodes = forms.iter().zip(5..).map(|(attester, index)| {
        let validator = json!({ "attester": attester, "publisher": { "mnemonic": PHRASE, "addressIndex": index } });
        folder(&format!("node-{index}"), &keystore(&validator))
    });
    let mut merged = KeystoreFolder::join(nodes.collect(), "keys");
    assert!(merged.remove_repetitions().unwrap());
    let table = merged.table().unwrap();
    let publishers =
        Vec::from_iter(table.attesters().map(|(attester, entry)| (attester.address == FIRST, entry.publishers.len())));
    assert_eq!(publishers, [(true, 2), (false, 1)]);
}

#[test]
fn one_nodes_default_coinbase_does_not_take_the_rewards_of_another_nodes_attester() {
    let mut with_default = keystore(&json!({ "attester": key(1) }));
    with_default["coinbase"] = json!(FIRST);
    let nodes = vec![folder("one", &with_default), folder("two", &keystore(&json!({ "attester": key(2) })))];
    let before = nodes.iter().flat_map(|node| node.coinbases().unwrap()).collect();
    assert_eq!(KeystoreFolder::join(nodes, "keys").coinbases().unwrap(), before);
}

#[test]
fn the_keys_of_one_mnemonic_get_different_coinbases_and_stay_the_same_keys() {
    let keys = json!({ "mnemonic": PHRASE, "accountIndex": 1, "accountCount": 2, "addressIndex": 5, "addressCount": 3 });
    let old = Address::repeat_byte(9);
    let original = folder("keys", &keystore(&json!({ "attester": keys, "coinbase": old })));
    let attesters = Vec::from_iter(original.table().unwrap().attesters().map(|(attester, _)| attester.address));
    let new = BTreeMap::from([(1, 1), (2, 2), (3, 2)].map(|(position, byte)| (attesters[position], Address::repeat_byte(byte))));
    let expected = attesters.iter().map(|attester| (*attester, new.get(attester).copied().unwrap_or(old)));
    assert_eq!(original.with_coinbases(&new).unwrap().coinbases().unwrap(), expected.collect());
}

#[test]
fn one_file_is_not_taken_for_two_keys_whose_paths_end_alike() {
    let attesters = ["/sub/key.json", "/old/sub/key.json"].map(|path| json!({ "path": path, "password": "test" }));
    assert_eq!(
        folder("keys", &keystore(&json!({ "attester": attesters }))).missing_files(),
        ["/old/sub/key.json".to_owned()].into()
    );
}

#[test]
fn a_merge_keeps_a_publisher_whose_key_file_is_missing() {
    let node = |name, publisher| folder(name, &keystore(&json!({ "attester": key(1), "publisher": publisher })));
    for name in ["before", "later"] {
        let nodes = vec![node(name, json!({ "path": "/absent.json", "password": "x" })), node("known", json!(key(2)))];
        let mut merged = KeystoreFolder::join(nodes, "keys");
        merged.remove_repetitions().unwrap();
        assert_eq!((merged.missing_files().len(), merged.table().unwrap().publishers().count()), (1, 1), "{name}");
    }
}

#[test]
fn the_loader_and_the_table_give_each_attester_the_same_coinbase_recipient_publishers_and_signer() {
    // Each bit of a case puts one field into the entry, or into the top level of another file.
    for case in 0..=u8::MAX {
        let fields = |bits: u8, byte: u8| {
            let all = [
                ("coinbase", json!(Address::repeat_byte(byte))),
                ("feeRecipient", json!(B256::with_last_byte(byte))),
                ("publisher", json!([key(byte), key(byte + 1)])),
                ("remoteSigner", json!(format!("http://{byte}.test"))),
            ];
            Value::from_iter(all.into_iter().zip(0..).filter(|(_, bit)| bits >> bit & 1 == 1).map(|(field, _)| field))
        };
        let (mut entry, mut other) = (fields(case, 10), fields(case >> 4, 20));
        entry["attester"] = if case & 0x88 == 0 { json!(key(1)) } else { json!([key(1), { "eth": FIRST }]) };
        other["schemaVersion"] = json!(2);
        other["validators"] = json!([]);
        let root = tempfile::tempdir().unwrap();
        for (name, file) in [("a.json", json!({ "schemaVersion": 2, "validators": [entry] })), ("b.json", other)] {
            std::fs::write(root.path().join(name), file.to_string()).unwrap();
        }
        let table = KeystoreFolder::read(root.path()).unwrap().table().unwrap();
        let loaded = crate::file::open(root.path(), crate::KeystorePurpose::Signing, &mut Default::default());
        assert_eq!(loaded.is_ok(), table.entries[0].fee_recipient.is_some(), "case {case}");
        let Ok(loaded) = loaded else { continue };
        let of_table = table.attesters().map(|(key, entry)| {
            let publishers = Vec::from_iter(entry.publishers.iter().map(|key| key.address));
            (key.address, (entry.coinbase_of(key), entry.fee_recipient, publishers, key.account.signer().is_some()))
        });
        let of_loader = loaded.attesters().map(|entry| {
            let recipient = Some(B256::from(entry.fee_recipient.to_be_bytes()));
            (entry.address, (entry.coinbase, recipient, entry.publishers.to_vec(), loaded.is_remote(&entry.address)))
        });
        assert_eq!(BTreeMap::from_iter(of_table), BTreeMap::from_iter(of_loader), "case {case}");
    }
}
