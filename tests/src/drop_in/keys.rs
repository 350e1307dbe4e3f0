//! The attesters that tests make up, and keystores for them.

use std::ops::Range;

use alloy::primitives::keccak256;
use alloy::signers::local::PrivateKeySigner;
use ollin_dev_l1::DevAccount;
use serde_json::{Value, json};

/// Derives a test attester from `number`. It is not registered on L1. Test cases with different attesters can use the same slot
/// without conflict.
pub fn attester(number: usize) -> DevAccount {
    let private_key = keccak256(format!("attester {number}"));
    let key = PrivateKeySigner::from_bytes(&private_key).expect("a hash is below the curve's order but for one in 2^128");
    DevAccount { address: key.address(), private_key }
}

/// Derives the test attesters with these numbers.
pub fn attesters(numbers: Range<usize>) -> Vec<DevAccount> {
    numbers.map(attester).collect()
}

/// Returns a keystore in the official JSON format with these attesters' keys.
pub fn keystore(keys: &[DevAccount]) -> Value {
    let keys: Vec<_> = keys.iter().map(|account| account.private_key).collect();
    json!({"schemaVersion": 1, "validators": [{"attester": keys, "feeRecipient": format!("{:#066x}", 0)}]})
}
