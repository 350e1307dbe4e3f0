//! Provides the latest L1 block that this replica has seen. A replica that builds blocks gets it from its archiver, and a replica
//! in drop-in mode from the follower of L1's head.

use std::sync::Arc;

use ollin_archiver::{ArchiverHandle, ArchiverView};
use ollin_l1::{HeadUpdates, L1Block, L1Head};
use tokio::sync::watch;

/// A handle for reading the latest L1 block. It is cheap to clone.
#[derive(Clone, Debug)]
pub struct HeadFeed(HeadSource);

#[derive(Clone, Debug)]
enum HeadSource {
    Archiver(watch::Receiver<Arc<ArchiverView>>),
    Follower(HeadUpdates),
}

impl HeadFeed {
    /// Returns the latest L1 block, or `None` before the first response from L1.
    pub fn latest(&self) -> Option<L1Block> {
        match &self.0 {
            HeadSource::Archiver(view) => {
                view.borrow().l1_head.map(|L1Head { number, hash, timestamp, .. }| L1Block { number, hash, timestamp })
            }
            HeadSource::Follower(updates) => updates.latest(),
        }
    }

    /// Waits for the next update of the latest L1 block. Never returns if the task that reads L1 has ended, because the process
    /// is then about to exit.
    pub async fn changed(&mut self) {
        let changed = match &mut self.0 {
            HeadSource::Archiver(view) => view.changed().await,
            HeadSource::Follower(updates) => return updates.changed().await,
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

impl From<HeadUpdates> for HeadFeed {
    fn from(updates: HeadUpdates) -> Self {
        Self(HeadSource::Follower(updates))
    }
}
