//! Prices an attempt, records it in the signing log, and only then signs and sends it (safety rule R20).

use alloy::eips::eip4844::DATA_GAS_PER_BLOB;
use alloy::primitives::U256;
use ollin_consensus::{AttemptContent, AttemptGrant, AttemptRequest, RecordedAttempt, failpoint};
use ollin_keystore::{SignError, SignedTransaction, TransactionParts};
use ollin_l1::{L1Head, SendError};
use ollin_protocol::payload::encode_bundle_calldata;

use super::{Publisher, StepError};
use crate::decide::waits_since;
use crate::fees::{FeeCaps, Market, next_fees_for};
use crate::job::Job;
use crate::material::Material;
use crate::report::PublishHindrance;
use crate::sidecar;

/// A slot's bundle that was mined without being taken is sent again at most this often.
const MAX_REVERTED: u32 = 2;
/// Most gas of a transaction (EIP-7825).
const MAX_GAS: u64 = 16_777_216;
/// Room for the check of the blobs' hashes, which a simulation leaves out. It is generous: gas that is not used costs nothing.
const GAS_PER_BLOB: u64 = 60_000;
/// Gas of a transaction that does nothing.
const CANCELLATION_GAS: u64 = 21_000;

impl Publisher {
    /// Simulates, records the next attempt in the log, sends it.
    pub(super) async fn record(
        &mut self,
        job: &mut Job,
        head: &L1Head,
        nonce: u64,
        open: &[RecordedAttempt],
    ) -> Result<(), StepError> {
        if job.reverted > MAX_REVERTED {
            return Err(StepError::Reverted { times: job.reverted });
        }
        let gas_limit = self.gas_limit(job, head).await?;
        let market = self.l1.market_fees().await?;
        let market = Market {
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
            // What was added in case the price rises gives way to what the account holds, if no other one could pay it.
            if self.keystore.publishers_of(&job.material.duty.attester).len() > 1 {
                return Err(poor.into());
            }
            let affordable = caps.within(balance, &market, gas_limit, DATA_GAS_PER_BLOB, blobs);
            let least = next_fees_for(gas_limit, &market, &earlier, &affordable).map(request).map_err(|_| poor)?;
            require_funds(&least, blobs, balance)?;
            Ok::<_, StepError>(least)
        };
        let bundle = priced(AttemptContent::Bundle { duty: job.material.duty }, gas_limit, &self.config.caps).await;
        // A cancellation takes one L1 block, and the bundle after it another.
        let after_next = head.timestamp.saturating_add(self.schedule.ethereum_slot_duration.saturating_mul(2));
        let is_dear = match &bundle {
            Ok(bundle) => market.is_far_below(&bundle.fees) && after_next < self.schedule.slot_end(job.slot),
            Err(error) => error.is_too_dear(),
        };
        let request = if is_dear && !open.is_empty() && open.iter().all(|attempt| attempt.request.slot < job.slot) {
            // Earlier slots have doubled the fees of this nonce until no bundle can or should pay them. It is spent on nothing: the next one
            // is cheap.
            match priced(AttemptContent::Cancellation, CANCELLATION_GAS, &self.config.caps.of_cancellation()).await {
                Ok(cancellation) => {
                    tracing::warn!(%cancellation.publisher, nonce, "lost slots have made this nonce too dear for a bundle: it is cancelled");
                    cancellation
                }
                Err(_) => bundle?,
            }
        } else {
            bundle?
        };
        let grant = self.log.record_attempt(request, self.deadline()).await?;
        // The next one is simulated again: L1 may move under this one.
        job.gas_limit = None;
        let recorded = grant.attempt();
        tracing::info!(slot = %job.slot, nonce, attempt = recorded.number, fees = ?recorded.request.fees, "attempt recorded");
        metrics::counter!("ollin_attempts_total").increment(1);
        failpoint::reach("attempt-recorded", job.slot).await;
        self.send(job, head, grant).await
    }

    async fn send(&mut self, job: &mut Job, head: &L1Head, grant: AttemptGrant) -> Result<(), StepError> {
        let (nonce, number) = (grant.attempt().request.nonce, grant.attempt().number);
        let blobs = match grant.attempt().request.content {
            AttemptContent::Bundle { .. } => Some(job.blobs.clone()),
            AttemptContent::Cancellation if grant.attempt().holds_blobs => Some(sidecar::of_zeros(self.proofs().await)),
            AttemptContent::Cancellation => None,
        };
        // A pause may lie between the record and this line: a transaction of a past slot is never started.
        if ollin_clock::now().as_secs() >= self.schedule.slot_end(job.slot) {
            return Err(StepError::SlotOver);
        }
        let transaction = self.sign(Some(&job.material), grant)?;
        let since = waits_since(head.timestamp, ollin_clock::now().as_secs(), self.schedule.ethereum_slot_duration);
        match self.l1.send_raw(&transaction.raw(blobs).map_err(SignError::from)?).await {
            Ok(_) | Err(SendError::AlreadyKnown) => job.sent(nonce, number, since),
            // The pool may hold a newer attempt, or L1 counts further than one endpoint says: the next look tells.
            Err(error @ (SendError::Underpriced(_) | SendError::NonceTooLow(_))) => {
                job.sent(nonce, number, since);
                job.hindered(PublishHindrance::NotMined, error.to_string());
            }
            Err(error) => return Err(error.into()),
        }
        tracing::info!(slot = %job.slot, nonce, attempt = number, transaction = %transaction.hash, "attempt sent");
        failpoint::reach("attempt-sent", job.slot).await;
        Ok(())
    }

    /// A bundle needs its material.
    pub(super) fn sign(&mut self, material: Option<&Material>, grant: AttemptGrant) -> Result<SignedTransaction, StepError> {
        let attempt = *grant.attempt();
        let signed = match (attempt.request.content, material) {
            (AttemptContent::Bundle { .. }, Some(material)) => self.keystore.sign_attempt(grant, self.parts(material))?,
            _ => self.keystore.sign_cancellation(grant)?,
        };
        self.hashes.insert(attempt, signed.hash);
        Ok(signed)
    }

    fn parts(&self, material: &Material) -> TransactionParts {
        let contracts = self.l1.contracts();
        TransactionParts {
            chain_id: self.l1.constants().chain_id,
            multicall: contracts.multicall,
            rollup: contracts.rollup,
            attestations_and_signers_signature: material.signature,
        }
    }

    async fn gas_limit(&self, job: &mut Job, head: &L1Head) -> Result<u64, StepError> {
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

    /// Sends a recorded attempt (again): the same bytes.
    pub(super) async fn resume(&mut self, job: &mut Job, head: &L1Head, newest: &RecordedAttempt) -> Result<(), StepError> {
        let RecordedAttempt { request, number, .. } = newest;
        let grant = self.log.reissue_attempt(request.publisher, request.nonce, *number).await?;
        tracing::info!(slot = %job.slot, nonce = request.nonce, attempt = number, "resuming a recorded attempt");
        self.send(job, head, grant).await
    }
}

/// What no pool would take is not recorded: once it is, the next attempt must pay twice as much.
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
