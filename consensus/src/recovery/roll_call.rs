//! What a started process may conclude from what the other voters have seen. No clock and no IO.

use std::collections::{BTreeMap, BTreeSet};

use ollin_planted::{Fault, planted};
use ollin_protocol::units::ReplicaId;
use serde::{Deserialize, Serialize};

use super::{Descent, Memory, Promise, StartRefusal, Successions};
use crate::chain::Place;
use crate::entry::StoredMembership;
use crate::incarnation::{Label, RaftId};

/// No replica that was not heard has come so many terms further: with four elections a second that takes three days.
const BEYOND_THE_UNHEARD: u64 = 1 << 20;

/// What one replica answers to another's roll call.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Seen {
    /// The process that answers.
    pub(crate) boot: u64,
    /// How far its own memory can be relied on.
    pub(crate) memory: Memory,
    /// Its own promise, as its disk holds it.
    pub(crate) promise: Promise,
    /// The last promise that it has heard of the caller, in the life of its process.
    pub(crate) heard_of_you: Option<Promise>,
    /// Who takes part under each Raft id.
    pub(crate) successions: Successions,
    /// The latest membership in its log.
    pub(crate) membership: StoredMembership,
}

/// Everything that the conclusion rests on.
#[derive(Clone, Copy, Debug)]
pub(crate) struct RollCall<'a> {
    /// The caller's Raft id.
    pub(crate) own: RaftId,
    /// Its name, by which an operator knows it.
    pub(crate) name: ReplicaId,
    /// What its store holds.
    pub(crate) promise: &'a Promise,
    /// The processes that have taken part with it.
    pub(crate) descent: &'a Descent,
    /// The membership that its store holds; the cluster file's members where there is none.
    pub(crate) membership: &'a StoredMembership,
    /// Whoever has answered since the process started, with the last answer.
    pub(crate) answers: &'a BTreeMap<RaftId, Seen>,
    /// Whom an operator has declared to be down.
    pub(crate) excused: &'a BTreeSet<RaftId>,
}

/// The conclusion.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Standing {
    /// Not enough have answered; these have not.
    Waiting { missing: BTreeSet<RaftId> },
    /// The replica must not take part.
    Refused(StartRefusal),
    /// It may take part, under these terms.
    Ready(Terms),
}

/// Under which terms a replica takes part again.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Terms {
    /// It votes for nobody in this term, nor in an earlier one.
    pub(crate) term: u64,
    /// Where the others' logs end, by Raft id: it neither campaigns nor votes for a shorter log until its own has come as far.
    pub(crate) awaited: BTreeMap<RaftId, Place>,
    /// A closing is demanded.
    pub(crate) doubtful: bool,
    /// Voters that have not answered. A vote or an acknowledgement of the process before may still be on its way to them.
    pub(crate) unheard: BTreeSet<RaftId>,
}

impl Terms {
    /// Whose logs hold more than one that ends at `place`, and where they end.
    pub(crate) fn ahead_of(&self, place: Option<Place>) -> BTreeMap<RaftId, Place> {
        self.awaited.iter().filter(|(_, end)| Some(**end) > place).map(|(id, end)| (*id, *end)).collect()
    }
}

impl RollCall<'_> {
    /// Concludes from what was heard so far.
    pub(crate) fn conclude(&self) -> Standing {
        if let Some(refusal) = self.refusal() {
            return Standing::Refused(refusal);
        }
        let configurations = self.configurations();
        if self.promise.is_empty() && self.membership.set_by.is_none() && self.is_newcomer() {
            return Standing::Ready(Terms { term: 0, awaited: BTreeMap::new(), doubtful: false, unheard: BTreeSet::new() });
        }
        let voters: BTreeSet<RaftId> = configurations.iter().flatten().copied().filter(|id| *id != self.own).collect();
        let enough = configurations.iter().all(|configuration| self.is_enough(configuration));
        let unheard: BTreeSet<RaftId> = voters.iter().copied().filter(|id| !self.answers.contains_key(id)).collect();
        if !enough {
            return Standing::Waiting { missing: unheard.difference(self.excused).copied().collect() };
        }
        let heard = || voters.iter().filter_map(|id| self.answers.get(id));
        // A store that was never used, among others that never were: the cluster is yet to be created.
        let unused = unheard.is_empty() && self.promise.is_empty() && heard().all(|answer| answer.promise.is_empty());
        let excused = planted(Fault::ExcusedWithoutDoubt) && unheard.is_subset(self.excused);
        // The only voter of a cluster has nobody who could vouch for its memory; so has a survivor (safety rule R12).
        let alone = voters.is_empty() && !planted(Fault::RecoveredWithoutClosing);
        // A voter without a log has lost it, even if it has voted since; or this one is of a cluster that the others know nothing of. Then
        // none has heard a process that had it.
        let unlike = heard().any(|answer| answer.promise.last.is_none()) && !planted(Fault::UnusedVoterBelieved);
        let unknown = !voters.is_empty()
            && !heard().any(|answer| self.names_us(answer) == Some(true))
            && !planted(Fault::StrangeLogBelieved);
        let is_strange = !self.promise.is_empty() && (unlike || unknown);
        let sure =
            !alone && !is_strange && (unheard.is_empty() || excused) && heard().all(|answer| answer.memory == Memory::Whole);
        let promises = || self.answers.values().map(|answer| &answer.promise).chain([self.promise]);
        // What is committed, a voter holds that was heard. A learner may hold more than any voter ever will: its leader died with the rest.
        let of_voters = |id: &RaftId| voters.contains(id) || planted(Fault::LearnerAwaited);
        let held = self.answers.iter().filter(|(id, _)| of_voters(id)).map(|(id, answer)| (*id, &answer.promise));
        let awaited = held.filter_map(|(id, promise)| Some((id, promise.place()?)));
        // Who was not heard may hold entries that the others have forgotten, and closed over. It comes back one day: its log must not be the
        // later one then, however often it has stood for election since.
        // An unused store makes none of it: openraft would take its cluster for founded. And where the others remember all, nothing is forgotten.
        let votes = configurations.iter().any(|voters| voters.contains(&self.own));
        let forgets = !unheard.is_disjoint(self.excused) || heard().any(|answer| answer.memory != Memory::Whole);
        let is_given_up = !unheard.is_empty() && self.latest().set_by.is_some() && votes && forgets;
        let beyond = if is_given_up && !planted(Fault::UnheardLogOutlives) { BEYOND_THE_UNHEARD } else { 0 };
        Standing::Ready(Terms {
            term: promises().map(Promise::term).max().unwrap_or(0).saturating_add(beyond),
            awaited: awaited.filter(|_| !planted(Fault::EntryNotAwaited)).collect(),
            doubtful: !sure && !unused && !planted(Fault::NoDoubt),
            unheard,
        })
    }

    /// Another replica has seen a promise that the store does not hold, or a process that it never had.
    fn refusal(&self) -> Option<StartRefusal> {
        let replica = self.name;
        let named = |id: RaftId| {
            self.latest().membership.members.get(&id).map_or(Label::Unlisted(id), |member| Label::Member(member.name))
        };
        let rolled_back = |(from, answer): (&RaftId, &Seen)| {
            let promised =
                answer.heard_of_you.filter(|promised| self.promise.forgets(promised) && !planted(Fault::HeardPromiseIgnored))?;
            Some(StartRefusal::of(replica, named(*from).to_string(), &promised, self.promise))
        };
        let is_unused = self.promise.is_empty() && self.descent.is_empty();
        let exchanged = |(from, answer): (&RaftId, &Seen)| {
            // What is said over an unused store is of a time before the cluster.
            let counts = !is_unused && !answer.promise.is_empty() && !planted(Fault::LastProcessIgnored);
            let is_other = counts && self.names_us(answer) == Some(false);
            is_other.then(|| StartRefusal::Exchanged { replica, witness: named(*from).to_string() })
        };
        self.answers.iter().find_map(rolled_back).or_else(|| self.answers.iter().find_map(exchanged))
    }

    /// Whether the process that another one knows under our Raft id has had this store; `None` if it knows none.
    fn names_us(&self, answer: &Seen) -> Option<bool> {
        answer.successions.get(&self.own).map(|succession| self.descent.has(succession.boot()))
    }

    /// The voters of every configuration in force, as whoever knows the latest membership knows them.
    fn configurations(&self) -> &[BTreeSet<RaftId>] {
        &self.latest().membership.configurations
    }

    fn latest(&self) -> &StoredMembership {
        let known = self.answers.values().map(|answer| &answer.membership).chain([self.membership]);
        known.max_by_key(|membership| membership.set_by).unwrap_or(self.membership)
    }

    /// A store that was never used, under an id that somebody who knows the cluster does not know as a voter.
    fn is_newcomer(&self) -> bool {
        let formed = self.answers.values().any(|answer| answer.membership.set_by.is_some());
        formed && !self.configurations().iter().any(|configuration| configuration.contains(&self.own))
    }

    /// Of the *other* voters, so many that every quorum that this replica may have belonged to has one of them.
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
