//! Defines the calls, apart from the checkpoint, that the proposer of a slot has ready for L1.

use alloy::primitives::Address;
use ollin_consensus::ProposerCalls;
use ollin_l1::RevertReason;
use ollin_protocol::multicall::BundledCall;
use ollin_protocol::signature::Signature;
use ollin_protocol::units::Slot;
use ollin_protocol::vote::{GovernanceSignal, RoundExecution, SlashingVote};

/// The votes that are signed so far for one of our slots, and the slashing round that its proposer can execute. The publisher
/// takes whatever is ready, and never waits for more.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ReadyCalls {
    pub slot: Slot,
    /// The slot's proposer, who has signed the votes.
    pub attester: Address,
    pub signal: Option<(GovernanceSignal, Signature)>,
    pub slashing_vote: Option<(SlashingVote, Signature)>,
    pub execution: Option<RoundExecution>,
}

impl ReadyCalls {
    pub(crate) const fn is_empty(&self) -> bool {
        self.signal.is_none() && self.slashing_vote.is_none() && self.execution.is_none()
    }

    /// Returns the calls in the order in which a transaction makes them.
    pub(crate) fn encode(&self) -> Vec<BundledCall> {
        let signal = self.signal.as_ref().map(|(signal, signature)| signal.call(signature));
        let slashing_vote = self.slashing_vote.as_ref().map(|(vote, signature)| vote.call(signature));
        [signal, slashing_vote, self.execution.as_ref().map(RoundExecution::call)].into_iter().flatten().collect()
    }

    /// Leaves out each call whose simulation has failed. `results` has one entry for each call of [`Self::encode`].
    pub(crate) fn without_failed(self, results: &[Result<(), RevertReason>]) -> Self {
        let (slot, mut results) = (self.slot, results.iter());
        let mut has_passed = |call: &str| match results.next() {
            Some(Ok(())) => true,
            Some(Err(revert)) => {
                tracing::warn!(%slot, call, %revert, "the call is left out, because L1 would refuse it");
                false
            }
            None => false,
        };
        Self {
            signal: self.signal.filter(|_| has_passed("governance signal")),
            slashing_vote: self.slashing_vote.filter(|_| has_passed("slashing vote")),
            execution: self.execution.filter(|_| has_passed("execution of a slashing round")),
            ..self
        }
    }

    /// Leaves out the votes that an earlier transaction has `carried`.
    pub(crate) fn without(self, carried: &ProposerCalls) -> Self {
        Self {
            signal: self.signal.filter(|_| !carried.has_signal),
            slashing_vote: self.slashing_vote.filter(|_| !carried.has_slashing_vote),
            ..self
        }
    }

    /// Describes the calls for an attempt in the signing log, without a bundle.
    pub(crate) fn to_record(&self) -> ProposerCalls {
        ProposerCalls {
            attester: self.attester,
            has_bundle: false,
            has_signal: self.signal.is_some(),
            has_slashing_vote: self.slashing_vote.is_some(),
            execution: self.execution.as_ref().map(RoundExecution::hash),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_calls_that_passed_simulation_stay_in_the_transaction() {
        let signature = Signature::new([1; 32].into(), [2; 32].into(), 27).unwrap();
        let vote = SlashingVote { chain_id: 1, verifying_contract: Address::ZERO, votes: vec![1], slot: Slot::new(9) };
        let execution = RoundExecution { contract: Address::ZERO, round: 1, committees: Vec::new() };
        let ready = ReadyCalls { slashing_vote: Some((vote, signature)), execution: Some(execution), ..ReadyCalls::default() };
        let failed = || Err(RevertReason { name: "Refused".to_owned(), arguments: Vec::new() });
        assert_eq!(ready.clone().without_failed(&[failed(), Ok(())]), ReadyCalls { slashing_vote: None, ..ready.clone() });
        assert_eq!(ready.clone().without_failed(&[Ok(()), failed()]), ReadyCalls { execution: None, ..ready.clone() });
        assert!(ready.without_failed(&[]).is_empty(), "a call without a result has not passed");
    }
}
