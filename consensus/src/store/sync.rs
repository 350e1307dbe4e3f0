//! Implements group commit. One thread, or one task in a simulation, syncs the write-ahead log for all waiting writers at once.

use std::sync::Arc;
use std::sync::mpsc as channel;
use std::thread;
use std::time::Duration;

use ollin_planted::{Fault, planted};
use openraft::storage::IOFlushed;
use parking_lot::Mutex;
use tokio::sync::{mpsc, oneshot};

use super::database::Database;
use super::durable::DurabilityTracker;
use super::error::StoreError;
use crate::primitives::error_chain::format_error_chain;
use crate::raft::Raft;
use crate::recovery::DurableState;
use crate::{failpoint, runtime};

/// The capacity of the queue of writers that wait for a sync, and also the most writers that one sync serves.
const MAX_WAITERS: usize = 1024;

/// The timeout for the sync thread to exit at shutdown. A hanging sync must not keep the process alive.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(2);

/// The handler called when a sync fails or hangs. After it is called, the replica must not continue to operate.
pub type FatalHandler = fn(&str);

/// A handle for requesting syncs from the sync thread or task, which exits when the last clone is dropped.
#[derive(Clone, Debug)]
pub(crate) struct SyncQueue {
    sender: Arc<SyncQueueSender>,
}

#[derive(Debug)]
struct SyncQueueSender {
    /// The channel on which writers are queued for the sync thread. It is `None` only during `drop`.
    waiters: Option<mpsc::Sender<SyncWaiter>>,
    /// A channel that closes once the sync thread has released the database.
    ended: Option<Mutex<channel::Receiver<()>>>,
}

impl Drop for SyncQueueSender {
    /// Waits for the sync thread to exit. If the process exited while that thread still used RocksDB, RocksDB's locks would be
    /// destroyed first and the process would abort.
    fn drop(&mut self) {
        self.waiters = None;
        if let Some(ended) = &self.ended {
            // Nothing is ever sent. The call returns when the thread drops its sender, or at the timeout.
            let _ = ended.lock().recv_timeout(SHUTDOWN_TIMEOUT);
        }
    }
}

/// A caller that is waiting for its writes to become durable.
enum SyncWaiter {
    Append(IOFlushed<Raft>),
    Barrier(oneshot::Sender<()>),
}

/// The error returned when the sync thread has exited, which happens only while the process is ending.
#[derive(Debug, thiserror::Error)]
#[error("the sync queue has ended")]
pub(crate) struct SyncEnded;

impl SyncQueue {
    pub(crate) fn start(database: Arc<Database>, durable: DurabilityTracker, fatal: FatalHandler) -> std::io::Result<Self> {
        let (sender, receiver) = mpsc::channel(MAX_WAITERS);
        let ended = if database.flush_in_task().is_some() {
            // The task exits when the queue is dropped, just as the thread does.
            drop(runtime::spawn(run_in_task(database, durable, receiver, fatal)));
            None
        } else {
            let (end, ended) = channel::channel::<()>();
            let run = move || {
                run_on_thread(&database, &durable, receiver, fatal);
                drop(database);
                drop(end);
            };
            thread::Builder::new().name("raft-sync".to_owned()).spawn(run)?;
            Some(Mutex::new(ended))
        };
        Ok(Self { sender: Arc::new(SyncQueueSender { waiters: Some(sender), ended }) })
    }

    /// Queues `callback` to be completed once everything written so far is durable. Does not wait for the sync.
    pub(crate) async fn append(&self, callback: IOFlushed<Raft>) -> Result<(), SyncEnded> {
        if planted(Fault::SyncSkipped) {
            callback.io_completed(Ok(()));
            return Ok(());
        }
        self.send(SyncWaiter::Append(callback)).await
    }

    /// Waits until everything written so far is durable.
    pub(crate) async fn barrier(&self) -> Result<(), SyncEnded> {
        let (done, wait) = oneshot::channel();
        self.send(SyncWaiter::Barrier(done)).await?;
        wait.await.map_err(|_| SyncEnded)
    }

    async fn send(&self, waiter: SyncWaiter) -> Result<(), SyncEnded> {
        let waiters = self.sender.waiters.as_ref().ok_or(SyncEnded)?;
        waiters.send(waiter).await.map_err(|_| SyncEnded)
    }
}

fn run_on_thread(
    database: &Database,
    durable: &DurabilityTracker,
    mut receiver: mpsc::Receiver<SyncWaiter>,
    fatal: FatalHandler,
) {
    while let Some(first) = receiver.blocking_recv() {
        let waiters = gather(first, &mut receiver);
        let written = durable.written();
        // Keep the operation open for the watchdog until the anchor is written too, because no waiter is released before then.
        let under_way = database.clock().begin();
        failpoint::hold("log-sync");
        let flushed = database.flush();
        metrics::histogram!("ollin_log_sync_seconds").record(under_way.synced());
        if !release(flushed, durable, written, waiters, fatal) {
            return;
        }
    }
}

async fn run_in_task(
    database: Arc<Database>,
    durable: DurabilityTracker,
    mut receiver: mpsc::Receiver<SyncWaiter>,
    fatal: FatalHandler,
) {
    while let Some(first) = receiver.recv().await {
        let waiters = gather(first, &mut receiver);
        let written = durable.written();
        let Some(flushed) = database.flush_in_task() else { return };
        let under_way = database.clock().begin();
        let flushed = flushed.await;
        under_way.synced();
        if !release(flushed, &durable, written, waiters, fatal) {
            return;
        }
    }
}

/// Collects all queued waiters, up to `MAX_WAITERS`, so that one sync serves them all.
fn gather(first: SyncWaiter, receiver: &mut mpsc::Receiver<SyncWaiter>) -> Vec<SyncWaiter> {
    let mut waiters = vec![first];
    while waiters.len() < MAX_WAITERS {
        let Ok(next) = receiver.try_recv() else { break };
        waiters.push(next);
    }
    waiters
}

/// Updates the anchor and releases the waiters after a sync. If the sync or the anchor update failed, calls `fatal` and returns
/// false.
///
/// A failed sync is never retried, because the kernel may have dropped the dirty pages and a second sync would report success
/// despite the lost data. Ending the process is safe, since the affected writes were never acknowledged.
fn release(
    flushed: Result<(), StoreError>,
    durable: &DurabilityTracker,
    written: DurableState,
    waiters: Vec<SyncWaiter>,
    fatal: FatalHandler,
) -> bool {
    if let Err(error) = flushed
        && !planted(Fault::FailedSyncIgnored)
    {
        fatal(&format_error_chain(&error));
        return false;
    }
    if let Err(error) = durable.synced(written) {
        fatal(&format!("the local anchor is stale, and can neither be written nor removed: {error}"));
        return false;
    }
    for waiter in waiters {
        match waiter {
            SyncWaiter::Append(callback) => callback.io_completed(Ok(())),
            // The caller may have stopped waiting, so a failed send is ignored.
            SyncWaiter::Barrier(done) => drop(done.send(())),
        }
    }
    true
}

/// Logs the reason and aborts the process. After a failed or hanging sync, the process no longer knows what is on its disk.
pub(crate) fn abort_process(reason: &str) {
    tracing::error!(reason, "the store cannot be synced: aborting");
    std::process::abort();
}
