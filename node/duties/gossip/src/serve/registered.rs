//! Chooses the attester as which this replica answers an authentication challenge.
//!
//! A peer refuses an attester that the rollup does not list, and no replica then dials that peer for an hour.
//!
//! Source: npm @aztec/validator-client 4.1.2, `handleAuthRequest` in `src/validator.ts`.

use std::pin::pin;
use std::time::Duration;

use alloy_primitives::Address;
use futures::{FutureExt, StreamExt, stream};
use ollin_l1::L1;
use ollin_l1::staking::StakeState;
use ollin_l1::staking::abi::IStaking;
use tokio::time::{Instant, sleep_until, timeout_at};

/// The time allowed for all L1 requests of one choice. With the time for signing, it stays below a request's timeout.
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(2);
const CONCURRENT_LOOKUPS: usize = 16;

/// Chooses one of the candidates that the rollup lists. A peer associates each attester with one peer id, so each replica gets a
/// different attester if there are enough.
///
/// If L1 confirms no candidate, the choice is among those for which it gave no answer, because a peer always refuses an empty
/// response.
pub(super) async fn choose_attester<F: Future<Output = Option<bool>>>(
    mut candidates: Vec<Address>,
    replica: usize,
    is_registered: impl Fn(Address) -> F,
) -> Option<Address> {
    // Each lookup has its own timeout, so that a silent lookup does not hide the answers that follow it.
    let deadline = Instant::now() + LOOKUP_TIMEOUT;
    let look_up = |attester| timeout_at(deadline, is_registered(attester)).map(move |answer| (attester, answer.ok().flatten()));
    let lookups = stream::iter(candidates.clone()).take_until(sleep_until(deadline)).map(look_up);
    let mut answers = pin!(lookups.buffered(CONCURRENT_LOOKUPS));
    let mut registered = Vec::new();
    while registered.len() <= replica
        && let Some((attester, answer)) = answers.next().await
    {
        match answer {
            Some(true) => registered.push(attester),
            Some(false) => candidates.retain(|candidate| *candidate != attester),
            None => {}
        }
    }
    let choices = if registered.is_empty() { candidates } else { registered };
    Some(choices[replica.checked_rem(choices.len())?])
}

/// Checks whether the rollup lists an attester. Returns `None` if L1 cannot be read.
pub(super) async fn is_registered(l1: &L1, attester: Address) -> Option<bool> {
    let view = l1.view(l1.contracts().rollup, IStaking::getAttesterViewCall { attester }).await;
    let view =
        view.inspect_err(|error| tracing::debug!(%attester, %error, "cannot read whether an attester is registered")).ok()?;
    Some(view.status == StakeState::Validating as u8)
}

#[cfg(test)]
mod tests {
    use futures::future::{join_all, pending, ready};

    use super::*;

    /// Returns the positions of the attesters that replicas 1 to 3 choose, given L1's answer for each attester.
    async fn choices(answers: &[Option<bool>]) -> Vec<Option<u8>> {
        let candidates = || (0..).map(Address::repeat_byte).take(answers.len()).collect();
        let choose = |replica| choose_attester(candidates(), replica, |attester| ready(answers[usize::from(attester[0])]));
        join_all([1, 2, 3].map(choose)).await.into_iter().map(|attester| Some(attester?[0])).collect()
    }

    #[tokio::test]
    async fn replicas_answer_a_challenge_as_different_attesters_that_the_rollup_lists() {
        let (listed, unlisted) = (Some(true), Some(false));
        assert_eq!(choices(&[listed, unlisted, unlisted, listed, listed]).await, [3, 4, 0].map(Some));
        assert_eq!(choices(&[unlisted, None, listed]).await, [Some(2); 3]);
        assert_eq!(choices(&[unlisted; 2]).await, [None; 3]);
    }

    #[tokio::test]
    async fn a_challenge_is_still_answered_when_l1_fails_or_is_silent() {
        assert_eq!(choices(&[Some(false), None]).await, [Some(1); 3]);
        assert_eq!(choose_attester(vec![Address::ZERO], 1, |_| pending()).await, Some(Address::ZERO));
    }

    #[tokio::test]
    async fn a_silent_lookup_does_not_hide_later_answers() {
        let [silent, unlisted, listed] = [0, 1, 2].map(Address::repeat_byte);
        let look_up = |attester| async move { if attester == silent { pending().await } else { Some(attester == listed) } };
        assert_eq!(choose_attester(vec![silent, unlisted, listed], 1, look_up).await, Some(listed));
    }
}
