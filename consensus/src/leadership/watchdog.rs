//! Detects writes and syncs of the log that hang. The check runs on a dedicated thread, because a hung disk may block every other
//! task.

use std::thread;
use std::time::{Duration, Instant};

use futures::future::BoxFuture;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

use crate::runtime;
use crate::store::{Fatal, SyncClock};

/// The duration after which an unfinished write or sync makes this replica stop granting and give up leadership.
const STALLED: Duration = Duration::from_secs(1);
/// The duration after which an unfinished write or sync aborts the process. The supervisor then restarts it, and the new process
/// learns the disk's real state from the kernel.
const LOST: Duration = Duration::from_secs(10);
const LOOK: Duration = Duration::from_millis(50);
/// The most time between two polls that counts as waiting for the disk. A longer gap means that the process or its machine was
/// suspended, which is not the disk's fault.
const BETWEEN_LOOKS: Duration = Duration::from_millis(500);

/// The health of the disk, judged by the age of the oldest unfinished write or sync and by how long the running process has
/// waited for it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Verdict {
    Well,
    Stalled,
    Lost,
}

fn verdict(age: Duration, waited: Duration) -> Verdict {
    if waited > LOST {
        Verdict::Lost
    } else if age > STALLED {
        Verdict::Stalled
    } else {
        Verdict::Well
    }
}

/// Returns the total time spent waiting for the disk, given the total `before` at the previous poll and the `gap` since then. The
/// gap is capped so that a suspension does not count, and the total never exceeds the operation's `age`.
fn waited(before: Duration, gap: Duration, age: Duration) -> Duration {
    age.min(before + gap.min(BETWEEN_LOOKS))
}

/// The time of the watchdog's previous poll, and how long the process had waited for the disk by then.
struct Look {
    at: Instant,
    waited: Duration,
}

/// A watchdog that polls the log's unfinished writes and syncs, reports a stalled disk, and aborts the process if the stall lasts
/// too long.
pub(crate) struct Watchdog {
    pub(crate) clock: SyncClock,
    pub(crate) stalled: watch::Sender<bool>,
    pub(crate) fatal: Fatal,
    pub(crate) stop: CancellationToken,
}

impl Watchdog {
    /// Starts polling until `stop` is cancelled. Polling runs on a dedicated thread, or in the returned future if `in_task` is
    /// set, because the simulation has no threads.
    pub(crate) fn start(self, in_task: bool) -> std::io::Result<BoxFuture<'static, ()>> {
        let mut last = Look { at: runtime::now(), waited: Duration::ZERO };
        if in_task {
            return Ok(Box::pin(async move {
                loop {
                    tokio::select! {
                        biased;
                        () = self.stop.cancelled() => return,
                        () = runtime::sleep(LOOK) => if !self.look(&mut last) { return },
                    }
                }
            }));
        }
        let run = move || {
            while !self.stop.is_cancelled() && self.look(&mut last) {
                thread::sleep(LOOK);
            }
        };
        thread::Builder::new().name("raft-watchdog".to_owned()).spawn(run)?;
        Ok(Box::pin(std::future::ready(())))
    }

    /// Checks the disk once and updates the `stalled` flag. Returns false if the disk is considered lost and polling should stop.
    fn look(&self, last: &mut Look) -> bool {
        let (now, age) = (runtime::now(), self.clock.age().unwrap_or_default());
        *last = Look { at: now, waited: waited(last.waited, now.saturating_duration_since(last.at), age) };
        let verdict = verdict(age, last.waited);
        let changed = self.stalled.send_if_modified(|stalled| {
            let changed = *stalled != (verdict != Verdict::Well);
            *stalled = verdict != Verdict::Well;
            changed
        });
        let age_ms = u64::try_from(age.as_millis()).unwrap_or(u64::MAX);
        match verdict {
            Verdict::Well if changed => tracing::warn!("log writes complete again: this replica may resume granting"),
            Verdict::Stalled if changed => {
                metrics::counter!("ollin_log_sync_stalls_total").increment(1);
                tracing::error!(
                    age_ms,
                    "a write or sync of the log is hanging: this replica grants nothing and gives up leadership"
                );
            }
            Verdict::Lost => {
                (self.fatal)(&format!(
                    "a write or sync of the log has not ended for {age_ms} ms; look at the disk and its controller"
                ));
                return false;
            }
            Verdict::Well | Verdict::Stalled => {}
        }
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_second_stops_grants_and_ten_end_the_process() {
        let of = |ms| verdict(Duration::from_millis(ms), Duration::from_millis(ms));
        assert_eq!([of(0), of(1_000)], [Verdict::Well; 2]);
        assert_eq!([of(1_001), of(10_000)], [Verdict::Stalled; 2]);
        assert_eq!(of(10_001), Verdict::Lost);
    }

    #[test]
    fn a_process_that_was_stopped_has_not_waited_for_its_disk() {
        let seconds = Duration::from_secs;
        let woke = waited(Duration::ZERO, seconds(24), seconds(24));
        assert_eq!((woke, verdict(seconds(24), woke)), (BETWEEN_LOOKS, Verdict::Stalled));
        assert_eq!(waited(seconds(9), LOOK, seconds(33)), seconds(9) + LOOK);
        assert_eq!(waited(seconds(9), LOOK, LOOK), LOOK, "another one is the oldest now");
    }
}
