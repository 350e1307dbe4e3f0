//! Tracks the outcome of recorded attempts on L1: which attempt was mined, and whether it is final.

use std::time::{Duration, Instant};

use alloy::primitives::{Address, B256};
use ollin_consensus::{AttemptRefusal, LogError, MinedNonce, NonceOutcome, PublisherState, RecordedAttempt};
use ollin_l1::L1Receipt;

use super::{PublishStepError, Publisher};
use crate::absence::{Disagreement, Dispute, Spender, SpenderQuery, confirm_gone, confirm_unspent};
use crate::finality::{NonceObservation, NonceStatus, follow, needs_receipt};

/// The number of polls that may find a nonce spent, but no receipt for any of our attempts, before all L1 endpoints are asked who
/// spent it. Several polls are allowed because an endpoint's receipts may lag behind its transaction count.
const MAX_INCONCLUSIVE_POLLS: u32 = 30;
/// The number of those polls that also search the blocks for the transaction. If it is not ours, no receipt is worth waiting for.
const SEARCHING_POLLS: u32 = 6;
/// The delay before a publishing step that made no progress is tried again. It limits the log entries and L1 requests that
/// retries cause.
pub(super) const POLL_BACKOFF: Duration = Duration::from_millis(500);

/// The number of L1 polls that could not determine what happened to a nonce, and the time of the last poll.
#[derive(Clone, Copy, Debug)]
pub(super) struct InconclusivePolls {
    count: u32,
    last: Instant,
}

impl Publisher {
    /// Finds out which attempt was mined at the lowest nonce that has no recorded outcome, and records the outcome. Returns
    /// `None` if there is no such nonce, or if a transaction that is not ours spent it.
    pub(super) async fn resolve(
        &mut self,
        publisher: Address,
        state: &PublisherState,
    ) -> Result<Option<(RecordedAttempt, L1Receipt)>, PublishStepError> {
        let Some((nonce, open)) = state.lowest_open() else {
            return Ok(None);
        };
        // Rate-limit the polls. Even a failed poll signs every attempt again, which writes to the log and so wakes the publisher
        // for another poll.
        if self.polled_recently(publisher) {
            return Err(PublishStepError::Unresolved { nonce });
        }
        self.note_poll(publisher, 0);
        let mut hashes = Vec::new();
        for attempt in open.iter().rev() {
            let hash = match self.hash_of(attempt).await {
                Ok(Some(hash)) => hash,
                Ok(None) => continue,
                Err(error) if error.is_permanent() => {
                    tracing::debug!(%publisher, nonce, attempt = attempt.number, %error, "a spent attempt is not signed again");
                    continue;
                }
                Err(error) => return Err(error),
            };
            if let Some(receipt) = self.l1.receipt(hash).await? {
                return self.mined(attempt, receipt).await.map(Some);
            }
            hashes.push((*attempt, hash));
        }
        let signatures_vary = self.keystore.is_module_publisher(&publisher);
        let sought = SpenderQuery { publisher, nonce, open, hashes: &hashes, signatures_vary };
        if let Some((attempt, receipt)) = sought.by_nonce(&self.l1).await? {
            return self.mined(&attempt, receipt).await.map(Some);
        }
        let polls = self.note_poll(publisher, 1);
        if polls >= MAX_INCONCLUSIVE_POLLS {
            self.unresolved.insert(publisher, InconclusivePolls { count: 0, last: Instant::now() });
        } else if polls > SEARCHING_POLLS || !sought.shows_stranger(&self.l1).await {
            return Err(PublishStepError::Unresolved { nonce });
        }
        let up_to = match sought.query_all(&self.l1).await {
            Ok(Spender::Ours(attempt, receipt)) => return self.mined(&attempt, receipt).await.map(Some),
            Err(disagreement) if self.is_disputed(publisher, nonce, &disagreement) => {
                return Err(PublishStepError::Unresolved { nonce });
            }
            Err(_) => nonce,
            // Stop before the next nonce that has recorded attempts, because that nonce is resolved separately.
            Ok(Spender::Others { up_to }) => {
                let later = state.open.iter().map(|attempt| attempt.request.nonce).find(|later| *later > nonce);
                later.map_or(up_to, |later| up_to.min(later.saturating_sub(1)))
            }
        };
        tracing::error!(%publisher, nonce, up_to, "transactions that are not known as ours spent the nonce: is the publisher's key used elsewhere?");
        self.conclude(publisher, nonce, NonceOutcome::ForeignSpend { publisher, nonce: up_to }).await?;
        self.unresolved.remove(&publisher);
        Ok(None)
    }

    /// Records that L1 was just polled about an unresolved nonce of `publisher`. Adds `times` to the number of polls that gave no
    /// answer, and returns the new number.
    fn note_poll(&mut self, publisher: Address, times: u32) -> u32 {
        let last = Instant::now();
        let looks = self.unresolved.entry(publisher).or_insert(InconclusivePolls { count: 0, last });
        *looks = InconclusivePolls { count: looks.count.saturating_add(times), last };
        looks.count
    }

    /// Marks a nonce as unspent again, because the log considers it spent but L1 does not. This happens if L1 loses a transaction
    /// that was reported as final or that someone else sent. Returns true if new attempts can now use the nonce.
    pub(super) async fn close_gap(
        &mut self,
        publisher: Address,
        nonce: u64,
        state: &PublisherState,
    ) -> Result<bool, PublishStepError> {
        // A mined nonce that is not final yet needs nothing here, because `settle` detects its reorg.
        if state.mined.iter().any(|mined| mined.nonce == nonce) || self.polled_recently(publisher) {
            return Ok(false);
        }
        // Start the backoff now. Even a refused command is written to the log, which wakes the publisher again.
        self.note_poll(publisher, 0);
        if let Err(disagreement) = confirm_unspent(&self.l1, publisher, nonce).await
            && self.is_disputed(publisher, nonce, &disagreement)
        {
            return Ok(false);
        }
        match self.conclude(publisher, nonce, NonceOutcome::Reorged { publisher, nonce }).await {
            Ok(()) => {
                tracing::error!(%publisher, nonce, "a nonce that L1 had reported as finally spent is unspent: it is open again");
                Ok(true)
            }
            // The log no longer has a record of this nonce, so only the operator can fill the gap.
            Err(LogError::Refused(_)) => Ok(false),
            Err(error) => Err(error.into()),
        }
    }

    fn polled_recently(&self, publisher: Address) -> bool {
        self.unresolved.get(&publisher).is_some_and(|looks| looks.last.elapsed() < POLL_BACKOFF)
    }

    /// Records a nonce's outcome in the log. Then forgets the cached transaction hashes and any disagreement between L1 endpoints
    /// that the outcome makes obsolete.
    async fn conclude(&mut self, publisher: Address, nonce: u64, outcome: NonceOutcome) -> Result<(), LogError<AttemptRefusal>> {
        self.log.record_outcome(outcome, self.deadline()).await?;
        self.disputes.remove(&(publisher, nonce));
        self.hashes.retain(|attempt, _| attempt.request.publisher != publisher || attempt.request.nonce > nonce);
        Ok(())
    }

    /// Checks whether a disagreement between endpoints still prevents recording the nonce's outcome. Each new disagreement is
    /// logged once, with every endpoint's response.
    fn is_disputed(&mut self, publisher: Address, nonce: u64, disagreement: &Disagreement) -> bool {
        let now = Instant::now();
        if let Some(known) = self.disputes.get(&(publisher, nonce))
            && known.disagreement == *disagreement
        {
            return known.is_blocking(now);
        }
        tracing::warn!(%publisher, nonce, %disagreement, "the L1 endpoints disagree, so the nonce's outcome is not recorded: repair or remove the L1 endpoint that differs");
        let dispute = Dispute { disagreement: disagreement.clone(), since: now };
        let stands = dispute.is_blocking(now);
        self.disputes.insert((publisher, nonce), dispute);
        stands
    }

    /// Returns the hash of a recorded attempt's transaction. If the hash is not cached from this term, the attempt is signed
    /// again, which gives the same bytes. A hardware module would give other bytes, so then the result is `None`.
    async fn hash_of(&mut self, attempt: &RecordedAttempt) -> Result<Option<B256>, PublishStepError> {
        let known = self.hashes.get(attempt).copied();
        if known.is_some() || self.keystore.is_module_publisher(&attempt.request.publisher) {
            return Ok(known);
        }
        let bundle = match attempt.request.bundle_duty() {
            Some(duty) => Some(self.sign_bundle(duty).await?),
            None => None,
        };
        let parts = self.call_parts(&attempt.request, bundle.as_ref()).await?;
        let grant = self.log.reissue_attempt(attempt.request.publisher, attempt.request.nonce, attempt.number).await?;
        Ok(Some(self.sign(&parts, grant).await?.hash))
    }

    /// Records in the signing log that an attempt was mined, and returns the attempt with its receipt.
    async fn mined(
        &mut self,
        attempt: &RecordedAttempt,
        receipt: L1Receipt,
    ) -> Result<(RecordedAttempt, L1Receipt), PublishStepError> {
        let (publisher, nonce) = (attempt.request.publisher, attempt.request.nonce);
        let (tx_hash, l1_block, l1_block_hash) = (receipt.transaction, receipt.block, receipt.block_hash);
        let mined = NonceOutcome::Mined { publisher, nonce, tx_hash, l1_block, l1_block_hash };
        self.conclude(publisher, nonce, mined).await?;
        self.unresolved.remove(&publisher);
        if receipt.checkpoint_proposed {
            let (slot, attempt) = (attempt.request.slot, attempt.number);
            tracing::info!(%slot, attempt, %l1_block, "checkpoint landed");
            metrics::counter!("ollin_checkpoints_landed_total").increment(1);
        }
        Ok((*attempt, receipt))
    }

    /// Tracks every publisher account's mined transactions until they are final. Also finds out whether pending attempts were
    /// mined, except for the account that is publishing the current slot.
    pub(super) async fn settle_all(&mut self) {
        let busy = self.job.as_ref().or(self.votes.job.as_ref()).map(|job| job.publisher);
        for publisher in self.keystore.publishers() {
            if let Err(error) = self.settle(publisher, busy == Some(publisher)).await {
                tracing::debug!(%publisher, %error, "cannot read the outcomes of attempts from L1");
            }
        }
    }

    async fn settle(&mut self, publisher: Address, busy: bool) -> Result<(), PublishStepError> {
        let state = self.log.publisher_state(publisher);
        if let (Some((open, _)), false) = (state.lowest_open(), busy) {
            let count = self.l1.transaction_count(publisher).await?;
            if count > open {
                self.resolve(publisher, &state).await?;
            }
        }
        if state.mined.is_empty() {
            return Ok(());
        }
        let (finalized, count) = (self.l1.finalized().await?.number, self.l1.transaction_count(publisher).await?);
        for mined in state.mined.iter().filter(|mined| needs_receipt(mined, count, finalized)) {
            let nonce = mined.nonce;
            let block = self.l1.receipt(mined.at.tx_hash).await?.map(|receipt| receipt.block);
            match follow(mined, &NonceObservation { block, count, finalized }) {
                NonceStatus::Spent => {}
                NonceStatus::Final => self.conclude(publisher, nonce, NonceOutcome::Settled { publisher, nonce }).await?,
                NonceStatus::Gone => self.open_again(publisher, mined).await?,
            }
        }
        Ok(())
    }

    /// Marks a mined nonce as unspent again after one L1 endpoint has reported its transaction as gone, provided that the other
    /// endpoints agree. If they all merely lag, the transaction is later found mined again.
    async fn open_again(&mut self, publisher: Address, mined: &MinedNonce) -> Result<(), PublishStepError> {
        let nonce = mined.nonce;
        if let Err(disagreement) = confirm_gone(&self.l1, publisher, nonce, mined.at.tx_hash).await
            && self.is_disputed(publisher, nonce, &disagreement)
        {
            return Ok(());
        }
        tracing::warn!(%publisher, nonce, "a mined attempt is gone from L1: its nonce is open again");
        self.conclude(publisher, nonce, NonceOutcome::Reorged { publisher, nonce }).await?;
        // Allow the attempts' slot to be published again. It may still have time left, even if the archiver never saw the
        // checkpoint.
        self.concluded = self.concluded.filter(|slot| mined.attempts.iter().all(|attempt| attempt.request.slot != *slot));
        Ok(())
    }
}
