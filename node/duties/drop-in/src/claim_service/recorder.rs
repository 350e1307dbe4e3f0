//! Writes the signatures that official nodes report to the signing log. This runs in the background, after the node's `UPDATE`
//! has been answered.
//!
//! If a signature is lost before it is written, another node may sign the same root again.

use std::time::Duration;

use futures::future::join_all;
use ollin_consensus::{DropIn, RaftTimers, UnrecordedSignature, runtime};
use tokio::sync::mpsc;

use super::timeouts::PortTimeouts;

const QUEUE_CAPACITY: usize = 4096;
/// The maximum number of signatures sent to the leader concurrently.
const MAX_BATCH_SIZE: usize = 256;
/// The time without a further signature after which a batch is written to the log.
///
/// An official node often claims its next duty right after it reports a signature. If a duty takes less than this time, waiting
/// keeps those claims from queueing behind this write's disk sync.
const QUIET_TIME: Duration = Duration::from_millis(10);
/// The longest delay of a batch. It is well below the 100 ms at which other nodes poll while they wait for a signature.
const MAX_BATCH_DELAY: Duration = Duration::from_millis(50);

/// The background task that writes reported signatures to the signing log in batches.
pub struct SignatureRecorder {
    unrecorded: mpsc::Receiver<UnrecordedSignature>,
    log: DropIn,
    /// The configured timers, which the pace may exceed.
    timers: RaftTimers,
}

impl SignatureRecorder {
    pub(super) fn new(log: DropIn, timers: RaftTimers) -> (mpsc::Sender<UnrecordedSignature>, Self) {
        let (sender, unrecorded) = mpsc::channel(QUEUE_CAPACITY);
        (sender, Self { unrecorded, log, timers })
    }

    /// Runs until the channel's sender is dropped and the queued signatures have been recorded, or recording them has failed.
    pub async fn run(mut self) {
        while let Some(batch) = next_batch(&mut self.unrecorded).await {
            // This is long enough to cover a change of leader.
            let deadline = runtime::now() + PortTimeouts::new(self.timers, self.log.pace()).leader;
            let recording = batch.into_iter().map(|one| one.record(deadline));
            if let Some(error) = join_all(recording).await.into_iter().find_map(Result::err) {
                tracing::warn!(%error, "signatures of official nodes are not recorded");
                if self.unrecorded.is_closed() {
                    return;
                }
            }
        }
    }
}

/// Collects items until none has arrived for `QUIET_TIME`, the batch is full, or `MAX_BATCH_DELAY` has passed. Returns `None` once
/// the queue is closed and empty.
async fn next_batch<T>(queue: &mut mpsc::Receiver<T>) -> Option<Vec<T>> {
    let mut batch = vec![queue.recv().await?];
    let deadline = runtime::now() + MAX_BATCH_DELAY;
    while batch.len() < MAX_BATCH_SIZE
        && let Ok(Some(next)) = runtime::timeout_at(deadline.min(runtime::now() + QUIET_TIME), queue.recv()).await
    {
        batch.push(next);
    }
    Some(batch)
}

#[cfg(test)]
mod tests {
    use std::time::Instant;

    use tokio::time;

    use super::*;

    #[tokio::test]
    async fn a_batch_ends_when_it_is_full_or_the_signatures_pause() {
        let (sender, mut queue) = mpsc::channel(QUEUE_CAPACITY);
        (0..MAX_BATCH_SIZE + 3).for_each(|item| sender.try_send(item).unwrap());
        assert_eq!(next_batch(&mut queue).await.unwrap().len(), MAX_BATCH_SIZE);
        let started = Instant::now();
        assert_eq!(next_batch(&mut queue).await.unwrap().len(), 3);
        assert!(started.elapsed() >= QUIET_TIME);
        drop(sender);
        assert_eq!(next_batch(&mut queue).await, None);
    }

    #[tokio::test]
    async fn signatures_that_never_pause_do_not_hold_up_a_batch_until_it_is_full() {
        let (sender, mut queue) = mpsc::channel(QUEUE_CAPACITY);
        let mut ticks = time::interval(QUIET_TIME / 2);
        ticks.set_missed_tick_behavior(time::MissedTickBehavior::Delay);
        let send_for_ever = async {
            loop {
                ticks.tick().await;
                sender.send(()).await.unwrap();
            }
        };
        tokio::select! {
            batch = next_batch(&mut queue) => assert!(batch.unwrap().len() < MAX_BATCH_SIZE),
            () = send_for_ever => {}
        }
    }
}
