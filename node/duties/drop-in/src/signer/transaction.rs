//! Parses the parameter of `eth_signTransaction`. The keystore decides whether the transaction is signed.
//!
//! Source: npm @aztec/node-keystore 4.1.2, `src/signer.ts`.

use alloy_primitives::{Address, B256, hex};
use ollin_keystore::{NodeBlobs, NodeTransaction};
use serde_json::{Map, Value};

use crate::activity::excerpt;

/// The maximum size of the calldata. A checkpoint with its votes needs less than a tenth of it.
const MAX_CALLDATA_BYTES: usize = 256 << 10;
/// The fields that are understood. Any other would be missing from the signed transaction, so it is refused.
const FIELDS: [&str; 12] = [
    "from",
    "to",
    "data",
    "value",
    "nonce",
    "gas",
    "maxFeePerGas",
    "maxPriorityFeePerGas",
    "maxFeePerBlobGas",
    "blobVersionedHashes",
    "blobs",
    "chainId",
];
const ADDRESS: &str = "an address";
const SHORT_NUMBER: &str = "a hexadecimal number of at most 64 bits, such as 0x1a";
const WEI: &str = "an amount of wei as a hexadecimal number of at most 128 bits, such as 0x1a";

/// An error in one field of a transaction.
#[derive(Debug, thiserror::Error)]
pub(super) enum TransactionFieldError {
    #[error("the transaction has the field {}, expected only {}", .0, FIELDS.join(", "))]
    Unknown(String),
    #[error("the transaction's {name} is {found}, expected {expected}")]
    Invalid { name: &'static str, found: String, expected: &'static str },
}

/// The fields of a transaction. A field that is `null` counts as absent.
struct TransactionFields<'a>(&'a Map<String, Value>);

pub(super) fn read(object: &Map<String, Value>) -> Result<NodeTransaction, TransactionFieldError> {
    let fields = TransactionFields(object);
    if let Some(name) = object.keys().find(|name| !FIELDS.contains(&name.as_str()) && fields.get(name).is_some()) {
        return Err(TransactionFieldError::Unknown(excerpt(name)));
    }
    let calldata = |value: &Value| bytes(value).filter(|bytes| bytes.len() <= MAX_CALLDATA_BYTES);
    Ok(NodeTransaction {
        from: fields.required("from", ADDRESS, address)?,
        to: fields.required("to", ADDRESS, address)?,
        calldata: fields.optional("data", "at most 256 KiB in hexadecimal", calldata)?.unwrap_or_default().into(),
        value_wei: fields.optional("value", WEI, number)?.unwrap_or(0),
        nonce: fields.required("nonce", SHORT_NUMBER, number)?,
        gas_limit: fields.required("gas", SHORT_NUMBER, number)?,
        max_fee_per_gas: fields.required("maxFeePerGas", WEI, number)?,
        max_priority_fee_per_gas: fields.required("maxPriorityFeePerGas", WEI, number)?,
        blobs: fields.blobs()?,
        stated_chain_id: fields.optional("chainId", SHORT_NUMBER, number)?,
    })
}

impl TransactionFields<'_> {
    /// Reads the blobs' hashes and fee. The blobs are only counted, because the signature does not cover them.
    fn blobs(&self) -> Result<Option<NodeBlobs>, TransactionFieldError> {
        if ["maxFeePerBlobGas", "blobVersionedHashes", "blobs"].iter().all(|name| self.get(name).is_none()) {
            return Ok(None);
        }
        let hashes: Vec<B256> = self.required("blobVersionedHashes", "a hash of 32 bytes for each blob", |value| {
            let hashes = value.as_array().filter(|hashes| !hashes.is_empty())?;
            hashes.iter().map(|hash| B256::try_from(bytes(hash)?.as_slice()).ok()).collect()
        })?;
        self.optional("blobs", "one blob for each hash", |value| (value.as_array()?.len() == hashes.len()).then_some(()))?;
        Ok(Some(NodeBlobs { hashes, max_fee_per_blob_gas: self.required("maxFeePerBlobGas", WEI, number)? }))
    }

    fn required<T>(
        &self,
        name: &'static str,
        expected: &'static str,
        parse: impl Fn(&Value) -> Option<T>,
    ) -> Result<T, TransactionFieldError> {
        self.optional(name, expected, parse)?.ok_or_else(|| TransactionFieldError::Invalid {
            name,
            found: "missing".into(),
            expected,
        })
    }

    fn optional<T>(
        &self,
        name: &'static str,
        expected: &'static str,
        parse: impl Fn(&Value) -> Option<T>,
    ) -> Result<Option<T>, TransactionFieldError> {
        let invalid = |value: &Value| TransactionFieldError::Invalid { name, found: excerpt(&value.to_string()), expected };
        self.get(name).map(|value| parse(value).ok_or_else(|| invalid(value))).transpose()
    }

    fn get(&self, name: &str) -> Option<&Value> {
        self.0.get(name).filter(|value| !value.is_null())
    }
}

fn digits(value: &Value) -> Option<&str> {
    value.as_str()?.strip_prefix("0x").filter(|digits| digits.bytes().all(|digit| digit.is_ascii_hexdigit()))
}

fn number<T: TryFrom<u128>>(value: &Value) -> Option<T> {
    u128::from_str_radix(digits(value)?, 16).ok()?.try_into().ok()
}

fn bytes(value: &Value) -> Option<Vec<u8>> {
    hex::decode(digits(value)?).ok()
}

fn address(value: &Value) -> Option<Address> {
    Address::try_from(bytes(value)?.as_slice()).ok()
}

#[cfg(test)]
mod tests {
    use ollin_fuzz::Fuzz;
    use serde_json::json;

    use super::*;

    fn sample() -> Value {
        json!({
            "from": Address::repeat_byte(1), "to": Address::repeat_byte(2), "data": "0x03", "value": "0x4", "nonce": "0x5",
            "gas": "0x6", "maxFeePerGas": "0x7", "maxPriorityFeePerGas": "0x8", "maxFeePerBlobGas": "0x9",
            "blobVersionedHashes": [B256::repeat_byte(1)], "blobs": ["0x00"],
        })
    }

    #[test]
    fn a_transaction_with_a_missing_malformed_or_unknown_field_is_refused_with_the_name_of_that_field() {
        assert!(read(sample().as_object().unwrap()).is_ok());
        for (name, value) in [
            ("to", Value::Null),
            ("from", json!("0x12")),
            ("nonce", Value::Null),
            ("nonce", json!("12")),
            ("nonce", json!("0x")),
            ("nonce", json!("0x+1")),
            ("gas", json!("0x10000000000000000")),
            ("value", json!(B256::repeat_byte(1))),
            ("value", json!(1)),
            ("data", json!("0x123")),
            ("data", json!(hex::encode_prefixed(vec![0; MAX_CALLDATA_BYTES + 1]))),
            ("maxFeePerBlobGas", Value::Null),
            ("blobVersionedHashes", Value::Null),
            ("blobVersionedHashes", json!([])),
            ("blobs", json!([])),
            ("gasPrice", json!("0x1")),
            ("authorizationList", json!([])),
        ] {
            let mut changed = sample();
            changed[name] = value;
            let said = read(changed.as_object().unwrap()).unwrap_err().to_string();
            assert!(said.contains(&format!("'s {name} is")) || said.contains(&format!("the field {name},")), "{said}");
        }
    }

    #[test]
    fn the_error_for_a_fuzzed_transaction_is_one_short_line() {
        let fuzz = Fuzz::new("signer-transaction").seeds([sample().to_string().into_bytes()]);
        fuzz.dictionary(&FIELDS).run(|bytes| {
            let Ok(Err(error)) = serde_json::from_slice(bytes).map(|object| read(&object)) else { return };
            assert!(error.to_string().len() < 600 && !error.to_string().contains(char::is_control));
        });
    }
}
