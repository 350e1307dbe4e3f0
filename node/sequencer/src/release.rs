//! What waits until every replica has been exchanged for a release that knows blocks before their checkpoint.

use ollin_consensus::{MemberKind, RulesVersion, SigningLog};

/// Whether a full replica runs an earlier release. As successor it would claim a checkpoint of its own over a block that is bound, and
/// as follower it refuses transactions that have read a proposed block. The releases that know neither lack these rules too.
pub(crate) fn has_earlier_release(log: &SigningLog) -> bool {
    let full = log.leadership().members().into_iter().filter(|member| member.kind == MemberKind::Full);
    full.filter_map(|member| member.program).any(|program| !program.rules.includes(RulesVersion::DROP_IN))
}
