//! The list of the rollups that a cluster serves, each with a client for L1.

use std::convert::Infallible;

use alloy::primitives::Address;
use futures::StreamExt;
use futures::stream::FuturesUnordered;
use ollin_protocol::schedule::Schedule;
use tokio::sync::watch;

use crate::rollup_basics::RollupBasics;
use crate::vote::VoteContracts;

/// A handle to the rollups that the cluster serves, which is cheap to clone. The list starts with the cluster's first rollup, and
/// only grows. It trails the signing log by a moment, and never decides what may be signed.
#[derive(Clone, Debug)]
pub struct ServedRollups(watch::Receiver<Vec<ServedRollup>>);

/// A rollup that the cluster serves.
#[derive(Clone, Debug)]
pub struct ServedRollup {
    pub l1: RollupBasics,
    /// The contracts that count the rollup's votes. Governance can replace them.
    pub votes: VoteContracts,
}

impl ServedRollups {
    /// Wraps a channel whose sender only appends rollups and replaces their vote contracts.
    pub const fn new(rollups: watch::Receiver<Vec<ServedRollup>>) -> Self {
        Self(rollups)
    }

    pub fn all(&self) -> Vec<ServedRollup> {
        self.0.borrow().clone()
    }

    pub fn get(&self, address: Address) -> Option<ServedRollup> {
        self.0.borrow().iter().find(|rollup| rollup.address() == address).cloned()
    }

    /// Runs `task` once for each rollup, concurrently. This includes the rollups that are added later.
    pub async fn for_each<F: Future<Output = ()>>(&self, mut task: impl FnMut(RollupBasics) -> F) -> Infallible {
        let (mut rollups, mut running, mut started) = (self.0.clone(), FuturesUnordered::new(), 0);
        loop {
            let new: Vec<_> = rollups.borrow_and_update().iter().skip(started).map(|rollup| rollup.l1.clone()).collect();
            started += new.len();
            running.extend(new.into_iter().map(&mut task));
            tokio::select! {
                Ok(()) = rollups.changed() => {}
                Some(()) = running.next() => {}
                else => return std::future::pending().await,
            }
        }
    }
}

impl ServedRollup {
    pub const fn address(&self) -> Address {
        self.l1.rollup().address
    }

    pub const fn schedule(&self) -> Schedule {
        self.l1.schedule()
    }
}
