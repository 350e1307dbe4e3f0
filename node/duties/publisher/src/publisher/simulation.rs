//! Simulates a job's calls on L1, to choose what the next attempt carries and how much gas it gets.

use std::pin::pin;
use std::time::Duration;

use ollin_consensus::{AttemptContent, ProposerCalls};
use ollin_l1::L1Head;
use ollin_l1::simulation::TRANSACTION_GAS_LIMIT;
use ollin_protocol::multicall::{BundledCall, encode_aggregate3};
use ollin_protocol::payload::bundle_calls;

use super::{PublishStepError, Publisher};
use crate::job::PublishJob;
use crate::ready_calls::ReadyCalls;

/// The extra gas per blob for the rollup's check of the blob hashes, which the simulation skips. It is generous because unused
/// gas costs nothing.
const GAS_PER_BLOB: u64 = 60_000;
/// The gas that is added to a transaction with votes, beyond what its simulation has used. A vote that runs out of gas leaves
/// Multicall3 too little to finish, which would undo the checkpoint too. The reserve covers nine further words of
/// new storage, at 110,000 gas each after Ethereum's fork Amsterdam.
const VOTES_GAS_RESERVE: u64 = 1_000_000;
/// The maximum gas that the votes may use in a simulation and still travel with the checkpoint. Governance can replace the
/// contracts that count votes, so their cost is not known in advance.
const MAX_VOTES_GAS: u64 = 2_000_000;
/// The time for which a checkpoint waits for the simulation of its votes, after its own simulation has finished.
const VOTES_SIMULATION_GRACE: Duration = Duration::from_millis(250);

impl Publisher {
    /// Returns the content and the gas limit of the job's next attempt. For a bundle these exclude the votes, which are noted in
    /// the job if they may join it.
    pub(super) async fn simulate(&self, job: &mut PublishJob, head: &L1Head) -> Result<(AttemptContent, u64), PublishStepError> {
        let next_block = head.timestamp.saturating_add(self.schedule.ethereum_slot_duration);
        let timestamp = next_block.max(self.schedule.slot_start(job.slot));
        let Some(bundle) = &job.bundle else { return self.simulate_without_bundle(job, timestamp).await };
        let content = AttemptContent::Bundle { duty: bundle.duty };
        if let Some((_, known)) = job.gas_limit.filter(|(on, _)| *on == head.hash) {
            return Ok((content, known));
        }
        let calls = bundle_calls(self.l1.contracts().rollup, &bundle.bundle, &bundle.signature);
        let (gas, with_votes) = self.simulate_bundle_and_votes(job, &calls, timestamp).await?;
        let blobs = u64::try_from(job.blobs.blobs().len()).unwrap_or(u64::MAX);
        job.with_votes = with_votes.and_then(|(calls, total)| Some((calls, gas_limit_with_votes(gas, total, blobs)?)));
        let limit = gas_limit(gas, blobs);
        job.gas_limit = Some((head.hash, limit));
        Ok((content, limit))
    }

    /// Simulates the bundle alone, and at the same time with the votes. Returns the bundle's gas, and the result of the second
    /// simulation if it arrives in time.
    async fn simulate_bundle_and_votes(
        &self,
        job: &PublishJob,
        bundle: &[BundledCall],
        timestamp: u64,
    ) -> Result<(u64, Option<(ProposerCalls, u64)>), PublishStepError> {
        let calldata = encode_aggregate3(bundle);
        let mut alone = pin!(self.l1.simulate_bundle(job.publisher, &calldata, timestamp));
        let mut with_votes = pin!(self.simulate_with_votes(job, bundle, timestamp));
        tokio::select! {
            with_votes = &mut with_votes => Ok((alone.await?.gas, with_votes)),
            alone = &mut alone => Ok((alone?.gas, tokio::time::timeout(VOTES_SIMULATION_GRACE, with_votes).await.ok().flatten())),
        }
    }

    /// Returns the bundle together with the votes that L1 would accept after it, and the gas that they use together. Returns
    /// `None` if there is no such vote.
    async fn simulate_with_votes(
        &self,
        job: &PublishJob,
        bundle: &[BundledCall],
        timestamp: u64,
    ) -> Option<(ProposerCalls, u64)> {
        // Executing a round can take most of a block's gas, so it never travels with the checkpoint. After a transaction has
        // failed on L1, the next one is kept to the bundle alone.
        let votes = ReadyCalls { execution: None, ..self.unsent_calls(job.slot)? };
        if votes.is_empty() || votes.attester != job.attester || job.reverted > 0 {
            return None;
        }
        let simulated = self.l1.simulate_calls(job.publisher, &[bundle, &votes.encode()].concat(), timestamp).await;
        let simulated =
            simulated.inspect_err(|error| tracing::warn!(slot = %job.slot, %error, "the votes cannot be simulated")).ok()?;
        let (of_bundle, of_votes) = simulated.results.split_at_checked(bundle.len())?;
        // The bundle's last call is `propose`.
        of_bundle.last()?.as_ref().ok()?;
        let votes = votes.without_failed(of_votes);
        (!votes.is_empty()).then(|| (ProposerCalls { has_bundle: true, ..votes.to_record() }, simulated.gas))
    }

    async fn simulate_without_bundle(&self, job: &PublishJob, timestamp: u64) -> Result<(AttemptContent, u64), PublishStepError> {
        let calls = self.unsent_calls(job.slot).ok_or(PublishStepError::NoCalls)?;
        let simulated = self.l1.simulate_calls(job.publisher, &calls.encode(), timestamp).await?;
        let calls = calls.without_failed(&simulated.results);
        if calls.is_empty() {
            return Err(PublishStepError::NoCalls);
        }
        Ok((AttemptContent::Calls(calls.to_record()), gas_limit(simulated.gas, 1)))
    }
}

/// Returns the gas limit for a transaction whose simulation has used `gas`. An inner call gets only 63/64 of the remaining gas,
/// and a fifth is added as in the official node.
fn gas_limit(gas: u64, blobs: u64) -> u64 {
    let with_blobs = (gas.saturating_mul(64) / 63).saturating_add(GAS_PER_BLOB.saturating_mul(blobs));
    (with_blobs.saturating_mul(6) / 5).min(TRANSACTION_GAS_LIMIT)
}

/// Returns the gas limit for a bundle with votes, or `None` if the votes use too much gas to travel with it.
fn gas_limit_with_votes(bundle_gas: u64, total_gas: u64, blobs: u64) -> Option<u64> {
    let limit = gas_limit(total_gas.max(bundle_gas), blobs).saturating_add(VOTES_GAS_RESERVE).min(TRANSACTION_GAS_LIMIT);
    (total_gas.saturating_sub(bundle_gas) <= MAX_VOTES_GAS).then_some(limit)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn votes_get_a_reserve_of_gas_and_are_left_out_if_they_use_too_much() {
        assert_eq!(gas_limit_with_votes(400_000, 600_000, 1), Some(gas_limit(600_000, 1) + VOTES_GAS_RESERVE));
        assert_eq!(
            gas_limit_with_votes(400_000, 1, 1),
            Some(gas_limit(400_000, 1) + VOTES_GAS_RESERVE),
            "the endpoints disagree"
        );
        assert_eq!(gas_limit_with_votes(400_000, 16_000_000, 1), None);
    }
}
