//! Fuzz tests for the files that an operator supplies: mnemonics, BLS key files and staker outputs.

use ollin_fuzz::Fuzz;

use crate::bls::BlsKey;
use crate::key_file::{Password, decrypt_bls};
use crate::mnemonic::Mnemonic;
use crate::registration::Registration;

#[test]
fn a_fuzzed_mnemonic_keeps_its_words_or_is_rejected_without_revealing_them() {
    Fuzz::new("mnemonic").seeds([format!("{}wrong", "zoo ".repeat(11)).into_bytes()]).dictionary(&["zoo ", "\n"]).run(|bytes| {
        let text = String::from_utf8_lossy(bytes);
        match Mnemonic::parse(&text) {
            Ok(mnemonic) => assert!(mnemonic.phrase().split(' ').eq(text.to_lowercase().split_whitespace())),
            Err(error) => assert!(!error.to_string().contains("zoo")),
        }
    });
}

#[test]
fn a_fuzzed_bls_key_file_never_decrypts_to_a_different_key() {
    let (password, key) = (Password::random(), BlsKey::from_bytes(&[7; 32]).unwrap());
    let file = password.bls_file(&key, 0).to_string();
    let open = |text: &str| decrypt_bls(text, &password.text, 2048).ok().map(|key| *key.to_bytes());
    assert_eq!(open(&file), Some([7; 32]));
    Fuzz::new("bls-key-file").seeds([file.into_bytes()]).max_input_bytes(4096).run(|bytes| {
        assert!(open(&String::from_utf8_lossy(bytes)).is_none_or(|key| key == [7; 32]));
    });
}

#[test]
fn a_fuzzed_staker_registration_is_accepted_only_with_unchanged_bls_points() {
    let key = BlsKey::from_bytes(&[7; 32]).unwrap();
    let file = serde_json::to_vec(&[Registration::of([0xab; 20].into(), &key)]).unwrap();
    Fuzz::new("staker-output").seeds([file]).max_input_bytes(4096).run(|bytes| {
        for taken in Registration::parse_all(&String::from_utf8_lossy(bytes)).unwrap_or_default() {
            assert_eq!(taken, Registration::of(taken.attester, &key));
        }
    });
}
