//! Reads a survivor's log, and appends the entries that start the new cluster.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;

use super::RecoverError;
use crate::membership::{Member, MembershipRecord};
use crate::primitives::chain::{ChainIndex, EntryHash, Position};
use crate::primitives::incarnation::Incarnation;
use crate::raft::VoteRecord;
use crate::state::ReplicatedState;
use crate::state::command::{Command, CommandEnvelope, ProposalId};
use crate::state::entry::{EntryBody, LogEntry};
use crate::store::{Database, StoreIdentity};
use crate::transport::admission;

/// A survivor's state with every log entry applied. This includes entries not known to be committed, because the lost quorum may
/// have committed them.
pub(super) struct SurvivorState {
    pub(super) state: ReplicatedState,
    /// The latest membership in the survivor's log, whether committed or not.
    pub(super) membership: MembershipRecord,
    pub(super) last: Position,
    pub(super) uncommitted: u64,
}

/// The identity, vote and entries to write so that the survivor's store belongs to the new cluster.
pub(super) struct NewClusterStart {
    pub(super) identity: StoreIdentity,
    pub(super) vote: VoteRecord,
    /// The log entries that start the new cluster, each with the log's chain hash before and after that entry.
    pub(super) entries: Vec<(LogEntry, EntryHash, EntryHash)>,
    pub(super) held: SurvivorState,
}

impl SurvivorState {
    /// Loads the state from a store whose log has been verified, and checks that the state ends at the same entry as the log.
    pub(super) fn read(database: &Database, index: &ChainIndex) -> Result<Self, RecoverError> {
        let held = Self::of(database)?;
        let log = index.last_stored().map_or(0, |last| last.index);
        if log != held.last.index {
            return Err(RecoverError::Halfway { log, state: held.last.index });
        }
        Ok(held)
    }

    pub(super) fn of(database: &Database) -> Result<Self, RecoverError> {
        let mut state = database.snapshot_state()?;
        let committed = database.committed()?.map_or(0, |(_, index)| index);
        let first = state.applied().map_or(0, |applied| applied.index.saturating_add(1));
        let mut uncommitted = 0;
        for stored in database.entries(first) {
            let stored = stored?;
            let known = Position { term: stored.entry.term, index: stored.entry.index, chain: stored.chain };
            uncommitted += u64::from(stored.entry.index > committed);
            state.apply(&stored.entry, Some(known))?;
        }
        let last = state.applied().ok_or(RecoverError::Sealed)?;
        let membership = state.membership().membership.clone();
        Ok(Self { state, membership, last, uncommitted })
    }

    /// Appends the two log entries that start the new cluster, in a new term. The first retires the old cluster and gives the
    /// survivor a new Raft id, and the second makes the survivor the only member. `term` is the last term in which the store
    /// voted.
    pub(super) fn start_new_cluster(
        mut self,
        identity: &StoreIdentity,
        cluster: [u8; 16],
        own: Member,
        term: u64,
    ) -> Result<NewClusterStart, RecoverError> {
        let term = term.max(self.last.term).saturating_add(1);
        let token = admission::new_token();
        let origin = ProposalId { process: Incarnation { raft_id: identity.id, boot: 0 }, sequence: 0 };
        let command = Command::Recover { retired: identity.cluster, replica: identity.name, token };
        let recover = EntryBody::Command(Bytes::from(CommandEnvelope { origin, command }.encode()));
        let mut entries = vec![self.append(term, recover)?];
        let id = self.state.roster().highest();
        let membership = MembershipRecord { configurations: vec![BTreeSet::from([id])], members: BTreeMap::from([(id, own)]) };
        entries.push(self.append(term, EntryBody::Membership(membership.clone()))?);
        self.membership = membership;
        let identity = StoreIdentity { cluster, name: identity.name, id, token: Some(token), enlisted: true };
        // Store the vote as if the survivor had been elected. It must still win an election when it starts (safety rule R1).
        let vote = VoteRecord { term, voted_for: id, committed: true };
        Ok(NewClusterStart { identity, vote, entries, held: self })
    }

    fn append(&mut self, term: u64, body: EntryBody) -> Result<(LogEntry, EntryHash, EntryHash), RecoverError> {
        let before = self.last.chain;
        let entry = LogEntry { term, index: self.last.index.saturating_add(1), body };
        let chain = entry.chain_after(before);
        self.state.apply(&entry, None)?;
        self.last = Position { term, index: entry.index, chain };
        Ok((entry, before, chain))
    }
}

#[cfg(test)]
mod tests {
    use alloy_primitives::{Address, B256};
    use ollin_guard::{Binding, Claim, Duty, DutyKind, GuardCommand, GuardReply, Refusal, Verdict};
    use ollin_protocol::units::{ReplicaId, SigningRoot, Slot};
    use proptest::prelude::*;

    use super::*;
    use crate::fuzz::{member, membership};
    use crate::primitives::incarnation::RaftId;
    use crate::primitives::incarnation::tests::incarnation;
    use crate::state::command::StateMachineReply;

    const ATTESTER: Address = Address::repeat_byte(1);
    const IDENTITY: StoreIdentity =
        StoreIdentity { cluster: [1; 16], name: ReplicaId::new(3), id: RaftId::new(3), token: None, enlisted: true };

    fn body(command: Command) -> EntryBody {
        let origin = ProposalId { process: incarnation(1, 2), sequence: 3 };
        EntryBody::Command(Bytes::from(CommandEnvelope { origin, command }.encode()))
    }

    fn claim((slot, root): (u64, u8)) -> Command {
        let duty = Duty { slot: Slot::new(slot), kind: DutyKind::Attestation, attester: ATTESTER };
        let root = SigningRoot::new(B256::repeat_byte(root));
        Command::Guard(GuardCommand::Claim(vec![Claim::native(vec![duty], root, vec![1])]))
    }

    /// Returns the state of a survivor, replica 3 of three, that has applied `claims`. Each claim is a slot and a byte that
    /// selects the signing root.
    fn survivor(claims: &[(u64, u8)]) -> SurvivorState {
        let binding = Binding::native(1, Address::ZERO, [ATTESTER]);
        let open = GuardCommand::Open { floor: Slot::new(5) };
        let set_up = [GuardCommand::Bind(binding), open].map(|command| body(Command::Guard(command)));
        let bodies = [EntryBody::Membership(membership(&[1, 2, 3]))].into_iter().chain(set_up);
        let mut state = ReplicatedState::default();
        for (index, body) in (0..).zip(bodies.chain(claims.iter().map(|one| body(claim(*one))))) {
            state.apply(&LogEntry { term: 2, index, body }, None).unwrap();
        }
        let (last, membership) = (state.applied().unwrap(), state.membership().membership.clone());
        SurvivorState { state, membership, last, uncommitted: 0 }
    }

    #[test]
    fn a_survivor_continues_its_log_as_the_only_member_under_a_new_raft_id() {
        let held = survivor(&[(7, 1)]);
        let (before, audit) = (held.last, held.state.audit().head());
        let NewClusterStart { identity, vote, entries, held } = held.start_new_cluster(&IDENTITY, [9; 16], member(3), 6).unwrap();
        assert_eq!((identity.cluster, identity.name), ([9; 16], IDENTITY.name));
        assert!(identity.id > RaftId::new(3) && identity.enlisted);
        assert_eq!((vote.term, vote.voted_for), (7, identity.id), "later than any term that it voted in");
        let mut chain = before.chain;
        for (index, (entry, from, to)) in (before.index + 1..).zip(&entries) {
            assert_eq!((entry.index, entry.term, *from, *to), (index, 7, chain, entry.chain_after(chain)));
            chain = *to;
        }
        let state = &held.state;
        assert_eq!(state.membership().membership.configurations, [BTreeSet::from([identity.id])]);
        assert_eq!(state.audit().head(), audit);
        for id in 1..=3 {
            let retired = state.roster().retirement(RaftId::new(id)).unwrap();
            assert!(
                state.lineage().is_from_retired_cluster(retired.index),
                "{id} is of the retired cluster, its own old id as well"
            );
        }
        assert!(state.lineage().has_retired(&IDENTITY.cluster));
        assert_eq!(ReplicatedState::decode(&state.encode()).unwrap(), *state);
    }

    proptest! {
        /// Checks that no duty can get a second root after a recovery. Once the slots that had begun are closed, nothing is
        /// granted in them, whatever the survivor holds and whatever the lost replicas signed.
        #[test]
        fn a_survivor_refuses_every_claim_in_the_slots_closed_after_recovery(
            held in prop::collection::vec((6u64..20, 1u8..4), 0..12),
            lost in prop::collection::vec((6u64..20, 1u8..4), 1..12),
        ) {
            let begun = survivor(&held).start_new_cluster(&IDENTITY, [9; 16], member(3), 2).unwrap();
            let (mut state, mut index) = (begun.held.state, begun.held.last.index);
            let mut apply = |command| {
                index += 1;
                state.apply(&LogEntry { term: 9, index, body: body(command) }, None).unwrap().unwrap().reply
            };
            apply(Command::Close { slot: Slot::new(21), settles: vec![incarnation(begun.identity.id.get(), 77)] });
            for one in lost.into_iter().chain(held) {
                let StateMachineReply::Guard(GuardReply::Verdicts(verdicts)) = apply(claim(one)) else { panic!("a claim has verdicts") };
                prop_assert!(matches!(verdicts[..], [Verdict::Refused(Refusal::Closed { .. })]), "{verdicts:?}");
            }
        }
    }
}
