//! Detects a rolling upgrade from a release that cannot handle blocks proposed before their checkpoint. That feature stays off
//! until every full replica is upgraded.

use ollin_consensus::{MemberKind, RulesVersion, SigningLog};

/// Checks whether any full replica runs an older Ollin release that assumes one block per checkpoint, proposed together with the
/// checkpoint.
///
/// As the next leader, such a replica would claim its own checkpoint although a block is already bound. As a follower, it would
/// refuse transactions that depend on a proposed block. These releases are recognized by not supporting the `DROP_IN` rules
/// version.
pub(crate) fn has_earlier_release(log: &SigningLog) -> bool {
    let full = log.leadership().members().into_iter().filter(|member| member.kind == MemberKind::Full);
    full.filter_map(|member| member.program).any(|program| !program.rules.includes(RulesVersion::DROP_IN))
}
