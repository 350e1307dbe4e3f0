//! Replaces the module's thread when one of its calls does not return, as happens after a network module has failed over.

use std::io;
use std::sync::Arc;
use std::sync::mpsc::{self, Receiver, RecvTimeoutError, TryRecvError};
use std::time::{Duration, Instant};

use super::ModuleError;
use super::worker::{Worker, WorkerParts};

/// The time after which a call is given up. It grows fivefold while each new thread hangs too.
const FIRST_TIMEOUT: Duration = Duration::from_secs(12);
const LONGEST_TIMEOUT: Duration = Duration::from_secs(1500);
/// The maximum number of replaced threads that may hang at once. Each holds a session, of which a token may have only 16.
const MAX_LOST_THREADS: usize = 4;
const CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// A running thread.
pub(super) struct WorkerThread {
    parts: WorkerParts,
    started: Instant,
    /// A channel that is disconnected when the thread has ended.
    ended: Receiver<()>,
}

impl WorkerThread {
    pub(super) fn start(parts: WorkerParts) -> io::Result<Self> {
        let (running, ended) = mpsc::sync_channel(0);
        let own_parts = parts.clone();
        std::thread::Builder::new().name("pkcs11".to_owned()).spawn(move || {
            Worker::run(own_parts);
            drop(running);
        })?;
        Ok(Self { parts, started: Instant::now(), ended })
    }

    /// Watches this thread and its successors, until the current one ends.
    pub(super) fn supervise(mut self) {
        let mut lost: Vec<Self> = Vec::new();
        let mut timeout = FIRST_TIMEOUT;
        while self.ended.recv_timeout(CHECK_INTERVAL) == Err(RecvTimeoutError::Timeout) {
            lost.retain(|thread| thread.ended.try_recv() == Err(TryRecvError::Empty));
            let shared = Arc::clone(&self.parts.state);
            // The lock also keeps a successor waiting until the state has its number.
            let mut state = shared.lock();
            if state.has_signed || self.started.elapsed() > LONGEST_TIMEOUT {
                timeout = FIRST_TIMEOUT;
            }
            if lost.len() == MAX_LOST_THREADS || state.waiting_since.is_none_or(|since| since.elapsed() < timeout) {
                continue;
            }
            // If no thread can be started, the next check tries again.
            let Ok(successor) = Self::start(WorkerParts { generation: state.generation + 1, ..self.parts.clone() }) else {
                continue;
            };
            state.generation += 1;
            state.has_signed = false;
            state.waiting_since = None;
            state.fault = Some(Arc::new(ModuleError::Timeout));
            lost.push(std::mem::replace(&mut self, successor));
            timeout = LONGEST_TIMEOUT.min(timeout * 5);
            tracing::warn!(
                "a call to the hardware module does not return, so a new session is opened. After {} more, the replica needs a restart",
                MAX_LOST_THREADS + 1 - lost.len()
            );
        }
    }
}
