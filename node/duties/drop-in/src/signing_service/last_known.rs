//! A value from L1 that is read only on demand, and that stays available while L1 fails.

use std::sync::Arc;
use std::time::{Duration, Instant};

use futures::FutureExt;
use futures::future::{BoxFuture, Shared};
use parking_lot::Mutex;
use tokio::time::timeout;

/// The time for which a request waits for L1, before it goes on with the last known value.
const READ_TIMEOUT: Duration = Duration::from_secs(1);
/// The minimum time between two reads of one value, so that a client cannot flood the operator's endpoints.
const MIN_READ_INTERVAL: Duration = Duration::from_secs(1);

type SharedRead = Shared<BoxFuture<'static, ()>>;

/// The last known value, and the latest read of it. Each lock is held for one lookup or update.
pub(super) struct LastKnown<T> {
    value: Arc<Mutex<Option<T>>>,
    read: Mutex<Option<(Instant, SharedRead)>>,
}

impl<T: Copy + Send + Sync + 'static> LastKnown<T> {
    pub(super) fn get(&self) -> Option<T> {
        *self.value.lock()
    }

    /// Updates the value with the result of `read`, and returns the last known value. A read that takes too long for this call
    /// goes on, so that a slow endpoint still supplies the value for later calls.
    ///
    /// If another read has just started, this call waits for that one instead. Going on at once would let a client have a request
    /// judged by an outdated value.
    pub(super) async fn refresh(&self, read: impl Future<Output = Option<T>> + Send + 'static) -> Option<T> {
        let value = Arc::clone(&self.value);
        let update = read.map(move |found| found.into_iter().for_each(|found| *value.lock() = Some(found)));
        let shared = {
            let mut latest = self.read.lock();
            latest.take_if(|(started, _)| started.elapsed() >= MIN_READ_INTERVAL);
            latest.get_or_insert_with(|| (Instant::now(), tokio::spawn(update).map(drop).boxed().shared())).1.clone()
        };
        if timeout(READ_TIMEOUT, shared).await.is_err() {
            tracing::debug!("L1 is slow, so a node's transaction is judged by earlier values");
        }
        self.get()
    }
}

impl<T> Default for LastKnown<T> {
    fn default() -> Self {
        Self { value: Arc::default(), read: Mutex::default() }
    }
}

#[cfg(test)]
mod tests {
    use std::future::{pending, ready};

    use super::*;

    #[tokio::test]
    async fn a_read_that_fails_or_hangs_leaves_the_last_known_value() {
        let known = LastKnown::default();
        assert_eq!(known.refresh(ready(Some(7))).await, Some(7));
        for read in [ready(None).boxed(), pending().boxed()] {
            known.read.lock().take();
            assert_eq!(known.refresh(read).await, Some(7));
        }
    }

    #[tokio::test]
    async fn a_read_that_was_too_slow_for_its_request_supplies_the_value_later() {
        let (known, (respond, response)) = (LastKnown::default(), tokio::sync::oneshot::channel());
        assert_eq!(known.refresh(response.map(Result::ok)).await, None);
        respond.send(7).unwrap();
        let (_, read) = known.read.lock().take().unwrap();
        read.await;
        assert_eq!(known.get(), Some(7));
    }

    #[tokio::test]
    async fn a_request_waits_for_the_read_of_another_although_that_one_has_given_up() {
        let (known, (respond, response)) = (LastKnown::default(), tokio::sync::oneshot::channel());
        assert_eq!(known.refresh(response.map(Result::ok)).now_or_never(), None);
        // The read counts as recent, however slowly this test runs.
        known.read.lock().as_mut().unwrap().0 += Duration::from_secs(3600);
        respond.send(7).unwrap();
        assert_eq!(known.refresh(ready(Some(8))).await, Some(7));
    }
}
