//! The simulated clock and its timers.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};
use std::time::Instant;

use parking_lot::Mutex;

/// The simulated clock and the tasks that are sleeping on it. Timers with equal deadlines fire in the order in which they were
/// registered.
#[derive(Clone, Debug)]
pub(super) struct SimulatedClock {
    inner: Arc<Mutex<Inner>>,
}

#[derive(Debug)]
struct Inner {
    now: Instant,
    next: u64,
    waiting: BTreeMap<(Instant, u64), Waker>,
}

/// A future that completes at its deadline on the simulated clock.
#[derive(Debug)]
pub struct SimulatedSleep {
    deadline: Instant,
    timers: SimulatedClock,
    registered: Option<u64>,
}

impl SimulatedClock {
    pub(super) fn new(now: Instant) -> Self {
        Self { inner: Arc::new(Mutex::new(Inner { now, next: 0, waiting: BTreeMap::new() })) }
    }

    pub(super) fn now(&self) -> Instant {
        self.inner.lock().now
    }

    pub(super) fn sleep_until(&self, deadline: Instant) -> SimulatedSleep {
        SimulatedSleep { deadline, timers: self.clone(), registered: None }
    }

    /// Advances the clock to the next deadline and wakes the tasks that wait for it. If no deadline is at or before `limit`,
    /// advances to `limit` and returns false.
    pub(super) fn advance(&self, limit: Instant) -> bool {
        let mut woken = Vec::new();
        {
            let mut inner = self.inner.lock();
            let Some(next) = inner.waiting.keys().next().map(|(deadline, _)| *deadline).filter(|next| *next <= limit) else {
                inner.now = inner.now.max(limit);
                return false;
            };
            inner.now = inner.now.max(next);
            while let Some(first) = inner.waiting.first_entry()
                && first.key().0 <= next
            {
                woken.push(first.remove());
            }
        }
        woken.into_iter().for_each(Waker::wake);
        true
    }
}

impl Future for SimulatedSleep {
    type Output = ();

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<()> {
        let timers = self.timers.clone();
        let mut inner = timers.inner.lock();
        if inner.now >= self.deadline {
            return Poll::Ready(());
        }
        let id = *self.registered.get_or_insert_with(|| {
            inner.next += 1;
            inner.next
        });
        match inner.waiting.entry((self.deadline, id)) {
            Entry::Occupied(waiting) if waiting.get().will_wake(context.waker()) => {}
            Entry::Occupied(mut waiting) => drop(waiting.insert(context.waker().clone())),
            Entry::Vacant(place) => drop(place.insert(context.waker().clone())),
        }
        Poll::Pending
    }
}

impl Drop for SimulatedSleep {
    fn drop(&mut self) {
        if let Some(id) = self.registered {
            self.timers.inner.lock().waiting.remove(&(self.deadline, id));
        }
    }
}
