//! Provides the latest L1 block that this replica has seen. A replica that builds blocks gets it from its archiver, and a replica
//! that only signs polls L1.

use std::sync::Arc;
use std::time::Duration;

use ollin_archiver::{ArchiverHandle, ArchiverView};
use ollin_l1::{L1Block, L1Head, RollupBasics};
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

/// The interval between polls of L1 while a new block is due. It is short because replicas compare their clocks by the time at
/// which each first sees a new block.
const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// A handle for reading the latest L1 block. It is cheap to clone.
#[derive(Clone, Debug)]
pub struct HeadFeed(HeadSource);

#[derive(Clone, Debug)]
enum HeadSource {
    Archiver(watch::Receiver<Arc<ArchiverView>>),
    Poll(watch::Receiver<Option<L1Block>>),
}

impl HeadFeed {
    /// Returns the latest L1 block, or `None` before the first response from L1.
    pub fn latest(&self) -> Option<L1Block> {
        match &self.0 {
            HeadSource::Archiver(view) => {
                view.borrow().l1_head.map(|L1Head { number, hash, timestamp, .. }| L1Block { number, hash, timestamp })
            }
            HeadSource::Poll(head) => *head.borrow(),
        }
    }

    /// Waits for the next update of the latest L1 block. Never returns if the task that reads L1 has ended, because the process
    /// is then about to exit.
    pub async fn changed(&mut self) {
        let changed = match &mut self.0 {
            HeadSource::Archiver(view) => view.changed().await,
            HeadSource::Poll(head) => head.changed().await,
        };
        if changed.is_err() {
            std::future::pending::<()>().await;
        }
    }
}

impl From<ArchiverHandle> for HeadFeed {
    fn from(archiver: ArchiverHandle) -> Self {
        Self(HeadSource::Archiver(archiver.view()))
    }
}

/// A task that polls L1 to update a [`HeadFeed`], for replicas that run no archiver.
#[derive(Debug)]
pub struct HeadPoller {
    l1: RollupBasics,
    head: watch::Sender<Option<L1Block>>,
}

impl HeadPoller {
    /// Creates the polling task and the feed that it updates.
    pub fn new(l1: RollupBasics) -> (Self, HeadFeed) {
        let (head, feed) = watch::channel(None);
        (Self { l1, head }, HeadFeed(HeadSource::Poll(feed)))
    }

    /// Polls L1 until `shutdown` is cancelled.
    pub async fn run(self, shutdown: CancellationToken) {
        while shutdown.run_until_cancelled(self.poll()).await.is_some() {}
    }

    /// Fetches the L1 head once, then sleeps until the next block is due. Polling more often would cost money, because providers
    /// bill per request.
    async fn poll(&self) {
        let l1_slot = Duration::from_secs(self.l1.schedule().ethereum_slot_duration);
        let rest = match self.l1.head().await {
            Ok(head) => {
                self.head.send_replace(Some(head));
                l1_slot.saturating_sub(crate::now().saturating_sub(Duration::from_secs(head.timestamp)))
            }
            Err(error) => {
                tracing::debug!(%error, "cannot read the L1 head");
                Duration::ZERO
            }
        };
        tokio::time::sleep(rest.max(POLL_INTERVAL)).await;
    }
}
