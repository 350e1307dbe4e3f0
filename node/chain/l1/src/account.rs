//! Reads the facts by which a replica judges the L1 transactions of official nodes.

use alloy::eips::BlockId;
use alloy::primitives::{Address, U256};
use alloy::providers::Provider;
use ollin_protocol::multicall::MULTICALL3;

use crate::contract::IMulticall3::getEthBalanceCall;
use crate::error::L1Error;
use crate::reader::name_call_error;
use crate::rollup_basics::RollupBasics;

const MAX_SINGLE_READS: usize = 4;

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

    /// Fetches the balance of each of `accounts`, in wei. A few accounts are read singly, which needs no Multicall3.
    ///
    /// # Errors
    /// [`L1Error`] if L1 cannot be read.
    pub async fn balances(&self, accounts: &[Address]) -> Result<Vec<U256>, L1Error> {
        if accounts.len() > MAX_SINGLE_READS {
            let calls: Vec<_> = accounts.iter().map(|account| getEthBalanceCall { account: *account }).collect();
            return self.reader.call_each(MULTICALL3, &calls, BlockId::latest()).await;
        }
        let reads = accounts.iter().map(|account| self.reader.provider().get_balance(*account).into_future());
        name_call_error("eth_getBalance", futures::future::try_join_all(reads).await)
    }

    /// Fetches the base fee plus the endpoint's suggested tip, in wei per gas.
    ///
    /// # Errors
    /// [`L1Error`] if L1 cannot be read.
    pub async fn gas_price_wei(&self) -> Result<u128, L1Error> {
        name_call_error("eth_gasPrice", self.reader.provider().get_gas_price().await)
    }
}
