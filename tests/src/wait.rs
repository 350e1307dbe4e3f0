//! Polls a condition until it holds or a timeout expires.

use std::cell::RefCell;
use std::future::Future;
use std::time::{Duration, Instant};

use anyhow::Context;

use crate::test_chain::STEP_TIMEOUT;

/// The default interval between two checks of a condition.
const POLL_INTERVAL: Duration = Duration::from_millis(20);
/// The time by which [`until_counted`] may outlast its timeout. It ends a wait in which no time ever counts.
const MAX_UNCOUNTED: Duration = Duration::from_secs(600);
/// The interval for an observation that starts a process or opens a connection.
const SLOW_POLL_INTERVAL: Duration = Duration::from_millis(250);

/// An error for a condition that did not become true before its timeout.
#[derive(Debug)]
pub struct WaitTimeout {
    what: String,
    waited: Duration,
}

impl std::fmt::Display for WaitTimeout {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{} did not happen within {:.1} s", self.what, self.waited.as_secs_f64())
    }
}

impl std::error::Error for WaitTimeout {}

/// Polls `look` until it returns a value.
///
/// # Errors
/// [`WaitTimeout`] once the timeout `max_wait` has passed. Its message describes the condition as `what`.
pub async fn until<T, F, Fut>(what: impl Into<String>, max_wait: Duration, look: F) -> Result<T, WaitTimeout>
where
    F: FnMut() -> Fut,
    Fut: Future<Output = Option<T>>,
{
    until_every(POLL_INTERVAL, what, max_wait, look).await
}

/// Polls like [`until`], but sleeps for `pause` between checks. Use it when each check is expensive for the program under test.
///
/// # Errors
/// The same error as [`until`].
pub async fn until_every<T, F, Fut>(
    pause: Duration,
    what: impl Into<String>,
    max_wait: Duration,
    mut look: F,
) -> Result<T, WaitTimeout>
where
    F: FnMut() -> Fut,
    Fut: Future<Output = Option<T>>,
{
    let start = Instant::now();
    loop {
        if let Some(value) = look().await {
            return Ok(value);
        }
        if start.elapsed() >= max_wait {
            return Err(WaitTimeout { what: what.into(), waited: start.elapsed() });
        }
        tokio::time::sleep(pause).await;
    }
}

/// Polls like [`until`], but time passes only while `counts` holds.
///
/// # Errors
/// The same error as [`until`].
pub async fn until_counted<T, Counts: Future<Output = bool>, Fut: Future<Output = Option<T>>>(
    what: &str,
    max_wait: Duration,
    counts: impl Fn() -> Counts,
    mut look: impl FnMut() -> Fut,
) -> Result<T, WaitTimeout> {
    let mut waited = Duration::ZERO;
    let start = Instant::now();
    let mut last_poll = start;
    loop {
        if let Some(value) = look().await {
            return Ok(value);
        }
        let is_counted = counts().await;
        let since = std::mem::replace(&mut last_poll, Instant::now());
        if is_counted {
            waited += last_poll - since;
        }
        if waited >= max_wait || start.elapsed() >= max_wait + MAX_UNCOUNTED {
            return Err(WaitTimeout { what: what.to_owned(), waited });
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

/// Polls `observe` until it succeeds. It is for queries, and for requests that a node or its supervisor repeats by itself. An
/// operator's command that changes something must succeed at the first attempt.
///
/// # Errors
/// After [`STEP_TIMEOUT`], with `what` and the last error.
pub async fn until_ok<T>(what: &str, observe: impl AsyncFn() -> anyhow::Result<T>) -> anyhow::Result<T> {
    let last_error = RefCell::new(String::new());
    let poll = || async { observe().await.map_err(|error| last_error.replace(format!("{error:#}"))).ok() };
    until_every(SLOW_POLL_INTERVAL, what, STEP_TIMEOUT, poll).await.with_context(|| last_error.take())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_wait_that_times_out_names_its_condition_in_the_error() {
        let fault = until("the moon", Duration::from_millis(30), || async { None::<()> }).await.unwrap_err();
        assert!(fault.to_string().starts_with("the moon did not happen within"), "{fault}");
    }

    #[tokio::test]
    async fn a_wait_polls_until_its_condition_holds_and_returns_the_value() {
        let mut looks = 0;
        let seen = until("a third look", Duration::from_secs(5), || {
            looks += 1;
            let look = looks;
            async move { (look == 3).then_some(look) }
        });
        assert_eq!(seen.await.unwrap(), 3);
    }

    #[tokio::test]
    async fn a_counted_wait_times_out_only_in_the_time_that_counts() {
        let looks = std::cell::Cell::new(0);
        let never = || {
            looks.update(|count| count + 1);
            std::future::ready(None::<()>)
        };
        let counts = || std::future::ready(looks.get() >= 5);
        until_counted("the moon", POLL_INTERVAL, counts, never).await.unwrap_err();
        assert_eq!(looks.get(), 5);
    }
}
