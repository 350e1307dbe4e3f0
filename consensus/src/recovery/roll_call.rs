//! Decides from the other voters' roll call responses whether a restarted replica may rejoin. The logic uses no clock and no IO.

use std::collections::{BTreeMap, BTreeSet};

use ollin_planted::{Fault, planted};
use ollin_protocol::units::ReplicaId;
use serde::{Deserialize, Serialize};

use super::{DurableState, MemberBootHistories, RecoveryStatus, StartRefusal, StoreBootHistory};
use crate::primitives::chain::TermIndex;
use crate::primitives::incarnation::{MemberLabel, RaftId};
use crate::state::entry::StoredMembership;

/// The number of terms that a restarted replica skips when some voters did not answer its roll call. It is so large that no
/// absent voter can have reached a higher term, which would take three days at four elections a second.
const TERMS_TO_SKIP: u64 = 1 << 20;

/// One replica's response to another replica's roll call.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct RollCallResponse {
    /// The boot nonce of the responding process.
    pub(crate) boot: u64,
    /// The responder's own recovery status.
    pub(crate) memory: RecoveryStatus,
    /// The responder's own durable vote and last log entry.
    pub(crate) durable_state: DurableState,
    /// The vote and last entry that the replica performing the roll call last reported to the responder. `None` if it has
    /// reported nothing since the responder started.
    pub(crate) heard_of_you: Option<DurableState>,
    /// The current and earlier processes under each Raft id, as far as the responder knows.
    pub(crate) boot_histories: MemberBootHistories,
    /// The latest membership in the responder's log.
    pub(crate) membership: StoredMembership,
}

/// The inputs from which a restarted replica decides whether it may rejoin.
#[derive(Clone, Copy, Debug)]
pub(crate) struct RollCall<'a> {
    /// The Raft id of the replica that performs the roll call.
    pub(crate) own: RaftId,
    /// The calling replica's number in `cluster.json`, used in messages to the operator.
    pub(crate) name: ReplicaId,
    /// The vote and last entry in the calling replica's store.
    pub(crate) durable_state: &'a DurableState,
    /// The boot nonces of the processes that have used the calling replica's store.
    pub(crate) store_boots: &'a StoreBootHistory,
    /// The membership in the calling replica's store, or the cluster file's members if the store has none.
    pub(crate) membership: &'a StoredMembership,
    /// The latest response from each replica that has responded since this process started.
    pub(crate) answers: &'a BTreeMap<RaftId, RollCallResponse>,
    /// The replicas that an operator has declared to be down.
    pub(crate) excused: &'a BTreeSet<RaftId>,
}

/// The outcome of a roll call, given the responses so far.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum RollCallOutcome {
    /// Too few voters have responded. `missing` lists the voters that are still awaited.
    Waiting { missing: BTreeSet<RaftId> },
    /// The replica must not rejoin with this store.
    Refused(StartRefusal),
    /// The replica may rejoin under these conditions.
    Ready(RejoinConditions),
}

/// The conditions under which a replica rejoins after a roll call.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct RejoinConditions {
    /// The term to which the rejoining replica raises its vote. It then supports no candidate in this term or an earlier term, in
    /// which it may have voted before its restart.
    pub(crate) term: u64,
    /// The end of each other voter's log, by Raft id. Until its own log reaches these positions, the rejoining replica neither
    /// campaigns nor votes for a candidate whose log ends before them.
    pub(crate) awaited: BTreeMap<RaftId, TermIndex>,
    /// True if data loss cannot be ruled out, so the slots that have begun must be closed.
    pub(crate) doubtful: bool,
    /// The voters that have not responded. A vote or acknowledgement from this replica's previous process may still be in flight
    /// to them.
    pub(crate) unheard: BTreeSet<RaftId>,
}

impl RejoinConditions {
    /// Returns the voters whose logs end after `place`, with the end of each log.
    pub(crate) fn ahead_of(&self, place: Option<TermIndex>) -> BTreeMap<RaftId, TermIndex> {
        self.awaited.iter().filter(|(_, end)| Some(**end) > place).map(|(id, end)| (*id, *end)).collect()
    }
}

impl RollCall<'_> {
    /// Decides from the responses so far whether the replica must wait, must halt, or may rejoin.
    pub(crate) fn conclude(&self) -> RollCallOutcome {
        if let Some(refusal) = self.refusal() {
            return RollCallOutcome::Refused(refusal);
        }
        let configurations = self.configurations();
        if self.durable_state.is_empty() && self.membership.set_by.is_none() && self.is_newcomer() {
            return RollCallOutcome::Ready(RejoinConditions {
                term: 0,
                awaited: BTreeMap::new(),
                doubtful: false,
                unheard: BTreeSet::new(),
            });
        }
        let voters: BTreeSet<RaftId> = configurations.iter().flatten().copied().filter(|id| *id != self.own).collect();
        let enough = configurations.iter().all(|configuration| self.is_enough(configuration));
        let unheard: BTreeSet<RaftId> = voters.iter().copied().filter(|id| !self.answers.contains_key(id)).collect();
        if !enough {
            return RollCallOutcome::Waiting { missing: unheard.difference(self.excused).copied().collect() };
        }
        let heard = || voters.iter().filter_map(|id| self.answers.get(id));
        // If this store and all the other voters' stores are unused, the cluster has not been created yet.
        let unused = unheard.is_empty() && self.durable_state.is_empty() && heard().all(|answer| answer.durable_state.is_empty());
        let excused = planted(Fault::ExcusedWithoutDoubt) && unheard.is_subset(self.excused);
        // The only voter of a cluster has no peer that could confirm its store. The same holds for a survivor (safety rule R12).
        let alone = voters.is_empty() && !planted(Fault::RecoveredWithoutClosing);
        // Two signs make this store suspect. A voter without a log has lost that log, even if it has voted since. And if no voter
        // knows of a process that used this store, the store may belong to a cluster that they know nothing about.
        let unlike = heard().any(|answer| answer.durable_state.last.is_none()) && !planted(Fault::UnusedVoterBelieved);
        let unknown = !voters.is_empty()
            && !heard().any(|answer| self.knows_this_store(answer) == Some(true))
            && !planted(Fault::StrangeLogBelieved);
        let is_strange = !self.durable_state.is_empty() && (unlike || unknown);
        let sure = !alone
            && !is_strange
            && (unheard.is_empty() || excused)
            && heard().all(|answer| answer.memory == RecoveryStatus::Whole);
        let durable_states = || self.answers.values().map(|answer| &answer.durable_state).chain([self.durable_state]);
        // Wait only for voters' logs, since every committed entry is held by a voter that responded. A learner may hold entries
        // that no voter will ever get, if the leader that sent them has died.
        let of_voters = |id: &RaftId| voters.contains(id) || planted(Fault::LearnerAwaited);
        let held = self.answers.iter().filter(|(id, _)| of_voters(id)).map(|(id, answer)| (*id, &answer.durable_state));
        let awaited = held.filter_map(|(id, durable_state)| Some((id, durable_state.place()?)));
        // A voter that did not respond may hold entries that the others have lost and whose slots they then close. Skip far ahead
        // in terms so that its log is not the more recent one when it returns, however often it has campaigned.
        // Do not skip with an unused store, because openraft would then treat the cluster as created. There is also no need to
        // skip if the other voters have lost nothing.
        let votes = configurations.iter().any(|voters| voters.contains(&self.own));
        let forgets = !unheard.is_disjoint(self.excused) || heard().any(|answer| answer.memory != RecoveryStatus::Whole);
        let is_given_up = !unheard.is_empty() && self.latest().set_by.is_some() && votes && forgets;
        let beyond = if is_given_up && !planted(Fault::UnheardLogOutlives) { TERMS_TO_SKIP } else { 0 };
        RollCallOutcome::Ready(RejoinConditions {
            term: durable_states().map(DurableState::term).max().unwrap_or(0).saturating_add(beyond),
            awaited: awaited.filter(|_| !planted(Fault::EntryNotAwaited)).collect(),
            doubtful: !sure && !unused && !planted(Fault::NoDoubt),
            unheard,
        })
    }

    /// Returns a refusal if another replica has seen a vote or entry that this store lacks, or knows of a last process that never
    /// used this store.
    fn refusal(&self) -> Option<StartRefusal> {
        let replica = self.name;
        let named = |id: RaftId| {
            self.latest().membership.members.get(&id).map_or(MemberLabel::Unlisted(id), |member| MemberLabel::Member(member.name))
        };
        let rolled_back = |(from, answer): (&RaftId, &RollCallResponse)| {
            let promised = answer
                .heard_of_you
                .filter(|promised| self.durable_state.has_lost(promised) && !planted(Fault::HeardPromiseIgnored))?;
            Some(StartRefusal::for_lost_state(replica, named(*from).to_string(), &promised, self.durable_state))
        };
        let is_unused = self.durable_state.is_empty() && self.store_boots.is_empty();
        let exchanged = |(from, answer): (&RaftId, &RollCallResponse)| {
            // If either store is unused, the reported process dates from before the cluster was created and is ignored.
            let counts = !is_unused && !answer.durable_state.is_empty() && !planted(Fault::LastProcessIgnored);
            let is_other = counts && self.knows_this_store(answer) == Some(false);
            is_other.then(|| StartRefusal::Exchanged { replica, witness: named(*from).to_string() })
        };
        self.answers.iter().find_map(rolled_back).or_else(|| self.answers.iter().find_map(exchanged))
    }

    /// Checks whether the process that the responder last saw under our Raft id has used this store. Returns `None` if the
    /// responder knows of no such process.
    fn knows_this_store(&self, answer: &RollCallResponse) -> Option<bool> {
        answer.boot_histories.get(&self.own).map(|boot_history| self.store_boots.has(boot_history.boot()))
    }

    /// Returns the voter sets of the latest membership known to this replica or any responder. There are two sets during a joint
    /// change.
    fn configurations(&self) -> &[BTreeSet<RaftId>] {
        &self.latest().membership.configurations
    }

    fn latest(&self) -> &StoredMembership {
        let known = self.answers.values().map(|answer| &answer.membership).chain([self.membership]);
        known.max_by_key(|membership| membership.set_by).unwrap_or(self.membership)
    }

    /// Checks whether a responder knows of an existing cluster in which our Raft id is not a voter. With an unused store, this
    /// means that the replica is a new member.
    fn is_newcomer(&self) -> bool {
        let formed = self.answers.values().any(|answer| answer.membership.set_by.is_some());
        formed && !self.configurations().iter().any(|configuration| configuration.contains(&self.own))
    }

    /// Checks whether enough *other* voters have responded or been declared down. Every quorum that this replica may have
    /// belonged to must contain at least one of them.
    fn is_enough(&self, configuration: &BTreeSet<RaftId>) -> bool {
        let quorum = configuration.len() / 2 + 1;
        let others = configuration.iter().filter(|id| **id != self.own);
        let needed = (configuration.len() + 1).saturating_sub(quorum).min(others.clone().count());
        let needed = if planted(Fault::RollCallOfQuorum) { quorum - 1 } else { needed };
        others.filter(|id| self.answers.contains_key(id) || self.excused.contains(id)).count() >= needed
    }
}

#[cfg(test)]
mod tests;
