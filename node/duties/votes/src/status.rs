//! Describes the votes for a replica's status, and finds what an operator should be warned of.

use ollin_consensus::VotePolicy;
use ollin_schema::view::{SignalState, StatusWarning, VotesSection, WarningCode};

use crate::Votes;
use crate::facts::SlashingContract;

/// The official names of the offences on which Ollin abstains, because L1 does not prove them.
const UNWATCHED_OFFENCES: [&str; 7] = [
    "data_withholding",
    "valid_epoch_pruned",
    "inactivity",
    "broadcasted_invalid_block_proposal",
    "attested_descendant_of_invalid",
    "duplicate_proposal",
    "duplicate_attestation",
];

impl Votes {
    pub fn status(&self) -> VotesSection {
        let (facts, governance_payload) = (*self.facts.borrow(), self.governance_payload());
        let state_of = |payload| facts.payload.filter(|(checked, _)| *checked == payload).map(|(_, state)| state);
        VotesSection {
            active: self.are_allowed(),
            governance_payload,
            signal: governance_payload.map(|payload| state_of(payload).unwrap_or(SignalState::Checking)),
            slashing_supported: facts.slashing.map(|contract| contract != SlashingContract::Unsupported),
            unwatched_offences: UNWATCHED_OFFENCES.map(str::to_owned).into(),
        }
    }

    /// Returns the warnings about votes. They name no validator, because warnings are public.
    pub fn warnings(&self) -> Vec<StatusWarning> {
        let mut warnings = Vec::new();
        let mut warn = |code: WarningCode, message: String| warnings.push(StatusWarning { code, message });
        if let VotesSection { governance_payload: Some(payload), signal: Some(SignalState::NoCode), .. } = self.status() {
            warn(
                WarningCode::GovernancePayload,
                format!("L1 has no contract at {payload}, so no signal is sent for it: check the address"),
            );
        }
        for variable in overridden(&self.config.policy, &self.log.vote_policy()) {
            let remedy = "unset the variable, or call nodeAdmin_setConfig with its value";
            warn(
                WarningCode::VotePolicy,
                format!("{variable} is ignored, because nodeAdmin_setConfig has set another value: {remedy}"),
            );
        }
        warnings
    }
}

/// Returns the variables for which the cluster's policy in the log has another value than this replica's `settings`.
fn overridden(settings: &VotePolicy, cluster: &VotePolicy) -> Vec<&'static str> {
    fn differ<T: PartialEq>(own: Option<&T>, cluster: Option<&T>) -> bool {
        own.zip(cluster).is_some_and(|(own, cluster)| own != cluster)
    }
    let variables = [
        (
            "GOVERNANCE_PROPOSER_PAYLOAD_ADDRESS",
            differ(settings.governance_payload.as_ref(), cluster.governance_payload.as_ref()),
        ),
        ("SLASH_VALIDATORS_ALWAYS", differ(settings.slash_always.as_ref(), cluster.slash_always.as_ref())),
        ("SLASH_VALIDATORS_NEVER", differ(settings.slash_never.as_ref(), cluster.slash_never.as_ref())),
    ];
    variables.into_iter().filter_map(|(name, differs)| differs.then_some(name)).collect()
}

#[cfg(test)]
mod tests {
    use alloy_primitives::Address;

    use super::*;

    #[test]
    fn a_vote_setting_counts_as_overridden_only_if_the_cluster_sets_a_different_value() {
        let (one, other) = (Address::repeat_byte(1), Address::repeat_byte(2));
        let settings = VotePolicy { governance_payload: Some(one), slash_always: Some([one].into()), slash_never: None };
        let cluster = VotePolicy { governance_payload: Some(other), slash_never: Some([other].into()), ..settings.clone() };
        assert_eq!(overridden(&settings, &cluster), ["GOVERNANCE_PROPOSER_PAYLOAD_ADDRESS"]);
        assert!(overridden(&settings, &VotePolicy::default()).is_empty());
    }
}
