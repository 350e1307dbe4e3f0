//! What only all endpoints of L1 together can say: that something is not there (rule R21).
//!
//! One that shows a transaction is enough. That it is not there counts only if every endpoint that answers says so, and more than half of
//! the configured ones answer: one that lies, lags or serves another chain changes nothing in the log. One that is down for long is no
//! longer waited for: no duty waits for a dead process.

use std::time::{Duration, Instant};

use alloy::primitives::{Address, B256};
use ollin_consensus::RecordedAttempt;
use ollin_l1::{EndpointAnswer, L1, L1Error, Receipt};
use ollin_planted::{Fault, planted};

use crate::origin;

/// Endpoints that say nothing for so long, while nobody contradicts the others, do not count.
const SILENCE: Duration = Duration::from_secs(600);

/// Endpoints, by what they say of an absence.
#[derive(Clone, Debug, Default, PartialEq, Eq, thiserror::Error)]
#[error("L1 endpoints do not agree that it is gone (gone: {}; not gone: {}; silent: {})", list(.gone), list(.not_gone), list(.silent))]
pub(crate) struct Disagreement {
    pub(crate) gone: Vec<String>,
    pub(crate) not_gone: Vec<String>,
    pub(crate) silent: Vec<String>,
}

/// What L1's endpoints say of a nonce, and not all the same.
#[derive(Debug)]
pub(crate) struct Dispute {
    pub(crate) disagreement: Disagreement,
    /// Since when they say just this.
    pub(crate) since: Instant,
}

impl Dispute {
    /// Whether it still keeps the nonce open at `now`.
    pub(crate) fn stands(&self, now: Instant) -> bool {
        let Disagreement { gone, not_gone, .. } = &self.disagreement;
        let is_contradicted = gone.is_empty() || !not_gone.is_empty();
        is_contradicted || now.saturating_duration_since(self.since) < SILENCE
    }
}

fn list(endpoints: &[String]) -> String {
    if endpoints.is_empty() { "none".to_owned() } else { endpoints.join(", ") }
}

/// What was recorded at a nonce that is spent.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Sought<'a> {
    pub(crate) publisher: Address,
    pub(crate) nonce: u64,
    pub(crate) open: &'a [RecordedAttempt],
    /// Those that may be signed again, and so are known by their hash.
    pub(crate) hashes: &'a [(RecordedAttempt, B256)],
}

/// Who spent a nonce.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Spender {
    /// We, by this attempt.
    Ours(Box<RecordedAttempt>, Receipt),
    /// Others, and every nonce up to this one is spent too.
    Others { up_to: u64 },
}

/// How one endpoint sees the nonce.
#[derive(Debug)]
struct Sight {
    /// Transactions of the publisher that are mined.
    count: u64,
    ours: Option<(RecordedAttempt, Receipt)>,
}

impl Sought<'_> {
    /// We, if any endpoint shows it; others only if all agree that it was none of ours.
    pub(crate) async fn on_all(self, l1: &L1) -> Result<Spender, Disagreement> {
        let answers = l1.ask_each(|one| self.on(one)).await;
        let Err(disagreement) = agree(&answers, |sight| sight.count > self.nonce && sight.ours.is_none()) else {
            let counts = answers.iter().filter_map(|one| one.answer.as_ref()).map(|sight| sight.count);
            let up_to = counts.min().map_or(self.nonce, |count| count.saturating_sub(1));
            return Ok(Spender::Others { up_to });
        };
        let ours = answers.into_iter().find_map(|one| one.answer?.ours);
        if ours.is_some() {
            tracing::warn!(publisher = %self.publisher, nonce = self.nonce, %disagreement, "an L1 endpoint hides a transaction of ours");
        }
        ours.map(|(attempt, receipt)| Spender::Ours(Box::new(attempt), receipt)).ok_or(disagreement)
    }

    async fn on(self, l1: L1) -> Result<Sight, L1Error> {
        let count = l1.transaction_count(self.publisher).await?;
        for (attempt, hash) in self.hashes {
            if let Some(receipt) = l1.receipt(*hash).await? {
                return Ok(Sight { count, ours: Some((*attempt, receipt)) });
            }
        }
        Ok(Sight { count, ours: self.by_nonce(&l1).await? })
    }

    /// The attempt that spent the nonce, where one may not be signed again: found on L1 by the nonce itself.
    pub(crate) async fn by_nonce(self, l1: &L1) -> Result<Option<(RecordedAttempt, Receipt)>, L1Error> {
        let Self { publisher, nonce, open, hashes } = self;
        if hashes.len() == open.len() {
            return Ok(None);
        }
        let spent = match l1.spent_nonce(publisher, nonce).await {
            Ok(spent) => spent,
            // An endpoint that keeps no old state never will: what spent the nonce stays unknown.
            Err(error @ L1Error::Rpc { .. }) => {
                tracing::warn!(%publisher, nonce, %error, "who spent the nonce cannot be read: an archive node could tell");
                None
            }
            Err(error) => return Err(error),
        };
        let Some(spent) = spent else { return Ok(None) };
        let Some(attempt) = origin::of_attempts(open, l1.contracts().multicall, &spent) else { return Ok(None) };
        let receipt = l1.receipt(spent.transaction).await?;
        Ok(receipt.map(|receipt| (*attempt, receipt)))
    }
}

/// Whether all agree that a mined transaction is gone: no receipt, and its nonce unspent.
pub(crate) async fn confirm_gone(l1: &L1, publisher: Address, nonce: u64, transaction: B256) -> Result<(), Disagreement> {
    let is_gone = |one: L1| async move {
        Ok(one.receipt(transaction).await?.is_none() && one.transaction_count(publisher).await? <= nonce)
    };
    agree(&l1.ask_each(is_gone).await, |is_gone| *is_gone)
}

/// Whether all agree that a nonce is unspent.
pub(crate) async fn confirm_unspent(l1: &L1, publisher: Address, nonce: u64) -> Result<(), Disagreement> {
    let is_unspent = |one: L1| async move { Ok(one.transaction_count(publisher).await? <= nonce) };
    agree(&l1.ask_each(is_unspent).await, |is_unspent| *is_unspent)
}

fn agree<T>(answers: &[EndpointAnswer<T>], is_gone: impl Fn(&T) -> bool) -> Result<(), Disagreement> {
    let mut said = Disagreement::default();
    for EndpointAnswer { url_redacted, answer } in answers {
        let endpoints = match answer {
            Some(answer) if is_gone(answer) => &mut said.gone,
            Some(_) => &mut said.not_gone,
            None => &mut said.silent,
        };
        endpoints.push(url_redacted.clone());
    }
    let agreed = said.not_gone.is_empty() && said.gone.len() > answers.len() / 2;
    if agreed || planted(Fault::OneEndpointBelieved) { Ok(()) } else { Err(said) }
}

#[cfg(test)]
mod tests;
