//! Fetches the transaction that has emitted a log. Its sender has chosen its type, so a type that this release does not know is read
//! too.

use alloy::eips::BlockId;
use alloy::primitives::{Address, B256, Bytes, U64, hex};
use alloy::providers::Provider;
use ollin_protocol::units::L1BlockNumber;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::value::RawValue;

use crate::client::L1;
use crate::endpoint_health::EndpointState;
use crate::error::L1Error;
use crate::reader::name_call_error;

const CALL: &str = "eth_getTransactionByHash";
/// The last type of transaction that is known to make exactly one call (EIP-7702).
const LAST_KNOWN_TYPE: u64 = 4;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct L1Transaction {
    /// The called address, or `None` for a contract creation and for an unknown type of transaction.
    pub to: Option<Address>,
    /// The calldata. For an unknown type of transaction, this is all of its byte strings, one after another. Whoever searches them
    /// checks the result against a hash in the log.
    pub input: Bytes,
}

/// The fields of a transaction that are read. An unknown type may lack them, or give them another form.
#[derive(Deserialize)]
struct TransactionFields<'a> {
    #[serde(borrow, rename = "type")]
    kind: Option<&'a RawValue>,
    from: Option<&'a RawValue>,
    to: Option<&'a RawValue>,
    input: Option<&'a RawValue>,
}

#[derive(Debug, Deserialize)]
struct TransactionHashes {
    hash: B256,
    transactions: Vec<B256>,
}

impl L1Transaction {
    /// Parses an endpoint's JSON for a transaction, and returns the transaction with its sender.
    pub(crate) fn parse(json: &str) -> Result<(Self, Option<Address>), L1Error> {
        let malformed = |reason: &str| L1Error::Malformed { call: CALL, reason: reason.to_owned() };
        let fields: TransactionFields<'_> = serde_json::from_str(json).map_err(|_| malformed("it is not a transaction"))?;
        let transaction = if parse_field::<U64>(fields.kind).is_some_and(|kind| kind > LAST_KNOWN_TYPE) {
            let byte_strings = json.split('"').filter_map(|text| hex::decode(text.strip_prefix("0x")?).ok());
            Self { to: None, input: byte_strings.flatten().collect() }
        } else {
            let input = parse_field(fields.input).ok_or_else(|| malformed("the transaction has no calldata"))?;
            Self { to: parse_field(fields.to), input }
        };
        Ok((transaction, parse_field(fields.from)))
    }
}

impl L1 {
    /// Fetches the transaction `hash`, which emitted a log in the L1 block `block`.
    ///
    /// # Errors
    /// [`L1Error`] if L1 cannot be read, or if the transaction is not found. In the second case, the endpoint lags behind the
    /// endpoint that returned the log, or a reorg removed the transaction. This is an error because a caller that skipped the
    /// transaction might never see it again. On a retry, L1 returns either both the log and the transaction, or neither.
    pub async fn logged_transaction(&self, block: L1BlockNumber, hash: B256) -> Result<L1Transaction, L1Error> {
        Ok(self.logged_transaction_with_sender(block, hash).await?.0)
    }

    /// Fetches a transaction like [`Self::logged_transaction`], and also returns its sender, if it names one.
    ///
    /// # Errors
    /// The same as for [`Self::logged_transaction`].
    pub async fn logged_transaction_with_sender(
        &self,
        block: L1BlockNumber,
        hash: B256,
    ) -> Result<(L1Transaction, Option<Address>), L1Error> {
        let found = match name_call_error(CALL, self.provider().client().request(CALL, (hash,)).await) {
            Ok(None) | Err(L1Error::Rpc { .. }) => self.unindexed_transaction(block, hash).await,
            found => found?,
        };
        let missing = || L1Error::Malformed { call: CALL, reason: format!("transaction {hash} has a log but was not found") };
        L1Transaction::parse(found.ok_or_else(missing)?.get())
    }

    /// Fetches a transaction by its index in its block, for endpoints that cannot look it up by hash. Geth drops its hash index
    /// after 326 days, and a minimal Reth keeps no such index.
    async fn unindexed_transaction(&self, block: L1BlockNumber, hash: B256) -> Option<Box<RawValue>> {
        let in_block = async |one: Self| {
            let block: TransactionHashes = one.inner.reader.block_fields(BlockId::number(block.get())).await.ok()??;
            let index = U64::from(block.transactions.iter().position(|listed| *listed == hash)?);
            one.provider().client().request("eth_getTransactionByBlockHashAndIndex", (block.hash, index)).await.ok()?
        };
        for endpoint in self.inner.reader.pool.order() {
            let is_usable = endpoint.health.lock().state() <= EndpointState::BrieflyPaused;
            if is_usable && let Some(found) = in_block(self.with_only_endpoint(endpoint)).await {
                return Some(found);
            }
        }
        None
    }
}

fn parse_field<T: DeserializeOwned>(field: Option<&RawValue>) -> Option<T> {
    serde_json::from_str(field?.get()).ok()
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use serde_json::json;

    use super::*;

    #[test]
    fn the_calldata_of_an_unknown_type_of_transaction_is_found_in_any_field() {
        let calldata = Bytes::from(vec![7; 100]);
        for json in [
            json!({"type": "0x6", "frames": [{"data": "0x01"}, {"mode": "0x2", "target": Address::ZERO, "data": calldata}]}),
            json!({"type": "0x76", "to": [], "from": {}, "input": "0x", "calls": [{"input": calldata}]}),
            json!({"type": "0x7e", "input": calldata, "nonce": [1, 2]}),
        ] {
            let (transaction, _) = L1Transaction::parse(&json.to_string()).unwrap();
            assert!(transaction.input.windows(calldata.len()).any(|bytes| *bytes == calldata[..]), "{json}");
        }
    }

    #[test]
    fn a_known_type_of_transaction_without_calldata_is_a_fault_of_the_endpoint() {
        for json in ["{}", "7", r#"{"type": "0x3"}"#, r#"{"type": "0x2", "input": "busy"}"#] {
            assert_matches!(L1Transaction::parse(json), Err(L1Error::Malformed { .. }), "{json}");
        }
    }
}
