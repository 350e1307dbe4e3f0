//! Fuzz tests for keystore files and encrypted key files. Key derivation is slow by design, so the tests skip it and cover only
//! the validation of its parameters.

use ollin_fuzz::Fuzz;
use serde_json::json;

use super::{FieldLocation, Json, LoadDiagnostics, parse, v3};

/// A private key from the publicly known development mnemonic.
const KEY: &str = "0xac0974bec39a17e36ba4a6b4d238ff944bacb478cbed5efcae784d7bf4f2ff80";
const PHRASE: &str = "test test test test test test test test test test test junk";
const RECIPIENT: &str = "0x0000000000000000000000000000000000000000000000000000000000000007";

#[test]
fn a_fuzzed_keystore_parses_or_gives_errors_that_reveal_no_secret() {
    let mnemonic = json!({"mnemonic": PHRASE, "addressIndex": 1, "addressCount": 2});
    let file = json!({"path": "/nowhere/key.json", "password": "password"});
    let validator = json!({
        "attester": [KEY, mnemonic.clone(), file], "publisher": KEY, "coinbase": "0x3C44CdDdB6a900fa2b585dd299e03d12FA4293BC",
        "feeRecipient": RECIPIENT,
    });
    let defaults = json!({
        "schemaVersion": 2, "validators": [{"attester": {"eth": KEY}}], "publisher": mnemonic, "feeRecipient": RECIPIENT,
        "slasher": KEY, "prover": {"id": KEY, "publisher": [KEY]},
    });
    let seeds = [json!({"schemaVersion": 1, "validators": [validator]}), defaults, json!({"validators": []})];
    let words = ["\"remoteSigner\":\"http://a\"", "\"attester\":", "\"schemaVersion\":2", "\"password\":", "<", "0x"];
    let seeds = seeds.map(|file| file.to_string().into_bytes());
    Fuzz::new("keystore").seeds(seeds).dictionary(&words).run(|bytes| {
        let text = String::from_utf8_lossy(bytes);
        let Ok(json) = Json::parse(&text) else { return };
        let mut reading = LoadDiagnostics::default();
        let place = FieldLocation::file("keystore.json".as_ref());
        let read = parse::read(&place, &json, &mut reading);
        assert!(read.is_some() || !reading.faults.is_empty(), "refused without a fault");
        for fault in &reading.faults {
            let shown = fault.to_string();
            assert!(!shown.contains(&KEY[2..42]) && !shown.contains(&PHRASE[..24]), "a secret in {shown}");
        }
    });
}

#[test]
fn a_fuzzed_key_file_parses_only_with_a_bounded_key_derivation_cost() {
    let seed = include_bytes!("../../fixtures/v3.json").to_vec();
    let pbkdf2 = json!({
        "version": 3, "address": "00", "crypto": {
            "cipher": "aes-128-ctr", "ciphertext": "00".repeat(32), "mac": "00".repeat(32), "cipherparams": {"iv": "00".repeat(16)},
            "kdf": "pbkdf2", "kdfparams": {"c": 10_000, "dklen": 32, "prf": "hmac-sha256", "salt": "00"},
        },
    });
    let words = ["\"n\":", "\"r\":8", "\"p\":1", "\"dklen\":32", "18446744073709551615", "1073741824"];
    Fuzz::new("key-file").seeds([seed, pbkdf2.to_string().into_bytes()]).dictionary(&words).run(|bytes| {
        let Ok(json) = Json::parse(&String::from_utf8_lossy(bytes)) else { return };
        match v3::KeyFile::parse(&json).map(|file| file.derivation) {
            Ok(v3::Derivation::Scrypt(cost)) => assert!((128 * u128::from(cost.r())) << cost.log_n() <= 1 << 30),
            Ok(v3::Derivation::Pbkdf2(_, rounds)) => assert!(rounds.get() <= 10_000_000),
            Err(_) => {}
        }
    });
}
