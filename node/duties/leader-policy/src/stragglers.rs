//! Detects members that are running but could not help in the next election, because they cannot be reached or do not store new
//! entries. This module does no IO.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use ollin_consensus::{LogIndex, MemberView, RaftId};
use ollin_protocol::units::ReplicaId;

/// The time for which a running member must be unreachable, or fail to store entries, before that is reported. It is longer than
/// a restart or a write to a slow disk takes.
const REPORT_DELAY: Duration = Duration::from_secs(8);

/// A tracker of members that are running but unreachable or not storing entries, with the time at which each problem began.
#[derive(Debug, Default)]
pub struct Stragglers {
    since: BTreeMap<RaftId, (StragglerProblem, Instant)>,
}

/// A problem of a member that is known to be running.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StragglerProblem {
    /// The member does not respond at its address.
    Unreachable,
    /// The member has not stored the committed entry at this index.
    Lacks(LogIndex),
}

impl Stragglers {
    /// Updates the tracker from the current `members`, and returns those that have been unreachable or lacked a committed entry
    /// for at least `REPORT_DELAY`. A member with no recent contact at all is considered down and is skipped.
    pub fn poll(
        &mut self,
        members: &[MemberView],
        committed: Option<LogIndex>,
        now: Instant,
    ) -> Vec<(ReplicaId, StragglerProblem)> {
        let (before, mut lasting) = (std::mem::take(&mut self.since), Vec::new());
        for member in members.iter().filter(|member| member.last_heard.is_some_and(|ago| ago < MemberView::SILENCE_TIMEOUT)) {
            let holds = |shortfall: &StragglerProblem| match shortfall {
                StragglerProblem::Unreachable => !member.is_responsive(),
                StragglerProblem::Lacks(index) => member.is_responsive() && member.stored < Some(*index),
            };
            let fresh = [StragglerProblem::Unreachable]
                .into_iter()
                .chain(committed.map(StragglerProblem::Lacks))
                .map(|shortfall| (shortfall, now));
            let mut candidates = before.get(&member.raft_id).copied().into_iter().chain(fresh);
            let Some((shortfall, since)) = candidates.find(|(shortfall, _)| holds(shortfall)) else { continue };
            self.since.insert(member.raft_id, (shortfall, since));
            if now.saturating_duration_since(since) >= REPORT_DELAY {
                lasting.push((member.id, shortfall));
            }
        }
        lasting
    }
}

#[cfg(test)]
mod tests {
    use ollin_consensus::MemberKind;

    use super::*;

    const NAME: ReplicaId = ReplicaId::new(3);

    fn storing(stored: u64) -> MemberView {
        MemberView {
            id: NAME,
            raft_id: RaftId::new(57),
            kind: MemberKind::Full,
            address: String::new(),
            voter: true,
            lag: None,
            program: None,
            last_heard: Some(Duration::ZERO),
            last_answer: Some(Duration::ZERO),
            round_trip: None,
            sign: None,
            stored: Some(LogIndex::new(stored)),
        }
    }

    /// Polls a tracker twice, with one member first in the state `first` and later in the state `second`, and returns the
    /// problems that it reports. Entry 10 is committed at the first poll, and entry 20 at the second.
    fn lasting(first: MemberView, second: MemberView) -> Vec<(ReplicaId, StragglerProblem)> {
        let (mut stragglers, start) = (Stragglers::default(), Instant::now());
        assert_eq!(stragglers.poll(&[first], Some(LogIndex::new(10)), start), []);
        stragglers.poll(&[second], Some(LogIndex::new(20)), start + REPORT_DELAY)
    }

    #[test]
    fn a_member_is_a_straggler_if_its_log_stalls_but_not_if_it_trails_by_one_entry() {
        assert_eq!(lasting(storing(9), storing(9)), [(NAME, StragglerProblem::Lacks(LogIndex::new(10)))]);
        assert_eq!(lasting(storing(9), storing(19)), []);
    }

    #[test]
    fn a_member_with_only_one_way_connectivity_is_a_straggler_even_with_a_full_log() {
        let deaf = MemberView { last_answer: None, ..storing(20) };
        assert_eq!(lasting(deaf.clone(), deaf.clone()), [(NAME, StragglerProblem::Unreachable)]);
        assert_eq!(lasting(deaf.clone(), MemberView { last_heard: Some(REPORT_DELAY), ..deaf }), [], "it is down");
    }
}
