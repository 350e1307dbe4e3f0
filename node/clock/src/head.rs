//! The newest block of L1 that a replica has seen. One that builds has it from its archiver; one that only signs asks for it.

use std::sync::Arc;
use std::time::Duration;

use ollin_archiver::{ArchiverHandle, ArchiverView};
use ollin_l1::{L1Block, L1Head, Outline};
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

/// Pause between looks while a block is due. Replicas compare their clocks by when they first see it.
const POLL: Duration = Duration::from_millis(500);

/// Reads the newest block. Cheap to clone.
#[derive(Clone, Debug)]
pub struct HeadFeed(pub(crate) Source);

#[derive(Clone, Debug)]
pub(crate) enum Source {
    Archiver(watch::Receiver<Arc<ArchiverView>>),
    Poll(watch::Receiver<Option<L1Block>>),
}

impl HeadFeed {
    /// `None` until L1 has answered.
    pub fn latest(&self) -> Option<L1Block> {
        match &self.0 {
            Source::Archiver(view) => {
                view.borrow().l1_head.map(|L1Head { number, hash, timestamp, .. }| L1Block { number, hash, timestamp })
            }
            Source::Poll(head) => *head.borrow(),
        }
    }

    /// Waits for the next look at L1; for ever if its task has ended, which ends the process.
    pub async fn changed(&mut self) {
        let changed = match &mut self.0 {
            Source::Archiver(view) => view.changed().await,
            Source::Poll(head) => head.changed().await,
        };
        if changed.is_err() {
            std::future::pending::<()>().await;
        }
    }
}

impl From<ArchiverHandle> for HeadFeed {
    fn from(archiver: ArchiverHandle) -> Self {
        Self(Source::Archiver(archiver.view()))
    }
}

/// Feeds a [`HeadFeed`] where no archiver runs.
#[derive(Debug)]
pub struct HeadPoll {
    l1: Outline,
    head: watch::Sender<Option<L1Block>>,
}

impl HeadPoll {
    /// A poll that has seen nothing yet, and its feed.
    pub fn new(l1: Outline) -> (Self, HeadFeed) {
        let (head, feed) = watch::channel(None);
        (Self { l1, head }, HeadFeed(Source::Poll(feed)))
    }

    /// Asks until `shutdown`.
    pub async fn run(self, shutdown: CancellationToken) {
        while shutdown.run_until_cancelled(self.look()).await.is_some() {}
    }

    /// Asks once, and rests until the next block is due: providers bill every request.
    async fn look(&self) {
        let l1_slot = Duration::from_secs(self.l1.schedule().ethereum_slot_duration);
        let rest = match self.l1.head().await {
            Ok(head) => {
                self.head.send_replace(Some(head));
                l1_slot.saturating_sub(crate::now().saturating_sub(Duration::from_secs(head.timestamp)))
            }
            Err(error) => {
                tracing::debug!(%error, "the head of L1 is not read");
                Duration::ZERO
            }
        };
        tokio::time::sleep(rest.max(POLL)).await;
    }
}
