//! The files and arguments of one `bb verify` call.

use std::borrow::Cow;

use ollin_protocol::field::Fr;
use ollin_protocol::tx::{KernelEnd, PROOF_FIELDS, Tx};

const TO_ROLLUP_KEY: &[u8] = include_bytes!("../fixtures/to-rollup.vk");
const TO_PUBLIC_KEY: &[u8] = include_bytes!("../fixtures/to-public.vk");

/// The input of one `bb verify` call.
#[derive(Debug)]
pub(crate) struct VerifyCall {
    /// The arguments before those that name files.
    pub(crate) leading: &'static [&'static str],
    pub(crate) files: Vec<InputFile>,
    /// The arguments after those that name files.
    pub(crate) trailing: &'static [&'static str],
}

/// A file that is written for `bb`, with the option that passes its path.
#[derive(Debug)]
pub(crate) struct InputFile {
    pub(crate) option: &'static str,
    pub(crate) name: &'static str,
    pub(crate) content: Cow<'static, [u8]>,
}

impl VerifyCall {
    /// Returns the call with which an official node verifies this transaction's proof.
    ///
    /// Source: npm @aztec/bb-prover 4.1.2, `src/verifier/bb_verifier.ts`, `src/bb/execute.ts`.
    pub(crate) fn of_transaction(tx: &Tx) -> Self {
        let padded_proof = tx.proof.items().iter().copied().chain(std::iter::repeat(Fr::ZERO)).take(PROOF_FIELDS);
        let proof: Vec<u8> = tx.data.to_fields().into_iter().chain(padded_proof).flat_map(|field| field.to_be_bytes()).collect();
        let key = match tx.data.end {
            KernelEnd::Rollup(_) => TO_ROLLUP_KEY,
            KernelEnd::Public(_) => TO_PUBLIC_KEY,
        };
        let files = vec![InputFile::new("-p", "proof", proof), InputFile::new("-k", "vk", key)];
        Self { leading: &["verify", "--scheme", "chonk"], files, trailing: &["-v"] }
    }

    /// Returns the call that verifies the built-in proof against `public_inputs`. Like a transaction's proof, it needs both a pairing
    /// and an inner product argument, and so both files of setup points.
    pub(crate) fn of_self_test(public_inputs: Vec<u8>) -> Self {
        let files = vec![
            InputFile::new("-p", "proof", &include_bytes!("../fixtures/self-test.proof")[..]),
            InputFile::new("-k", "vk", &include_bytes!("../fixtures/self-test.vk")[..]),
            InputFile::new("-i", "public_inputs", public_inputs),
        ];
        Self { leading: &["verify", "-t", "noir-rollup-no-zk"], files, trailing: &[] }
    }
}

impl InputFile {
    fn new(option: &'static str, name: &'static str, content: impl Into<Cow<'static, [u8]>>) -> Self {
        Self { option, name, content: content.into() }
    }
}

#[cfg(test)]
#[allow(unreachable_pub, reason = "a helper of another crate's tests")]
#[path = "../../../../consensus/aztec-protocol/tests/fixture/compact.rs"]
mod compact;

#[cfg(test)]
pub(crate) mod tests {
    use serde_json::Value;
    use sha2::{Digest, Sha256};

    use super::*;

    /// Returns the golden transactions with a proof of zeros, for which the official node's calls were recorded.
    pub(crate) fn recorded_transactions() -> Vec<Tx> {
        let vectors: Value = serde_json::from_str(include_str!("../../../../consensus/aztec-protocol/fixtures/tx.json")).unwrap();
        let all = vectors["transactions"].as_array().unwrap().iter();
        let recorded = all.filter(|entry| entry["name"].as_str().unwrap().contains("zero proof"));
        recorded.map(|entry| Tx::from_bytes(&compact::expand_hex(&entry["bytes"])).unwrap()).collect()
    }

    #[test]
    fn the_proof_and_key_files_passed_to_bb_match_those_of_the_official_node() {
        let official: Vec<Value> = serde_json::from_str(include_str!("../fixtures/official-calls.json")).unwrap();
        let transactions = recorded_transactions();
        assert_eq!(transactions.len(), 6);
        for (tx, official) in transactions.iter().zip(official) {
            let files = VerifyCall::of_transaction(tx).files;
            let hashes: Vec<String> = files.iter().map(|file| hex::encode(Sha256::digest(&file.content))).collect();
            assert_eq!(official["txHash"], tx.hash.to_string());
            assert_eq!(hashes, ["proofFileSha256", "keyFileSha256"].map(|name| official[name].as_str().unwrap()));
        }
    }
}
