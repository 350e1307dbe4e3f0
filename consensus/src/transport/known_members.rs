//! Tracks the members whose certificates this replica accepts.
//!
//! The membership normally comes from the local log. A replica that is catching up has an old membership, though, and the current
//! leader may have joined later. Using only the local log, it would refuse that leader indefinitely. A later membership that
//! another member reports as applied therefore takes precedence until the local log catches up. An applied membership is
//! committed, so this is safe. The report never changes Raft's own membership.

use std::collections::BTreeMap;

use crate::membership::Member;
use crate::primitives::chain::TermIndex;
use crate::primitives::incarnation::RaftId;

/// The term and index of the entry that set a membership, or `None` if the membership comes from the cluster file.
pub(crate) type SetBy = Option<TermIndex>;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct MembershipVersion {
    set_by: SetBy,
    members: BTreeMap<RaftId, Member>,
}

/// The known members by Raft id, both from the local log and as reported by other members.
#[derive(Clone, Debug)]
pub(super) struct KnownMembers {
    log: MembershipVersion,
    reported: MembershipVersion,
    /// True if this replica has seen a certificate that the cluster's CA signed but that matches no known member. Its membership
    /// may then be outdated. The flag is cleared when the other members are queried for theirs.
    has_stranger: bool,
}

impl KnownMembers {
    pub(super) fn new(members: BTreeMap<RaftId, Member>) -> Self {
        Self { log: MembershipVersion { set_by: None, members }, reported: MembershipVersion::default(), has_stranger: false }
    }

    /// Returns the members from the local log or from another member's report, whichever membership is later.
    pub(super) fn members(&self) -> &BTreeMap<RaftId, Member> {
        if self.reported.set_by > self.log.set_by { &self.reported.members } else { &self.log.members }
    }

    /// Sets the membership from the local log. It may be older than the previous value, because an uncommitted entry can be
    /// truncated.
    pub(super) fn set_from_log(&mut self, set_by: SetBy, members: BTreeMap<RaftId, Member>) {
        if !members.is_empty() {
            self.log = MembershipVersion { set_by, members };
        }
    }

    /// Records a membership that another member has applied, if it is later than the last reported membership.
    pub(super) fn set_from_report(&mut self, set_by: SetBy, members: BTreeMap<RaftId, Member>) {
        if !members.is_empty() && set_by > self.reported.set_by {
            self.reported = MembershipVersion { set_by, members };
        }
    }

    pub(super) fn note_stranger(&mut self) {
        self.has_stranger = true;
    }

    /// Returns and clears the flag that an unknown certificate was seen. If it was set, the caller should query the other members
    /// for the current membership.
    pub(super) fn take_stranger(&mut self) -> bool {
        std::mem::take(&mut self.has_stranger)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn members(ids: &[u64]) -> BTreeMap<RaftId, Member> {
        ids.iter().map(|id| (RaftId::new(*id), Member::default())).collect()
    }

    #[test]
    fn known_members_follow_the_newer_of_the_local_log_and_a_peers_report() {
        let mut book = KnownMembers::new(members(&[1, 2, 3]));
        book.set_from_report(Some((4, 90)), members(&[1, 2, 57, 80]));
        // The catching-up replica's log starts with the cluster's first membership.
        book.set_from_log(Some((1, 1)), members(&[1, 2, 3]));
        assert_eq!(book.members(), &members(&[1, 2, 57, 80]));
        book.set_from_log(Some((4, 90)), members(&[1, 2, 57, 80]));
        book.set_from_log(Some((4, 95)), members(&[1, 57, 80]));
        assert_eq!(book.members(), &members(&[1, 57, 80]), "the own log has come further");
        book.set_from_report(Some((3, 99)), members(&[9]));
        assert_eq!(book.members(), &members(&[1, 57, 80]), "an older word");
    }

    #[test]
    fn known_members_revert_after_log_truncation_and_ignore_empty_memberships() {
        let mut book = KnownMembers::new(members(&[1, 2, 3]));
        book.set_from_log(Some((1, 1)), members(&[1, 2, 3]));
        book.set_from_log(Some((1, 40)), members(&[1, 2, 3, 39]));
        book.set_from_log(Some((1, 1)), members(&[1, 2, 3]));
        assert_eq!(book.members(), &members(&[1, 2, 3]));
        book.set_from_log(None, BTreeMap::new());
        book.set_from_report(Some((9, 9)), BTreeMap::new());
        assert_eq!(book.members(), &members(&[1, 2, 3]));
    }

    #[test]
    fn repeated_contacts_by_unknown_peers_trigger_one_membership_lookup() {
        let mut book = KnownMembers::new(members(&[1]));
        assert!(!book.take_stranger());
        book.note_stranger();
        book.note_stranger();
        assert!(book.take_stranger() && !book.take_stranger());
    }
}
