//! The recovery steps of the signing log model: the roll call after a restart (R6), and the doubt that it can raise about lost
//! claims (R7).

use super::{ModelProtocol, ModelRequestKind};
use crate::cluster::ModelCluster;
use crate::log::ModelLogId;
use crate::replica::{
    ModelLeaderState, ModelProcess, ModelReplica, ModelRole, ModelRollCall, ProcessPhase, RollCallRestrictions, VOTER_COUNT,
    Voters,
};
use crate::rule::ModelRule;

impl ModelProtocol {
    /// Starts a process, beginning with a roll call unless `anchored` is set. An anchor that matches the disk proves that no data
    /// was lost.
    pub(super) fn start(&self, replica: &mut ModelReplica, anchored: bool) {
        if self.keeps(ModelRule::RollCall) && !anchored {
            replica.phase = ProcessPhase::InRollCall(ModelRollCall::default());
            return;
        }
        if !self.keeps(ModelRule::PromiseIsKept) {
            replica.disk.restrictions = RollCallRestrictions::default();
        }
        self.activate(replica);
    }

    /// Lets the replica take part in Raft as a follower. If rule R1 (no leadership without a new election) is dropped and its
    /// disk shows that it was leader, it resumes as leader instead.
    fn activate(&self, replica: &mut ModelReplica) {
        let resumes = !self.keeps(ModelRule::NoLeaderByMemory) && replica.disk.led;
        let lead = ModelLeaderState { matched: [0; VOTER_COUNT], doubt: None };
        replica.phase = ProcessPhase::Up(if resumes { ModelRole::Leader(lead) } else { ModelRole::Follower });
    }

    pub(super) fn ask(&self, cluster: &ModelCluster, asker: ModelProcess, answerer: ModelProcess) -> Option<ModelCluster> {
        let ProcessPhase::InRollCall(call) = cluster.at(asker).phase else {
            return None;
        };
        let answering = cluster.at(answerer);
        let counts = answering.is_running() && self.passes_identity_check(cluster, asker, answerer, ModelRequestKind::Other);
        if call.responded.has(answerer) || !counts {
            return None;
        }
        let mut heard = call.responded;
        heard.add(answerer);
        let call = ModelRollCall {
            responded: heard,
            term: call.term.max(answering.disk.term),
            last: call.last.max(answering.disk.log.last()),
            doubt: call.doubt || self.may_have_forgotten(answering),
        };
        let mut next = *cluster;
        self.record_contact(&mut next, asker, answerer);
        self.record_response(&mut next, asker, call);
        Some(next)
    }

    fn may_have_forgotten(&self, replica: &ModelReplica) -> bool {
        let asking = matches!(replica.phase, ProcessPhase::InRollCall(_));
        let doubts = self.keeps(ModelRule::DoubtPassesOn) && replica.disk.restrictions.doubt.is_some();
        let catches_up = self.keeps(ModelRule::CatchingUpIsDoubt) && replica.is_catching_up();
        asking || doubts || catches_up
    }

    pub(super) fn proceed_without(
        &self,
        cluster: &ModelCluster,
        asker: ModelProcess,
        missing: ModelProcess,
    ) -> Option<ModelCluster> {
        let ProcessPhase::InRollCall(call) = cluster.at(asker).phase else {
            return None;
        };
        // An operator may proceed only if one voter has responded and only the response of `missing` is outstanding.
        if call.responded.count() != 1 || call.responded.has(missing) {
            return None;
        }
        let mut next = *cluster;
        let doubt = call.doubt || self.keeps(ModelRule::ProceedIsDoubt);
        self.finish_roll_call(&mut next, asker, ModelRollCall { doubt, ..call });
        Some(next)
    }

    fn record_response(&self, next: &mut ModelCluster, asker: ModelProcess, call: ModelRollCall) {
        let needed = if self.keeps(ModelRule::AskAllOthers) { 2 } else { 1 };
        if call.responded.count() >= needed {
            self.finish_roll_call(next, asker, call);
        } else {
            next.at_mut(asker).phase = ProcessPhase::InRollCall(call);
        }
    }

    /// Completes a roll call and lets `asker` take part in Raft again. Its disk records the newest log entry that the other
    /// voters reported, which it must catch up to, and the slot up to which claims may have been lost.
    fn finish_roll_call(&self, next: &mut ModelCluster, asker: ModelProcess, call: ModelRollCall) {
        let now = next.now;
        let replica = next.at_mut(asker);
        if self.keeps(ModelRule::NoVoteInTermHeard) {
            replica.disk.term = replica.disk.term.max(call.term);
            // Vote for itself without campaigning, so that it cannot vote for another replica in this term.
            replica.disk.vote = Some(asker.voter());
            replica.disk.led = false;
        }
        let durable_state = &mut replica.disk.restrictions;
        durable_state.awaited = durable_state.awaited.max(call.last);
        if call.doubt && self.keeps(ModelRule::CloseOnDoubt) {
            durable_state.doubt = durable_state.doubt.max(Some(now));
        }
        self.activate(replica);
        self.clear_met_restrictions(next, asker);
    }

    /// Lifts the restrictions that a roll call put on `process` once they are met. It stops waiting for entries when its log has
    /// caught up, and stops being doubtful when the slots in which claims may have been lost are closed.
    pub(super) fn clear_met_restrictions(&self, next: &mut ModelCluster, process: ModelProcess) {
        let applied = next.applied(process);
        let replica = next.at_mut(process);
        if !replica.is_catching_up() {
            replica.disk.restrictions.awaited = ModelLogId::default();
        }
        if applied.closed >= replica.disk.restrictions.doubt {
            replica.disk.restrictions.doubt = None;
        }
    }

    pub(super) fn recover(&self, cluster: &ModelCluster, process: ModelProcess) -> Option<ModelCluster> {
        let lost = matches!(cluster.at(process).phase, ProcessPhase::Gone);
        if !self.world.recover || cluster.survivor.is_some() || lost {
            return None;
        }
        let mut next = *cluster;
        for other in ModelProcess::ALL.into_iter().filter(|other| *other != process) {
            next.at_mut(other).phase = ProcessPhase::Gone;
        }
        next.survivor = Some(process);
        next.heard_of_copy = Voters::default();
        let now = next.now;
        let replica = next.at_mut(process);
        let mut disk = replica.on_disk();
        disk.restrictions.awaited = ModelLogId::default();
        if self.keeps(ModelRule::RecoverCloses) {
            disk.restrictions.doubt = Some(now);
        }
        *replica = ModelReplica::follower(disk);
        Some(next)
    }
}
