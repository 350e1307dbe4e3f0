//! Passes log lines to one writing thread through a bounded queue, so that a reader of the log that hangs blocks no other thread.

use std::collections::VecDeque;
use std::io::{self, Write};
use std::os::fd::AsFd;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::{Condvar, Mutex};
use tracing::{Level, Metadata};
use tracing_subscriber::fmt::MakeWriter;

use crate::journal;

/// The maximum size of the lines that wait to be written. Further lines are dropped.
const MAX_QUEUED_BYTES: usize = 256 << 10;
/// The time for which [`LogQueue::flush`] waits for the reader of the log.
const FLUSH_TIMEOUT: Duration = Duration::from_millis(100);

/// A handle to the queue of log lines. Every thread of the process logs, so the queue is behind a lock, which is never held
/// during a write.
#[derive(Clone, Default)]
pub(crate) struct LogQueue(Arc<Shared>);

#[derive(Default)]
struct Shared {
    /// True if systemd's journal reads the lines.
    is_journal: bool,
    state: Mutex<QueueState>,
    /// The signal that a line was added or has been written.
    changed: Condvar,
}

#[derive(Default)]
struct QueueState {
    lines: VecDeque<Vec<u8>>,
    /// The size of `lines`, and of the line that is being written.
    bytes: usize,
    dropped: u64,
    /// True if a flush has timed out and the queue has not been empty since. No further flush waits then.
    is_stalled: bool,
}

/// The destination of one log line.
pub(crate) struct LineWriter<'a> {
    queue: &'a LogQueue,
    level: Level,
}

impl LogQueue {
    /// Starts the thread that writes the queue's lines to `output` for as long as the process runs.
    pub(crate) fn start(mut output: impl Write + AsFd + Send + 'static) -> io::Result<Self> {
        let queue = Self(Arc::new(Shared { is_journal: journal::reads(&output), ..Shared::default() }));
        let own = queue.clone();
        std::thread::Builder::new().name("log".to_owned()).spawn(move || {
            let mut reported = 0;
            loop {
                let is_caught_up = own.write_next(&mut output);
                let dropped = own.dropped();
                if is_caught_up && dropped > reported {
                    tracing::warn!(
                        lines = dropped - reported,
                        "log lines were dropped, because the log's reader did not take them"
                    );
                    reported = dropped;
                }
            }
        })?;
        Ok(queue)
    }

    /// Returns the number of lines that were dropped because the queue was full or could not be written.
    pub(crate) fn dropped(&self) -> u64 {
        self.0.state.lock().dropped
    }

    /// Waits a short time until all lines are written. Returns at once if the reader is known to hang.
    pub(crate) fn flush(&self) {
        let mut state = self.0.state.lock();
        if self.0.changed.wait_while_for(&mut state, |state| state.bytes > 0 && !state.is_stalled, FLUSH_TIMEOUT).timed_out() {
            state.is_stalled = state.bytes > 0;
        }
    }

    fn push(&self, line: &[u8]) {
        let mut state = self.0.state.lock();
        if state.bytes + line.len() > MAX_QUEUED_BYTES {
            state.dropped += 1;
            return;
        }
        state.bytes += line.len();
        state.lines.push_back(line.to_vec());
        self.0.changed.notify_all();
    }

    /// Waits for a line and writes it. Returns true if the write succeeded and no further line waits.
    fn write_next(&self, output: &mut impl Write) -> bool {
        let mut state = self.0.state.lock();
        self.0.changed.wait_while(&mut state, |state| state.lines.is_empty());
        let line = state.lines.pop_front().unwrap_or_default();
        drop(state);
        let is_written = output.write_all(&line).and_then(|()| output.flush()).is_ok();
        let mut state = self.0.state.lock();
        state.bytes -= line.len();
        state.dropped += u64::from(!is_written);
        state.is_stalled &= state.bytes > 0;
        self.0.changed.notify_all();
        is_written && state.bytes == 0
    }
}

impl<'a> MakeWriter<'a> for LogQueue {
    type Writer = LineWriter<'a>;

    fn make_writer(&'a self) -> LineWriter<'a> {
        LineWriter { queue: self, level: Level::INFO }
    }

    fn make_writer_for(&'a self, event: &Metadata<'_>) -> LineWriter<'a> {
        LineWriter { queue: self, level: *event.level() }
    }
}

impl Write for LineWriter<'_> {
    /// Queues one line. The formatter passes each line in a single call.
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        if self.queue.0.is_journal {
            self.queue.push(journal::with_priority(self.level, &String::from_utf8_lossy(line)).as_bytes());
        } else {
            self.queue.push(line);
        }
        // The process may abort right after an error.
        if self.level == Level::ERROR {
            self.queue.flush();
        }
        Ok(line.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use std::io::{BufRead, BufReader};

    use super::*;

    #[test]
    fn a_blocked_log_queue_counts_dropped_lines_and_keeps_the_rest_intact_and_in_order() {
        const LINES: u64 = 20_000;
        let (reader, pipe) = io::pipe().unwrap();
        let queue = LogQueue::start(pipe).unwrap();
        for number in 0..LINES {
            LineWriter { queue: &queue, level: Level::ERROR }.write_all(format!("{number:099}\n").as_bytes()).unwrap();
        }
        let kept = LINES - queue.dropped();
        assert!((1..LINES).contains(&kept), "{kept} lines were kept");
        let mut lines = BufReader::new(reader).lines().map(Result::unwrap);
        let numbers: Vec<u64> = lines.by_ref().take(kept.try_into().unwrap()).map(|line| line.parse().unwrap()).collect();
        assert!(numbers.is_sorted());
        queue.push(b"later\n");
        assert_eq!(lines.next().unwrap(), "later");
    }
}
