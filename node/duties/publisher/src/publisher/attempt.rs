//! Records an attempt in the signing log, and only then signs and sends it (safety rule R20).

use ollin_consensus::{AttemptContent, AttemptGrant, AttemptRequest, RecordedAttempt, failpoint};
use ollin_keystore::{CallParts, SignError, SignedTransaction, TransactionParts};
use ollin_l1::{L1Head, SendError};
use ollin_protocol::signature::Signature;

use super::landing::{AttemptAge, SendVerdict};
use super::pricing::{Pricing, add_votes};
use super::{PublishStepError, Publisher};
use crate::decide::waits_since;
use crate::fees::{FeeCaps, L1GasPrices};
use crate::job::PublishJob;
use crate::report::PublishMissCause;
use crate::send_record::{LandingFailureKind, SentAttempt};
use crate::sidecar;

/// Maximum number of times that a slot's bundle is sent again after it was mined without the rollup accepting its checkpoint.
const MAX_REVERTED: u32 = 2;
/// The gas limit of a cancellation, which is an empty transaction that only uses up a nonce.
const CANCELLATION_GAS: u64 = 21_000;

impl Publisher {
    /// Simulates the job's calls, prices the next attempt, records it in the signing log, and sends it.
    pub(super) async fn record(
        &mut self,
        job: &mut PublishJob,
        head: &L1Head,
        nonce: u64,
        open: &[RecordedAttempt],
    ) -> Result<(), PublishStepError> {
        if job.reverted > MAX_REVERTED {
            return Err(PublishStepError::Reverted { times: job.reverted });
        }
        // An attempt that cannot be signed must not be recorded, because the next one would have to double its fees.
        self.keystore.check_publisher(job.publisher)?;
        let (content, gas_limit) = self.simulate(job, head).await?;
        let pricing = self.pricing(job, nonce, open).await?;
        let caps = if job.bundle.is_some() { self.config.caps } else { self.config.caps.for_votes() };
        let bundle =
            pricing.request(job, content, gas_limit, &caps).map(|request| add_votes(request, job, &caps, pricing.balance));
        // Cancelling to save fees needs time for two L1 blocks: one for the cancellation, and one for the bundle.
        let after_next = head.timestamp.saturating_add(self.schedule.ethereum_slot_duration.saturating_mul(2));
        let is_dear = match &bundle {
            Ok(bundle) => pricing.market.is_far_below(&bundle.fees) && after_next < self.schedule.slot_end(job.slot),
            Err(error) => error.is_too_expensive(),
        };
        let is_replaceable = |attempt: &RecordedAttempt| {
            attempt.request.slot < job.slot || attempt.request.bundle_duty().is_none() && !job.owns(attempt)
        };
        let request = if is_dear && !open.is_empty() && open.iter().all(is_replaceable) {
            // Attempts of earlier slots have doubled this nonce's fees until outbidding them with a bundle is unaffordable or
            // wasteful. Use up the nonce with a cancellation, so that the bundle pays market fees at the next nonce.
            match pricing.request(job, AttemptContent::Cancellation, CANCELLATION_GAS, &caps.for_cancellation()) {
                Ok(cancellation) => {
                    tracing::warn!(%cancellation.publisher, nonce, "missed slots have made this nonce too expensive for a bundle: it is cancelled");
                    cancellation
                }
                Err(_) => bundle?,
            }
        } else {
            bundle?
        };
        self.record_and_send(job, head, request).await
    }

    /// Records and sends a cancellation without a blob, to free the account from a transaction that someone else has sent.
    pub(super) async fn cancel_plain(
        &mut self,
        job: &mut PublishJob,
        head: &L1Head,
        nonce: u64,
        open: &[RecordedAttempt],
    ) -> Result<(), PublishStepError> {
        self.keystore.check_publisher(job.publisher)?;
        // The attempt before may be a cancellation with a blob, which has used up its own doubled caps. No blob fee is paid.
        let caps = FeeCaps { max_blob_fee_wei: u128::MAX, ..self.config.caps.for_cancellation().for_cancellation() };
        let request =
            self.pricing(job, nonce, open).await?.request(job, AttemptContent::PlainCancellation, CANCELLATION_GAS, &caps)?;
        self.record_and_send(job, head, request).await?;
        tracing::warn!(publisher = %job.publisher, nonce, "a transaction without blobs blocks the publisher, so the nonce is cancelled: use that account for nothing else");
        // If one cancellation has not freed the account, the other transaction waits behind a gap. Pools do not pass such a
        // transaction on, so another replica's endpoints may not have it.
        if job.cancelled_nonce.replace(nonce).is_some_and(|earlier| earlier != nonce) {
            self.note_failure(job.slot, LandingFailureKind::Refused);
        }
        Ok(())
    }

    async fn pricing(&self, job: &PublishJob, nonce: u64, open: &[RecordedAttempt]) -> Result<Pricing, PublishStepError> {
        let (market, balance) = tokio::try_join!(self.l1.market_fees(), self.l1.balance(job.publisher))?;
        let market = L1GasPrices {
            base_fee_wei: market.base_fee_wei,
            blob_base_fee_wei: market.blob_base_fee_wei,
            priority_fee_wei: market.priority_fee_wei.max(self.config.caps.min_priority_fee_wei),
        };
        let earlier = open.iter().map(|attempt| attempt.request.fees).collect();
        Ok(Pricing { nonce, market, earlier, balance, has_other_account: self.keystore.publishers_of(&job.attester).len() > 1 })
    }

    async fn record_and_send(
        &mut self,
        job: &mut PublishJob,
        head: &L1Head,
        request: AttemptRequest,
    ) -> Result<(), PublishStepError> {
        let grant = self.log.record_attempt(request, self.deadline()).await?;
        // Forget the gas estimate, so that the next attempt is simulated again. L1's state may have changed by then.
        job.gas_limit = None;
        let recorded = grant.attempt();
        tracing::info!(slot = %job.slot, nonce = request.nonce, attempt = recorded.number, fees = %recorded.request.fees, "attempt recorded");
        metrics::counter!("ollin_attempts_total").increment(1);
        failpoint::reach("attempt-recorded", job.slot).await;
        self.send(job, head, grant, AttemptAge::New).await
    }

    async fn send(
        &mut self,
        job: &mut PublishJob,
        head: &L1Head,
        grant: AttemptGrant,
        age: AttemptAge,
    ) -> Result<(), PublishStepError> {
        let attempt = *grant.attempt();
        let (nonce, number) = (attempt.request.nonce, attempt.number);
        let blobs = match attempt.request.content {
            AttemptContent::Bundle { .. } | AttemptContent::Calls(_) => Some(job.blobs.clone()),
            AttemptContent::Cancellation if attempt.holds_blobs => Some(sidecar::of_zeros(self.proofs().await)),
            AttemptContent::Cancellation | AttemptContent::PlainCancellation => None,
        };
        let parts = self.call_parts(&attempt.request, job.bundle.as_ref()).await?;
        // The process may have been paused since the attempt was recorded. Never start sending a transaction for a slot that
        // has ended.
        if ollin_clock::now().as_secs() >= self.schedule.slot_end(job.slot) {
            return Err(PublishStepError::SlotOver);
        }
        let transaction = self.sign(&parts, grant).await?;
        let since = waits_since(head.timestamp, ollin_clock::now().as_secs(), self.schedule.ethereum_slot_duration);
        let answer = self.l1.send_raw(&transaction.raw(blobs).map_err(SignError::from)?).await;
        let error = answer.as_ref().err();
        let verdict = SendVerdict::of(error, age, attempt.request.content);
        self.note_answer(job, SentAttempt { nonce, number, hash: transaction.hash }, verdict, error);
        job.refused_for_its_kind = matches!(error, Some(SendError::OtherKindPending(_))).then_some(attempt);
        match answer {
            Ok(_) | Err(SendError::AlreadyKnown) => job.sent(nonce, number, since),
            // L1's mempool may hold another transaction of the account, or the nonce may be spent although one endpoint reported
            // it as free. The next poll deals with that.
            Err(error @ (SendError::Underpriced(_) | SendError::OtherKindPending(_) | SendError::NonceTooLow(_))) => {
                job.sent(nonce, number, since);
                job.note_problem(PublishMissCause::NotMined, error.to_string());
            }
            Err(error) => return Err(error.into()),
        }
        tracing::info!(slot = %job.slot, nonce, attempt = number, transaction = %transaction.hash, "attempt sent");
        failpoint::reach("attempt-sent", job.slot).await;
        Ok(())
    }

    /// Signs a recorded attempt, and caches its transaction hash.
    pub(super) async fn sign(&mut self, parts: &CallParts, grant: AttemptGrant) -> Result<SignedTransaction, PublishStepError> {
        let (attempt, deadline) = (*grant.attempt(), self.deadline());
        let signed = match (attempt.request.content, parts.bundle_signature) {
            (AttemptContent::Bundle { .. }, Some(signature)) => {
                self.keystore.sign_attempt(grant, self.parts(signature), deadline).await?
            }
            (AttemptContent::Calls(_), _) => self.keystore.sign_calls(grant, parts, deadline).await?,
            (AttemptContent::Bundle { .. } | AttemptContent::Cancellation | AttemptContent::PlainCancellation, _) => {
                self.keystore.sign_cancellation(grant, deadline).await?
            }
        };
        self.hashes.insert(attempt, signed.hash);
        Ok(signed)
    }

    fn parts(&self, bundle_signature: Signature) -> TransactionParts {
        let contracts = self.l1.contracts();
        TransactionParts {
            chain_id: self.l1.constants().chain_id,
            multicall: contracts.multicall,
            rollup: contracts.rollup,
            attestations_and_signers_signature: bundle_signature,
        }
    }

    /// Sends an attempt that the log already holds. The transaction is the same as in any earlier send of that attempt. Only a
    /// hardware module's signature can differ, and L1 then keeps the transaction that it saw first.
    pub(super) async fn resume(
        &mut self,
        job: &mut PublishJob,
        head: &L1Head,
        newest: &RecordedAttempt,
    ) -> Result<(), PublishStepError> {
        let RecordedAttempt { request, number, .. } = newest;
        let grant = self.log.reissue_attempt(request.publisher, request.nonce, *number).await?;
        tracing::info!(slot = %job.slot, nonce = request.nonce, attempt = number, "resuming a recorded attempt");
        self.send(job, head, grant, AttemptAge::Resumed).await
    }
}
