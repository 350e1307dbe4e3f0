//! The status warnings about old rules and old members.

use ollin_consensus::{ClusterView, MemberView, RulesVersion, SetupPhase};
use ollin_schema::release::require_supported;
use ollin_schema::view::{StatusWarning, WarningCode};

pub(crate) fn warnings(view: &ClusterView) -> Vec<StatusWarning> {
    if view.halted.is_some() {
        return Vec::new();
    }
    let rules = old_rules(view.rules, &view.members).filter(|_| view.phase == SetupPhase::Open);
    rules.into_iter().chain(view.members.iter().filter_map(old_member)).collect()
}

fn old_member(member: &MemberView) -> Option<StatusWarning> {
    let version = member.program.as_ref()?.version.as_ref()?;
    let refusal = require_supported(format_args!("replica {}", member.id), version).err()?;
    Some(StatusWarning { code: WarningCode::OldMember, message: refusal.message })
}

/// Warns unless the rules are the newest that all members support. During an upgrade of the replicas, they cannot be raised yet.
fn old_rules(version: RulesVersion, members: &[MemberView]) -> Option<StatusWarning> {
    let supports_next =
        |member: &MemberView| member.program.as_ref().is_some_and(|program| program.rules.includes(version.next()));
    let effect = if version < RulesVersion::ASSUMED {
        "several protections are off, and attesters, rollups and drains cannot be changed"
    } else if members.iter().all(supports_next) {
        "the newest protections are off"
    } else {
        return None;
    };
    let remedy = "run `ollin cluster upgrade --all`, after which you cannot go back to a release without the new version";
    Some(StatusWarning {
        code: WarningCode::OldRules,
        message: format!("version {version} of the rules is in force, so {effect}: {remedy}"),
    })
}

#[cfg(test)]
mod tests {
    use ollin_consensus::{MemberKind, RaftId, ReleaseInfo, SupportedRules};
    use ollin_protocol::units::ReplicaId;

    use super::*;

    /// Returns a member that has reported `version`, or nothing.
    fn member(version: Option<&str>) -> MemberView {
        MemberView {
            id: ReplicaId::new(2),
            raft_id: RaftId::new(2),
            kind: MemberKind::Full,
            address: String::new(),
            voter: true,
            lag: None,
            program: version.map(|version| ReleaseInfo { version: Some(version.to_owned()), rules: SupportedRules::RELEASED }),
            last_heard: None,
            last_answer: None,
            round_trip: None,
            sign: None,
            stored: None,
        }
    }

    #[test]
    fn the_commands_and_the_log_agree_on_the_rules_of_the_previous_release() {
        assert_eq!(ollin_schema::release::PREVIOUS_RULES, RulesVersion::ASSUMED.get());
    }

    #[test]
    fn a_member_from_before_the_previous_release_is_named() {
        assert!(old_member(&member(Some("0.8.0"))).unwrap().message.starts_with("replica 2 has release 0.8.0"));
        assert_eq!([Some("0.9.0"), None].map(|version| old_member(&member(version))), [None, None]);
    }

    #[test]
    fn rules_before_those_of_the_previous_release_are_named_even_if_a_member_is_silent() {
        let versions = [RulesVersion::ROLLUPS, RulesVersion::PROPOSAL_STOPS, SupportedRules::RELEASED.newest()];
        for other in [Some("0.9.0"), None] {
            let warns = versions.map(|rules| old_rules(rules, &[member(Some("0.9.0")), member(other)]).is_some());
            assert_eq!(warns, [true, true, false], "beside {other:?}");
        }
    }
}
