//! Writes the signatures that official nodes report to the signing log. This runs in the background, after the node's `UPDATE`
//! has been answered.
//!
//! If a signature is lost before it is written, another node may sign the same root again.

use std::time::{Duration, Instant};

use futures::future::join_all;
use ollin_consensus::UnrecordedSignature;
use tokio::sync::mpsc;
use tokio::time::sleep;

const QUEUE_CAPACITY: usize = 4096;
/// The maximum number of signatures sent to the leader concurrently.
const MAX_BATCH_SIZE: usize = 256;
/// The delay before a batch of signatures is written to the log.
///
/// An official node claims its next duty right after it reports a signature, and the delay keeps that claim from queueing behind
/// this write's disk sync. It is well below the 100 ms at which other nodes poll while they wait for the signature.
const BATCH_DELAY: Duration = Duration::from_millis(25);

/// The background task that writes reported signatures to the signing log in batches.
pub(crate) struct SignatureRecorder {
    unrecorded: mpsc::Receiver<UnrecordedSignature>,
    /// The timeout for writing one batch. It is long enough to cover a change of leader.
    timeout: Duration,
}

impl SignatureRecorder {
    pub(super) fn new(timeout: Duration) -> (mpsc::Sender<UnrecordedSignature>, Self) {
        let (sender, unrecorded) = mpsc::channel(QUEUE_CAPACITY);
        (sender, Self { unrecorded, timeout })
    }

    /// Runs until the channel's sender is dropped and the queued signatures have been recorded, or recording them has failed.
    pub(crate) async fn run(mut self) {
        while let Some(first) = self.unrecorded.recv().await {
            if self.unrecorded.len() < MAX_BATCH_SIZE {
                sleep(BATCH_DELAY).await;
            }
            let batch = std::iter::once(first).chain(std::iter::from_fn(|| self.unrecorded.try_recv().ok()));
            let deadline = Instant::now() + self.timeout;
            let recording: Vec<_> = batch.take(MAX_BATCH_SIZE).map(|one| one.record(deadline)).collect();
            if let Some(error) = join_all(recording).await.into_iter().find_map(Result::err) {
                tracing::warn!(%error, "signatures of official nodes are not recorded");
                if self.unrecorded.is_closed() {
                    return;
                }
            }
        }
    }
}
