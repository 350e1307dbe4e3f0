//! Recording signatures behind the answers to their updates. One that is lost lets another node sign the same root again.

use std::time::{Duration, Instant};

use futures::future::join_all;
use ollin_consensus::UnrecordedSignature;
use tokio::sync::mpsc;
use tokio::time::sleep;

const QUEUE: usize = 4096;
/// Signatures that go to the leader side by side.
const BATCH: usize = 256;
/// A node's next claim follows its update at once, and should not wait for this sync. Well below the 100 ms between a waiting node's polls.
const GATHER: Duration = Duration::from_millis(25);

/// Takes signatures to the log.
pub(crate) struct Recorder {
    unrecorded: mpsc::Receiver<UnrecordedSignature>,
    /// The time that one batch may take. It outlasts a change of leader.
    timeout: Duration,
}

impl Recorder {
    pub(super) fn new(timeout: Duration) -> (mpsc::Sender<UnrecordedSignature>, Self) {
        let (sender, unrecorded) = mpsc::channel(QUEUE);
        (sender, Self { unrecorded, timeout })
    }

    /// Runs until the sender is gone and all that it sent is recorded, or cannot be.
    pub(crate) async fn run(mut self) {
        while let Some(first) = self.unrecorded.recv().await {
            if self.unrecorded.len() < BATCH {
                sleep(GATHER).await;
            }
            let batch = std::iter::once(first).chain(std::iter::from_fn(|| self.unrecorded.try_recv().ok()));
            let deadline = Instant::now() + self.timeout;
            let recording: Vec<_> = batch.take(BATCH).map(|one| one.record(deadline)).collect();
            if let Some(error) = join_all(recording).await.into_iter().find_map(Result::err) {
                tracing::warn!(%error, "signatures of official nodes are not recorded");
                if self.unrecorded.is_closed() {
                    return;
                }
            }
        }
    }
}
