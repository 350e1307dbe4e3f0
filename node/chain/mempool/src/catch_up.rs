//! Looks a transaction up at the other replicas, while this replica may still lack what it missed before its start.
//!
//! Comparing the pools brings only the pending transactions. One in a proposed block arrives with that block, and another
//! proposer's block may arrive only with its checkpoint on L1.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use futures::StreamExt;
use futures::stream::FuturesUnordered;
use ollin_protocol::tx::TxHash;
use tokio::sync::Semaphore;
use tokio::time::timeout;

use crate::mempool::Mempool;
use crate::message::{BodiesResponse, PoolRequest};

/// The number of slots after the first pass over L1 within which every block proposed earlier has been read from L1 or is lost.
pub(crate) const CATCH_UP_SLOTS: u64 = 3;
/// The maximum number of concurrent lookups. Anybody can cause one, and they must not fill the other replicas' queues.
const MAX_LOOKUPS: usize = 4;
/// The time limit of a lookup, including the wait for its turn.
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(2);

/// The time after a start during which the other replicas may hold transactions that this one does not know.
pub(crate) struct PoolCatchUp {
    is_over: AtomicBool,
    lookups: Semaphore,
}

impl PoolCatchUp {
    pub(crate) fn new() -> Self {
        Self { is_over: AtomicBool::new(false), lookups: Semaphore::new(MAX_LOOKUPS) }
    }

    pub(crate) fn end(&self) {
        self.is_over.store(true, Ordering::Relaxed);
    }
}

/// The cluster's knowledge of a transaction that this replica does not know.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TxElsewhere {
    /// Another replica has the transaction, in its pool or in a recent block.
    Held,
    Absent,
    /// The transaction may be pending or mined, because this replica is behind L1 or the others have not answered.
    Undecided,
}

impl Mempool {
    /// Finds out whether a transaction exists that is neither in this replica's pool nor in its archive.
    pub async fn look_elsewhere(&self, hash: TxHash) -> TxElsewhere {
        if !self.pool().is_current() {
            TxElsewhere::Undecided
        } else if self.catch_up.is_over.load(Ordering::Relaxed) {
            TxElsewhere::Absent
        } else {
            timeout(LOOKUP_TIMEOUT, self.ask_others_for(hash)).await.unwrap_or(TxElsewhere::Undecided)
        }
    }

    async fn ask_others_for(&self, hash: TxHash) -> TxElsewhere {
        let _turn = self.catch_up.lookups.acquire().await;
        let request = PoolRequest::Bodies(vec![hash]);
        let mut responses: FuturesUnordered<_> =
            self.link.replicas().into_iter().map(|replica| self.ask::<BodiesResponse>(replica, &request)).collect();
        // A leader without contact may be the only full replica. Any other replica has just not reached the others yet.
        let mut is_decided = !responses.is_empty() || self.is_active_leader();
        while let Some(response) = responses.next().await {
            match response {
                Some([Some(_), ..]) => return TxElsewhere::Held,
                Some([None, ..]) => {}
                None => is_decided = false,
            }
        }
        if is_decided { TxElsewhere::Absent } else { TxElsewhere::Undecided }
    }
}
