//! Judges the leader by what lands on L1. An endpoint can answer every query and still refuse or drop transactions, which no
//! fitness class shows.
//!
//! [`LandingWatch`] reads the publisher's failures and the checkpoints on L1. [`LandingJudge`] decides whether the leader gives way,
//! and to which replica. [`LandingReports`] tells the other replicas.

mod judge;
mod reports;
#[cfg(test)]
mod tests;

use ollin_archiver::ArchiverView;
use ollin_consensus::{DutyKind, SigningLog};
use ollin_protocol::units::{ReplicaId, Slot};
use ollin_publisher::LandingFailure;

pub(crate) use judge::{DoubtedReplicas, LandingDecision};
use judge::{LandingFacts, LandingJudge};
pub use reports::LandingReports;

use crate::chain_handles::ChainHandles;
use crate::cluster_fitness::ClusterFitness;
use crate::fitness::{HandOverRules, KeyCoverage};

/// The connection of a [`LandingJudge`] to the publisher, the archiver and the other replicas.
pub(crate) struct LandingWatch {
    log: SigningLog,
    /// The handles to L1, or `None` on a replica that builds no blocks.
    chain: Option<ChainHandles>,
    judge: LandingJudge,
    /// The slot of L1's newest checkpoint at the last poll.
    tip: Option<Slot>,
}

impl LandingWatch {
    pub(crate) fn new(log: &SigningLog, chain: Option<&ChainHandles>) -> Self {
        let chain = chain.filter(|chain| chain.archiver.is_some()).cloned();
        Self { log: log.clone(), chain, judge: LandingJudge::new(log.replica()), tip: None }
    }

    /// Returns the task that exchanges reports with the other replicas. It never ends.
    pub(crate) fn exchange(&self) -> impl Future<Output = ()> + use<> {
        let log = self.log.clone();
        let reports = self.chain.as_ref().map(|chain| chain.landing.clone());
        async move {
            match reports {
                Some(reports) => reports.exchange(&log).await,
                None => std::future::pending().await,
            }
        }
    }

    /// Returns the decision if this replica leads and has failed to land a transaction. `signs` is this replica's key coverage.
    pub(crate) fn poll(
        &mut self,
        classes: &ClusterFitness,
        signs: KeyCoverage,
        rules: &HandOverRules,
    ) -> Option<LandingDecision> {
        let chain = self.chain.as_ref()?;
        let view = chain.archiver.as_ref()?.view().borrow().clone();
        if view.tip.slot != self.tip {
            self.tip = view.tip.slot;
            self.judge.note_landed(self.tip.filter(|slot| has_native_bundle(&self.log, *slot)));
        }
        for (replica, history) in chain.landing.histories() {
            self.judge.note_history(replica, history);
        }
        self.share_history();
        let term = self.log.role().borrow().active_term();
        self.judge.note_class(term, classes.own.0);
        let failure = chain.landing.record().borrow().failure_in(term?)?;
        self.judge.decide(&LandingFacts { failure, open_slot: open_slot(chain, &view), classes, signs }, rules)
    }

    /// Returns the replicas to which a hand-over for fitness should not go.
    pub(crate) fn doubted(&self) -> DoubtedReplicas {
        let slot = self.chain.as_ref().and_then(|chain| ollin_clock::slot_to_build(&chain.rollup.schedule()));
        slot.map(|slot| self.judge.doubted(slot)).unwrap_or_default()
    }

    /// Records that this replica gives way for `failure` now. The successor must know that before it fails too.
    pub(crate) fn begin_giving_way(&mut self, failure: LandingFailure) {
        self.judge.note_gave_way(failure);
        self.share_history();
    }

    /// Records that the transfer to `to` has failed. This replica has still given way if another one won the election after it.
    pub(crate) fn note_failed_transfer(&mut self, to: ReplicaId) {
        if self.log.leadership().leader().is_none_or(|leader| leader == self.log.replica()) {
            self.judge.note_not_taken(to);
            self.share_history();
        }
    }

    fn share_history(&self) {
        if let Some(chain) = &self.chain {
            chain.landing.set_history(self.judge.history());
        }
    }
}

/// Checks whether this cluster has built the checkpoint of `slot`. Other proposers' checkpoints say nothing about our endpoints.
fn has_native_bundle(log: &SigningLog, slot: Slot) -> bool {
    log.duties_in_slot(slot).iter().any(|duty| duty.kind == DutyKind::AttestationsAndSigners && !log.is_drop_in(&duty.attester))
}

/// Returns the first slot that has L1 blocks which the archiver has not read.
fn open_slot(chain: &ChainHandles, view: &ArchiverView) -> Option<Slot> {
    chain.rollup.schedule().slot_of_next_block(view.synced_at?.timestamp)
}
