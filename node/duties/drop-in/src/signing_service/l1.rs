//! The facts that the signer port reads from L1.

use alloy_primitives::{Address, B256};
use futures::future::BoxFuture;
use ollin_l1::{L1Error, RollupBasics, ServedRollups, TransactionCount, VoteContracts};

/// The source of the facts by which votes and L1 transactions are judged.
pub trait PortsL1: Send + Sync {
    fn transaction_count(&self, account: Address) -> BoxFuture<'_, Result<TransactionCount, L1Error>>;

    fn gas_price_wei(&self) -> BoxFuture<'_, Result<u128, L1Error>>;

    fn blob_fee_wei(&self) -> BoxFuture<'_, Result<u128, L1Error>>;

    /// Returns the fee that a transaction has paid, or `None` if it has no receipt.
    fn paid_fee_wei(&self, transaction: B256) -> BoxFuture<'_, Result<Option<u128>, L1Error>>;

    /// Returns the contracts that were last known to count the votes of `rollup`.
    fn vote_contracts(&self, rollup: Address) -> VoteContracts;

    /// Reads the vote contracts of all rollups again.
    fn refresh_vote_contracts(&self) -> BoxFuture<'_, ()>;
}

/// L1 as a replica's endpoints report it.
pub struct ConnectedL1 {
    pub client: RollupBasics,
    pub rollups: ServedRollups,
}

impl PortsL1 for ConnectedL1 {
    fn transaction_count(&self, account: Address) -> BoxFuture<'_, Result<TransactionCount, L1Error>> {
        Box::pin(self.client.transaction_count(account))
    }

    fn gas_price_wei(&self) -> BoxFuture<'_, Result<u128, L1Error>> {
        Box::pin(self.client.gas_price_wei())
    }

    fn blob_fee_wei(&self) -> BoxFuture<'_, Result<u128, L1Error>> {
        Box::pin(self.client.blob_fee_wei())
    }

    fn paid_fee_wei(&self, transaction: B256) -> BoxFuture<'_, Result<Option<u128>, L1Error>> {
        Box::pin(self.client.paid_fee_wei(transaction))
    }

    fn vote_contracts(&self, rollup: Address) -> VoteContracts {
        self.rollups.get(rollup).map(|rollup| rollup.votes).unwrap_or_default()
    }

    fn refresh_vote_contracts(&self) -> BoxFuture<'_, ()> {
        Box::pin(self.rollups.refresh_vote_contracts())
    }
}
