//! The list of the rollups that a cluster serves, each with a client for L1.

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
pub struct ServedRollups {
    list: watch::Receiver<Vec<ServedRollup>>,
    /// True from a request to read the vote contracts again until that has been tried.
    wants_vote_contracts: watch::Sender<bool>,
}

/// A rollup that the cluster serves.
#[derive(Clone, Debug)]
pub struct ServedRollup {
    pub l1: RollupBasics,
    /// The contracts that count the rollup's votes. Governance can replace them.
    pub votes: VoteContracts,
}

impl ServedRollups {
    /// Wraps a channel whose sender only appends rollups and replaces their vote contracts.
    /// That sender must also reset `wants_vote_contracts` whenever it is set.
    pub const fn new(list: watch::Receiver<Vec<ServedRollup>>, wants_vote_contracts: watch::Sender<bool>) -> Self {
        Self { list, wants_vote_contracts }
    }

    /// Has the vote contracts of all rollups read again, and waits for that. The reading goes on if the caller stops waiting.
    pub async fn refresh_vote_contracts(&self) {
        self.wants_vote_contracts.send_replace(true);
        // The channel cannot close, because this handle holds a sender.
        let _ = self.wants_vote_contracts.subscribe().wait_for(|is_wanted| !is_wanted).await;
    }

    pub fn all(&self) -> Vec<ServedRollup> {
        self.list.borrow().clone()
    }

    pub fn get(&self, address: Address) -> Option<ServedRollup> {
        self.list.borrow().iter().find(|rollup| rollup.address() == address).cloned()
    }

    /// Runs `task` once for each rollup, concurrently. This includes the rollups that are added later.
    pub async fn for_each<F: Future<Output = ()>>(&self, mut task: impl FnMut(RollupBasics) -> F) -> ! {
        let (mut rollups, mut running, mut started) = (self.list.clone(), FuturesUnordered::new(), 0);
        loop {
            let new: Vec<_> = rollups.borrow_and_update().iter().skip(started).map(|rollup| rollup.l1.clone()).collect();
            started += new.len();
            running.extend(new.into_iter().map(&mut task));
            tokio::select! {
                Ok(()) = rollups.changed() => {}
                Some(()) = running.next() => {}
                else => std::future::pending().await,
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
