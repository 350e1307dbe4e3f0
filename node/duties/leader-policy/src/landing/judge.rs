//! Decides whether a leader whose transaction did not land gives way, and to which replica. This module does no IO.
//!
//! Each replica gives way once until one of the cluster's checkpoints lands. A cause that all replicas share thus takes the
//! leadership around once, and back to the replica that gave way first.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use ollin_consensus::Term;
use ollin_protocol::units::{ReplicaId, Slot};
use ollin_publisher::{LandingFailure, LandingFailureKind};
use serde::{Deserialize, Serialize};

use crate::cluster_fitness::ClusterFitness;
use crate::fitness::{
    FitnessClass, HandOverDecision, HandOverInputs, HandOverRules, KeyCoverage, StayReason, SuccessorCandidate, decide,
};
use crate::reports::MemberHealth;

/// The number of slots for which a replica that has given way is doubted, although checkpoints land again.
const DOUBT_SLOTS: u64 = 64;
/// The number of slots until a replica that did not take over is tried again. Each failed transfer costs an election.
const RETRY_SLOTS: u64 = 4;

/// A replica's knowledge of which replicas have given way, and of what has landed since.
#[derive(Debug)]
pub(super) struct LandingJudge {
    own: ReplicaId,
    /// The latest slot in which one of the cluster's checkpoints is known to have landed.
    landed: Option<Slot>,
    /// The failure for which each replica last gave way, including this replica.
    gave_way: BTreeMap<ReplicaId, LandingFailure>,
    /// The replicas that did not take over, each with the slot of the failure for which they were chosen.
    not_taken: BTreeMap<ReplicaId, Slot>,
    /// The current term, if this replica leads and has been fit in it.
    fit_in: Option<Term>,
}

/// The part of a [`LandingJudge`] that the other replicas learn. Replicas send it to each other, so its fields never change.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct LandingHistory {
    pub(super) landed: Option<Slot>,
    pub(super) gave_way: Option<LandingFailure>,
}

/// The inputs to the decision of a leader whose transaction did not land.
pub(super) struct LandingFacts<'a> {
    pub(super) failure: LandingFailure,
    /// The first slot that may still get a checkpoint, as far as this replica has read L1.
    pub(super) open_slot: Option<Slot>,
    pub(super) classes: &'a ClusterFitness,
    /// The leader's own key coverage.
    pub(super) signs: KeyCoverage,
}

/// The decision of a leader whose transaction did not land. It displays as the status shows it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum LandingDecision {
    #[error("gives way to replica {to}, because {}", failure.kind)]
    GiveWay { to: ReplicaId, failure: LandingFailure },
    #[error("leads although {0}, for it has given way once since the last checkpoint")]
    GaveWayBefore(LandingFailureKind),
    #[error("leads although {0}, for no other replica could do better")]
    NoSuccessor(LandingFailureKind),
}

/// The replicas that are fit by their reports, but have lately failed to land a transaction.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct DoubtedReplicas {
    /// The replicas that succeed a leader only if no other replica can.
    last_resort: BTreeSet<ReplicaId>,
    /// The replicas that never succeed a leader that is only degraded.
    worse_than_degraded: BTreeSet<ReplicaId>,
}

impl LandingJudge {
    pub(super) const fn new(own: ReplicaId) -> Self {
        Self { own, landed: None, gave_way: BTreeMap::new(), not_taken: BTreeMap::new(), fit_in: None }
    }

    pub(super) fn history(&self) -> LandingHistory {
        LandingHistory { landed: self.landed, gave_way: self.gave_way.get(&self.own).copied() }
    }

    pub(super) fn note_landed(&mut self, slot: Option<Slot>) {
        self.landed = self.landed.max(slot);
    }

    pub(super) fn note_history(&mut self, replica: ReplicaId, history: LandingHistory) {
        self.note_landed(history.landed);
        self.gave_way.remove(&replica);
        self.gave_way.extend(history.gave_way.map(|failure| (replica, failure)));
    }

    /// Records this replica's fitness class. `term` is `None` unless this replica is the active leader.
    pub(super) fn note_class(&mut self, term: Option<Term>, class: FitnessClass) {
        self.fit_in = term.filter(|_| class == FitnessClass::Fit || self.fit_in == term);
    }

    pub(super) fn note_gave_way(&mut self, failure: LandingFailure) {
        self.gave_way.insert(self.own, failure);
    }

    /// Takes back the last [`Self::note_gave_way`], because `to` did not take over.
    pub(super) fn note_not_taken(&mut self, to: ReplicaId) {
        self.not_taken.extend(self.gave_way.remove(&self.own).map(|failure| (to, failure.slot)));
    }

    /// Decides what the leader does about a failure. Returns `None` if the failure is uncertain, or a checkpoint has landed since.
    pub(super) fn decide(&self, facts: &LandingFacts<'_>, rules: &HandOverRules) -> Option<LandingDecision> {
        let failure = facts.failure;
        // The publisher sees the slot end before the archiver has read its last L1 block.
        let may_have_landed = failure.kind == LandingFailureKind::Missed && facts.open_slot <= Some(failure.slot);
        if may_have_landed || self.has_landed_since(failure) {
            return None;
        }
        if self.open_failure(self.own).is_some() {
            return Some(LandingDecision::GaveWayBefore(failure.kind));
        }
        Some(match self.successor(facts, rules) {
            Some(to) => LandingDecision::GiveWay { to, failure },
            None => LandingDecision::NoSuccessor(failure.kind),
        })
    }

    /// Returns the replicas to which a hand-over for fitness should not go in `slot`.
    pub(super) fn doubted(&self, slot: Slot) -> DoubtedReplicas {
        let mut doubted = DoubtedReplicas::default();
        for (replica, failure) in &self.gave_way {
            let cannot_give_way = !self.has_landed_since(*failure);
            if cannot_give_way || slot < failure.slot.saturating_add(DOUBT_SLOTS) {
                doubted.last_resort.insert(*replica);
                // A successor that was degraded from the start would otherwise hand the leadership straight back.
                if cannot_give_way || self.fit_in.is_none() {
                    doubted.worse_than_degraded.insert(*replica);
                }
            }
        }
        doubted
    }

    fn successor(&self, facts: &LandingFacts<'_>, rules: &HandOverRules) -> Option<ReplicaId> {
        let voters = facts.classes.others.iter().filter(|(peer, ..)| peer.voter && !peer.witness);
        let all_have_given_way = voters.clone().all(|(peer, ..)| self.open_failure(peer.id).is_some());
        // A replica that has given way cannot do so again. It gets the leadership back only if its failure was the less clear
        // one, or if there is no untried replica to wait for.
        let may_do_better = |replica| {
            let own = facts.failure.kind;
            self.open_failure(replica).is_none_or(|theirs| theirs.kind < own || (theirs.kind == own && all_have_given_way))
        };
        let able = voters.filter(|(peer, class, _)| *class >= FitnessClass::Degraded && self.can_publish(peer, facts, rules));
        let best = able.filter(|(peer, ..)| may_do_better(peer.id)).min_by_key(|(peer, class, _)| {
            let open_failure = self.open_failure(peer.id).map(|failure| failure.kind);
            let last_failure = self.gave_way.get(&peer.id).map(|failure| failure.slot);
            // Ties go around in the order of the ids, which reaches every replica even if their reports are missing.
            (open_failure, last_failure, Reverse(*class), peer.id < self.own, peer.id)
        });
        best.map(|(peer, ..)| peer.id)
    }

    fn can_publish(&self, peer: &MemberHealth, facts: &LandingFacts<'_>, rules: &HandOverRules) -> bool {
        let has_keys = peer.report.as_ref().is_some_and(|(report, _)| [KeyCoverage::All, facts.signs].contains(&report.signs));
        let is_paused = self.not_taken.get(&peer.id).is_some_and(|slot| facts.failure.slot < slot.saturating_add(RETRY_SLOTS));
        has_keys && !is_paused && facts.classes.refusal(peer.id, rules).is_none()
    }

    /// Returns the failure for which `replica` has given way, if no checkpoint has landed since.
    fn open_failure(&self, replica: ReplicaId) -> Option<LandingFailure> {
        self.gave_way.get(&replica).copied().filter(|failure| !self.has_landed_since(*failure))
    }

    fn has_landed_since(&self, failure: LandingFailure) -> bool {
        self.landed >= Some(failure.slot)
    }
}

impl DoubtedReplicas {
    /// Decides on a hand-over for fitness as [`decide`] does, but prefers the replicas that are not doubted.
    pub(crate) fn decide(&self, inputs: &HandOverInputs<'_>, rules: &HandOverRules) -> HandOverDecision {
        let decide_without = |left_out: &BTreeSet<ReplicaId>| {
            let others: Vec<SuccessorCandidate> =
                inputs.others.iter().filter(|other| !left_out.contains(&other.id)).copied().collect();
            decide(&HandOverInputs { others: &others, ..*inputs }, rules)
        };
        let preferred = decide_without(&self.last_resort);
        if preferred != HandOverDecision::Stay(StayReason::NobodyBetter) {
            return preferred;
        }
        if inputs.own == FitnessClass::Degraded { decide_without(&self.worse_than_degraded) } else { decide(inputs, rules) }
    }
}
