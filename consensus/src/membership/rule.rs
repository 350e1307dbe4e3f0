//! The planning of membership changes. The code is pure and takes everything that the leader knows as an argument.
//!
//! Every planned change has these properties:
//!
//! - It starts from a single committed configuration, so two changes never overlap.
//! - A majority of the voters, both before and after the change, is running and up to date. The cluster therefore stays
//!   available.
//! - A new voter lacks at most the last [`MAX_LAG_ENTRIES`] entries, so it can contribute to a quorum from the start.
//! - The leader stays a voter, and must hand over first if it is to leave. At least one full replica stays a voter, and witnesses
//!   alone are never a majority.
//!
//! If the membership is already as requested, the request succeeds and changes nothing. It may be a retry after a lost response.

use std::collections::{BTreeMap, BTreeSet};

use ollin_link::is_address;
use ollin_planted::{Fault, planted};
use ollin_protocol::units::ReplicaId;

use super::request::{MemberRefusal, MemberRequest};
use super::{Member, MemberKind, MembershipRecord};
use crate::primitives::incarnation::RaftId;

/// The maximum number of entries that a member may lag behind the leader. A learner that lags more is not promoted, and a voter
/// that lags more does not count as available.
pub(crate) const MAX_LAG_ENTRIES: u64 = 64;
/// The time without a message after which a member no longer counts as available, in milliseconds.
const SILENCE_TIMEOUT_MS: u64 = 3_000;

/// The leader's view of the cluster, from which a membership change is planned.
#[derive(Clone, Debug)]
pub(crate) struct MembershipContext {
    pub(crate) open: bool,
    /// The sets of voters. There are two sets during a joint change, and otherwise one.
    pub(crate) configurations: Vec<BTreeSet<RaftId>>,
    /// All members, both voters and learners, by Raft id.
    pub(crate) members: BTreeMap<RaftId, Member>,
    /// True if the log entry that set the current membership is committed.
    pub(crate) committed: bool,
    /// The Raft id of the leader, which is the replica that plans the change.
    pub(crate) leader: RaftId,
    pub(crate) health: BTreeMap<RaftId, ReplicationHealth>,
    /// The status of each member that responded to the probe that the leader sent for this request.
    pub(crate) answers: BTreeMap<RaftId, MemberProbeStatus>,
    /// The boot nonce of the process that responds at the old and at the new address of a member, keyed by address. It is filled
    /// only for a request to change that member's address (`Move`).
    pub(crate) occupants: BTreeMap<String, u64>,
    /// The reserved Raft ids that no store has taken yet.
    pub(crate) untaken: BTreeSet<RaftId>,
    /// The replicas that have had a Raft id removed from the membership, each with the newest such id.
    pub(crate) retired: BTreeMap<ReplicaId, RaftId>,
}

/// The replication lag and last contact of one member, as seen by the leader.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct ReplicationHealth {
    /// The number of entries that the member is behind, or `None` if no entry is known to be replicated to it.
    pub(crate) behind: Option<u64>,
    /// The milliseconds since the last authenticated message from the member. `None` if there was none, or if the member failed
    /// the leader's probe.
    pub(crate) silent_ms: Option<u64>,
}

/// The status of a process that responded to a probe at a member's address, under the member's Raft id.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum MemberProbeStatus {
    /// The process participates in Raft normally.
    Serves,
    /// The process is still recovering, and does not know yet whether its store has lost data.
    Recovers,
    /// The process has halted permanently. If `has_id` is false, its store has no Raft id and will take the next reserved id
    /// automatically.
    Halted { reason: String, has_id: bool },
}

/// A membership change that has passed all checks and can be submitted to Raft.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum MembershipPlan {
    /// A learner is added under a new Raft id, and the learners in `dropped` are removed.
    Learner { member: Member, dropped: BTreeSet<RaftId> },
    /// The voters change through a joint configuration, and the learners in `dropped` are removed. The voters in `removed` stay
    /// as learners if `keep` is true, and otherwise leave the cluster.
    Voters { added: BTreeSet<RaftId>, removed: BTreeSet<RaftId>, dropped: BTreeSet<RaftId>, keep: bool },
    /// A member gets another address, under each of its Raft ids.
    Moved(BTreeMap<RaftId, Member>),
    /// The learners with these Raft ids are removed from the cluster.
    Dropped(BTreeSet<RaftId>),
    /// The membership is already as requested. The value is the Raft id of the replica named in the request.
    Already(RaftId),
}

/// Validates a membership request against the leader's view of the cluster, and returns the change to make.
pub(crate) fn plan(order: &MemberRequest, now: &MembershipContext) -> Result<MembershipPlan, MemberRefusal> {
    if !now.open {
        return Err(MemberRefusal::Sealed);
    }
    if (!now.committed || now.configurations.len() != 1) && !planted(Fault::TwoChangesAtOnce) {
        return Err(MemberRefusal::UnderWay);
    }
    if let Some(id) = now.is_done(order) {
        return Ok(MembershipPlan::Already(id));
    }
    let plan = match order {
        MemberRequest::Add { replica, address, fingerprint, kind } => {
            let member = Member { name: *replica, address: address.clone(), fingerprint: *fingerprint, kind: *kind };
            now.add(member)?
        }
        MemberRequest::Renew { replica } => now.renew(*replica)?,
        MemberRequest::Promote { replica } => now.promote(*replica)?,
        MemberRequest::Demote { replica } => {
            let removed = now.voters_of(*replica)?;
            MembershipPlan::Voters { added: BTreeSet::new(), removed, dropped: BTreeSet::new(), keep: true }
        }
        MemberRequest::Remove { replica } => now.remove(*replica)?,
        MemberRequest::Replace { old, new } => now.replace(*old, *new)?,
        MemberRequest::Move { replica, address } => now.relocate(*replica, address)?,
    };
    now.check_voters(&plan)?;
    Ok(plan)
}

impl MembershipPlan {
    /// Returns warnings for the operator about the set of voters that this plan leads to.
    pub(crate) fn warnings(&self, now: &MembershipContext) -> Vec<String> {
        let Self::Voters { .. } = self else { return Vec::new() };
        let voters = now.voters_after(self);
        let present = voters.iter().filter(|id| now.is_present(**id)).count();
        let mut warnings = Vec::new();
        if voters.len().is_multiple_of(2) {
            let (count, fewer) = (voters.len(), voters.len() - 1);
            warnings.push(format!("{count} voters bear as many failures as {fewer} do: an odd number is better"));
        }
        if present == majority(voters.len()) {
            warnings.push(format!("{present} of {} voters are present: if one more fails, nothing is signed", voters.len()));
        }
        warnings
    }
}

impl MembershipContext {
    /// Marks as unavailable every member that did not report itself as working in the leader's probe, however recent its last
    /// message was. Recent messages are not enough, because a halted replica still responds, and a change that relied on its vote
    /// could be neither committed nor undone.
    pub(crate) fn mark_unresponsive_absent(&mut self) {
        for (id, health) in &mut self.health {
            if self.answers.get(id) != Some(&MemberProbeStatus::Serves) {
                health.silent_ms = None;
            }
        }
    }

    /// Returns the two memberships through which `plan` changes the voters: the joint one with the old and the new voters, and then
    /// the one with only the new voters.
    pub(crate) fn joint_change(&self, plan: &MembershipPlan) -> [MembershipRecord; 2] {
        let (mut during, mut after) = (self.members.clone(), self.members.clone());
        if let MembershipPlan::Voters { removed, dropped, keep, .. } = plan {
            during.retain(|id, _| !dropped.contains(id));
            after.retain(|id, _| !dropped.contains(id) && (*keep || !removed.contains(id)));
        }
        [
            MembershipRecord { configurations: vec![self.voters(), self.voters_after(plan)], members: during },
            MembershipRecord { configurations: vec![self.voters_after(plan)], members: after },
        ]
    }

    fn voters(&self) -> BTreeSet<RaftId> {
        self.configurations.iter().flatten().copied().collect()
    }

    fn voters_after(&self, plan: &MembershipPlan) -> BTreeSet<RaftId> {
        let mut voters = self.voters();
        if let MembershipPlan::Voters { added, removed, .. } = plan {
            voters.extend(added);
            voters.retain(|id| !removed.contains(id));
        }
        voters
    }

    /// Returns the Raft id of the request's replica if the membership is already as requested. This happens when a request is
    /// retried after its response was lost.
    fn is_done(&self, order: &MemberRequest) -> Option<RaftId> {
        let newest = |replica: ReplicaId| self.members.iter().rfind(|(_, member)| member.name == replica).map(|(id, _)| *id);
        let is_one = |replica: ReplicaId| self.members.values().filter(|member| member.name == replica).count() == 1;
        let voter = |replica: ReplicaId| newest(replica).filter(|id| is_one(replica) && self.voters().contains(id));
        let gone = |replica: ReplicaId| self.retired.get(&replica).copied().filter(|_| newest(replica).is_none());
        match order {
            MemberRequest::Add { replica, address, fingerprint, kind } => newest(*replica).filter(|id| {
                let same = |held: &Member| (&held.address, &held.fingerprint, &held.kind) == (address, fingerprint, kind);
                self.members.get(id).is_some_and(same)
            }),
            MemberRequest::Promote { replica } => voter(*replica),
            MemberRequest::Demote { replica } => {
                let has_vote = self.voters_of(*replica).is_ok();
                newest(*replica).filter(|_| !has_vote)
            }
            MemberRequest::Remove { replica } => gone(*replica),
            MemberRequest::Replace { old, new } => gone(*old).and_then(|_| voter(*new)),
            MemberRequest::Move { replica, address } => {
                newest(*replica).filter(|id| self.members.get(id).is_some_and(|held| held.address == *address))
            }
            MemberRequest::Renew { .. } => None,
        }
    }

    /// Returns all Raft ids under which `replica` is a member, with the newest last.
    fn ids_of(&self, replica: ReplicaId) -> Result<BTreeSet<RaftId>, MemberRefusal> {
        let ids: BTreeSet<RaftId> = self.members.iter().filter(|(_, member)| member.name == replica).map(|(id, _)| *id).collect();
        if ids.is_empty() {
            let members: BTreeSet<ReplicaId> = self.members.values().map(|member| member.name).collect();
            return Err(MemberRefusal::Unknown { replica, members: members.into_iter().collect() });
        }
        Ok(ids)
    }

    fn voters_of(&self, replica: ReplicaId) -> Result<BTreeSet<RaftId>, MemberRefusal> {
        let voters: BTreeSet<RaftId> = self.ids_of(replica)?.intersection(&self.voters()).copied().collect();
        if voters.is_empty() { Err(MemberRefusal::Learner { replica }) } else { Ok(voters) }
    }

    /// Returns the newest Raft id of `replica`, or a refusal if that id is not a learner.
    fn learner_of(&self, replica: ReplicaId) -> Result<RaftId, MemberRefusal> {
        let newest = self.ids_of(replica)?.into_iter().next_back();
        newest.filter(|id| !self.voters().contains(id)).ok_or(MemberRefusal::Voter { replica })
    }

    fn names(&self, ids: &BTreeSet<RaftId>) -> Vec<ReplicaId> {
        let names: BTreeSet<ReplicaId> = ids.iter().filter_map(|id| self.members.get(id)).map(|member| member.name).collect();
        names.into_iter().collect()
    }

    fn is_heard(&self, id: RaftId) -> bool {
        self.health.get(&id).and_then(|health| health.silent_ms).is_some_and(|silent| silent <= SILENCE_TIMEOUT_MS)
    }

    fn behind(&self, id: RaftId) -> Option<u64> {
        self.health.get(&id).filter(|_| self.is_heard(id)).and_then(|health| health.behind)
    }

    fn is_present(&self, id: RaftId) -> bool {
        id == self.leader || self.behind(id).is_some_and(|behind| behind <= MAX_LAG_ENTRIES)
    }

    fn add(&self, member: Member) -> Result<MembershipPlan, MemberRefusal> {
        if !is_address(&member.address) {
            return Err(MemberRefusal::Address { found: member.address });
        }
        for held in self.members.values() {
            if held.name == member.name {
                return Err(MemberRefusal::Exists { replica: member.name, address: held.address.clone() });
            }
            let shared = |what: &str, value: String| MemberRefusal::Shared { other: held.name, what: what.to_owned(), value };
            if held.address == member.address {
                return Err(shared("address", member.address));
            }
            if held.fingerprint == member.fingerprint {
                return Err(shared("certificate", hex::encode(member.fingerprint)));
            }
        }
        Ok(MembershipPlan::Learner { member, dropped: BTreeSet::new() })
    }

    /// Plans a member's move to a new address, and refuses it if different processes respond at the old and the new address. Each
    /// replica trusts whichever process responds at a member's address (safety rule R8). Replicas learn the new address at
    /// different times, so with two processes they would trust different ones.
    fn relocate(&self, replica: ReplicaId, address: &str) -> Result<MembershipPlan, MemberRefusal> {
        let (ids, address) = (self.ids_of(replica)?, address.to_owned());
        if !is_address(&address) {
            return Err(MemberRefusal::Address { found: address });
        }
        if let Some(other) = self.members.values().find(|member| member.address == address) {
            return Err(MemberRefusal::Shared { other: other.name, what: "address".to_owned(), value: address });
        }
        let Some(there) = self.occupants.get(&address) else { return Err(MemberRefusal::NotThere { replica, address }) };
        if let Some((old, _)) = self.occupants.iter().find(|(_, boot)| *boot != there && !planted(Fault::MovedToCopy)) {
            return Err(MemberRefusal::RunsTwice { replica, address: old.clone() });
        }
        // All other voters must be up to date. A voter that misses the move would verify the member at its old address, and could
        // not form a quorum with it.
        let voters = self.voters();
        for (id, member) in self.members.iter().filter(|(id, _)| voters.contains(id) && !ids.contains(id) && **id != self.leader)
        {
            self.require_caught_up(member.name, *id)?;
        }
        let moved = self.members.iter().filter(|(id, _)| ids.contains(id));
        Ok(MembershipPlan::Moved(
            moved.map(|(id, member)| (*id, Member { address: address.clone(), ..member.clone() })).collect(),
        ))
    }

    fn renew(&self, replica: ReplicaId) -> Result<MembershipPlan, MemberRefusal> {
        let ids = self.ids_of(replica)?;
        let voters: BTreeSet<RaftId> = ids.intersection(&self.voters()).copied().collect();
        if voters.contains(&self.leader) {
            return Err(MemberRefusal::Leads { replica });
        }
        // Detect an earlier `Renew` whose heal was interrupted. The new Raft id is then either still waiting for a store or
        // already in use.
        let newest_serves = |id: RaftId| ids.last() == Some(&id) && self.answers.get(&id) == Some(&MemberProbeStatus::Serves);
        let renewed = ids.iter().copied().find(|id| self.untaken.contains(id) || newest_serves(*id));
        if let Some(raft_id) = renewed.filter(|_| ids.len() > 1) {
            return Err(MemberRefusal::Renewed { replica, raft_id });
        }
        self.refuse_unusable_store(replica, &ids)?;
        for raft_id in ids.iter().copied() {
            match self.answers.get(&raft_id) {
                Some(MemberProbeStatus::Serves) => return Err(MemberRefusal::Alive { replica, raft_id }),
                Some(MemberProbeStatus::Recovers) => return Err(MemberRefusal::Recovering { replica, raft_id }),
                Some(MemberProbeStatus::Halted { .. }) | None if self.is_heard(raft_id) => {
                    return Err(MemberRefusal::Recent { replica, raft_id });
                }
                Some(MemberProbeStatus::Halted { .. }) | None => {}
            }
        }
        let newest = ids.iter().next_back().and_then(|id| self.members.get(id)).cloned();
        let member = newest.ok_or(MemberRefusal::UnderWay)?;
        Ok(MembershipPlan::Learner { member, dropped: ids.difference(&voters).copied().collect() })
    }

    fn promote(&self, replica: ReplicaId) -> Result<MembershipPlan, MemberRefusal> {
        let mut earlier = self.ids_of(replica)?;
        let learner = match self.learner_of(replica) {
            // A leader died in the middle of an earlier promotion. The new Raft id already votes, so only the old id, now a
            // learner, remains to be removed.
            Err(MemberRefusal::Voter { .. }) if earlier.len() > 1 => {
                earlier.pop_last();
                return Ok(MembershipPlan::Dropped(earlier));
            }
            learner => learner?,
        };
        let caught_up = self.require_caught_up(replica, learner);
        caught_up.or_else(|lags| self.refuse_unusable_store(replica, &earlier).and(Err(lags)))?;
        earlier.remove(&learner);
        let removed: BTreeSet<RaftId> = earlier.intersection(&self.voters()).copied().collect();
        let dropped = earlier.difference(&removed).copied().collect();
        Ok(MembershipPlan::Voters { added: BTreeSet::from([learner]), removed, dropped, keep: false })
    }

    /// Refuses the request if the replica has halted on a store that already has a Raft id. Such a store never takes a new id, so
    /// waiting for it would be pointless.
    fn refuse_unusable_store(&self, replica: ReplicaId, ids: &BTreeSet<RaftId>) -> Result<(), MemberRefusal> {
        let doubtful = ids.iter().find_map(|id| match self.answers.get(id) {
            Some(MemberProbeStatus::Halted { reason, has_id: true }) => Some(reason.clone()),
            Some(MemberProbeStatus::Halted { has_id: false, .. } | MemberProbeStatus::Serves | MemberProbeStatus::Recovers)
            | None => None,
        });
        doubtful.map_or(Ok(()), |reason| Err(MemberRefusal::InDoubt { replica, reason }))
    }

    fn remove(&self, replica: ReplicaId) -> Result<MembershipPlan, MemberRefusal> {
        let ids = self.ids_of(replica)?;
        let removed: BTreeSet<RaftId> = ids.intersection(&self.voters()).copied().collect();
        let dropped: BTreeSet<RaftId> = ids.difference(&removed).copied().collect();
        if removed.is_empty() {
            return Ok(MembershipPlan::Dropped(dropped));
        }
        Ok(MembershipPlan::Voters { added: BTreeSet::new(), removed, dropped, keep: false })
    }

    fn replace(&self, old: ReplicaId, new: ReplicaId) -> Result<MembershipPlan, MemberRefusal> {
        if old == new {
            return Err(MemberRefusal::Itself { replica: old });
        }
        let (leaving, entering) = (self.ids_of(old)?, self.ids_of(new)?);
        // A leader died in the middle of an earlier replacement. The new replica already votes, so only the old replica, now a
        // learner, remains to be removed. A learner that joined after the new replica cannot be such a leftover.
        if leaving.is_disjoint(&self.voters()) && self.learner_of(new).is_err() && leaving.last() < entering.first() {
            return Ok(MembershipPlan::Dropped(leaving));
        }
        let removed = self.voters_of(old)?;
        let dropped = leaving.difference(&removed).copied().collect();
        let learner = self.learner_of(new)?;
        self.require_caught_up(new, learner)?;
        Ok(MembershipPlan::Voters { added: BTreeSet::from([learner]), removed, dropped, keep: false })
    }

    fn require_caught_up(&self, replica: ReplicaId, id: RaftId) -> Result<(), MemberRefusal> {
        match self.behind(id) {
            Some(behind) if behind <= MAX_LAG_ENTRIES || planted(Fault::LaggingPromoted) => Ok(()),
            behind => Err(MemberRefusal::Lags { replica, behind, limit: MAX_LAG_ENTRIES }),
        }
    }

    fn check_voters(&self, plan: &MembershipPlan) -> Result<(), MemberRefusal> {
        let leads = || {
            let leader = self.members.get(&self.leader);
            Err(leader.map_or(MemberRefusal::UnderWay, |member| MemberRefusal::Leads { replica: member.name }))
        };
        let removed = match plan {
            MembershipPlan::Voters { removed, .. } => removed,
            // The leader can be a learner itself, if it finished a joint change that removed its vote.
            MembershipPlan::Dropped(dropped) if dropped.contains(&self.leader) => return leads(),
            MembershipPlan::Learner { .. }
            | MembershipPlan::Dropped(_)
            | MembershipPlan::Moved(_)
            | MembershipPlan::Already(_) => return Ok(()),
        };
        let after = self.voters_after(plan);
        let witnesses = after.iter().filter(|id| self.kind(**id) == MemberKind::Witness).count();
        if let Some(replica) = self.names(removed).first()
            && witnesses == after.len()
        {
            return Err(MemberRefusal::LastVoter { replica: *replica });
        }
        if witnesses >= majority(after.len()) && !planted(Fault::WitnessMajority) {
            return Err(MemberRefusal::Witnesses { witnesses, voters: after.len() });
        }
        // Check the new and the old voters, because a joint change needs a majority of each.
        for voters in [&after, &self.voters()] {
            let present: BTreeSet<RaftId> = voters.iter().copied().filter(|id| self.is_present(*id)).collect();
            let needed = majority(voters.len());
            if present.len() < needed {
                return Err(MemberRefusal::QuorumLost { voters: self.names(voters), present: self.names(&present), needed });
            }
        }
        if removed.contains(&self.leader) { leads() } else { Ok(()) }
    }

    fn kind(&self, id: RaftId) -> MemberKind {
        self.members.get(&id).map_or(MemberKind::Full, |member| member.kind)
    }
}

const fn majority(voters: usize) -> usize {
    voters / 2 + 1
}

#[cfg(test)]
mod tests;
