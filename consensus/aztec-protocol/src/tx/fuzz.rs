//! Fuzzes the decoders of transactions and published contracts. `crate::fuzz` covers other decoders.

#![allow(clippy::unwrap_used, reason = "a test stops where it fails")]

use alloy_primitives::hex;
use ollin_fuzz::Fuzz;
use serde_json::Value;

use super::{ContractClass, ContractInstance, Tx};
use crate::field::{FIELD_BYTES, Fr};

/// The maximum size in bytes of a fuzz input after its runs of zeros are expanded. Larger transactions are rejected for their
/// size anyway.
const MAX_EXPANDED_BYTES: usize = 600 << 10;

fn vectors() -> Value {
    let path = std::path::Path::new(env!("CARGO_MANIFEST_DIR")).join("fixtures/tx.json");
    serde_json::from_slice(&std::fs::read(path).unwrap()).unwrap()
}

/// Returns the transactions of the golden vectors as fuzz seeds, with their runs of zeros compressed. Transactions with large
/// bytecode are left out.
fn seeds() -> Vec<Vec<u8>> {
    let transactions = vectors()["transactions"].as_array().unwrap().clone();
    let texts = transactions.iter().map(|transaction| transaction["bytes"].as_str().unwrap());
    texts.filter(|text| text.len() < 8 << 10).map(shorten).collect()
}

/// Converts a golden vector's hex text, in which `(n)` means n zero bytes, to a fuzz input. A run of zeros becomes a zero byte
/// and a three-byte count, and all other bytes are copied.
fn shorten(text: &str) -> Vec<u8> {
    let run = |zeros: usize| [vec![0], u32::try_from(zeros).unwrap().to_be_bytes()[1..].to_vec()].concat();
    let literal = |digits: &str| -> Vec<u8> {
        let bytes = hex::decode(digits).unwrap();
        bytes.into_iter().flat_map(|byte| if byte == 0 { run(1) } else { vec![byte] }).collect()
    };
    text.split('(')
        .flat_map(|part| match part.split_once(')') {
            Some((zeros, digits)) => [run(zeros.parse().unwrap()), literal(digits)].concat(),
            None => literal(part),
        })
        .collect()
}

/// Expands a fuzz input in which each run of zeros is a zero byte and a three-byte count, as [`shorten`] writes it. Most of a
/// transaction is zero padding, so the fuzzer mutates the compressed form in order to hit real data more often.
fn expand(input: &[u8]) -> Vec<u8> {
    let mut bytes = Vec::new();
    let mut rest = input;
    while let [first, tail @ ..] = rest {
        rest = tail;
        match (first, tail) {
            (0, [high, middle, low, tail @ ..]) => {
                let zeros = u32::from_be_bytes([0, *high, *middle, *low]);
                bytes.resize(MAX_EXPANDED_BYTES.min(bytes.len() + usize::try_from(zeros).unwrap()), 0);
                rest = tail;
            }
            (byte, _) => bytes.push(*byte),
        }
    }
    bytes
}

#[test]
fn any_decoded_transaction_reencodes_to_the_same_bytes() {
    Fuzz::new("transaction").seeds(seeds()).base_memory_bytes(8 << 20).run(|input| {
        let bytes = expand(input);
        let Ok(tx) = Tx::from_bytes(&bytes) else { return };
        assert!(tx.to_bytes() == bytes);
        assert_eq!(tx.size(), bytes.len());
    });
}

#[test]
fn a_transaction_that_is_read_from_json_has_the_hash_of_its_contents() {
    let seeds = seeds().into_iter().take(2).map(|seed| serde_json::to_vec(&Tx::from_bytes(&expand(&seed)).unwrap()).unwrap());
    let words = ["\"data\":", "\"chonkProof\":", "\"contractClassLogFields\":[{\"fields\":[]}]", "\"values\":[]", "\"hash\":"];
    Fuzz::new("transaction-json").seeds(seeds).dictionary(&words).max_input_bytes(160 << 10).run(|bytes| {
        let Ok(tx) = serde_json::from_slice::<Tx>(bytes) else { return };
        assert_eq!(tx.hash, tx.data.tx_hash());
        assert!(Tx::from_bytes(&tx.to_bytes()).unwrap() == tx);
    });
}

/// Fuzzes the parsing of logs that publish contracts. The first input byte is the address of the emitting contract.
#[test]
fn fuzzed_contract_logs_never_panic_and_any_parsed_class_has_the_correct_id() {
    let vectors = vectors();
    let instances = vectors["contractInstances"].as_array().unwrap().iter().map(|instance| {
        let fields =
            instance["fields"].as_array().unwrap().iter().flat_map(|field| hex::decode(field.as_str().unwrap()).unwrap());
        std::iter::once(2).chain(fields).collect()
    });
    let classes = seeds().into_iter().flat_map(|seed| Tx::from_bytes(&expand(&seed)).unwrap().contract_class_logs);
    let classes = classes.map(|log| std::iter::once(3).chain(log.items().iter().flat_map(Fr::to_be_bytes)).collect());
    Fuzz::new("published-contract").seeds(instances.chain(classes).collect::<Vec<_>>()).max_input_bytes(4096).run(|bytes| {
        let Some((address, words)) = bytes.split_first() else { return };
        let words = words.as_chunks::<FIELD_BYTES>().0.iter();
        let fields: Vec<Fr> = words.filter_map(|word| Fr::from_be_bytes(word).ok()).collect();
        if let Ok(Some(class)) = ContractClass::from_log(Fr::from_u64(u64::from(*address)), &fields) {
            assert_eq!(class.compute_id(), Ok(class.id));
        }
        if let Ok(Some(instance)) = ContractInstance::from_log(&fields) {
            let _ = instance.derive_address();
        }
    });
}
