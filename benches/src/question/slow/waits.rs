//! Asks a cluster for one duty or write after another, and records how long each has waited.

use std::time::Duration;

use tokio::time::{Instant, sleep, timeout_at};

use super::subject::Subject;

/// The pause between a success and the next request.
const PAUSE: Duration = Duration::from_secs(2);
/// The time beyond the end of a measurement that its last request may take. A node of version 5 or 6 waits as long for its signer.
pub(super) const LAST_WAIT: Duration = Duration::from_secs(30);

/// The waits of one cell.
#[derive(Debug, Default)]
pub(super) struct Waits {
    ended: Vec<Duration>,
    /// The time after which the last request was given up, if it never succeeded.
    given_up: Option<Duration>,
}

impl Waits {
    /// Begins requests for the time `span`. The last one may go on for `last_wait` beyond that.
    pub(super) async fn measure(subject: &mut Subject, span: Duration, last_wait: Duration) -> Self {
        let end = Instant::now() + span;
        let mut waits = Self::default();
        while Instant::now() < end {
            let asked = Instant::now();
            if timeout_at(end + last_wait, subject.succeed_once()).await.is_err() {
                waits.given_up = Some(asked.elapsed());
                break;
            }
            waits.ended.push(asked.elapsed());
            sleep(PAUSE.min(end.saturating_duration_since(Instant::now()))).await;
        }
        waits
    }

    /// Returns the longest wait, or `None` if one had no end.
    pub(super) fn longest(&self) -> Option<Duration> {
        self.ended.iter().copied().max().filter(|_| self.given_up.is_none())
    }

    /// Returns the table's cells for the number of successes, the median wait and the longest wait.
    pub(super) fn figures(&self) -> [String; 3] {
        let seconds = |wait: Duration| format!("{:.2}", wait.as_secs_f64());
        let mut sorted = self.ended.clone();
        sorted.sort_unstable();
        let count = if sorted.is_empty() { "**none**".to_owned() } else { sorted.len().to_string() };
        let median = sorted.get(sorted.len() / 2).copied().map_or_else(|| "-".to_owned(), seconds);
        let longest =
            self.longest().map_or_else(|| format!("**no end after {}**", self.given_up.unwrap_or_default().as_secs()), seconds);
        [count, median, longest]
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_cell_shows_that_nothing_was_signed_or_that_the_signing_stopped() {
        let ended = [3000, 250, 500].map(Duration::from_millis).to_vec();
        let given_up = Some(Duration::from_secs(70));
        assert_eq!(Waits { ended: ended.clone(), given_up: None }.figures(), ["3", "0.50", "3.00"]);
        assert_eq!(Waits { ended, given_up }.figures(), ["3", "0.50", "**no end after 70**"]);
        assert_eq!(Waits { ended: Vec::new(), given_up }.figures(), ["**none**", "-", "**no end after 70**"]);
    }
}
