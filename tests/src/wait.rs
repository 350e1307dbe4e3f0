//! Polls a condition until it holds or a timeout expires.

use std::future::Future;
use std::time::{Duration, Instant};

/// The default interval between two checks of a condition.
const POLL_INTERVAL: Duration = Duration::from_millis(20);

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
}
