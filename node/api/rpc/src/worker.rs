//! Limits the CPU time of JSON-RPC calls that read the disk, hash or execute code. Together they use at most one core, however
//! many clients there are, which leaves the rest for the replica's duties.

use std::sync::Arc;
use std::time::{Duration, Instant};

use tokio::sync::{OwnedSemaphorePermit, Semaphore, oneshot};

use crate::call::MethodError;

/// The number of workers. After each job a worker sleeps for as long as the job took, so it uses at most half a core.
const WORKERS: usize = 2;
/// The maximum sleep after a job. A job that took longer was waiting for the disk or was suspended, rather than using the CPU.
const MAX_COOLDOWN_DELAY: Duration = Duration::from_secs(2);

/// A limiter that runs jobs on blocking threads, a few at a time and in order of arrival.
#[derive(Clone, Debug)]
pub(crate) struct Workers {
    permits: Arc<Semaphore>,
    long_job_permit: Arc<Semaphore>,
}

impl Default for Workers {
    fn default() -> Self {
        Self { permits: Arc::new(Semaphore::new(WORKERS)), long_job_permit: Arc::new(Semaphore::new(1)) }
    }
}

impl Workers {
    pub(crate) async fn run<T: Send + 'static>(&self, work: impl FnOnce() -> T + Send + 'static) -> Result<T, MethodError> {
        self.run_holding(None, work).await
    }

    /// Runs a job that may take a second and use much memory. Only one such job runs at a time, so that a worker stays free for
    /// short calls such as sending a transaction or fetching a receipt.
    pub(crate) async fn run_long<T: Send + 'static>(&self, work: impl FnOnce() -> T + Send + 'static) -> Result<T, MethodError> {
        self.run_holding(Arc::clone(&self.long_job_permit).acquire_owned().await.ok(), work).await
    }

    /// Runs a job on a blocking thread, and then sleeps for as long as the job took, to limit CPU use.
    ///
    /// The worker stays occupied until that thread finishes, even if the request is dropped. A client therefore cannot bypass the
    /// limit by disconnecting.
    async fn run_holding<T: Send + 'static>(
        &self,
        long_turn: Option<OwnedSemaphorePermit>,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T, MethodError> {
        let (turn, (done, worked)) = (Arc::clone(&self.permits).acquire_owned().await, oneshot::channel());
        tokio::task::spawn_blocking(move || {
            let start = Instant::now();
            drop(done.send(work()));
            std::thread::sleep(start.elapsed().min(MAX_COOLDOWN_DELAY));
            drop((turn, long_turn));
        });
        worked.await.map_err(|_| MethodError::Unavailable)
    }
}

#[cfg(test)]
mod tests {
    use std::pin::pin;

    use futures::FutureExt;

    use super::*;

    #[tokio::test]
    async fn an_abandoned_long_rpc_job_and_its_cooldown_delay_only_other_long_jobs() {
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
        assert!(second.await.unwrap() >= end + (end - start).min(MAX_COOLDOWN_DELAY));
    }
}
