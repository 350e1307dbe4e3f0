//! Processor time for calls that read the disk, hash or execute: one core in all, however many clients ask. The rest is the slot's.

use std::sync::Arc;
use std::time::{Duration, Instant};

use tokio::sync::{OwnedSemaphorePermit, Semaphore, oneshot};

use crate::call::CallError;

/// Each rests as long as it has worked, and so takes half a core.
const WORKERS: usize = 2;
/// Work that took longer has waited for a disk or a stopped process.
const LONGEST_REST: Duration = Duration::from_secs(2);

/// Turns on blocking threads, in the order in which they are asked for.
#[derive(Clone, Debug)]
pub(crate) struct Workers {
    turns: Arc<Semaphore>,
    long_turn: Arc<Semaphore>,
}

impl Default for Workers {
    fn default() -> Self {
        Self { turns: Arc::new(Semaphore::new(WORKERS)), long_turn: Arc::new(Semaphore::new(1)) }
    }
}

impl Workers {
    pub(crate) async fn run<T: Send + 'static>(&self, work: impl FnOnce() -> T + Send + 'static) -> Result<T, CallError> {
        self.run_holding(None, work).await
    }

    /// For work that may take a second and much memory. It gets one worker only, so that transactions and receipts pass meanwhile.
    pub(crate) async fn run_long<T: Send + 'static>(&self, work: impl FnOnce() -> T + Send + 'static) -> Result<T, CallError> {
        self.run_holding(Arc::clone(&self.long_turn).acquire_owned().await.ok(), work).await
    }

    /// The turn goes with the work, not with the request: a client that hangs up frees nothing.
    async fn run_holding<T: Send + 'static>(
        &self,
        long_turn: Option<OwnedSemaphorePermit>,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T, CallError> {
        let (turn, (done, worked)) = (Arc::clone(&self.turns).acquire_owned().await, oneshot::channel());
        tokio::task::spawn_blocking(move || {
            let start = Instant::now();
            drop(done.send(work()));
            std::thread::sleep(start.elapsed().min(LONGEST_REST));
            drop((turn, long_turn));
        });
        worked.await.map_err(|_| CallError::Unavailable)
    }
}

#[cfg(test)]
mod tests {
    use std::pin::pin;

    use futures::FutureExt;

    use super::*;

    #[tokio::test]
    async fn long_work_of_a_client_that_hung_up_holds_up_only_long_work_and_is_followed_by_a_rest() {
        let (workers, (began, beginning), (release, released)) = (Workers::default(), oneshot::channel(), oneshot::channel());
        let first = workers.run_long(move || (began.send(Instant::now()), released.blocking_recv()));
        assert!(first.now_or_never().is_none());
        let (start, mut second) = (beginning.await.unwrap(), pin!(workers.run_long(Instant::now)));
        assert!(second.as_mut().now_or_never().is_none());
        for number in 0..100 {
            assert_eq!(workers.run(move || number).await.unwrap(), number);
        }
        let end = Instant::now();
        release.send(()).unwrap();
        assert!(second.await.unwrap() >= end + (end - start).min(LONGEST_REST));
    }
}
