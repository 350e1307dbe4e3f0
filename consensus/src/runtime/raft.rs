//! Adapts the `runtime` module to openraft, so that Raft's tasks, timers and randomness can be simulated too.

use std::future::Future;
use std::ops::{Add, AddAssign, Sub, SubAssign};
use std::time::{Duration, Instant};

use openraft::OptionalSend;
use openraft_rt_tokio::{TokioMpsc, TokioMutex, TokioOneshot, TokioRuntime, TokioWatch};

use super::{Elapsed, JoinError, JoinHandle, Sleep, Timeout};

/// The async runtime given to openraft. It uses tokio's channels, which also work without a tokio runtime.
#[derive(Debug)]
pub(crate) struct RaftRuntime(TokioRuntime);

/// An instant from [`super::now`], wrapped for openraft.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct RaftInstant(Instant);

/// A random number generator for openraft that draws from [`super::random`].
pub(crate) struct RaftRandom;

impl openraft::AsyncRuntime for RaftRuntime {
    type JoinError = JoinError;
    type JoinHandle<T: OptionalSend + 'static> = JoinHandle<T>;
    type Sleep = Sleep;
    type Instant = RaftInstant;
    type TimeoutError = Elapsed;
    type Timeout<R, T: Future<Output = R> + OptionalSend> = Timeout<T>;
    type ThreadLocalRng = RaftRandom;
    type Mpsc = TokioMpsc;
    type Watch = TokioWatch;
    type Oneshot = TokioOneshot;
    type Mutex<T: OptionalSend + 'static> = TokioMutex<T>;

    fn spawn<T>(future: T) -> JoinHandle<T::Output>
    where
        T: Future + OptionalSend + 'static,
        T::Output: OptionalSend + 'static,
    {
        super::spawn(future)
    }

    fn sleep(duration: Duration) -> Sleep {
        super::sleep(duration)
    }

    fn sleep_until(deadline: RaftInstant) -> Sleep {
        super::sleep_until(deadline.0)
    }

    fn timeout<R, F: Future<Output = R> + OptionalSend>(duration: Duration, future: F) -> Timeout<F> {
        super::timeout(duration, future)
    }

    fn timeout_at<R, F: Future<Output = R> + OptionalSend>(deadline: RaftInstant, future: F) -> Timeout<F> {
        super::timeout_at(deadline.0, future)
    }

    fn is_panic(error: &JoinError) -> bool {
        error.is_panic()
    }

    fn thread_rng() -> RaftRandom {
        RaftRandom
    }

    fn new(threads: usize) -> Self {
        Self(<TokioRuntime as openraft::AsyncRuntime>::new(threads))
    }

    fn block_on<F: Future<Output = T>, T>(&mut self, future: F) -> T {
        openraft::AsyncRuntime::block_on(&mut self.0, future)
    }
}

impl openraft::Instant for RaftInstant {
    fn now() -> Self {
        Self(super::now())
    }

    fn checked_add(&self, duration: Duration) -> Option<Self> {
        self.0.checked_add(duration).map(Self)
    }

    fn checked_sub(&self, duration: Duration) -> Option<Self> {
        self.0.checked_sub(duration).map(Self)
    }
}

impl From<RaftInstant> for Instant {
    fn from(instant: RaftInstant) -> Self {
        instant.0
    }
}

impl Add<Duration> for RaftInstant {
    type Output = Self;

    fn add(self, duration: Duration) -> Self {
        Self(self.0 + duration)
    }
}

impl AddAssign<Duration> for RaftInstant {
    fn add_assign(&mut self, duration: Duration) {
        self.0 += duration;
    }
}

impl Sub<Duration> for RaftInstant {
    type Output = Self;

    fn sub(self, duration: Duration) -> Self {
        Self(self.0 - duration)
    }
}

impl SubAssign<Duration> for RaftInstant {
    fn sub_assign(&mut self, duration: Duration) {
        self.0 -= duration;
    }
}

impl Sub for RaftInstant {
    type Output = Duration;

    fn sub(self, earlier: Self) -> Duration {
        self.0.saturating_duration_since(earlier.0)
    }
}

impl rand::TryRng for RaftRandom {
    type Error = !;

    fn try_next_u32(&mut self) -> Result<u32, !> {
        let [_, _, _, _, low @ ..] = super::random().to_be_bytes();
        Ok(u32::from_be_bytes(low))
    }

    fn try_next_u64(&mut self) -> Result<u64, !> {
        Ok(super::random())
    }

    fn try_fill_bytes(&mut self, bytes: &mut [u8]) -> Result<(), !> {
        for chunk in bytes.chunks_mut(8) {
            chunk.copy_from_slice(&super::random().to_be_bytes()[..chunk.len()]);
        }
        Ok(())
    }
}
