//! Finds the transaction that used an account's nonce, without knowing the transaction's hash.

use alloy::primitives::{Address, B256, U64, U128};
use alloy::providers::Provider;
use ollin_protocol::units::L1BlockNumber;
use serde::Deserialize;
use serde_json::value::RawValue;

use crate::client::L1;
use crate::error::L1Error;
use crate::reader::name_call_error;

/// The mined transaction that used one nonce of an account, with the fields needed to recognise which attempt it is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SpentNonce {
    pub transaction: B256,
    pub block: L1BlockNumber,
    /// The called address, or `None` for a contract creation.
    pub to: Option<Address>,
    pub gas_limit: u64,
    /// The maximum priority fee, in wei per gas.
    pub max_priority_fee_per_gas: Option<u128>,
    /// The fee cap, in wei per gas.
    pub max_fee_per_gas: u128,
    /// The blob fee cap in wei per blob gas, or `None` for a transaction without blobs.
    pub max_fee_per_blob_gas: Option<u128>,
}

/// A block with its transactions. They are parsed one by one, so that a stranger's transaction of an unknown type hides no other.
#[derive(Debug, Deserialize)]
struct FullBlock {
    transactions: Vec<Box<RawValue>>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct MinedTransaction {
    hash: B256,
    from: Address,
    nonce: U64,
    to: Option<Address>,
    gas: Option<U64>,
    gas_price: Option<U128>,
    max_priority_fee_per_gas: Option<U128>,
    max_fee_per_gas: Option<U128>,
    max_fee_per_blob_gas: Option<U128>,
}

impl L1 {
    /// Finds the transaction that used `nonce` of `account`. Returns `None` if the endpoint has not seen that nonce mined.
    ///
    /// The block is found from the account's transaction count at past blocks. The search steps back from the head in doubling
    /// steps, and then bisects.
    ///
    /// # Errors
    /// [`L1Error`] if L1 cannot be read. [`L1Error::Rpc`] if the endpoint no longer has the state of those blocks (full nodes
    /// keep 128 blocks).
    pub async fn spent_nonce(&self, account: Address, nonce: u64) -> Result<Option<SpentNonce>, L1Error> {
        let mut with = self.head().await?.number.get();
        if self.count_at(account, with).await? <= nonce {
            return Ok(None);
        }
        let mut step: u64 = 1;
        let mut before = with.saturating_sub(step);
        while before > 0 && self.count_at(account, before).await? > nonce {
            with = before;
            step = step.saturating_mul(2);
            before = before.saturating_sub(step);
        }
        // The nonce was used in one of the blocks `before + 1..=with`. Bisect that range.
        while with.saturating_sub(before) > 1 {
            let middle = before.midpoint(with);
            if self.count_at(account, middle).await? > nonce {
                with = middle;
            } else {
                before = middle;
            }
        }
        let block = self.provider().client().request("eth_getBlockByNumber", (U64::from(with), true)).await;
        let block: Option<FullBlock> = name_call_error("eth_getBlockByNumber", block)?;
        let transactions = block.into_iter().flat_map(|block| block.transactions);
        let mut parsed = transactions.filter_map(|json| serde_json::from_str::<MinedTransaction>(json.get()).ok());
        Ok(parsed.find(|transaction| transaction.from == account && transaction.nonce == nonce).map(|transaction| SpentNonce {
            transaction: transaction.hash,
            block: L1BlockNumber::new(with),
            to: transaction.to,
            gas_limit: transaction.gas.unwrap_or_default().to(),
            max_priority_fee_per_gas: transaction.max_priority_fee_per_gas.map(|fee| fee.to()),
            max_fee_per_gas: transaction.max_fee_per_gas.or(transaction.gas_price).unwrap_or_default().to(),
            max_fee_per_blob_gas: transaction.max_fee_per_blob_gas.map(|fee| fee.to()),
        }))
    }

    /// Returns the number of transactions that `account` has sent up to and including `block`.
    async fn count_at(&self, account: Address, block: u64) -> Result<u64, L1Error> {
        let count = self.provider().get_transaction_count(account).number(block).await;
        name_call_error("eth_getTransactionCount", count)
    }
}
