//! Prices an attempt, records it in the signing log, and only then signs and sends it (safety rule R20).

use alloy::eips::eip4844::DATA_GAS_PER_BLOB;
use alloy::primitives::U256;
use ollin_consensus::{AttemptContent, AttemptGrant, AttemptRequest, RecordedAttempt, failpoint};
use ollin_keystore::{CallParts, SignError, SignedTransaction, TransactionParts};
use ollin_l1::{L1Head, SendError};
use ollin_protocol::signature::Signature;

use super::landing::AttemptAge;
use super::{PublishStepError, Publisher};
use crate::decide::waits_since;
use crate::fees::{FeeCaps, L1GasPrices, next_fees_for};
use crate::job::PublishJob;
use crate::report::PublishMissCause;
use crate::send_record::SentAttempt;
use crate::sidecar;

/// Maximum number of times that a slot's bundle is sent again after it was mined without the rollup accepting its checkpoint.
const MAX_REVERTED: u32 = 2;
/// The gas limit of a cancellation, which is an empty transaction that only uses up a nonce.
const CANCELLATION_GAS: u64 = 21_000;
/// The gas limit that is assumed for the next checkpoint. A checkpoint uses about half a million gas.
const NEXT_CHECKPOINT_GAS: u64 = 1_500_000;
/// The number of blobs that is assumed for the next checkpoint, which is the most that a transaction can carry.
const NEXT_CHECKPOINT_BLOBS: usize = 6;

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
        let market = self.l1.market_fees().await?;
        let market = L1GasPrices {
            base_fee_wei: market.base_fee_wei,
            blob_base_fee_wei: market.blob_base_fee_wei,
            priority_fee_wei: market.priority_fee_wei.max(self.config.caps.min_priority_fee_wei),
        };
        let earlier: Vec<_> = open.iter().map(|attempt| attempt.request.fees).collect();
        let balance = self.l1.balance(job.publisher).await?;
        let caps = if job.bundle.is_some() { self.config.caps } else { self.config.caps.for_votes() };
        let priced = async |content, gas_limit, caps: &FeeCaps| {
            let request = |fees| AttemptRequest { slot: job.slot, publisher: job.publisher, nonce, content, gas_limit, fees };
            let blobs = match content {
                AttemptContent::Bundle { .. } | AttemptContent::Calls(_) => job.blobs.blobs().len(),
                AttemptContent::Cancellation => 1,
            };
            let wanted = request(next_fees_for(gas_limit, &market, &earlier, caps)?);
            if job.bundle.is_none() {
                require_funds_for_next_checkpoint(&wanted, balance)?;
            }
            let Err(poor) = require_funds(&wanted, blobs, balance) else { return Ok(wanted) };
            // The account cannot pay the full offer. If the attester has another account, fail so that it is tried. Otherwise
            // cut the margin for rising prices down to what the balance covers.
            if self.keystore.publishers_of(&job.attester).len() > 1 {
                return Err(poor.into());
            }
            let affordable = caps.affordable_with(balance, &market, gas_limit, DATA_GAS_PER_BLOB, blobs);
            let least = next_fees_for(gas_limit, &market, &earlier, &affordable).map(request).map_err(|_| poor)?;
            require_funds(&least, blobs, balance)?;
            Ok::<_, PublishStepError>(least)
        };
        let bundle = priced(content, gas_limit, &caps).await.map(|request| add_votes(request, job, &caps, balance));
        // Cancelling to save fees needs time for two L1 blocks: one for the cancellation, and one for the bundle.
        let after_next = head.timestamp.saturating_add(self.schedule.ethereum_slot_duration.saturating_mul(2));
        let is_dear = match &bundle {
            Ok(bundle) => market.is_far_below(&bundle.fees) && after_next < self.schedule.slot_end(job.slot),
            Err(error) => error.is_too_expensive(),
        };
        let is_replaceable = |attempt: &RecordedAttempt| {
            attempt.request.slot < job.slot || attempt.request.bundle_duty().is_none() && !job.owns(attempt)
        };
        let request = if is_dear && !open.is_empty() && open.iter().all(is_replaceable) {
            // Attempts of earlier slots have doubled this nonce's fees until outbidding them with a bundle is unaffordable or
            // wasteful. Use up the nonce with a cancellation, so that the bundle pays market fees at the next nonce.
            match priced(AttemptContent::Cancellation, CANCELLATION_GAS, &caps.for_cancellation()).await {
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
        self.send(job, head, grant, AttemptAge::New).await
    }

    async fn send(
        &mut self,
        job: &mut PublishJob,
        head: &L1Head,
        grant: AttemptGrant,
        age: AttemptAge,
    ) -> Result<(), PublishStepError> {
        let (nonce, number) = (grant.attempt().request.nonce, grant.attempt().number);
        let blobs = match grant.attempt().request.content {
            AttemptContent::Bundle { .. } | AttemptContent::Calls(_) => Some(job.blobs.clone()),
            AttemptContent::Cancellation if grant.attempt().holds_blobs => Some(sidecar::of_zeros(self.proofs().await)),
            AttemptContent::Cancellation => None,
        };
        let parts = self.call_parts(&grant.attempt().request, job.bundle.as_ref()).await?;
        // The process may have been paused since the attempt was recorded. Never start sending a transaction for a slot that
        // has ended.
        if ollin_clock::now().as_secs() >= self.schedule.slot_end(job.slot) {
            return Err(PublishStepError::SlotOver);
        }
        let transaction = self.sign(&parts, grant).await?;
        let since = waits_since(head.timestamp, ollin_clock::now().as_secs(), self.schedule.ethereum_slot_duration);
        let answer = self.l1.send_raw(&transaction.raw(blobs).map_err(SignError::from)?).await;
        self.note_answer(job, SentAttempt { nonce, number, hash: transaction.hash }, age, answer.as_ref().err());
        match answer {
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

    /// Signs a recorded attempt, and caches its transaction hash.
    pub(super) async fn sign(&mut self, parts: &CallParts, grant: AttemptGrant) -> Result<SignedTransaction, PublishStepError> {
        let (attempt, deadline) = (*grant.attempt(), self.deadline());
        let signed = match (attempt.request.content, parts.bundle_signature) {
            (AttemptContent::Bundle { .. }, Some(signature)) => {
                self.keystore.sign_attempt(grant, self.parts(signature), deadline).await?
            }
            (AttemptContent::Calls(_), _) => self.keystore.sign_calls(grant, parts, deadline).await?,
            (AttemptContent::Bundle { .. } | AttemptContent::Cancellation, _) => {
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

/// Adds the job's votes to the request for a bundle, if the balance and the cap on a transaction's fee cover the additional gas.
/// The fees stay those of the bundle alone, so that votes never lower what the checkpoint offers.
fn add_votes(bundle: AttemptRequest, job: &PublishJob, caps: &FeeCaps, balance: U256) -> AttemptRequest {
    let Some((calls, gas_limit)) = job.with_votes else { return bundle };
    let with_votes = AttemptRequest { content: AttemptContent::Calls(calls), gas_limit, ..bundle };
    let is_under_cap = u128::from(gas_limit).saturating_mul(bundle.fees.max_fee_per_gas) <= caps.transaction_wei;
    if is_under_cap && require_funds(&with_votes, job.blobs.blobs().len(), balance).is_ok() {
        return with_votes;
    }
    tracing::warn!(slot = %job.slot, "the votes are left out, because the publisher's balance or fee cap covers only the checkpoint");
    bundle
}

/// Checks that `balance` covers an attempt without a checkpoint, and then the next checkpoint at twice the attempt's fees. The
/// checkpoint must offer that much if it has to replace the attempt.
fn require_funds_for_next_checkpoint(request: &AttemptRequest, balance: U256) -> Result<(), SendError> {
    let both = AttemptRequest { gas_limit: request.gas_limit.saturating_add(2 * NEXT_CHECKPOINT_GAS), ..*request };
    require_funds(&both, 1 + 2 * NEXT_CHECKPOINT_BLOBS, balance)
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

#[cfg(test)]
mod tests {
    use alloy::primitives::Address;
    use ollin_consensus::Fees;
    use ollin_protocol::units::Slot;

    use super::*;

    #[test]
    fn sending_votes_requires_enough_balance_left_for_a_replacement_checkpoint() {
        let request = |gas_limit, wei| AttemptRequest {
            slot: Slot::new(9),
            publisher: Address::ZERO,
            nonce: 0,
            content: AttemptContent::Cancellation,
            gas_limit,
            fees: Fees { max_priority_fee_per_gas: wei, max_fee_per_gas: wei, max_fee_per_blob_gas: wei },
        };
        let (votes, checkpoint) = (request(200_000, 10), request(NEXT_CHECKPOINT_GAS, 20));
        let of_votes = U256::from(10 * (200_000 + DATA_GAS_PER_BLOB));
        for balance in (1..100_u64).map(|millions| U256::from(millions * 1_000_000)) {
            let leaves_enough = require_funds(&checkpoint, NEXT_CHECKPOINT_BLOBS, balance.saturating_sub(of_votes)).is_ok();
            assert_eq!(require_funds_for_next_checkpoint(&votes, balance).is_ok(), leaves_enough, "{balance}");
        }
    }
}
