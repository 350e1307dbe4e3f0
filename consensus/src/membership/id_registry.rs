//! The registry of reserved and retired Raft ids. It is part of the replicated state and ensures that no id is used twice.

use std::collections::BTreeMap;

use ollin_planted::{Fault, planted};
use ollin_protocol::units::ReplicaId;
use serde::{Deserialize, Serialize};

use crate::membership::MembershipRecord;
use crate::primitives::incarnation::RaftId;
use crate::primitives::rules::{RulesVersion, SupportedRules};

/// The maximum number of Raft id reservations kept. If a reservation is dropped before a store takes the id, the replica must be
/// added again.
const MAX_RESERVED_IDS: usize = 64;
/// The maximum number of Raft ids that are remembered, with their replica numbers, after their removal from the membership.
/// Messages under a forgotten id are refused like those from any non-member.
const MAX_RETIRED_IDS: usize = 256;

/// A random token that identifies one store when it takes a reserved Raft id. It is generated when the store is created, and
/// saved in the store.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct EnlistToken([u8; 16]);

impl EnlistToken {
    pub(crate) const fn new(bytes: [u8; 16]) -> Self {
        Self(bytes)
    }
}

/// The registry of the Raft ids that are reserved for new stores, or retired because they were removed from the membership.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct RaftIdRegistry {
    /// The highest Raft id that was ever reserved or used by a member.
    highest: RaftId,
    reserved: BTreeMap<RaftId, Reservation>,
    retired: BTreeMap<RaftId, Retirement>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Reservation {
    name: ReplicaId,
    /// The token of the store that has taken the reserved id, if any.
    taken_by: Option<EnlistToken>,
}

/// The record of a Raft id that was removed from the membership. The id is never used again.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Retirement {
    pub replica: ReplicaId,
    /// The SHA-256 hash of the certificate that the member had when its Raft id was removed.
    pub fingerprint: [u8; 32],
    /// The log index of the membership change that removed the Raft id.
    pub index: u64,
}

/// The reason why a store may not take a reserved Raft id.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum EnlistRefusal {
    /// Another store has already taken the Raft id, so the requesting store must be a later replacement or a copy.
    #[error("{id} was taken by another store of replica {replica}")]
    Taken { id: RaftId, replica: ReplicaId },
    /// The requesting replica's binary does not support the current rules version.
    #[error("version {version} of the rules is in force, and the program supports {supported}")]
    Rules { version: RulesVersion, supported: SupportedRules },
    /// The Raft id was never reserved, its reservation was dropped as too old, or its member was removed.
    #[error("{id} is not reserved")]
    NotReserved { id: RaftId },
}

impl RaftIdRegistry {
    /// Reserves a new Raft id for the replica `name`. The id is `index`, the log index of the reservation, or one above the
    /// highest id so far if that is greater. The highest id is part of every snapshot, so no id is issued twice even after the
    /// log is purged.
    pub(crate) fn reserve(&mut self, name: ReplicaId, index: u64) -> RaftId {
        let id = RaftId::new(index.max(self.highest.get().saturating_add(u64::from(!planted(Fault::IdGivenTwice)))));
        self.highest = id;
        self.reserved.insert(id, Reservation { name, taken_by: None });
        while self.reserved.len() > MAX_RESERVED_IDS {
            self.reserved.pop_first();
        }
        id
    }

    /// Assigns a reserved Raft id to the store that `token` identifies. The same store may repeat the request, but any other
    /// store is refused.
    pub(crate) fn enlist(&mut self, id: RaftId, token: EnlistToken) -> Result<(), EnlistRefusal> {
        let Some(reservation) = self.reserved.get_mut(&id) else {
            return Err(EnlistRefusal::NotReserved { id });
        };
        match reservation.taken_by {
            Some(other) if other != token && !planted(Fault::IdTakenTwice) => {
                Err(EnlistRefusal::Taken { id, replica: reservation.name })
            }
            Some(_) => Ok(()),
            None => {
                reservation.taken_by = Some(token);
                Ok(())
            }
        }
    }

    /// Updates the registry for a membership change committed at log `index`. The Raft ids in `after` are never issued again, and
    /// those that appear only in `before` are recorded as removed.
    pub(crate) fn apply_membership(&mut self, before: &MembershipRecord, after: &MembershipRecord, index: u64) {
        if let Some(greatest) = after.members.keys().max() {
            self.highest = self.highest.max(*greatest);
        }
        for (id, member) in before.members.iter().filter(|(id, _)| !after.members.contains_key(id)) {
            self.reserved.remove(id);
            self.retired.insert(*id, Retirement { replica: member.name, fingerprint: member.fingerprint, index });
        }
        while self.retired.len() > MAX_RETIRED_IDS {
            self.retired.pop_first();
        }
    }

    pub(crate) const fn highest(&self) -> RaftId {
        self.highest
    }

    /// Checks whether `id` is reserved and no store has taken it yet.
    pub(crate) fn is_untaken(&self, id: RaftId) -> bool {
        self.reserved.get(&id).is_some_and(|reservation| reservation.taken_by.is_none())
    }

    /// Returns the record of a Raft id that was removed from the membership. Only a limited number of such records is kept.
    pub(crate) fn retirement(&self, id: RaftId) -> Option<&Retirement> {
        self.retired.get(&id)
    }

    /// Counts the retired Raft ids with which the cluster was created. Such an id equals its replica's number.
    pub(crate) fn retired_founders(&self) -> usize {
        self.retired.iter().filter(|(id, retired)| id.get() == retired.replica.get()).count()
    }

    /// Returns the replicas that have had a Raft id removed from the membership, each with the newest such id.
    pub(crate) fn retired_replicas(&self) -> BTreeMap<ReplicaId, RaftId> {
        self.retired.iter().map(|(id, retired)| (retired.replica, *id)).collect()
    }

    /// Returns the newest Raft id that used the certificate with this fingerprint and has been removed from the membership, with
    /// the record of its removal.
    pub(crate) fn retired_certificate(&self, fingerprint: &[u8; 32]) -> Option<(RaftId, &Retirement)> {
        let mut of_certificate = self.retired.iter().filter(|(_, retired)| retired.fingerprint == *fingerprint);
        of_certificate.next_back().map(|(id, retired)| (*id, retired))
    }

    /// Checks whether some sequence of reservations and membership changes could have produced this registry. It is used to
    /// validate a decoded snapshot.
    pub(crate) fn is_consistent(&self, members: &MembershipRecord) -> bool {
        let all = self.reserved.keys().chain(self.retired.keys()).chain(members.members.keys());
        all.max().is_none_or(|greatest| *greatest <= self.highest)
            && self.reserved.len() <= MAX_RESERVED_IDS
            && self.retired.len() <= MAX_RETIRED_IDS
            && self.retired.keys().all(|id| !members.members.contains_key(id) && !self.reserved.contains_key(id))
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use proptest::prelude::*;

    use super::*;
    use crate::membership::{Member, MemberKind};
    use crate::primitives::incarnation::tests::raft_ids;

    fn membership(ids: &[u64]) -> MembershipRecord {
        let member = |id: u64| Member {
            name: ReplicaId::new(id),
            address: format!("host:{id}"),
            fingerprint: [u8::try_from(id % 256).unwrap(); 32],
            kind: MemberKind::Full,
        };
        MembershipRecord {
            configurations: vec![ids.iter().copied().map(RaftId::new).collect::<BTreeSet<_>>()],
            members: ids.iter().map(|id| (RaftId::new(*id), member(*id))).collect(),
        }
    }

    #[test]
    fn a_reserved_raft_id_is_its_log_index_or_else_the_next_id_above_all_used_ones() {
        let mut roster = RaftIdRegistry::default();
        roster.apply_membership(&MembershipRecord::default(), &membership(&[1, 2, 70]), 0);
        assert_eq!(roster.reserve(ReplicaId::new(4), 57), RaftId::new(71), "70 was a member's");
        assert_eq!(roster.reserve(ReplicaId::new(4), 90), RaftId::new(90));
        assert_eq!(roster.reserve(ReplicaId::new(4), 90), RaftId::new(91));
    }

    #[test]
    fn only_one_store_can_enlist_under_a_reserved_raft_id() {
        let (own, other) = (EnlistToken::new([1; 16]), EnlistToken::new([2; 16]));
        let mut roster = RaftIdRegistry::default();
        let id = roster.reserve(ReplicaId::new(4), 57);
        assert!(roster.is_untaken(id));
        assert_eq!(roster.enlist(id, own), Ok(()));
        assert_eq!(roster.enlist(id, own), Ok(()), "a crash between question and answer");
        assert_eq!(roster.enlist(id, other), Err(EnlistRefusal::Taken { id, replica: ReplicaId::new(4) }));
        assert!(!roster.is_untaken(id));
        assert_eq!(roster.enlist(RaftId::new(58), own), Err(EnlistRefusal::NotReserved { id: RaftId::new(58) }));
    }

    #[test]
    fn a_removed_members_raft_id_is_retired_and_cannot_be_taken_again() {
        let mut roster = RaftIdRegistry::default();
        let id = roster.reserve(ReplicaId::new(4), 57);
        roster.apply_membership(&membership(&[1]), &membership(&[1, id.get()]), 58);
        roster.apply_membership(&membership(&[1, id.get()]), &membership(&[1]), 60);
        assert_eq!(roster.retirement(id).map(|retired| retired.index), Some(60));
        assert_eq!(roster.retired_certificate(&[57; 32]).map(|(found, _)| found), Some(id));
        assert_eq!(roster.enlist(id, EnlistToken::new([1; 16])), Err(EnlistRefusal::NotReserved { id }));
        assert!(roster.is_consistent(&membership(&[1])) && !roster.is_consistent(&membership(&[1, id.get()])));
    }

    proptest! {
        /// Checks that no Raft id is issued twice, for any sequence of reservations, additions, removals and snapshot round
        /// trips.
        #[test]
        fn no_raft_id_is_issued_twice(steps in prop::collection::vec((0u64..3, 0u64..40), 1..200)) {
            let mut roster = RaftIdRegistry::default();
            let mut members = vec![1, 2, 3];
            roster.apply_membership(&MembershipRecord::default(), &membership(&members), 0);
            let (mut index, mut given) = (0, raft_ids([1, 2, 3]));
            for (what, number) in steps {
                index += 1;
                match what {
                    0 => {
                        let id = roster.reserve(ReplicaId::new(number), index);
                        prop_assert!(given.insert(id), "{id} was given before");
                        let before = membership(&members);
                        members.push(id.get());
                        roster.apply_membership(&before, &membership(&members), index);
                    }
                    1 if members.len() > 1 => {
                        let before = membership(&members);
                        members.remove(usize::try_from(number).unwrap() % members.len());
                        roster.apply_membership(&before, &membership(&members), index);
                    }
                    _ => roster = crate::primitives::checksummed::decode(&crate::primitives::checksummed::encode(&roster)).unwrap(),
                }
                prop_assert!(roster.is_consistent(&membership(&members)));
            }
        }
    }
}
