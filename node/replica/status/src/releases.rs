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
    let remedy = "run `ollin cluster upgrade --all`, after which you cannot go back to an earlier release";
    Some(StatusWarning {
        code: WarningCode::OldRules,
        message: format!("version {version} of the rules is in force, so {effect}: {remedy}"),
    })
}
