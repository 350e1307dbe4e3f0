//! Decides whether a refused request is sent again. This module does no IO.

use std::time::Duration;

use ollin_schema::view::PaceFactor;
use ollin_schema::{CommandRefused, RefusalCode, RetryRule};

pub(crate) const RETRY_INTERVAL: Duration = Duration::from_millis(500);
/// The time for which a request is repeated after refusals whose causes are brief. It outlasts several elections.
const BRIEF_TIMEOUT: Duration = Duration::from_secs(15);
/// The limit to which a slow replica's pace stretches [`BRIEF_TIMEOUT`].
const MAX_BRIEF_TIMEOUT: Duration = Duration::from_secs(60);

/// The state of one request's retries. Times count from the first attempt.
pub(crate) struct Retries {
    repetition: Repetition,
    /// The caller's limit. Without one, the time for brief refusals applies.
    timeout: Option<Duration>,
    /// The replica's pace, if it was asked for and is slow.
    pace: Option<PaceFactor>,
    /// A code that is final for other requests, and after which this one is repeated until its timeout.
    temporary_code: Option<RefusalCode>,
    /// The start of the current series of brief refusals. The leader may change late in a long wait for a learner.
    brief_since: Option<Duration>,
    /// The last refusal in that series after which the request may have taken effect.
    doubt: Option<CommandRefused>,
}

/// The result of repeating a request that has already taken effect.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Repetition {
    Harmless,
    /// The request could take effect twice, or be refused although it has succeeded.
    Harmful,
}

impl Retries {
    pub(crate) fn new(repetition: Repetition) -> Self {
        Self { repetition, timeout: None, pace: None, temporary_code: None, brief_since: None, doubt: None }
    }

    pub(crate) fn with_timeout(self, timeout: Duration) -> Self {
        Self { timeout: Some(timeout), ..self }
    }

    /// Also repeats the request after `code`, until the timeout.
    pub(crate) fn also_after(self, code: RefusalCode) -> Self {
        Self { temporary_code: Some(code), ..self }
    }

    /// Checks whether the retries have lasted so long that they go on only if the replica is slow.
    pub(crate) fn needs_pace(&self, now: Duration) -> bool {
        self.pace.is_none() && self.brief_since.is_some_and(|since| now.saturating_sub(since) >= BRIEF_TIMEOUT)
    }

    pub(crate) fn set_pace(&mut self, pace: Option<PaceFactor>) {
        self.pace = pace;
    }

    fn brief_timeout(&self) -> Duration {
        self.pace.map_or(BRIEF_TIMEOUT, |pace| pace.stretch(BRIEF_TIMEOUT).min(MAX_BRIEF_TIMEOUT))
    }

    fn timeout(&self) -> Duration {
        self.timeout.unwrap_or_else(|| self.brief_timeout())
    }

    /// Permits another attempt after `refusal`, or returns the error with which the request ends.
    pub(crate) fn permit(&mut self, refusal: &CommandRefused, now: Duration) -> Result<(), CommandRefused> {
        if self.temporary_code.as_ref() == Some(&refusal.code) && now < self.timeout() {
            return Ok(());
        }
        match refusal.code.retry() {
            RetryRule::Briefly => self.permit_briefly(refusal, now),
            RetryRule::IfHarmless if self.repetition == Repetition::Harmless => {
                self.doubt = Some(refusal.clone());
                self.permit_briefly(refusal, now)
            }
            RetryRule::IfHarmless | RetryRule::Never => Err(refusal.clone()),
            RetryRule::UntilTimeout if now < self.timeout() => {
                self.brief_since = None;
                self.doubt = None;
                Ok(())
            }
            RetryRule::UntilTimeout => {
                let message = format!("not done within {} s: {}", now.as_secs(), refusal.message);
                Err(CommandRefused::new(RefusalCode::TooLong, message))
            }
        }
    }

    fn permit_briefly(&mut self, refusal: &CommandRefused, now: Duration) -> Result<(), CommandRefused> {
        let waited = now.saturating_sub(*self.brief_since.get_or_insert(now));
        if waited < self.brief_timeout().min(self.timeout()) {
            return Ok(());
        }
        // The last refusal would promise that nothing has changed, which is not known after an attempt with an unknown outcome.
        Err(self.doubt.take().unwrap_or_else(|| refusal.clone()))
    }
}

#[cfg(test)]
mod tests {
    use RefusalCode::{Busy, Exists, Lags, NotLeader, Sealed, TooLong, Unknown};

    use super::*;

    /// Refuses a harmless request once a second. Returns the second and the code with which the request ends.
    fn end(timeout_s: u64, code_at: fn(u64) -> RefusalCode) -> (u64, RefusalCode) {
        let mut retries = Retries::new(Repetition::Harmless).with_timeout(Duration::from_secs(timeout_s));
        let mut refuse = |second| retries.permit(&CommandRefused::new(code_at(second), ""), Duration::from_secs(second));
        (0..1_000).find_map(|second| Some((second, refuse(second).err()?.code))).expect("the retries end")
    }

    #[test]
    fn each_refusal_is_retried_as_long_as_its_row_says() {
        assert_eq!(end(600, |_| Exists), (0, Exists));
        assert_eq!(end(600, |_| NotLeader), (15, NotLeader));
        assert_eq!(end(2, |_| NotLeader), (2, NotLeader));
        assert_eq!(end(600, |_| Lags), (600, TooLong));
    }

    #[test]
    fn a_final_code_that_is_temporary_for_one_request_is_retried_until_the_timeout() {
        let mut retries = Retries::new(Repetition::Harmful).also_after(Sealed).with_timeout(Duration::from_secs(30));
        let mut permit = |code, second| {
            retries.permit(&CommandRefused::new(code, ""), Duration::from_secs(second)).map_err(|refusal| refusal.code)
        };
        assert_eq!(permit(Sealed, 29), Ok(()));
        assert_eq!(permit(Exists, 29), Err(Exists));
        assert_eq!(permit(Sealed, 30), Err(Sealed));
    }

    #[test]
    fn a_request_to_a_slow_replica_is_retried_longer_but_not_beyond_the_callers_limit() {
        let end_at_pace = |mut retries: Retries, factor: f64| {
            (0..1_000).map(Duration::from_secs).find(|now| {
                if retries.needs_pace(*now) {
                    retries.set_pace(Some(factor.into()));
                }
                retries.permit(&CommandRefused::new(NotLeader, ""), *now).is_err()
            })
        };
        let ends = [1.0, 2.0, 16.0].map(|factor| end_at_pace(Retries::new(Repetition::Harmful), factor));
        assert_eq!(ends, [15, 30, 60].map(|second| Some(Duration::from_secs(second))));
        let limit = Duration::from_secs(20);
        assert_eq!(end_at_pace(Retries::new(Repetition::Harmful).with_timeout(limit), 16.0), Some(limit));
    }

    #[test]
    fn retries_end_although_the_refusals_alternate() {
        assert_eq!(end(600, |second| if second % 2 == 0 { Busy } else { NotLeader }), (15, NotLeader));
        assert_eq!(end(600, |second| if second % 2 == 0 { Lags } else { NotLeader }), (600, TooLong));
    }

    #[test]
    fn retries_that_find_no_leader_leave_an_unknown_outcome_unknown() {
        assert_eq!(end(600, |second| if second == 0 { Unknown } else { NotLeader }), (15, Unknown));
    }
}
