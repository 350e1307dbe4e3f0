//! Provides tasks, time and randomness. They come from tokio and the operating system, or from the simulation if one is running
//! on this thread.
//!
//! No other code in this crate uses tokio's tasks and timers, the system clock or a random generator directly, because a
//! simulated run would then not be reproducible. Both modes use `std`'s `Instant`, read through [`now`].

#[cfg(test)]
mod determinism_check;
mod join;
mod raft;
mod timeout;

use std::future::Future;
use std::time::{Duration, Instant};

use rustix::time::{ClockId, clock_gettime};

pub(crate) use join::{JoinError, JoinHandle};
pub(crate) use raft::RaftRuntime;
pub use timeout::{Elapsed, Timeout};

#[cfg(any(test, feature = "simulation"))]
use crate::simulation::SimulatedWorld;

/// A future that completes at its deadline, on the real or the simulated clock.
#[cfg(any(test, feature = "simulation"))]
pub type Sleep = futures::future::Either<tokio::time::Sleep, crate::simulation::SimulatedSleep>;
/// A future that completes at its deadline. In builds without the simulation, it is tokio's own timer.
#[cfg(not(any(test, feature = "simulation")))]
pub type Sleep = tokio::time::Sleep;

/// Returns the current time on the monotonic clock, or the simulated time in a simulation.
pub fn now() -> Instant {
    #[cfg(any(test, feature = "simulation"))]
    if let Some(now) = SimulatedWorld::time() {
        return now;
    }
    Instant::now()
}

/// Returns the time since the machine booted. It is comparable between the processes of one machine,
/// includes the time for which the machine was suspended, and does not change when the wall clock is set.
pub(crate) fn uptime() -> Duration {
    #[cfg(any(test, feature = "simulation"))]
    if let Some(world) = SimulatedWorld::current() {
        return world.uptime();
    }
    Duration::try_from(clock_gettime(ClockId::Boottime)).unwrap_or_default()
}

/// Returns the time elapsed since `since`, or zero if `since` is in the future.
pub fn elapsed(since: Instant) -> Duration {
    now().saturating_duration_since(since)
}

pub(crate) fn elapsed_ms(since: Instant) -> u64 {
    u64::try_from(elapsed(since).as_millis()).unwrap_or(u64::MAX)
}

/// Spawns a future as a task. Dropping the handle does not cancel the task.
pub(crate) fn spawn<F>(future: F) -> JoinHandle<F::Output>
where
    F: Future + Send + 'static,
    F::Output: Send + 'static,
{
    #[cfg(any(test, feature = "simulation"))]
    if let Some(world) = SimulatedWorld::current() {
        return JoinHandle::Simulated(world.spawn(future));
    }
    JoinHandle::Tokio(tokio::spawn(future))
}

/// Waits until `deadline`, on the simulated clock if a simulation is running on this thread.
pub fn sleep_until(deadline: Instant) -> Sleep {
    #[cfg(any(test, feature = "simulation"))]
    {
        if let Some(world) = SimulatedWorld::current() {
            return futures::future::Either::Right(world.sleep(deadline.saturating_duration_since(now())));
        }
        futures::future::Either::Left(tokio::time::sleep_until(deadline.into()))
    }
    #[cfg(not(any(test, feature = "simulation")))]
    tokio::time::sleep_until(deadline.into())
}

/// Waits for `duration`, on the simulated clock if a simulation is running on this thread.
pub fn sleep(duration: Duration) -> Sleep {
    /// The cap on a sleep, longer than any process runs. It keeps the deadline from overflowing.
    const NEVER: Duration = Duration::from_secs(30 * 365 * 86_400);
    sleep_until(now() + duration.min(NEVER))
}

/// Runs `future`, and fails with `Elapsed` if it does not complete within `duration`.
pub fn timeout<F: Future>(duration: Duration, future: F) -> Timeout<F> {
    Timeout::new(future, sleep(duration))
}

/// Runs `future`, and fails with `Elapsed` if it does not complete by `deadline`.
pub fn timeout_at<F: Future>(deadline: Instant, future: F) -> Timeout<F> {
    Timeout::new(future, sleep_until(deadline))
}

/// Returns an unpredictable random number, or the next seeded number in a simulation.
pub fn random() -> u64 {
    #[cfg(any(test, feature = "simulation"))]
    if let Some(world) = SimulatedWorld::current() {
        return world.random();
    }
    rand::random()
}
