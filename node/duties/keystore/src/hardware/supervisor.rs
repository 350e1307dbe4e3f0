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
/// The maximum number of hanging threads that are replaced within `LOST_THREAD_WINDOW`. Each may hold a session, of which a token
/// may have only 16. Older threads no longer count, because a module that has failed over has usually dropped their sessions.
const MAX_LOST_THREADS: usize = 4;
const LOST_THREAD_WINDOW: Duration = Duration::from_secs(3600);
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
        let mut lost: Vec<LostThread> = Vec::new();
        let mut timeout = FIRST_TIMEOUT;
        while self.ended.recv_timeout(CHECK_INTERVAL) == Err(RecvTimeoutError::Timeout) {
            lost.retain(|thread| thread.counts_at(Instant::now()));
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
            lost.push(LostThread { ended: std::mem::replace(&mut self, successor).ended, replaced_at: Instant::now() });
            timeout = LONGEST_TIMEOUT.min(timeout * 5);
            tracing::warn!("a call to the hardware module does not return, so a new session is opened");
        }
    }
}

/// A thread that was replaced while it hung.
struct LostThread {
    ended: Receiver<()>,
    replaced_at: Instant,
}

impl LostThread {
    /// Checks whether this thread still counts towards `MAX_LOST_THREADS`.
    fn counts_at(&self, now: Instant) -> bool {
        self.ended.try_recv() == Err(TryRecvError::Empty) && now.saturating_duration_since(self.replaced_at) < LOST_THREAD_WINDOW
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_lost_thread_prevents_further_replacements_only_for_an_hour_and_while_it_hangs() {
        let (running, ended) = mpsc::sync_channel(0);
        let lost = LostThread { ended, replaced_at: Instant::now() };
        let counts_after = |seconds| lost.counts_at(lost.replaced_at + Duration::from_secs(seconds));
        assert_eq!([3_599, 3_600].map(counts_after), [true, false]);
        drop(running);
        assert!(!counts_after(0));
    }
}
