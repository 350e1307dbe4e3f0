//! The queue through which the leader reports the attesters that official nodes ask for and that the cluster has never bound.
//! The queue admits nobody. Its reader decides that (safety rule R30).

use std::collections::BTreeMap;

use alloy_primitives::Address;
use ollin_protocol::units::Slot;
use parking_lot::Mutex;
use tokio::sync::Notify;

use super::SigningLog;
use crate::state::holder::LoginName;

/// The maximum number of waiting reports from one login, so that a stolen secret cannot crowd out the other nodes' reports.
const MAX_REPORTS_PER_LOGIN: usize = 256;
/// The maximum number of waiting reports from all logins together.
const MAX_REPORTS: usize = 4096;

/// A report that an official node has claimed a duty for an attester that was never bound.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UnknownAttester {
    pub rollup: Address,
    pub attester: Address,
    /// The node's login. It is `None` if the ports need no secret, and before rules version 5.
    pub login: Option<LoginName>,
    /// The latest slot of `rollup` that the login has claimed for the attester.
    pub slot: Slot,
}

/// The waiting reports by login. The lock is held only to add one report or to take all.
#[derive(Debug, Default)]
pub(super) struct UnknownAttesterQueue {
    reports: Mutex<BTreeMap<Option<LoginName>, Vec<UnknownAttester>>>,
    added: Notify,
}

impl SigningLog {
    /// Waits until this replica, as leader, has refused claims for attesters that were never bound, and takes all waiting reports.
    /// Only one task may call this. Cancelling the call loses no report.
    pub async fn take_unknown_attesters(&self) -> Vec<UnknownAttester> {
        self.inner.unknown_attesters.take().await
    }
}

impl UnknownAttesterQueue {
    /// Adds a report, or drops it if there is no room. The node's next claim then reports the attester again.
    pub(super) fn push(&self, report: UnknownAttester) {
        let mut reports = self.reports.lock();
        if reports.values().map(Vec::len).sum::<usize>() >= MAX_REPORTS {
            return;
        }
        let own = reports.entry(report.login.clone()).or_default();
        if let Some(known) = own.iter_mut().find(|known| (known.rollup, known.attester) == (report.rollup, report.attester)) {
            known.slot = known.slot.max(report.slot);
        } else if own.len() < MAX_REPORTS_PER_LOGIN {
            own.push(report);
            self.added.notify_one();
        }
    }

    async fn take(&self) -> Vec<UnknownAttester> {
        while self.reports.lock().is_empty() {
            self.added.notified().await;
        }
        std::mem::take(&mut *self.reports.lock()).into_values().flatten().collect()
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt;

    use super::*;
    use crate::state::drop_in::tests::word;

    fn report(login: usize, attester: usize, slot: u64) -> UnknownAttester {
        let (login, attester) = (Some(word(&login.to_string())), Address::left_padding_from(&attester.to_be_bytes()));
        UnknownAttester { rollup: Address::ZERO, attester, login, slot: Slot::new(slot) }
    }

    #[test]
    fn a_login_that_floods_the_queue_leaves_room_for_other_logins() {
        let queue = UnknownAttesterQueue::default();
        (0..MAX_REPORTS).for_each(|attester| queue.push(report(1, attester, 5)));
        [5, 7, 6].into_iter().for_each(|slot| queue.push(report(2, 0, slot)));
        assert_eq!(queue.take().now_or_never().unwrap()[MAX_REPORTS_PER_LOGIN..], [report(2, 0, 7)]);
        assert_eq!(queue.take().now_or_never(), None);
        (0..2 * MAX_REPORTS).for_each(|attester| queue.push(report(attester % 32, attester, 5)));
        assert_eq!(queue.take().now_or_never().unwrap().len(), MAX_REPORTS);
    }
}
