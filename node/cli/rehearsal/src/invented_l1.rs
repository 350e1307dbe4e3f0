//! The chain and the contracts of a rehearsal, which exist nowhere.

use alloy_primitives::{Address, B256};
use futures::future::{BoxFuture, ready};
use ollin_drop_in::PortsL1;
use ollin_l1::{L1Error, TransactionCount, VoteContracts};
use ollin_protocol::schedule::Schedule;
use ollin_protocol::units::Slot;

pub(crate) const CHAIN_ID: u64 = 31_337;
pub(crate) const ROLLUP: Address = Address::repeat_byte(0x11);
pub(crate) const GOVERNANCE_PROPOSER: Address = Address::repeat_byte(0x22);
pub(crate) const SLASHING_PROPOSER: Address = Address::repeat_byte(0x33);
pub(crate) const SLOT_DURATION_SECS: u64 = 72;
pub(crate) const CURRENT_SLOT: Slot = Slot::new(100);
const GAS_PRICE_WEI: u128 = 1_000_000_000;

/// A chain whose time stands still at the start of [`CURRENT_SLOT`], so that a slow machine misses no slot.
#[derive(Clone, Copy)]
pub(crate) struct InventedL1 {
    pub(crate) now_secs: u64,
}

impl InventedL1 {
    pub(crate) const fn schedule(self) -> Schedule {
        Schedule {
            genesis_time: self.now_secs.saturating_sub(CURRENT_SLOT.get() * SLOT_DURATION_SECS),
            slot_duration: SLOT_DURATION_SECS,
            epoch_duration: 32,
            ethereum_slot_duration: 12,
        }
    }
}

impl PortsL1 for InventedL1 {
    fn transaction_count(&self, _: Address) -> BoxFuture<'_, Result<TransactionCount, L1Error>> {
        Box::pin(ready(Ok(TransactionCount { count: 0, timestamp: self.now_secs })))
    }

    fn gas_price_wei(&self) -> BoxFuture<'_, Result<u128, L1Error>> {
        Box::pin(ready(Ok(GAS_PRICE_WEI)))
    }

    fn blob_fee_wei(&self) -> BoxFuture<'_, Result<u128, L1Error>> {
        Box::pin(ready(Ok(GAS_PRICE_WEI)))
    }

    fn paid_fee_wei(&self, _: B256) -> BoxFuture<'_, Result<Option<u128>, L1Error>> {
        Box::pin(ready(Ok(None)))
    }

    fn vote_contracts(&self, _: Address) -> VoteContracts {
        VoteContracts { governance: Some(GOVERNANCE_PROPOSER), slashing: Some(SLASHING_PROPOSER) }
    }

    fn refresh_vote_contracts(&self) -> BoxFuture<'_, ()> {
        Box::pin(ready(()))
    }
}
