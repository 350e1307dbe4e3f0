//! The rules for votes, which version 4 of the rules adds. They cover the operators' vote policy and the votes that an L1 attempt
//! may carry.

use std::collections::BTreeSet;

use alloy_primitives::Address;
use ollin_planted::{Fault, planted};
use serde::{Deserialize, Serialize};

use super::ReplicatedState;
use super::attempt::{AttemptRefusal, AttemptRequest};
use crate::primitives::rules::RulesVersion;

/// The maximum number of validators in each list of a vote policy. The limit bounds the size of the replicated state.
pub const MAX_LISTED_VALIDATORS: usize = 4096;

/// The operators' choices about the cluster's votes. A field is `None` if no choice was made.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct VotePolicy {
    /// The governance payload to signal for. The zero address means that the cluster sends no signals.
    pub governance_payload: Option<Address>,
    /// The validators that the cluster votes to slash, even without an offence.
    pub slash_always: Option<BTreeSet<Address>>,
    /// The validators that the cluster never votes to slash.
    pub slash_never: Option<BTreeSet<Address>>,
}

/// The reason why the vote policy was not changed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum VotePolicyRefusal {
    #[error(
        "version {version} of the rules is in force, and votes need version {}: run `ollin cluster upgrade --all`",
        RulesVersion::VOTES
    )]
    Rules { version: RulesVersion },
    #[error("a list names {count} validators, expected at most {MAX_LISTED_VALIDATORS}")]
    TooManyValidators { count: usize },
}

impl VotePolicy {
    /// Returns this policy, with each field that is not set taken from `fallback`.
    #[must_use]
    pub fn or(self, fallback: &Self) -> Self {
        Self {
            governance_payload: self.governance_payload.or(fallback.governance_payload),
            slash_always: self.slash_always.or_else(|| fallback.slash_always.clone()),
            slash_never: self.slash_never.or_else(|| fallback.slash_never.clone()),
        }
    }

    /// Checks that this policy may be written to the log under the rules `version`.
    pub(crate) fn check(&self, version: RulesVersion) -> Result<(), VotePolicyRefusal> {
        if version < RulesVersion::VOTES { Err(VotePolicyRefusal::Rules { version }) } else { self.check_size() }
    }

    pub(super) fn check_size(&self) -> Result<(), VotePolicyRefusal> {
        let count = self.slash_always.iter().chain(&self.slash_never).map(BTreeSet::len).max().unwrap_or(0);
        if count > MAX_LISTED_VALIDATORS { Err(VotePolicyRefusal::TooManyValidators { count }) } else { Ok(()) }
    }
}

impl ReplicatedState {
    pub fn vote_policy(&self) -> &VotePolicy {
        &self.vote_policy
    }

    pub(super) fn set_vote_policy(&mut self, change: &VotePolicy) -> Result<(), VotePolicyRefusal> {
        change.check(self.rules)?;
        self.vote_policy = change.clone().or(&self.vote_policy);
        Ok(())
    }

    /// Checks that the rules version allows the attempt's content, and that every vote in the attempt is bound.
    pub(super) fn check_votes(&self, request: &AttemptRequest) -> Result<(), AttemptRefusal> {
        request.check_rules(self.rules)?;
        let mut votes = request.signal_duty().into_iter().chain(request.slashing_vote_duty());
        let unbound = votes.find(|duty| self.guard().bound(duty).is_none() && !planted(Fault::UnboundVote));
        unbound.map_or(Ok(()), |duty| Err(AttemptRefusal::UnboundVote { duty }))
    }
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use alloy_primitives::{B256, U256};
    use ollin_guard::{Binding, Claim, Duty, DutyKind, GuardCommand};
    use ollin_protocol::units::{SigningRoot, Slot};

    use super::*;
    use crate::primitives::checksummed;
    use crate::state::attempt::{AttemptContent, Fees, ProposerCalls};
    use crate::state::command::{Command, StateMachineReply};

    const ATTESTER: Address = Address::repeat_byte(1);
    const SLOT: Slot = Slot::new(9);
    const SIGNAL_ONLY: ProposerCalls =
        ProposerCalls { attester: ATTESTER, has_bundle: false, has_signal: true, has_slashing_vote: false, execution: None };

    /// Returns the state of an open cluster in which the rules `version` is in force.
    fn state_under(version: RulesVersion) -> ReplicatedState {
        let mut state = ReplicatedState { rules: version, ..ReplicatedState::default() };
        state.execute(&Command::Guard(GuardCommand::Bind(Binding::native(1, Address::ZERO, [ATTESTER]))), 0);
        state.execute(&Command::Guard(GuardCommand::Open { floor: Slot::new(3) }), 1);
        state
    }

    fn duty(kind: DutyKind) -> Duty {
        Duty { attester: ATTESTER, slot: SLOT, kind }
    }

    fn bind(state: &mut ReplicatedState, kind: DutyKind) {
        let claim = Claim::native(vec![duty(kind)], SigningRoot::new(B256::repeat_byte(4)), vec![1]);
        state.execute(&Command::Guard(GuardCommand::Claim(vec![claim])), 2);
    }

    fn record(state: &mut ReplicatedState, calls: ProposerCalls, wei: u128) -> Result<u32, AttemptRefusal> {
        let fees = Fees { max_priority_fee_per_gas: wei, max_fee_per_gas: wei, max_fee_per_blob_gas: wei };
        let content = AttemptContent::Calls(calls);
        let request = AttemptRequest { slot: SLOT, publisher: ATTESTER, nonce: 0, content, gas_limit: 1, fees };
        let StateMachineReply::Attempt(reply) = state.execute(&Command::Attempt(request), 3) else { panic!("another reply") };
        reply
    }

    fn validators(count: usize) -> Option<BTreeSet<Address>> {
        Some((0..count).map(|number| Address::from_word(U256::from(number).into())).collect())
    }

    #[test]
    fn an_l1_attempt_is_refused_unless_its_governance_and_slashing_votes_are_bound() {
        let mut state = state_under(RulesVersion::VOTES);
        let unbound = |kind| Err(AttemptRefusal::UnboundVote { duty: duty(kind) });
        assert_eq!(record(&mut state, SIGNAL_ONLY, 1), unbound(DutyKind::GovernanceVote));
        bind(&mut state, DutyKind::GovernanceVote);
        let both = ProposerCalls { has_slashing_vote: true, ..SIGNAL_ONLY };
        assert_eq!(record(&mut state, both, 1), unbound(DutyKind::SlashingVote));
        let with_bundle = ProposerCalls { has_bundle: true, ..SIGNAL_ONLY };
        assert_matches!(record(&mut state, with_bundle, 1), Err(AttemptRefusal::NoBundle { .. }));

        assert_eq!(record(&mut state, SIGNAL_ONLY, 1), Ok(0));
        bind(&mut state, DutyKind::AttestationsAndSigners);
        assert_eq!(record(&mut state, with_bundle, 2), Ok(1));
        let open = state.attempts().publisher(ATTESTER).open;
        let recorded: Vec<_> = open.iter().map(|attempt| (attempt.holds_blobs, attempt.root.is_some())).collect();
        assert_eq!(recorded, [(true, false), (true, true)], "votes alone carry a blob, so that a bundle can replace them");
        assert_eq!(ReplicatedState::decode(&state.encode()).unwrap(), state);
    }

    #[test]
    fn older_rules_versions_refuse_l1_votes_and_omit_the_vote_policy_from_snapshots() {
        let version = RulesVersion::GOSSIP;
        let mut state = state_under(version);
        bind(&mut state, DutyKind::GovernanceVote);
        let before = state.clone();
        assert_eq!(record(&mut state, SIGNAL_ONLY, 1), Err(AttemptRefusal::Rules { version }));
        let change = VotePolicy { governance_payload: Some(ATTESTER), ..VotePolicy::default() };
        assert_eq!(state.set_vote_policy(&change), Err(VotePolicyRefusal::Rules { version }));
        assert_eq!(state, before);
        let upgraded = ReplicatedState { rules: RulesVersion::VOTES, ..before };
        assert_eq!(upgraded.encode().len(), state.encode().len() + checksummed::to_bytes(&VotePolicy::default()).len());
    }

    #[test]
    fn a_vote_policy_update_changes_only_the_given_fields_and_survives_a_snapshot() {
        let mut state = state_under(RulesVersion::VOTES);
        let first = VotePolicy { governance_payload: Some(ATTESTER), slash_always: validators(2), slash_never: None };
        state.set_vote_policy(&first).unwrap();
        state.set_vote_policy(&VotePolicy { slash_always: validators(0), ..VotePolicy::default() }).unwrap();
        let expected = VotePolicy { slash_always: validators(0), ..first };
        assert_eq!(ReplicatedState::decode(&state.encode()).unwrap().vote_policy(), &expected);

        let count = MAX_LISTED_VALIDATORS + 1;
        let too_long = VotePolicy { governance_payload: Some(Address::ZERO), slash_always: None, slash_never: validators(count) };
        assert_eq!(state.set_vote_policy(&too_long), Err(VotePolicyRefusal::TooManyValidators { count }));
        assert_eq!(state.vote_policy(), &expected, "a refusal changes nothing");
        assert!(ReplicatedState::decode(&ReplicatedState { vote_policy: too_long, ..state }.encode()).is_err());
    }
}
