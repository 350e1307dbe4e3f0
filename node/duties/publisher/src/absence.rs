//! Confirms with all L1 endpoints that a transaction is absent from L1 (rule R21).
//!
//! One endpoint that shows a transaction proves that it is present. Absence counts only if more than half of the configured
//! endpoints respond and all of those agree. A single endpoint that lies, lags or serves another chain therefore cannot change
//! the log. An endpoint that stays down for long is eventually ignored, so that it cannot block duties forever.

use std::time::{Duration, Instant};

use alloy::primitives::{Address, B256};
use ollin_consensus::RecordedAttempt;
use ollin_l1::{EndpointResponse, L1, L1Error, L1Receipt};
use ollin_planted::{Fault, planted};

use crate::origin;

/// The time after which unresponsive L1 endpoints no longer prevent the conclusion that a transaction is absent from L1. All
/// endpoints that do respond must still agree.
const UNRESPONSIVE_TIMEOUT: Duration = Duration::from_secs(600);

/// An error reporting that the L1 endpoints do not agree that a transaction is absent. It groups the endpoints by their response.
#[derive(Clone, Debug, Default, PartialEq, Eq, thiserror::Error)]
#[error("L1 endpoints do not agree that it is gone (gone: {}; not gone: {}; silent: {})", list(.gone), list(.not_gone), list(.silent))]
pub(crate) struct Disagreement {
    pub(crate) gone: Vec<String>,
    pub(crate) not_gone: Vec<String>,
    pub(crate) silent: Vec<String>,
}

/// An ongoing disagreement between the L1 endpoints about one nonce.
#[derive(Debug)]
pub(crate) struct Dispute {
    pub(crate) disagreement: Disagreement,
    /// The time since which the endpoints' responses have been unchanged.
    pub(crate) since: Instant,
}

impl Dispute {
    /// Checks whether the disagreement still prevents settling the nonce at `now`. It expires only if its sole cause is endpoints
    /// that have been unresponsive for `UNRESPONSIVE_TIMEOUT`.
    pub(crate) fn is_blocking(&self, now: Instant) -> bool {
        let Disagreement { gone, not_gone, .. } = &self.disagreement;
        let is_contradicted = gone.is_empty() || !not_gone.is_empty();
        is_contradicted || now.saturating_duration_since(self.since) < UNRESPONSIVE_TIMEOUT
    }
}

fn list(endpoints: &[String]) -> String {
    if endpoints.is_empty() { "none".to_owned() } else { endpoints.join(", ") }
}

/// A query to L1 for the transaction that spent one of a publisher account's nonces. It holds our recorded attempts at that
/// nonce, which are the candidates.
#[derive(Clone, Copy, Debug)]
pub(crate) struct SpenderQuery<'a> {
    pub(crate) publisher: Address,
    pub(crate) nonce: u64,
    pub(crate) open: &'a [RecordedAttempt],
    /// The attempts whose transaction hash is known, each with that hash. A hash is obtained by signing the attempt again, which
    /// is not allowed once, for example, its slot is closed.
    pub(crate) hashes: &'a [(RecordedAttempt, B256)],
    /// True if an earlier leader may have sent the same attempts under other hashes, because a hardware module signs them.
    pub(crate) signatures_vary: bool,
}

/// The sender of the transaction that spent a nonce.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Spender {
    /// One of our recorded attempts spent the nonce.
    Ours(Box<RecordedAttempt>, L1Receipt),
    /// Another transaction spent the nonce. All nonces up to and including `up_to` are spent.
    Others { up_to: u64 },
}

/// One L1 endpoint's view of a nonce.
#[derive(Debug)]
struct EndpointNonceView {
    /// The publisher account's transaction count on L1, which is its next unspent nonce.
    count: u64,
    ours: Option<(RecordedAttempt, L1Receipt)>,
}

impl SpenderQuery<'_> {
    /// Queries all endpoints for the transaction that spent the nonce. It counts as ours if any endpoint shows one of our
    /// attempts, and as someone else's only if all endpoints agree.
    pub(crate) async fn query_all(self, l1: &L1) -> Result<Spender, Disagreement> {
        let answers = l1.query_each_endpoint(|one| self.query_one(one)).await;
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

    async fn query_one(self, l1: L1) -> Result<EndpointNonceView, L1Error> {
        let count = l1.transaction_count(self.publisher).await?;
        for (attempt, hash) in self.hashes {
            if let Some(receipt) = l1.receipt(*hash).await? {
                return Ok(EndpointNonceView { count, ours: Some((*attempt, receipt)) });
            }
        }
        Ok(EndpointNonceView { count, ours: self.by_nonce(&l1).await? })
    }

    /// Checks whether the endpoints agree that the transaction which spent the nonce is none of our attempts. Each must show it.
    pub(crate) async fn shows_stranger(self, l1: &L1) -> bool {
        let is_stranger = |one: L1| async move {
            let spent = one.spent_nonce(self.publisher, self.nonce).await?;
            Ok(spent.is_some_and(|spent| origin::match_attempt(self.open, one.contracts().multicall, &spent).is_none()))
        };
        agree(&l1.query_each_endpoint(is_stranger).await, |is_stranger| *is_stranger).is_ok()
    }

    /// Finds the attempt that spent the nonce by searching L1 for the transaction with that nonce, rather than for known hashes.
    /// This is needed only if an attempt's hash is unknown, because the attempt may no longer be signed again, or if
    /// signatures vary.
    pub(crate) async fn by_nonce(self, l1: &L1) -> Result<Option<(RecordedAttempt, L1Receipt)>, L1Error> {
        let Self { publisher, nonce, open, hashes, signatures_vary } = self;
        if hashes.len() == open.len() && !signatures_vary {
            return Ok(None);
        }
        let spent = match l1.spent_nonce(publisher, nonce).await {
            Ok(spent) => spent,
            // A retry would not help, because an endpoint without historical state can never answer. Treat the spending
            // transaction as unknown.
            Err(error @ L1Error::Rpc { .. }) => {
                tracing::warn!(%publisher, nonce, %error, "the transaction that spent the nonce cannot be read: an archive node is needed for that");
                None
            }
            Err(error) => return Err(error),
        };
        let Some(spent) = spent else { return Ok(None) };
        let Some(attempt) = origin::match_attempt(open, l1.contracts().multicall, &spent) else { return Ok(None) };
        let receipt = l1.receipt(spent.transaction).await?;
        Ok(receipt.map(|receipt| (*attempt, receipt)))
    }
}

/// Confirms that all endpoints agree that a mined transaction is gone, meaning that it has no receipt and its nonce is unspent.
pub(crate) async fn confirm_gone(l1: &L1, publisher: Address, nonce: u64, transaction: B256) -> Result<(), Disagreement> {
    let is_gone = |one: L1| async move {
        Ok(one.receipt(transaction).await?.is_none() && one.transaction_count(publisher).await? <= nonce)
    };
    agree(&l1.query_each_endpoint(is_gone).await, |is_gone| *is_gone)
}

/// Confirms that all endpoints agree that a nonce is unspent.
pub(crate) async fn confirm_unspent(l1: &L1, publisher: Address, nonce: u64) -> Result<(), Disagreement> {
    let is_unspent = |one: L1| async move { Ok(one.transaction_count(publisher).await? <= nonce) };
    agree(&l1.query_each_endpoint(is_unspent).await, |is_unspent| *is_unspent)
}

fn agree<T>(answers: &[EndpointResponse<T>], is_gone: impl Fn(&T) -> bool) -> Result<(), Disagreement> {
    let mut said = Disagreement::default();
    for EndpointResponse { url_redacted, answer } in answers {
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
