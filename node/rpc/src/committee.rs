//! The committees of the last epochs. Each is asked of L1 once, when a client first wants it: providers bill every request.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::time::Duration;

use alloy_primitives::B256;
use ollin_l1::{L1, L1Error, PastEpoch};
use ollin_mempool::PoolError;
use ollin_protocol::units::Epoch;
use tokio::sync::Mutex;
use tokio::time::timeout;

use crate::call::CallError;

/// How long a client waits for L1. What was read by then stays for its next try.
const PATIENCE: Duration = Duration::from_secs(20);

/// `None` for an epoch in which the escape hatch was open, and the committee had no duties.
pub(crate) type ByEpoch = BTreeMap<Epoch, Option<PastEpoch>>;

/// Locked while L1 is asked, so that many clients cost one request.
#[derive(Debug, Default)]
pub(crate) struct Committees(Mutex<Known>);

#[derive(Debug, Default)]
struct Known {
    by_epoch: ByEpoch,
    /// The head at which L1 last refused. Slots need the same endpoints, so it is not asked again before its next block.
    refused_at: Option<B256>,
}

impl Committees {
    /// Those of epochs that have begun by the L1 block `head`. Earlier ones are forgotten.
    pub(crate) async fn of(&self, l1: &L1, head: B256, epochs: RangeInclusive<Epoch>) -> Result<ByEpoch, CallError> {
        let read = async {
            let mut known = self.0.lock().await;
            if known.refused_at == Some(head) {
                return Err(CallError::Unavailable);
            }
            let completed = known.complete(l1, head, epochs).await;
            known.refused_at = completed.is_err().then_some(head);
            completed.map_err(PoolError::from)?;
            Ok(known.by_epoch.clone())
        };
        timeout(PATIENCE, read).await.map_err(|_| CallError::Unavailable)?
    }
}

impl Known {
    async fn complete(&mut self, l1: &L1, head: B256, epochs: RangeInclusive<Epoch>) -> Result<(), L1Error> {
        self.by_epoch.retain(|epoch, _| epoch >= epochs.start());
        let all = (epochs.start().get()..=epochs.end().get()).map(Epoch::new);
        for epoch in all.filter(|epoch| !self.by_epoch.contains_key(epoch)).collect::<Vec<_>>() {
            let has_duties = !l1.escape_hatch_open(head, epoch).await?;
            self.by_epoch.insert(epoch, if has_duties { Some(l1.past_epoch(epoch).await?) } else { None });
        }
        Ok(())
    }
}
