//! Prices an attempt, records it in the signing log, and only then signs and sends it (safety rule R20).

use alloy::eips::eip4844::DATA_GAS_PER_BLOB;
use alloy::primitives::U256;
use ollin_consensus::{AttemptContent, AttemptGrant, AttemptRequest, RecordedAttempt, failpoint};
use ollin_keystore::{SignError, SignedTransaction, TransactionParts};
use ollin_l1::{L1Head, SendError};
use ollin_protocol::payload::encode_bundle_calldata;

use super::{PublishStepError, Publisher};
use crate::decide::waits_since;
use crate::fees::{FeeCaps, L1GasPrices, next_fees_for};
use crate::job::PublishJob;
use crate::report::PublishMissCause;
use crate::sidecar;
use crate::signed_bundle::SignedBundle;

/// Maximum number of times that a slot's bundle is sent again after it was mined without the rollup accepting its checkpoint.
const MAX_REVERTED: u32 = 2;
/// The maximum gas limit of an L1 transaction (EIP-7825).
const MAX_GAS: u64 = 16_777_216;
/// The extra gas per blob for the rollup's check of the blob hashes, which the simulation skips. It is generous because unused
/// gas costs nothing.
const GAS_PER_BLOB: u64 = 60_000;
/// The gas limit of a cancellation, which is an empty transaction that only uses up a nonce.
const CANCELLATION_GAS: u64 = 21_000;

impl Publisher {
    /// Simulates the bundle, prices the next attempt, records it in the signing log, and sends it.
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
        let gas_limit = self.gas_limit(job, head).await?;
        let market = self.l1.market_fees().await?;
        let market = L1GasPrices {
            base_fee_wei: market.base_fee_wei,
            blob_base_fee_wei: market.blob_base_fee_wei,
            priority_fee_wei: market.priority_fee_wei,
        };
        let earlier: Vec<_> = open.iter().map(|attempt| attempt.request.fees).collect();
        let balance = self.l1.balance(job.publisher).await?;
        let priced = async |content, gas_limit, caps: &FeeCaps| {
            let request = |fees| AttemptRequest { slot: job.slot, publisher: job.publisher, nonce, content, gas_limit, fees };
            let blobs = match content {
                AttemptContent::Bundle { .. } => job.blobs.blobs().len(),
                AttemptContent::Cancellation => 1,
            };
            let wanted = request(next_fees_for(gas_limit, &market, &earlier, caps)?);
            let Err(poor) = require_funds(&wanted, blobs, balance) else { return Ok(wanted) };
            // The account cannot pay the full offer. If the attester has another account, fail so that it is tried. Otherwise
            // cut the margin for rising prices down to what the balance covers.
            if self.keystore.publishers_of(&job.material.duty.attester).len() > 1 {
                return Err(poor.into());
            }
            let affordable = caps.affordable_with(balance, &market, gas_limit, DATA_GAS_PER_BLOB, blobs);
            let least = next_fees_for(gas_limit, &market, &earlier, &affordable).map(request).map_err(|_| poor)?;
            require_funds(&least, blobs, balance)?;
            Ok::<_, PublishStepError>(least)
        };
        let bundle = priced(AttemptContent::Bundle { duty: job.material.duty }, gas_limit, &self.config.caps).await;
        // Cancelling to save fees needs time for two L1 blocks: one for the cancellation, and one for the bundle.
        let after_next = head.timestamp.saturating_add(self.schedule.ethereum_slot_duration.saturating_mul(2));
        let is_dear = match &bundle {
            Ok(bundle) => market.is_far_below(&bundle.fees) && after_next < self.schedule.slot_end(job.slot),
            Err(error) => error.is_too_expensive(),
        };
        let request = if is_dear && !open.is_empty() && open.iter().all(|attempt| attempt.request.slot < job.slot) {
            // Attempts of earlier slots have doubled this nonce's fees until outbidding them with a bundle is unaffordable or
            // wasteful. Use up the nonce with a cancellation, so that the bundle pays market fees at the next nonce.
            match priced(AttemptContent::Cancellation, CANCELLATION_GAS, &self.config.caps.for_cancellation()).await {
                Ok(cancellation) => {
                    tracing::warn!(%cancellation.publisher, nonce, "missed slots have made this nonce too expensive for a bundle: it is cancelled");
                    cancellation
                }
                Err(_) => bundle?,
            }
        } else {
            bundle?
        };
        let grant = self.log.record_attempt(request, self.deadline()).await?;
        // Forget the gas estimate, so that the next attempt is simulated again. L1's state may have changed by then.
        job.gas_limit = None;
        let recorded = grant.attempt();
        tracing::info!(slot = %job.slot, nonce, attempt = recorded.number, fees = %recorded.request.fees, "attempt recorded");
        metrics::counter!("ollin_attempts_total").increment(1);
        failpoint::reach("attempt-recorded", job.slot).await;
        self.send(job, head, grant).await
    }

    async fn send(&mut self, job: &mut PublishJob, head: &L1Head, grant: AttemptGrant) -> Result<(), PublishStepError> {
        let (nonce, number) = (grant.attempt().request.nonce, grant.attempt().number);
        let blobs = match grant.attempt().request.content {
            AttemptContent::Bundle { .. } => Some(job.blobs.clone()),
            AttemptContent::Cancellation if grant.attempt().holds_blobs => Some(sidecar::of_zeros(self.proofs().await)),
            AttemptContent::Cancellation => None,
        };
        // The process may have been paused since the attempt was recorded. Never start sending a transaction for a slot that
        // has ended.
        if ollin_clock::now().as_secs() >= self.schedule.slot_end(job.slot) {
            return Err(PublishStepError::SlotOver);
        }
        let transaction = self.sign(Some(&job.material), grant)?;
        let since = waits_since(head.timestamp, ollin_clock::now().as_secs(), self.schedule.ethereum_slot_duration);
        match self.l1.send_raw(&transaction.raw(blobs).map_err(SignError::from)?).await {
            Ok(_) | Err(SendError::AlreadyKnown) => job.sent(nonce, number, since),
            // L1's mempool may hold a newer attempt, or the nonce may be spent although one endpoint reported it as free. The
            // next poll finds out which.
            Err(error @ (SendError::Underpriced(_) | SendError::NonceTooLow(_))) => {
                job.sent(nonce, number, since);
                job.note_problem(PublishMissCause::NotMined, error.to_string());
            }
            Err(error) => return Err(error.into()),
        }
        tracing::info!(slot = %job.slot, nonce, attempt = number, transaction = %transaction.hash, "attempt sent");
        failpoint::reach("attempt-sent", job.slot).await;
        Ok(())
    }

    /// Signs a recorded attempt, and caches its transaction hash. `material` is required for a bundle, but not for a
    /// cancellation.
    pub(super) fn sign(
        &mut self,
        material: Option<&SignedBundle>,
        grant: AttemptGrant,
    ) -> Result<SignedTransaction, PublishStepError> {
        let attempt = *grant.attempt();
        let signed = match (attempt.request.content, material) {
            (AttemptContent::Bundle { .. }, Some(material)) => self.keystore.sign_attempt(grant, self.parts(material))?,
            _ => self.keystore.sign_cancellation(grant)?,
        };
        self.hashes.insert(attempt, signed.hash);
        Ok(signed)
    }

    fn parts(&self, material: &SignedBundle) -> TransactionParts {
        let contracts = self.l1.contracts();
        TransactionParts {
            chain_id: self.l1.constants().chain_id,
            multicall: contracts.multicall,
            rollup: contracts.rollup,
            attestations_and_signers_signature: material.signature,
        }
    }

    async fn gas_limit(&self, job: &mut PublishJob, head: &L1Head) -> Result<u64, PublishStepError> {
        if let Some((_, known)) = job.gas_limit.filter(|(on, _)| *on == head.hash) {
            return Ok(known);
        }
        let material = &job.material;
        let calldata = encode_bundle_calldata(self.l1.contracts().rollup, &material.bundle, &material.signature);
        let next_block = head.timestamp.saturating_add(self.schedule.ethereum_slot_duration);
        let timestamp = next_block.max(self.schedule.slot_start(job.slot));
        let simulated = self.l1.simulate_bundle(job.publisher, &calldata, timestamp).await?;
        let blobs = u64::try_from(job.blobs.blobs().len()).unwrap_or(u64::MAX);
        let with_blobs = (simulated.gas.saturating_mul(64) / 63).saturating_add(GAS_PER_BLOB.saturating_mul(blobs));
        let limit = (with_blobs.saturating_mul(6) / 5).min(MAX_GAS);
        job.gas_limit = Some((head.hash, limit));
        Ok(limit)
    }

    /// Sends an attempt that the log already holds. The transaction is byte for byte the same as any earlier send of that
    /// attempt.
    pub(super) async fn resume(
        &mut self,
        job: &mut PublishJob,
        head: &L1Head,
        newest: &RecordedAttempt,
    ) -> Result<(), PublishStepError> {
        let RecordedAttempt { request, number, .. } = newest;
        let grant = self.log.reissue_attempt(request.publisher, request.nonce, *number).await?;
        tracing::info!(slot = %job.slot, nonce = request.nonce, attempt = number, "resuming a recorded attempt");
        self.send(job, head, grant).await
    }
}

/// Checks that `balance` covers the attempt's maximum cost. An attempt that no mempool would accept must not be recorded, because
/// the next attempt would then have to double its fees.
fn require_funds(request: &AttemptRequest, blobs: usize, balance: U256) -> Result<(), SendError> {
    let of_gas = U256::from(request.gas_limit) * U256::from(request.fees.max_fee_per_gas);
    let of_blob = U256::from(DATA_GAS_PER_BLOB) * U256::from(request.fees.max_fee_per_blob_gas);
    let needed = of_gas + of_blob * U256::from(blobs);
    if balance >= needed {
        return Ok(());
    }
    let said = format!("{} has {balance} wei, the next attempt may cost {needed}: refill it", request.publisher);
    Err(SendError::InsufficientFunds(said))
}
