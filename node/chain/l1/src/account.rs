//! Reads the facts by which a replica judges the L1 transactions of official nodes.

use alloy::eips::BlockId;
use alloy::primitives::{Address, B256, U64, U128, U256};
use alloy::providers::Provider;
use ollin_protocol::multicall::MULTICALL3;
use serde::Deserialize;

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

/// The fields of a receipt that give its fee. Only a transaction with blobs has the last two.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
struct PaidFees {
    gas_used: U64,
    effective_gas_price: U128,
    blob_gas_used: Option<U64>,
    blob_gas_price: Option<U128>,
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

    /// Fetches the fee that a transaction has paid, in wei and including its blobs. Returns `None` if it has no receipt.
    ///
    /// # Errors
    /// [`L1Error`] if L1 cannot be read.
    pub async fn paid_fee_wei(&self, transaction: B256) -> Result<Option<u128>, L1Error> {
        const CALL: &str = "eth_getTransactionReceipt";
        let receipt: Option<PaidFees> =
            name_call_error(CALL, self.reader.provider().client().request(CALL, (transaction,)).await)?;
        Ok(receipt.map(|paid| {
            let for_gas = paid.effective_gas_price.saturating_mul(U128::from(paid.gas_used));
            let for_blobs =
                paid.blob_gas_price.unwrap_or_default().saturating_mul(U128::from(paid.blob_gas_used.unwrap_or_default()));
            for_gas.saturating_add(for_blobs).to()
        }))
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

    /// Fetches the price of blob gas, in wei.
    ///
    /// # Errors
    /// [`L1Error`] if L1 cannot be read.
    pub async fn blob_fee_wei(&self) -> Result<u128, L1Error> {
        name_call_error("eth_blobBaseFee", self.reader.provider().get_blob_base_fee().await)
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use ollin_protocol::schedule::Schedule;
    use ollin_test_servers::json_rpc;
    use serde_json::{Value, json};

    use super::*;
    use crate::{L1ClientConfig, RollupId};

    #[tokio::test]
    async fn a_transaction_count_is_read_at_the_block_whose_time_it_gets() {
        // A load balancer sends the request for the count to a node that is still syncing.
        let answer = |request: &Value| match (request["method"].as_str(), request["params"][1].as_str()) {
            (Some("eth_getTransactionCount"), Some("0x64")) => json!("0x28"),
            (Some("eth_getTransactionCount"), _) => json!("0x1"),
            _ => json!({"number": "0x64", "hash": B256::ZERO, "timestamp": "0x4b0"}),
        };
        let l1 = endpoint(answer).await;
        assert_eq!(l1.transaction_count(Address::ZERO).await.unwrap(), TransactionCount { count: 40, timestamp: 1_200 });
    }

    #[tokio::test]
    async fn a_paid_fee_includes_the_blobs() {
        let plain = json!({"gasUsed": "0x64", "effectiveGasPrice": "0x3"});
        let with_blob = json!({"gasUsed": "0x64", "effectiveGasPrice": "0x3", "blobGasUsed": "0x20000", "blobGasPrice": "0x2"});
        for (receipt, fee_wei) in [(Value::Null, None), (plain, Some(300)), (with_blob, Some(262_444))] {
            assert_eq!(endpoint(move |_| receipt.clone()).await.paid_fee_wei(B256::ZERO).await.unwrap(), fee_wei);
        }
    }

    async fn endpoint(answer: impl Fn(&Value) -> Value + Clone + Send + Sync + 'static) -> RollupBasics {
        let config = L1ClientConfig {
            rpc_urls: vec![json_rpc::serve_results(answer).await],
            trace_urls: Vec::new(),
            consensus_urls: Vec::new(),
            blob_file_store_urls: Vec::new(),
            registry: Address::ZERO,
            rollup_version: None,
            expected_chain_id: None,
            ethereum_slot_duration: 12,
            request_timeout: Duration::from_secs(10),
        };
        let schedule = Schedule { genesis_time: 0, slot_duration: 72, epoch_duration: 32, ethereum_slot_duration: 12 };
        let rollup = RollupId { chain_id: 1, address: Address::ZERO };
        RollupBasics::of_known_rollup(config, rollup, schedule, Default::default()).unwrap()
    }
}
