//! Gathers the facts by which the keystore judges an official node's L1 transaction (safety rule R35).
//!
//! L1 is read only when a transaction's verdict may depend on a newer value, so an idle replica makes no request for this.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use alloy_primitives::Address;
use ollin_consensus::{DutyKind, HoldError, LoginName};
use ollin_keystore::{NodeTransaction, TransactionContext, highest_needed_nonce};
use ollin_l1::{L1Error, TransactionCount};
use ollin_protocol::official::Family;
use ollin_protocol::units::Slot;
use parking_lot::Mutex;

use super::last_known::LastKnown;
use super::{SigningService, large_fees};

/// The number of slots by which a duty may be ahead of the current slot. Nodes of version 5 and 6 claim that early.
const SLOTS_AHEAD: u64 = Family::MAX_SLOTS_AHEAD + 1;
/// The number of slots by which a duty may be behind. A node cancels its transaction when the slot has ended.
const SLOTS_BEHIND: u64 = 1;

/// The transaction counts and the gas price that this replica has last read from L1.
#[derive(Default)]
pub(super) struct L1Readings {
    /// The readings of the keystore's accounts. The lock is held for one lookup.
    accounts: Mutex<BTreeMap<Address, Arc<AccountReadings>>>,
    gas_price_wei: LastKnown<u128>,
}

#[derive(Default)]
struct AccountReadings {
    count: LastKnown<TransactionCount>,
    /// The latest reading of the large fees, whose results go into the ledger.
    large_fees: LastKnown<()>,
}

impl SigningService {
    /// Returns the context of a transaction whose sender is in the keystore. The second value is an error if this replica has
    /// found no duty, but may lag behind the leader.
    pub(crate) async fn transaction_context(
        &self,
        transaction: &NodeTransaction,
        login: Option<&LoginName>,
    ) -> (TransactionContext, Result<(), HoldError>) {
        let find_duty = async {
            if self.has_proposer_duty(login) {
                return (true, None, Ok(()));
            }
            let catching_up = self.claims.drop_in.catch_up(Instant::now() + self.claims.waits().request);
            let (caught_up, gas_price_wei) = tokio::join!(catching_up, self.gas_price_for(transaction));
            (self.has_proposer_duty(login), gas_price_wei, caught_up)
        };
        let ((has_proposer_duty, gas_price_wei, caught_up), highest_nonce, ()) =
            tokio::join!(find_duty, self.highest_nonce_for(transaction), self.settle_large_fees(transaction));
        (TransactionContext { has_proposer_duty, highest_nonce, gas_price_wei }, caught_up)
    }

    /// Checks whether `login` has claimed a proposer's duty near the present, on any rollup. A duty that the log records without
    /// a login counts for every caller.
    fn has_proposer_duty(&self, login: Option<&LoginName>) -> bool {
        let now = self.best_known_time().as_secs();
        self.claims.rollups().any(|rollup| {
            let current = rollup.schedule.slot_at(now).map_or(0, Slot::get);
            let slots = (current.saturating_sub(SLOTS_BEHIND)..=current.saturating_add(SLOTS_AHEAD)).map(Slot::new);
            slots
                .flat_map(|slot| DutyKind::ALL.map(|kind| (slot, kind)))
                .filter(|(_, kind)| kind.belongs_to_proposer())
                .flat_map(|(slot, kind)| rollup.log.records_of(slot, kind, usize::MAX))
                .any(|(_, record)| record.holder.is_some_and(|holder| holder.admits_login(login)))
        })
    }

    async fn highest_nonce_for(&self, transaction: &NodeTransaction) -> Option<u64> {
        let (account, l1_slot_duration) = (transaction.from, self.claims.context.schedule.ethereum_slot_duration);
        let known = &self.readings_of(account).count;
        let by_last_count = known.get().map(|last| highest_needed_nonce(last.count, Duration::ZERO, l1_slot_duration));
        if by_last_count.is_some_and(|highest| transaction.nonce <= highest) {
            return by_last_count;
        }
        let l1 = Arc::clone(&self.parts.l1);
        let last = known.refresh(async move { ok_or_log(l1.transaction_count(account).await) }).await?;
        let age = self.best_known_time().saturating_sub(Duration::from_secs(last.timestamp));
        Some(highest_needed_nonce(last.count, age, l1_slot_duration))
    }

    /// Brings the ledger up to date with the sender's earlier large fees. A replacement does not wait for its own nonce.
    async fn settle_large_fees(&self, transaction: &NodeTransaction) {
        let account = transaction.from;
        if self.parts.spending.unsettled_nonces(account).iter().any(|unsettled| unsettled.nonce != transaction.nonce) {
            let (l1, ledger) = (Arc::clone(&self.parts.l1), Arc::clone(&self.parts.spending));
            let read = async move { ok_or_log(large_fees::settle(&*l1, &ledger, account).await) };
            self.readings_of(account).large_fees.refresh(read).await;
        }
    }

    fn readings_of(&self, account: Address) -> Arc<AccountReadings> {
        Arc::clone(self.l1_readings.accounts.lock().entry(account).or_default())
    }

    async fn gas_price_for(&self, transaction: &NodeTransaction) -> Option<u128> {
        if !transaction.needs_gas_price() {
            return None;
        }
        let l1 = Arc::clone(&self.parts.l1);
        self.l1_readings.gas_price_wei.refresh(async move { ok_or_log(l1.gas_price_wei().await) }).await
    }

    /// Returns the verified time, or else this host's. A dispute with L1 about the time must not cost a checkpoint whose duties
    /// are signed already.
    fn best_known_time(&self) -> Duration {
        (self.claims.context.current_time)().unwrap_or_else(|| SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default())
    }
}

fn ok_or_log<T>(read: Result<T, L1Error>) -> Option<T> {
    read.inspect_err(|error| tracing::warn!(%error, "L1 cannot be read, so a node's transaction is judged by earlier values"))
        .ok()
}
