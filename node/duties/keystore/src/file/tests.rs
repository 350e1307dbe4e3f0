use std::assert_matches;
use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::PathBuf;

use alloy_primitives::address;
use serde_json::{Value, json};
use tempfile::TempDir;

use super::*;
use crate::fault::KeystoreFault;

/// Private keys from the publicly known development mnemonic.
const KEY_0: &str = "0xac0974bec39a17e36ba4a6b4d238ff944bacb478cbed5efcae784d7bf4f2ff80";
const KEY_1: &str = "0x59c6995e998f97a5a0044966f0945389dc9e86dae88c7a8412f4603b6b78690d";
const KEY_2: &str = "0x5de4111afa1a4b94908f83103eb1f1706367c2e68ca870fc3fb9a804cdab365a";
const PHRASE: &str = "test test test test test test test test test test test junk";
const ATTESTER_0: Address = address!("f39Fd6e51aad88F6F4ce6aB8827279cffFb92266");
const ATTESTER_1: Address = address!("70997970C51812dc3A010C7d01b50e0d17dc79C8");
const ATTESTER_2: Address = address!("3C44CdDdB6a900fa2b585dd299e03d12FA4293BC");
const RECIPIENT: &str = "0x0000000000000000000000000000000000000000000000000000000000000007";

fn load(path: &Path) -> Result<UnboundKeystore, KeystoreError> {
    super::load(path, KeystorePurpose::Sequencing, LoadMode::First, BareAddresses::Refused)
}

/// A temporary directory of keystore files.
struct Folder(TempDir);

impl Folder {
    fn new(files: &[(&str, &Value)]) -> Self {
        let folder = Self(tempfile::tempdir().unwrap());
        for (name, document) in files {
            folder.write(name, &document.to_string());
        }
        folder
    }

    fn write(&self, name: &str, text: &str) -> PathBuf {
        let path = self.0.path().join(name);
        fs::write(&path, text).unwrap();
        fs::set_permissions(&path, fs::Permissions::from_mode(0o600)).unwrap();
        path
    }

    fn load(&self) -> Result<UnboundKeystore, KeystoreError> {
        load(self.0.path())
    }

    fn faults(&self) -> Vec<KeystoreFault> {
        match self.load() {
            Err(KeystoreError::Invalid { faults }) => faults,
            other => panic!("{other:?}"),
        }
    }
}

fn validator(attester: Value) -> Value {
    json!({"attester": attester, "feeRecipient": RECIPIENT})
}

fn keystore(validators: Value) -> Value {
    json!({"schemaVersion": 1, "validators": validators})
}

fn load_one(document: &Value) -> UnboundKeystore {
    Folder::new(&[("keystore.json", document)]).load().unwrap()
}

/// Loads `document` as a keystore and returns its only validation error. Asserts that the error's message names the file and
/// reveals no key.
fn only_fault(document: &Value) -> KeystoreFault {
    let faults = Folder::new(&[("keystore.json", document)]).faults();
    assert_eq!(faults.len(), 1, "{faults:#?}");
    let shown = faults[0].to_string();
    assert!(shown.contains("keystore.json"), "{shown}");
    for key in [KEY_0, KEY_1, KEY_2] {
        assert!(!shown.contains(&key[2..]) && !shown.contains(&key[10..40]), "a key in {shown}");
    }
    faults[0].clone()
}

#[test]
fn the_keystore_from_the_official_guide_loads_without_warnings() {
    let document = json!({
        "schemaVersion": 1,
        "validators": [{
            "attester": [KEY_0],
            "publisher": [KEY_1],
            "coinbase": ATTESTER_2.to_string(),
            "feeRecipient": RECIPIENT,
        }],
    });
    let keystore = load_one(&document);
    let entries: Vec<_> = keystore.attesters().cloned().collect();
    let expected = AttesterEntry {
        address: ATTESTER_0,
        coinbase: ATTESTER_2,
        names_coinbase: true,
        fee_recipient: ollin_protocol::field::Fr::from_u64(7),
        publishers: [ATTESTER_1].into(),
    };
    assert_eq!(entries, [expected]);
    assert_eq!(keystore.warnings(), []);
    assert!(!format!("{keystore:?}").contains(&KEY_0[2..]), "Debug shows a key");
}

#[test]
fn publishers_and_coinbase_default_to_the_attesters_of_the_validator_entry() {
    let keystore = load_one(&keystore(json!([validator(json!([KEY_0, KEY_1])), validator(json!(KEY_2))])));
    let entries: Vec<_> = keystore.attesters().map(|entry| (entry.address, entry.coinbase, entry.publishers.to_vec())).collect();
    let both = vec![ATTESTER_0, ATTESTER_1];
    let mut expected =
        vec![(ATTESTER_0, ATTESTER_0, both.clone()), (ATTESTER_1, ATTESTER_1, both), (ATTESTER_2, ATTESTER_2, vec![ATTESTER_2])];
    expected.sort();
    assert_eq!(entries, expected);
}

#[test]
fn placeholders_left_in_a_keystore_are_each_reported_with_the_expected_format() {
    let document = json!({
        "schemaVersion": 1,
        "validators": [{
            "attester": ["ETH_PRIVATE_KEY_0"],
            "publisher": ["ETH_PRIVATE_KEY_1"],
            "coinbase": "ETH_ADDRESS_2",
            "feeRecipient": "AZTEC_ADDRESS_0",
        }],
    });
    let folder = Folder::new(&[("keystore.json", &document)]);
    let message = folder.load().unwrap_err().to_string();
    for part in [
        "4 faults",
        "keystore.json: validators[0].attester[0] is \"ETH_PRIVATE_KEY_0\", expected a private key: 0x and 64 hex digits: this is the \
         guide's placeholder",
        "validators[0].publisher[0] is \"ETH_PRIVATE_KEY_1\"",
        "validators[0].coinbase is \"ETH_ADDRESS_2\", expected an Ethereum address",
        "validators[0].feeRecipient is \"AZTEC_ADDRESS_0\", expected an Aztec address",
    ] {
        assert!(message.contains(part), "{part}\nnot in\n{message}");
    }
}

#[test]
fn the_error_for_an_invalid_private_key_shows_only_its_length() {
    let bare = &KEY_0[2..];
    for (key, found, remedy) in [
        (bare, "is <64 characters>", "write 0x in front"),
        (&KEY_0[..65], "is <65 characters>", "copy the key again"),
        (&format!("{KEY_0}0"), "is <67 characters>", "copy the key again"),
        (&format!("0x{}", "g".repeat(64)), "is <66 characters>", "copy the key again"),
        (&format!("0x{}", "0".repeat(64)), "is <66 characters>", "ollin keys new"),
        (&format!("0x{}", "f".repeat(64)), "is <66 characters>", "ollin keys new"),
        (PHRASE, "is <59 characters>", "mnemonic"),
    ] {
        let fault = only_fault(&keystore(json!([validator(json!([key]))])));
        assert_eq!((fault.field.as_str(), fault.found.as_str()), ("validators[0].attester[0]", found));
        assert!(fault.remedy.contains(remedy), "{fault}");
    }
}

#[test]
fn a_private_key_pasted_into_an_address_field_is_redacted_in_the_error() {
    for field in ["coinbase", "feeRecipient"] {
        let mut document = keystore(json!([validator(json!([KEY_0]))]));
        // Append a digit to the key so that it is too long for a fee recipient. Both fields then reject it.
        document["validators"][0][field] = json!(format!("{KEY_1}0"));
        let fault = only_fault(&document);
        assert_eq!((fault.field, fault.found), (format!("validators[0].{field}"), "is 0x59…d0 (67 characters)".to_owned()));
    }
}

#[test]
fn keystore_addresses_may_be_single_case_but_mixed_case_needs_a_valid_checksum() {
    let with = |coinbase: &str| json!({"attester": KEY_0, "feeRecipient": RECIPIENT, "coinbase": coinbase});
    let checksummed = ATTESTER_1.to_string();
    for good in [&checksummed, &checksummed.to_lowercase(), &checksummed[2..].to_uppercase(), &checksummed[2..]] {
        let loaded = load_one(&keystore(json!([with(good)])));
        assert_eq!(loaded.attesters().next().unwrap().coinbase, ATTESTER_1, "{good}");
    }
    let wrong_case = checksummed.replace('C', "c");
    let fault = only_fault(&keystore(json!([with(&wrong_case)])));
    assert!(fault.expected.contains("EIP-55") && fault.found.contains(&wrong_case), "{fault}");
    assert!(only_fault(&keystore(json!([with("0x12")]))).found.contains("0x12"));
}

#[test]
fn a_fee_recipient_is_a_field_element_and_zero_gets_a_note() {
    let with = |recipient: Value| keystore(json!([{"attester": KEY_0, "feeRecipient": recipient}]));
    assert_eq!(only_fault(&keystore(json!([{"attester": KEY_0}]))).field, "validators[0].feeRecipient");
    for wrong in [json!(format!("0x{}", "f".repeat(64))), json!("0x07"), json!(7), json!(ATTESTER_0.to_string())] {
        assert_eq!(only_fault(&with(wrong)).field, "validators[0].feeRecipient");
    }
    let zero = load_one(&with(json!(format!("0x{}", "0".repeat(64)))));
    assert_eq!(zero.warnings(), []);
    assert_eq!(zero.notes().iter().map(|warning| warning.code.as_str()).collect::<Vec<_>>(), ["keystore_recipient"]);
}

#[test]
fn unknown_and_misspelt_fields_are_refused_with_the_right_name() {
    let mut document = keystore(json!([validator(json!([KEY_0]))]));
    document["validators"][0]["coinBase"] = json!(ATTESTER_1.to_string());
    let fault = only_fault(&document);
    assert_eq!((fault.field.as_str(), fault.remedy.as_str()), ("validators[0].coinBase", "write coinbase"));

    let mut document = keystore(json!([validator(json!([KEY_0]))]));
    document["publisher"] = json!([KEY_1]);
    assert_eq!(only_fault(&document).field, "publisher", "schema 1 has no publisher at the top");

    let mut document = keystore(json!([validator(json!([KEY_0]))]));
    document[KEY_1] = json!(1);
    assert_eq!(only_fault(&document).field, "<66 characters>", "a key as a name is not shown");
}

#[test]
fn a_malformed_keystore_is_rejected_with_the_path_of_the_bad_field() {
    let cases = [
        (json!({"validators": []}), "schemaVersion"),
        (json!({"schemaVersion": "1", "validators": []}), "schemaVersion"),
        (json!({"schemaVersion": 3, "validators": []}), "schemaVersion"),
        (json!({"schemaVersion": 1}), "validators"),
        (json!({"schemaVersion": 1, "validators": {}}), "validators"),
        (json!({"schemaVersion": 1, "validators": []}), "validators"),
        (keystore(json!([5])), "validators[0]"),
        (keystore(json!([{"feeRecipient": RECIPIENT}])), "validators[0].attester"),
        (keystore(json!([validator(json!([]))])), "validators[0].attester"),
        (keystore(json!([validator(json!([5]))])), "validators[0].attester[0]"),
        (keystore(json!([validator(json!([[KEY_0]]))])), "validators[0].attester[0]"),
        (keystore(json!([validator(json!([{"key": KEY_0}]))])), "validators[0].attester[0]"),
        (keystore(json!([{"attester": KEY_0, "publisher": [], "feeRecipient": RECIPIENT}])), "validators[0].publisher"),
        (keystore(json!([validator(json!([{"mnemonic": PHRASE}]))])), "validators[0].attester[0].mnemonic"),
        (keystore(json!([validator(json!({"mnemonic": "test junk"}))])), "validators[0].attester.mnemonic"),
        (keystore(json!([validator(json!({"mnemonic": PHRASE, "addressCount": 0}))])), "validators[0].attester.addressCount"),
        (keystore(json!([validator(json!({"mnemonic": PHRASE, "addressIndex": 1.5}))])), "validators[0].attester.addressIndex"),
        (
            keystore(json!([validator(json!({"mnemonic": PHRASE, "addressCount": 10000, "accountCount": 10000}))])),
            "validators[0].attester",
        ),
        (keystore(json!([validator(json!({"path": "x"}))])), "validators[0].attester.password"),
        (keystore(json!([validator(json!({"path": "/nowhere", "password": "p"}))])), "validators[0].attester.path"),
        (json!([]), ""),
    ];
    for (document, field) in cases {
        assert_eq!(only_fault(&document).field, field, "{document}");
    }
}

#[test]
fn an_attester_uses_the_most_specific_remote_signer_setting() {
    let (whole, block, own) = ("http://user:hunter2@whole.example/", "https://block.example:9000/", "http://own.example/");
    let mut document = keystore(json!([validator(json!([ATTESTER_0.to_string()])), validator(json!([]))]));
    document["remoteSigner"] = json!(whole);
    let own_account = json!({"address": ATTESTER_2.to_string(), "remoteSignerUrl": own});
    document["validators"][1]["attester"] = json!([{"eth": ATTESTER_1.to_string()}, own_account]);
    document["validators"][1]["remoteSigner"] = json!({"remoteSignerUrl": block});
    for validator in 0..2 {
        document["validators"][validator]["publisher"] = json!(KEY_2);
    }
    let keystore = load_one(&document);
    for (address, url) in [(ATTESTER_0, whole), (ATTESTER_1, block), (ATTESTER_2, own)] {
        let signer = &keystore.keys.attesters[&address].1;
        assert_matches!(signer, Signer::Remote(remote) if (remote.address, &remote.url) == (address, &url.parse().unwrap()), "{address}");
    }
    assert!(!format!("{keystore:?}").contains("hunter2"));
}

#[test]
fn an_unsupported_remote_signer_setup_is_rejected_with_the_field_and_the_fix() {
    let url = "https://user:hunter2@signer.example";
    let address = json!(ATTESTER_0.to_string());
    let with = |attester: &Value, publisher: &Value, signer: Value| {
        let mut document = keystore(json!([validator(attester.clone())]));
        document["validators"][0]["publisher"] = publisher.clone();
        document["remoteSigner"] = signer;
        document
    };
    let mut unnamed = with(&address, &json!(KEY_1), json!(url));
    unnamed.as_object_mut().unwrap().remove("remoteSigner");
    let mut unpaid = with(&address, &json!(KEY_1), json!(url));
    unpaid["validators"][0].as_object_mut().unwrap().remove("publisher");
    let certificate = json!({"remoteSignerUrl": url, "certPath": "client.p12"});
    for (document, field, words) in [
        (unnamed, "validators[0].attester", "name who holds its key in `remoteSigner`"),
        (unpaid, "validators[0].attester", "under `publisher`"),
        (with(&json!(KEY_0), &address, json!(url)), "validators[0].publisher", "under `publisher`"),
        (with(&address, &json!(KEY_1), certificate), "remoteSigner.certPath", "check path and owner"),
        (with(&json!(KEY_0), &json!(KEY_1), json!("ftp://user:hunter2@x")), "remoteSigner", "http://"),
    ] {
        let fault = only_fault(&document);
        assert_eq!(fault.field, field);
        assert!(fault.to_string().contains(words) && !fault.to_string().contains("hunter2"), "{fault}");
    }
}

#[test]
fn invalid_keystore_json_is_reported_by_line_without_quoting_a_key() {
    for text in ["", "{", &format!("{{\"schemaVersion\": {KEY_0}}}"), "{\"a\":1,\"a\":2}"] {
        let folder = Folder::new(&[]);
        folder.write("keystore.json", text);
        let faults = folder.faults();
        let shown = faults[0].to_string();
        assert!(shown.contains("is not JSON") && shown.contains("line 1") && !shown.contains(&KEY_0[2..]), "{shown}");
    }
}

#[test]
fn a_mnemonic_derives_attesters_by_address_index_and_count() {
    let document = keystore(json!([validator(json!({"mnemonic": format!("  {PHRASE} "), "addressCount": 3}))]));
    let addresses: Vec<_> = load_one(&document).attesters().map(|entry| entry.address).collect();
    let mut expected = vec![ATTESTER_0, ATTESTER_1, ATTESTER_2];
    expected.sort();
    assert_eq!(addresses, expected);

    let document = keystore(json!([validator(json!({"mnemonic": PHRASE, "addressIndex": 1}))]));
    let keystore = load_one(&document);
    assert_eq!(keystore.attesters().next().unwrap().address, ATTESTER_1);
}

fn v3(folder: &Folder, name: &str) -> String {
    folder.write(name, include_str!("../../fixtures/v3.json")).display().to_string()
}

#[test]
fn json_v3_files_and_directories_are_opened_with_their_password() {
    let keys = Folder::new(&[]);
    let path = v3(&keys, "key.json");
    keys.write("notes.txt", "not a key");
    for path in [path, keys.0.path().display().to_string()] {
        let account = json!({"path": path, "password": "test"});
        for attester in [json!(account), json!([account]), json!({"eth": account, "bls": KEY_1})] {
            let keystore = load_one(&keystore(json!([validator(attester)])));
            assert_eq!(keystore.attesters().next().unwrap().address, ATTESTER_0);
        }
    }
}

#[test]
fn json_v3_key_files_decrypt_across_tool_and_password_encoding_variants() {
    let variants: Vec<Value> = serde_json::from_str(include_str!("../../fixtures/v3-variants.json")).unwrap();
    let keys = Folder::new(&[]);
    for variant in variants {
        let account = json!({"path": keys.write("key.json", &variant["file"].to_string()), "password": variant["password"]});
        let loaded = Folder::new(&[("keystore.json", &keystore(json!([validator(account)])))]).load();
        assert_eq!(loaded.ok().map(|loaded| loaded.attesters().next().unwrap().address), Some(ATTESTER_0), "{}", variant["what"]);
    }
}

#[test]
fn a_json_v3_file_with_a_wrong_password_or_invalid_fields_is_rejected() {
    let account = |path: &str, password: &str| keystore(json!([validator(json!({"path": path, "password": password}))]));
    let keys = Folder::new(&[]);
    let fault = only_fault(&account(&v3(&keys, "key.json"), "wrong"));
    assert!(fault.found.contains("the password does not open") && !fault.to_string().contains("wrong"), "{fault}");

    let good: Value = serde_json::from_str(include_str!("../../fixtures/v3.json")).unwrap();
    let changes: [(&str, Value); 8] = [
        ("/crypto/kdfparams/dklen", json!(16)),
        ("/crypto/kdfparams/n", json!(1_u64 << 40)),
        ("/crypto/kdfparams/n", json!(5)),
        ("/crypto/cipherparams/iv", json!("00")),
        ("/crypto/ciphertext", json!("00")),
        ("/crypto/cipher", json!("rot13")),
        ("/version", json!(4)),
        ("/address", json!("70997970c51812dc3a010c7d01b50e0d17dc79c8")),
    ];
    for (pointer, value) in changes {
        let mut changed = good.clone();
        *changed.pointer_mut(pointer).unwrap() = value;
        let path = keys.write("changed.json", &changed.to_string()).display().to_string();
        assert_eq!(only_fault(&account(&path, "test")).field, "validators[0].attester.path", "{pointer}");
    }
    let empty = Folder::new(&[]);
    assert!(only_fault(&account(&empty.0.path().display().to_string(), "test")).found.contains("holds no *.json file"));
}

#[test]
fn a_duplicate_attester_is_rejected_across_raw_keys_key_files_and_mnemonics() {
    let keys = Folder::new(&[]);
    let file = json!({"path": v3(&keys, "key.json"), "password": "test"});
    let phrase = json!({"mnemonic": PHRASE});
    let upper = format!("0x{}", KEY_0[2..].to_uppercase());
    for (one, other) in [
        (json!([KEY_0]), json!([KEY_0])),
        (json!([KEY_0]), json!([upper])),
        (json!([KEY_0]), file.clone()),
        (phrase.clone(), file),
        (json!([KEY_0]), phrase),
    ] {
        let same = Folder::new(&[("a.json", &keystore(json!([validator(one.clone()), validator(other.clone())])))]);
        let apart = Folder::new(&[
            ("a.json", &keystore(json!([validator(one.clone())]))),
            ("b.json", &keystore(json!([validator(other.clone())]))),
        ]);
        for folder in [same, apart] {
            let faults = folder.faults();
            assert_eq!(faults.len(), 1, "{faults:#?}");
            assert!(faults[0].found.contains(&format!("is the attester {ATTESTER_0}, which is validators[0]")), "{}", faults[0]);
        }
    }
    let twice = Folder::new(&[("a.json", &keystore(json!([validator(json!([KEY_0, KEY_0]))])))]);
    assert_eq!(twice.faults()[0].field, "validators[0].attester[1]");
}

#[test]
fn keystores_in_a_directory_are_merged_and_must_share_a_schema_version() {
    let folder = Folder::new(&[
        ("b.json", &keystore(json!([validator(json!([KEY_1]))]))),
        ("a.JSON", &keystore(json!([validator(json!([KEY_0]))]))),
    ]);
    folder.write("ignored.txt", "x");
    fs::create_dir(folder.0.path().join("deeper")).unwrap();
    assert_eq!(folder.load().unwrap().attesters().count(), 2);

    let two = json!({"schemaVersion": 2, "feeRecipient": RECIPIENT, "validators": [{"attester": KEY_2}]});
    folder.write("c.json", &two.to_string());
    assert_eq!(folder.faults()[0].field, "schemaVersion");
}

#[test]
fn schema_2_top_level_defaults_apply_to_validators_and_must_agree_across_files() {
    let mut document = json!({
        "schemaVersion": 2,
        "publisher": [KEY_2],
        "coinbase": ATTESTER_1.to_string(),
        "feeRecipient": RECIPIENT,
        "validators": [{"attester": KEY_0}],
    });
    let keystore = load_one(&document);
    let entry = keystore.attesters().next().unwrap();
    assert_eq!((entry.coinbase, &entry.publishers[..]), (ATTESTER_1, [ATTESTER_2].as_slice()));

    let other = json!({"schemaVersion": 2, "coinbase": ATTESTER_2.to_string(), "validators": [{"attester": KEY_1}]});
    let folder = Folder::new(&[("a.json", &document), ("b.json", &other)]);
    assert_eq!(folder.faults()[0].field, "coinbase", "files that contradict each other are refused");

    document.as_object_mut().unwrap().remove("feeRecipient");
    assert_eq!(only_fault(&document).field, "validators[0].feeRecipient");
}

#[test]
fn two_prover_entries_are_rejected_and_a_single_one_is_reported_as_unused() {
    let with = |key: &str, prover: &str| json!({"schemaVersion": 1, "validators": [validator(json!(key))], "prover": prover});
    let folder = Folder::new(&[("a.json", &with(KEY_0, KEY_2)), ("b.json", &with(KEY_1, KEY_2))]);
    assert_eq!(folder.faults()[0].field, "prover");
    let one = load_one(&with(KEY_0, KEY_2));
    assert_eq!(one.warnings().iter().map(|warning| warning.code.as_str()).collect::<Vec<_>>(), ["keystore_unused"]);
    assert!(!one.is_exposed());
}

#[test]
fn a_world_readable_keystore_causes_a_warning() {
    let folder = Folder::new(&[("keystore.json", &keystore(json!([validator(json!([KEY_0]))])))]);
    let path = folder.0.path().join("keystore.json");
    fs::set_permissions(&path, fs::Permissions::from_mode(0o644)).unwrap();
    let keystore = load(&path).unwrap();
    assert_eq!(keystore.warnings().len(), 1);
    assert_eq!(keystore.warnings()[0].code.as_str(), "keystore_mode");
    assert!(keystore.is_exposed());
    assert!(keystore.warnings()[0].message.contains("has mode 644"));
}

#[test]
fn an_empty_keystore_directory_and_a_missing_path_give_distinct_errors() {
    let folder = Folder::new(&[]);
    assert_matches!(folder.load(), Err(KeystoreError::Empty { .. }));
    let missing = load(&folder.0.path().join("absent")).unwrap_err();
    assert!(missing.to_string().contains("absent cannot be read"), "{missing}");
}

#[test]
fn a_keystore_truncated_at_any_byte_is_rejected_without_a_panic() {
    let text = keystore(json!([validator(json!([KEY_0]))])).to_string();
    let folder = Folder::new(&[]);
    for end in 0..text.len() {
        folder.write("keystore.json", &text[..end]);
        assert!(folder.load().is_err(), "{end}");
    }
}

#[test]
fn a_group_readable_secret_is_private_only_if_root_owns_it_and_the_group_is_not_shared() {
    let cases = [
        (0o440, 0, 0, false),
        (0o640, 0, 0, false),
        (0o640, 0, 1, true),
        (0o640, 1000, 0, true),
        (0o444, 0, 0, true),
        (0o660, 0, 0, true),
    ];
    for (mode, owner, others, is_open) in cases {
        assert_eq!(diagnostics::is_open_to_others(mode, owner, || others > 0), is_open, "{mode:o} of {owner}");
    }
}

#[test]
fn key_files_and_staker_output_in_the_keystore_directory_are_skipped_with_a_warning() {
    let registration = json!({"attester": ATTESTER_0, "proofOfPossession": {"x": "0x01", "y": "0x02"}});
    let folder = Folder::new(&[("staker.json", &registration), ("stakers.json", &json!([registration]))]);
    let path = v3(&folder, "key.json");
    let alone = folder.load().unwrap_err().to_string();
    assert!(
        alone.contains("is an encrypted key file") && alone.contains("is the staker output") && !alone.contains("schemaVersion"),
        "{alone}"
    );
    folder.write("keystore.json", &keystore(json!([validator(json!({"path": path, "password": "test"}))])).to_string());
    let loaded = folder.load().unwrap();
    assert_eq!((loaded.attesters().count(), loaded.warnings().len(), loaded.is_exposed()), (1, 3, false));
}

#[test]
fn keystores_with_a_byte_order_mark_or_in_utf16_and_ethers_key_files_load() {
    let folder = Folder::new(&[]);
    let of_ethers = include_str!("../../fixtures/v3.json").replace(r#""crypto""#, r#""Crypto""#);
    let path = folder.write("key", &format!("\u{feff}{of_ethers}"));
    let marked = format!("\u{feff}{}", keystore(json!([validator(json!({"path": path, "password": "test"}))])));
    let file = folder.write("keystore.json", &marked);
    assert_eq!(folder.load().unwrap().attesters().next().unwrap().address, ATTESTER_0);
    for (path, text) in [(&file, marked), (&path, format!("\u{feff}{of_ethers}"))] {
        fs::write(path, text.encode_utf16().flat_map(u16::to_le_bytes).collect::<Vec<_>>()).unwrap();
    }
    assert_eq!(folder.load().unwrap().attesters().next().unwrap().address, ATTESTER_0);
    assert_eq!(crate::attester_addresses(&file).unwrap(), [ATTESTER_0].into());
}

#[test]
fn the_default_publishers_of_all_files_are_kept_once_for_all_attesters() {
    let file =
        |attester, publisher| json!({"schemaVersion": 2, "validators": [validator(json!(attester))], "publisher": publisher});
    let folder = Folder::new(&[("a.json", &file(KEY_0, [KEY_2, KEY_1])), ("b.json", &file(KEY_1, [KEY_1, KEY_0]))]);
    let entries = Vec::from_iter(folder.load().unwrap().attesters().cloned());
    assert_eq!(*entries[0].publishers, [ATTESTER_2, ATTESTER_1, ATTESTER_0]);
    assert!(std::sync::Arc::ptr_eq(&entries[0].publishers, &entries[1].publishers));
    assert_eq!(AttesterEntry::publishers_of(&entries), [ATTESTER_0, ATTESTER_1, ATTESTER_2].into());
    let table = crate::document::KeystoreFolder::read(folder.0.path()).unwrap().table().unwrap();
    assert_eq!((table.publishers().count(), table.entries[1].publishers.len()), (3, 3));
}

#[test]
fn a_folder_whose_keystores_together_pass_the_limit_is_refused() {
    let folder = Folder::new(&[]);
    for name in ["a.json", "b.json", "c.json"] {
        folder.write(name, &" ".repeat(11 << 20));
    }
    assert_matches!(folder.load(), Err(KeystoreError::Unreadable { source, .. }) if source.to_string().contains("32 MiB"));
}

#[test]
fn the_addresses_of_a_nodes_keystore_are_listed_although_ollin_could_not_sign_with_it() {
    let key_file = concat!(env!("CARGO_MANIFEST_DIR"), "/fixtures/v3.json");
    let document = keystore(json!([{
        "attester": [{"path": key_file, "password": "not tried"}, {"eth": ATTESTER_1}, KEY_2],
        "publisher": {"path": "/on/the/node.json"},
        "remoteSigner": {"remoteSignerUrl": "http://127.0.0.1:1", "certPath": "client.p12"},
    }]));
    let listed = |document: &Value| crate::attester_addresses(Folder::new(&[("keystore.json", document)]).0.path());
    assert_eq!(listed(&document).unwrap(), [ATTESTER_0, ATTESTER_1, ATTESTER_2].into());
    for validators in [json!([]), json!([validator(json!([KEY_0, {"path": "/absent.json", "password": "x"}]))])] {
        assert!(listed(&keystore(validators)).is_err());
    }
}

#[test]
fn a_replica_that_only_signs_opens_the_publishers_and_funding_accounts_that_it_can() {
    let mut document = keystore(json!([validator(json!(KEY_0))]));
    document["validators"][0]["publisher"] = json!([{"path": "/on/the/node.json", "password": "x"}, KEY_1]);
    document["fundingAccount"] = json!(KEY_2);
    let folder = Folder::new(&[("keystore.json", &document)]);
    let loaded = super::load(folder.0.path(), KeystorePurpose::Signing, LoadMode::Start, BareAddresses::Refused).unwrap();
    assert!(!loaded.is_incomplete);
    assert_eq!(*loaded.keys.funders[&ATTESTER_2].publishers, [ATTESTER_1].into());
    assert_eq!(Vec::from_iter(loaded.warnings().iter().map(|warning| warning.code)), [KeystoreWarningCode::Publisher]);
}

#[test]
fn a_start_fails_and_names_the_unreadable_file_if_no_attester_or_no_publisher_of_a_sequencer_remains() {
    let missing = json!({"path": "/nowhere/key.json", "password": "x"});
    let start =
        |folder: &Folder| super::load(folder.0.path(), KeystorePurpose::Sequencing, LoadMode::Start, BareAddresses::Refused);
    let with = |attester: Value, publisher: Value| {
        let validator = json!({"attester": attester, "publisher": publisher, "feeRecipient": RECIPIENT});
        start(&Folder::new(&[("keystore.json", &keystore(json!([validator])))]))
    };
    for refused in [with(missing.clone(), json!(KEY_1)), with(json!(KEY_0), missing.clone())] {
        assert!(refused.unwrap_err().to_string().contains("/nowhere/key.json"));
    }
    let partial = with(json!([KEY_0, missing]), json!(KEY_1)).unwrap();
    assert!(partial.is_incomplete && partial.warnings()[0].message.contains("the replica restarts"));

    let folder = Folder::new(&[]);
    assert!(with(json!([KEY_0, {"path": folder.0.path(), "password": "x"}]), json!(KEY_1)).unwrap().is_incomplete);
    std::os::unix::fs::symlink("nowhere", folder.0.path().join("only.json")).unwrap();
    assert!(start(&folder).unwrap_err().to_string().contains("only.json cannot be read"));
}

#[test]
fn hidden_files_count_only_if_they_look_like_keystores_or_key_files() {
    let keys = Folder::new(&[]);
    v3(&keys, ".key.json");
    let encrypted = keystore(json!([validator(json!({"path": keys.0.path(), "password": "test"}))]));
    let folder = Folder::new(&[("keystore.json", &encrypted), (".second.json", &keystore(json!([validator(json!(KEY_1))])))]);
    for directory in [folder.0.path(), keys.0.path()] {
        fs::write(directory.join("._keystore.json"), b"\0\x05\x16\x07\0\x02\0\0\xb0").unwrap();
        fs::write(directory.join(".editor.json"), r#"{"tabs": 4}"#).unwrap();
        fs::write(directory.join(".empty.json"), "").unwrap();
        std::os::unix::fs::symlink("user@host.1234", directory.join(".#keystore.json")).unwrap();
        fs::create_dir(directory.join("backup.json")).unwrap();
    }
    let loaded = folder.load().unwrap();
    assert_eq!((loaded.attesters().count(), loaded.warnings().len(), loaded.is_exposed()), (2, 10, false));

    folder.write(".second.json", r#"{"schemaVersion": 1, "valid"#);
    assert!(folder.faults()[0].file.ends_with(".second.json"), "a damaged keystore is reported although it is hidden");
}
