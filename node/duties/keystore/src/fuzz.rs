//! A fuzz test for the parsing of a remote signer's responses.

use alloy_primitives::B256;
use ollin_fuzz::Fuzz;
use ollin_protocol::signature::{Signature, recover};
use ollin_protocol::units::SigningRoot;
use serde_json::json;

use crate::key::Key;
use crate::remote::read;

/// Checks that a remote signer's response is accepted only if it contains exactly the expected signature. No other response can
/// be valid, because L1 accepts only one encoding of a signature, and the fuzzer does not have the key.
#[test]
fn a_fuzzed_remote_signer_response_verifies_only_with_the_expected_signature() {
    let key = Key::from_bytes(&[7; 32]).unwrap();
    let root = SigningRoot::new(B256::repeat_byte(3));
    let signature = key.sign(&root).unwrap();
    let other = key.sign(&SigningRoot::new(B256::repeat_byte(4))).unwrap();
    let seeds = [
        json!({"jsonrpc": "2.0", "id": 1, "result": signature.to_string()}),
        json!({"jsonrpc": "2.0", "id": 1, "result": other.to_string()}),
        json!({"jsonrpc": "2.0", "id": 1, "error": {"code": -32000, "message": "the key is locked"}}),
    ];
    let url = "http://signer.example".parse().unwrap();
    let seeds = seeds.map(|answer| answer.to_string().into_bytes());
    Fuzz::new("signer-answer")
        .seeds(seeds)
        .dictionary(&["\"result\":\"0x", "\"error\":null", "1b\"", "1c\""])
        .max_input_bytes(4096)
        .run(|bytes| {
            let Ok(answer) = read::<String>(&url, 200, bytes) else { return };
            let Ok(answered) = answer.parse::<Signature>() else { return };
            if recover(&root, &answered) == Ok(key.address()) {
                assert_eq!(answered, signature);
            }
        });
}
