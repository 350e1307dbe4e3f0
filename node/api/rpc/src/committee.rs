//! Caches the committees of recent epochs. Each committee is fetched from L1 once, when a client first needs it, because RPC
//! providers charge per request.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::time::Duration;

use alloy_primitives::B256;
use ollin_l1::{EpochCommittee, L1, L1Error};
use ollin_mempool::PoolError;
use ollin_protocol::units::Epoch;
use tokio::sync::Mutex;
use tokio::time::timeout;

use crate::call::MethodError;

/// The maximum time that a client's request waits for L1. Committees fetched before the timeout stay cached for the client's
/// retry.
const L1_FETCH_TIMEOUT: Duration = Duration::from_secs(20);

/// The committee data of each epoch. The value is `None` for an epoch in which the rollup's escape hatch was open, so that the
/// committee had no duties.
pub(crate) type CommitteesByEpoch = BTreeMap<Epoch, Option<EpochCommittee>>;

/// A cache of recent committees. It stays locked during a fetch from L1, so that concurrent clients cause only one fetch.
#[derive(Debug, Default)]
pub(crate) struct PastCommitteeCache(Mutex<CachedCommittees>);

#[derive(Debug, Default)]
struct CachedCommittees {
    by_epoch: CommitteesByEpoch,
    /// The hash of the L1 head at which the last fetch of a committee failed. No retry is made until the next L1 block, so that
    /// clients' requests do not overload the L1 endpoints that the replica's duties also need.
    failed_at: Option<B256>,
}

impl PastCommitteeCache {
    /// Returns the committees of `epochs`, which must have started by the L1 block `head`. Earlier epochs are evicted from the
    /// cache.
    pub(crate) async fn of(&self, l1: &L1, head: B256, epochs: RangeInclusive<Epoch>) -> Result<CommitteesByEpoch, MethodError> {
        let read = async {
            let mut known = self.0.lock().await;
            if known.failed_at == Some(head) {
                return Err(MethodError::Unavailable);
            }
            let completed = known.fetch_missing(l1, head, epochs).await;
            known.failed_at = completed.is_err().then_some(head);
            completed.map_err(PoolError::from)?;
            Ok(known.by_epoch.clone())
        };
        timeout(L1_FETCH_TIMEOUT, read).await.map_err(|_| MethodError::Unavailable)?
    }
}

impl CachedCommittees {
    async fn fetch_missing(&mut self, l1: &L1, head: B256, epochs: RangeInclusive<Epoch>) -> Result<(), L1Error> {
        self.by_epoch.retain(|epoch, _| epoch >= epochs.start());
        let all = (epochs.start().get()..=epochs.end().get()).map(Epoch::new);
        for epoch in all.filter(|epoch| !self.by_epoch.contains_key(epoch)).collect::<Vec<_>>() {
            let has_duties = !l1.escape_hatch_open(head, epoch).await?;
            self.by_epoch.insert(epoch, if has_duties { Some(l1.past_epoch(epoch).await?) } else { None });
        }
        Ok(())
    }
}
