//! A log that does not reach the disk: noticed by a thread of its own, for everything else may hang with it.

use std::thread;
use std::time::{Duration, Instant};

use futures::future::BoxFuture;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

use crate::runtime;
use crate::store::{Fatal, SyncClock};

/// A write or sync that takes longer stops this replica's grants, and its leadership.
const STALLED: Duration = Duration::from_secs(1);
/// And longer: the process ends. Its supervisor starts another one, and the kernel says what became of the disk.
const LOST: Duration = Duration::from_secs(10);
const LOOK: Duration = Duration::from_millis(50);
/// No more than this counts between two looks: a process that was stopped, or whose machine was, has not waited for its disk.
const BETWEEN_LOOKS: Duration = Duration::from_millis(500);

/// What it means that the oldest unfinished write or sync has this age, and was waited for so long.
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

/// How long a process that runs has waited, `gap` after it had waited for `before`.
fn waited(before: Duration, gap: Duration, age: Duration) -> Duration {
    age.min(before + gap.min(BETWEEN_LOOKS))
}

/// The last look.
struct Look {
    at: Instant,
    waited: Duration,
}

/// Looks at the log's writes and syncs.
pub(crate) struct Watchdog {
    pub(crate) clock: SyncClock,
    pub(crate) stalled: watch::Sender<bool>,
    pub(crate) fatal: Fatal,
    pub(crate) stop: CancellationToken,
}

impl Watchdog {
    /// Starts looking, until `stop`: on a thread of its own, or in the returned task where the simulation has no threads.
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

    /// One look; whether to go on.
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
            Verdict::Well if changed => tracing::warn!("the log reaches the disk again: this replica may grant"),
            Verdict::Stalled if changed => {
                metrics::counter!("ollin_log_sync_stalls_total").increment(1);
                tracing::error!(
                    age_ms,
                    "a write or sync of the log does not end: this replica grants nothing and gives up leadership"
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
