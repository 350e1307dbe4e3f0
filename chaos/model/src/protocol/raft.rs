//! The Raft steps of the signing log model: elections and log replication.

use super::{ModelProtocol, ModelRequestKind};
use crate::cluster::ModelCluster;
use crate::log::{ModelCommand, ModelEntry, ModelSlot};
use crate::replica::{ModelLeaderState, ModelProcess, ModelRole, ProcessPhase, VOTER_COUNT};
use crate::rule::ModelRule;

impl ModelProtocol {
    pub(super) fn campaign(&self, cluster: &ModelCluster, process: ModelProcess) -> Option<ModelCluster> {
        let replica = cluster.at(process);
        let free = replica.is_up() && replica.leader_state().is_none() && !replica.is_catching_up();
        if !free || replica.disk.term >= self.world.terms {
            return None;
        }
        let mut next = *cluster;
        let replica = next.at_mut(process);
        replica.disk.term += 1;
        replica.disk.vote = Some(process.voter());
        replica.disk.led = false;
        replica.phase = ProcessPhase::Up(ModelRole::Candidate { doubt: None });
        if next.quorum() == 1 {
            return self.become_leader(next, process, None);
        }
        Some(next)
    }

    pub(super) fn vote(&self, cluster: &ModelCluster, voter: ModelProcess, candidate: ModelProcess) -> Option<ModelCluster> {
        let (asking, asked) = (cluster.at(candidate), cluster.at(voter));
        let ProcessPhase::Up(ModelRole::Candidate { doubt }) = asking.phase else {
            return None;
        };
        if !asked.is_up() || !self.passes_identity_check(cluster, candidate, voter, ModelRequestKind::Other) {
            return None;
        }
        let term = asking.disk.term;
        let same_vote = asked.disk.vote.is_none_or(|vote| vote == candidate.voter());
        let free = term > asked.disk.term || (term == asked.disk.term && same_vote && asked.leader_state().is_none());
        let last = asking.disk.log.last();
        let blind = self.world.witness && voter == ModelProcess::C && !self.keeps(ModelRule::WitnessComparesLogs);
        let long_enough = blind || last >= asked.disk.log.last();
        let holds_heard = !self.keeps(ModelRule::VoteOnlyForTheHeard) || last >= asked.disk.restrictions.awaited;
        let common = asking.disk.log.common_prefix_len(&asked.disk.log);
        let one_history = !self.keeps(ModelRule::ChainedContents) || asking.disk.log.agrees(&asked.disk.log, common);
        if !(free && long_enough && holds_heard && one_history) {
            return None;
        }
        let heard = asked.disk.restrictions.doubt;
        let mut next = *cluster;
        self.record_contact(&mut next, voter, candidate);
        let doubt = self.adopt_doubt(&mut next, candidate, doubt, heard);
        self.propagate_doubt(&mut next, candidate, voter);
        let asked = next.at_mut(voter);
        asked.follow(term);
        asked.disk.vote = Some(candidate.voter());
        self.become_leader(next, candidate, doubt)
    }

    /// Makes the candidate or leader `process` doubtful when it relies on a doubtful replica. `heard` is the slot up to which
    /// that replica may have lost claims, and is stored on the disk of `process`.
    ///
    /// Returns the doubt that `process` keeps in memory for the current term. That is `known`, merged with `heard` only if the
    /// rule `DoubtIsAdopted` is dropped, in which case nothing is stored.
    fn adopt_doubt(
        &self,
        next: &mut ModelCluster,
        process: ModelProcess,
        known: Option<ModelSlot>,
        heard: Option<ModelSlot>,
    ) -> Option<ModelSlot> {
        if !self.keeps(ModelRule::DoubtIsAdopted) {
            return known.max(heard);
        }
        let durable_state = &mut next.at_mut(process).disk.restrictions;
        durable_state.doubt = durable_state.doubt.max(heard);
        self.clear_met_restrictions(next, process);
        known
    }

    /// Makes the replica `to` doubtful if it votes for or follows the doubtful replica `from`. This is needed because `from` may
    /// have won its election with the vote of a replica that lost entries.
    fn propagate_doubt(&self, next: &mut ModelCluster, from: ModelProcess, to: ModelProcess) {
        if self.keeps(ModelRule::FollowersDoubtToo) {
            let heard = next.at(from).disk.restrictions.doubt;
            let durable_state = &mut next.at_mut(to).disk.restrictions;
            durable_state.doubt = durable_state.doubt.max(heard);
            self.clear_met_restrictions(next, to);
        }
    }

    /// Makes a candidate that has won a quorum the leader, and appends the empty entry that starts its term.
    fn become_leader(&self, mut next: ModelCluster, process: ModelProcess, doubt: Option<ModelSlot>) -> Option<ModelCluster> {
        let replica = next.at_mut(process);
        replica.disk.led = true;
        replica.phase = ProcessPhase::Up(ModelRole::Leader(ModelLeaderState { matched: [0; VOTER_COUNT], doubt }));
        self.append_own(&mut next, process, ModelCommand::Barrier)?;
        Some(next)
    }

    /// Appends an entry to the leader's own log. Returns `None` if the log has reached the configuration's length limit.
    pub(super) fn append_own(&self, next: &mut ModelCluster, process: ModelProcess, command: ModelCommand) -> Option<()> {
        let late_sync = self.world.late_sync;
        let replica = next.at_mut(process);
        if replica.disk.log.len() >= self.world.entries {
            return None;
        }
        replica.disk.log.push(ModelEntry { term: replica.disk.term, command });
        if !late_sync {
            replica.synced = replica.disk.log.len();
        }
        self.commit(next, process);
        Some(())
    }

    pub(super) fn append(&self, cluster: &ModelCluster, leader: ModelProcess, follower: ModelProcess) -> Option<ModelCluster> {
        let (sender, receiver) = (cluster.at(leader), cluster.at(follower));
        let mut lead = sender.leader_state()?;
        let listens = receiver.is_up() || (receiver.is_running() && !self.keeps(ModelRule::SilentWhileAsking));
        let term = sender.disk.term;
        let rival = term == receiver.disk.term && receiver.leader_state().is_some();
        if !listens
            || term < receiver.disk.term
            || rival
            || !self.passes_identity_check(cluster, leader, follower, ModelRequestKind::Append)
        {
            return None;
        }
        let log = sender.disk.log;
        let common = log.common_prefix_len(&receiver.disk.log);
        let one_history = !self.keeps(ModelRule::ChainedContents) || log.agrees(&receiver.disk.log, common);
        // Applied entries are never truncated. The Raft library asserts this in every build, so the model disallows the step.
        if !one_history || common < receiver.applied {
            return None;
        }
        let committed = sender.applied;
        let mut next = *cluster;
        self.record_contact(&mut next, leader, follower);
        let receiver = next.at_mut(follower);
        receiver.follow(term);
        receiver.disk.vote = Some(leader.voter());
        let mut matched = common;
        if let Some(entry) = log.get(common + 1) {
            receiver.disk.log.truncate(common);
            receiver.disk.log.push(entry);
            receiver.synced = receiver.synced.min(common);
            matched += 1;
        }
        if self.keeps(ModelRule::SyncBeforeAck) {
            receiver.synced = receiver.disk.log.len();
        }
        receiver.applied = receiver.applied.max(committed.min(matched));
        let heard = receiver.disk.restrictions.doubt;
        lead.matched[follower.voter().position()] = lead.matched[follower.voter().position()].max(matched);
        self.clear_met_restrictions(&mut next, follower);
        lead.doubt = self.adopt_doubt(&mut next, leader, lead.doubt, heard);
        self.propagate_doubt(&mut next, leader, follower);
        next.at_mut(leader).phase = ProcessPhase::Up(ModelRole::Leader(lead));
        self.commit(&mut next, leader);
        Some(next)
    }

    pub(super) fn sync(&self, cluster: &ModelCluster, process: ModelProcess) -> Option<ModelCluster> {
        let replica = cluster.at(process);
        if replica.leader_state().is_none() || replica.synced == replica.disk.log.len() {
            return None;
        }
        let mut next = *cluster;
        let replica = next.at_mut(process);
        replica.synced = replica.disk.log.len();
        self.commit(&mut next, process);
        Some(next)
    }

    /// Commits and applies the entries that a quorum has stored, provided that the last such entry is from the leader's own term.
    fn commit(&self, next: &mut ModelCluster, leader: ModelProcess) {
        let quorum = next.quorum();
        let replica = next.at_mut(leader);
        let Some(lead) = replica.leader_state() else {
            return;
        };
        let holds = |voter: ModelProcess, index: u8| {
            let own = voter == leader.voter();
            if own { replica.synced >= index } else { lead.matched[voter.position()] >= index }
        };
        let by_quorum =
            |index: &u8| ModelProcess::VOTERS.into_iter().filter(|voter| holds(*voter, *index)).count() >= quorum as usize;
        let committed = (1..=replica.disk.log.len()).rev().find(by_quorum).unwrap_or(0);
        let own_term = replica.disk.log.get(committed).is_some_and(|entry| entry.term == replica.disk.term);
        if own_term {
            replica.applied = replica.applied.max(committed);
            self.clear_met_restrictions(next, leader);
        }
    }
}
