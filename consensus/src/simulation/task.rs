//! The tasks of the simulation, and the queue of tasks that are ready to run.

use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll, Wake, Waker};

use futures::future::BoxFuture;
use parking_lot::Mutex;
use tokio::sync::oneshot;

use super::world::ProcessId;

/// The ids of the tasks that are ready to run, from which the simulation draws the next task. They are kept sorted so that the
/// wake-up order has no effect, because tokio's channels randomize that order with their own generator.
#[derive(Clone, Default)]
pub(super) struct ReadyQueue {
    ids: Arc<Mutex<Vec<usize>>>,
}

/// A spawned future, with the simulated process that it belongs to.
pub(super) struct Task {
    pub(super) process: ProcessId,
    future: BoxFuture<'static, ()>,
    wake: Arc<TaskWake>,
    /// The waker with which the task is polled. Waking it puts the task into the ready queue.
    waker: Waker,
}

/// A waker that adds its task to the ready queue, unless the task is already queued.
struct TaskWake {
    id: usize,
    queued: AtomicBool,
    ready: ReadyQueue,
}

/// A future that resolves to a simulated task's output, or to `None` if the task panicked or was killed.
#[derive(Debug)]
pub struct Joined<T> {
    output: oneshot::Receiver<T>,
}

impl ReadyQueue {
    /// Adds a task to the queue, unless it is already there.
    pub(super) fn add(&self, id: usize) {
        let mut ids = self.ids.lock();
        if let Err(place) = ids.binary_search(&id) {
            ids.insert(place, id);
        }
    }

    /// Removes and returns one ready task. `draw` receives the number of ready tasks and returns the position to take.
    pub(super) fn take(&self, draw: impl FnOnce(usize) -> usize) -> Option<usize> {
        let mut ids = self.ids.lock();
        match ids.len() {
            0 => None,
            1 => ids.pop(),
            count => Some(ids.remove(draw(count))),
        }
    }
}

impl Task {
    /// Creates a task, queues it as ready, and returns it with its join handle.
    pub(super) fn new<F>(id: usize, process: ProcessId, ready: &ReadyQueue, future: F) -> (Self, Joined<F::Output>)
    where
        F: Future + Send + 'static,
        F::Output: Send + 'static,
    {
        let (done, output) = oneshot::channel();
        let future = Box::pin(async move {
            // The join handle may have been dropped, so a failed send is ignored.
            drop(done.send(future.await));
        });
        let wake = Arc::new(TaskWake { id, queued: AtomicBool::new(false), ready: ready.clone() });
        wake.wake_by_ref();
        let waker = Waker::from(Arc::clone(&wake));
        (Self { process, future, wake, waker }, Joined { output })
    }

    pub(super) fn poll(&mut self) -> Poll<()> {
        self.wake.queued.store(false, Ordering::Relaxed);
        self.future.as_mut().poll(&mut Context::from_waker(&self.waker))
    }
}

impl Wake for TaskWake {
    fn wake(self: Arc<Self>) {
        self.wake_by_ref();
    }

    fn wake_by_ref(self: &Arc<Self>) {
        if !self.queued.swap(true, Ordering::Relaxed) {
            self.ready.add(self.id);
        }
    }
}

impl<T> Future for Joined<T> {
    type Output = Option<T>;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<T>> {
        Pin::new(&mut self.output).poll(context).map(Result::ok)
    }
}
