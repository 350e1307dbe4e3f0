//! Reads the facts by which a replica judges the L1 transactions of official nodes.

use alloy::primitives::Address;
use alloy::providers::Provider;

use crate::error::L1Error;
use crate::reader::name_call_error;
use crate::rollup_basics::RollupBasics;

/// The number of transactions that an account has sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TransactionCount {
    pub count: u64,
    /// The time of the block at which the count was read, in Unix seconds. It shows how far the endpoint lags.
    pub timestamp: u64,
}

impl RollupBasics {
    /// Fetches the number of an account's mined transactions.
    ///
    /// # Errors
    /// [`L1Error`] if L1 cannot be read.
    pub async fn transaction_count(&self, account: Address) -> Result<TransactionCount, L1Error> {
        let head = self.head().await?;
        // Another endpoint may answer this request, and its newest block may be much older.
        let count = self.reader.provider().get_transaction_count(account).number(head.number.get()).await;
        let count = name_call_error("eth_getTransactionCount", count)?;
        Ok(TransactionCount { count, timestamp: head.timestamp })
    }

    /// Fetches the base fee plus the endpoint's suggested tip, in wei per gas.
    ///
    /// # Errors
    /// [`L1Error`] if L1 cannot be read.
    pub async fn gas_price_wei(&self) -> Result<u128, L1Error> {
        name_call_error("eth_gasPrice", self.reader.provider().get_gas_price().await)
    }
}
