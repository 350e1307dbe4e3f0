//! Detects a rolling upgrade from a release that cannot handle blocks proposed before their checkpoint. That feature stays off
//! until every full replica is upgraded.

use ollin_consensus::{MemberKind, RulesVersion, SigningLog};

/// Checks whether any full replica runs a release that cannot handle blocks proposed before their checkpoint.
///
/// As successor, such a replica would claim its own checkpoint over a bound block. As follower, it would refuse transactions that
/// depend on a proposed block. These releases are recognized by their lack of the `DROP_IN` rules version.
pub(crate) fn has_earlier_release(log: &SigningLog) -> bool {
    let full = log.leadership().members().into_iter().filter(|member| member.kind == MemberKind::Full);
    full.filter_map(|member| member.program).any(|program| !program.rules.includes(RulesVersion::DROP_IN))
}
