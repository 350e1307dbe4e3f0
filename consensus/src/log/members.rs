//! The execution of membership changes. [`crate::membership::rule`] plans each change, and this module carries the changes out
//! one at a time by joint consensus.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use futures::future::join_all;
use ollin_guard::Phase;
use ollin_protocol::units::{ReplicaId, Slot};
use openraft::ChangeMembers;
use openraft::async_runtime::WatchReceiver;
use openraft::errors::{ChangeMembershipError, ClientWriteError};
use openraft::raft::{ChangeMembershipRequest, Precondition};
use tokio::sync::mpsc;

use super::SigningLog;
use crate::incarnation::RaftId;
use crate::membership::rule::{self, Answering, Health, Plan, Situation};
use crate::membership::{EnlistRefusal, EnlistToken, Member, MemberChanged, MemberOrder, MemberRefusal, MembershipRecord};
use crate::outcome::{LogError, MemberError};
use crate::raft::{LogId, Raft, from_log_id};
use crate::recovery::Memory;
use crate::rules::Supported;
use crate::transport::{Answered, CallError, Order, Refused, Request, Response};
use crate::{failpoint, runtime, submission};

/// The timeout for one membership change, which commits up to two log entries.
const DEADLINE: Duration = Duration::from_secs(15);
/// The maximum time to wait for this replica to apply a membership change that the leader has committed.
const APPLIED: Duration = Duration::from_secs(2);
/// The timeout for the leader's response to a forwarded membership request.
const PASSED_ON: Duration = Duration::from_secs(20);
/// The timeout for probing whether a member is running. It allows for a new connection, which takes three round trips of up to
/// 160 ms each.
const GREETING: Duration = Duration::from_secs(1);
/// The interval at which the leader checks for a joint membership change that the previous leader left unfinished.
const LOOK: Duration = Duration::from_secs(1);

impl SigningLog {
    /// Changes the cluster's membership. A follower forwards the request to the leader. Returns once the change is committed,
    /// without waiting for a new learner to catch up.
    ///
    /// # Errors
    /// [`MemberError`]. After [`LogError::Unknown`] the change may have been made, so check the membership before retrying.
    pub async fn change_members(&self, order: MemberOrder) -> Result<MemberChanged, MemberError> {
        match self.queue(|answer| Order::Members { order: order.clone(), answer }, MemberRefusal::UnderWay).await {
            Err(LogError::NotLeader { .. }) => {}
            answer => return answer,
        }
        let leader = self.inner.writer.leader().and_then(|leader| self.inner.shared.program(leader));
        if matches!(order, MemberOrder::Move { .. }) && leader.is_some_and(|program| program.version.is_none()) {
            return Err(MemberRefusal::EarlyLeader { here: self.replica() }.into());
        }
        let read = |response| if let Response::Members(answer) = response { Some(answer) } else { None };
        let as_witness = MemberRefusal::FromWitness { replica: self.replica() };
        let changed = self.pass_on(Request::Members(order), PASSED_ON, read, Some(as_witness)).await?;
        self.wait_until_applied(changed.index).await;
        Ok(changed)
    }

    /// Waits briefly until this replica has applied `index`, so that the caller sees its own change here (safety rule R3). A
    /// timeout is ignored, because a lagging replica shows its lag in its status.
    async fn wait_until_applied(&self, index: u64) {
        let mut applied = self.applied();
        drop(runtime::timeout(APPLIED, applied.wait_for(|applied| *applied >= index)).await);
    }

    /// Handles the queued requests for the leader one at a time, until the log stops. Also finishes any joint membership change
    /// that a previous leader left.
    pub(super) async fn serve_orders(&self, mut orders: mpsc::Receiver<Order>) {
        let stop = self.inner.stop.clone();
        let mut looked = runtime::now();
        loop {
            // Check by elapsed time rather than only when idle. Otherwise a stream of retried requests could delay the very
            // change that they are waiting for.
            if runtime::elapsed(looked) >= LOOK {
                self.finish_joint().await;
                looked = runtime::now();
            }
            tokio::select! {
                biased;
                () = stop.cancelled() => return,
                order = orders.recv() => match order {
                    // A failed send is ignored. The caller may have gone away, and the outcome is in the log.
                    Some(Order::Enlist { id, token, rules, answer }) => drop(answer.send(self.enlist((id, token), rules).await)),
                    Some(Order::Upgrade { answer }) => drop(answer.send(self.raise_rules().await)),
                    Some(Order::Evidence { seen, answer }) => drop(answer.send(self.take_evidence(seen).await)),
                    Some(Order::Members { order, answer }) => {
                        let changed = tokio::select! {
                            biased;
                            () = stop.cancelled() => return,
                            changed = self.carry_out(&order) => changed,
                        };
                        if let Err(error) = &changed {
                            tracing::warn!(?order, %error, "members not changed");
                        }
                        drop(answer.send(changed));
                    }
                    None => return,
                },
                () = runtime::sleep(LOOK.saturating_sub(runtime::elapsed(looked))) => {}
            }
        }
    }

    /// Lets a new store take its reserved Raft id, if its binary supports the current rules version. A replica without that
    /// support would halt immediately, yet might count as a voter until somebody notices (safety rule R13).
    async fn enlist(&self, (id, token): (RaftId, EnlistToken), rules: Supported) -> Result<(), LogError<EnlistRefusal>> {
        let started = runtime::now();
        if self.inner.role.borrow().active_term().is_none() {
            return Err(self.inner.writer.not_leader());
        }
        let version = self.rules();
        if !rules.includes(version) {
            return Err(EnlistRefusal::Rules { version, supported: rules }.into());
        }
        Ok(self.inner.writer.submit(submission::enlistment(id, token), started + DEADLINE).await??)
    }

    async fn carry_out(&self, order: &MemberOrder) -> Result<MemberChanged, MemberError> {
        let started = runtime::now();
        let deadline = started + DEADLINE;
        if self.inner.role.borrow().active_term().is_none() {
            return Err(self.inner.writer.not_leader());
        }
        let (answers, occupants) = (self.answers_of(order).await, self.occupants(order).await);
        let (situation, set_by) = self.situation();
        let mut situation = Situation { answers, occupants, ..situation };
        if order.changes_voters() {
            situation.count_on_answers();
        }
        let plan = rule::plan(order, &situation)?;
        let warnings = plan.warnings(&situation);
        failpoint::reach("order-taken", Slot::new(0)).await;
        let (change, keep, subject) = match plan {
            Plan::Learner { member, dropped } => {
                let replica = member.name;
                let id = self.inner.writer.submit(submission::reservation(replica), deadline).await?;
                failpoint::reach("id-reserved", Slot::new(0)).await;
                let changes = [ChangeMembers::AddNodes(BTreeMap::from([(id, member)])), ChangeMembers::RemoveNodes(dropped)];
                (changes.to_vec(), true, (id, replica))
            }
            Plan::Voters { added, removed, dropped, keep } => {
                let id = added.iter().chain(&removed).next().copied().unwrap_or_default();
                let subject = situation.members.get(&id).map_or(self.replica(), |member| member.name);
                let mut changes = vec![ChangeMembers::AddVoterIds(added), ChangeMembers::RemoveVoters(removed)];
                if !dropped.is_empty() {
                    changes.push(ChangeMembers::RemoveNodes(dropped));
                }
                (changes, keep, (id, subject))
            }
            Plan::Dropped(dropped) => {
                let id = dropped.iter().next_back().copied().unwrap_or_default();
                let subject = situation.members.get(&id).map_or(self.replica(), |member| member.name);
                (vec![ChangeMembers::RemoveNodes(dropped)], true, (id, subject))
            }
            Plan::Moved(members) => {
                let id = members.keys().next_back().copied().unwrap_or_default();
                (vec![ChangeMembers::SetNodes(members)], true, (id, order.subject()))
            }
            Plan::Already(raft_id) => {
                let index = set_by.map_or(0, |set_by| set_by.index);
                let (replica, voters) = (order.subject(), self.voter_names());
                return Ok(MemberChanged { replica, raft_id, index, voters, already: true, warnings });
            }
        };
        // The plan is valid only for the membership that it was made from. The precondition makes Raft refuse it if the
        // membership has changed since.
        let request = ChangeMembershipRequest::new(ChangeMembers::Batch(change), keep);
        let request = request.with_preconditions([Precondition::LastMembershipLogId { last_membership_log_id: set_by }]);
        let index = self.change(request, deadline).await?;
        failpoint::reach("members-changed", Slot::new(0)).await;
        let (raft_id, replica) = subject;
        let voters = self.voter_names();
        tracing::info!(?order, raft_id = raft_id.get(), index, ?voters, "members changed");
        Ok(MemberChanged { replica, raft_id, index, voters, already: false, warnings })
    }

    /// Submits a membership change to Raft, which commits it in one or two log entries. Returns the index of the last entry.
    async fn change(&self, request: ChangeMembershipRequest<Raft>, deadline: Instant) -> Result<u64, MemberError> {
        let started = runtime::now();
        let changed = self.inner.raft.change_membership_with_payload(request);
        let Ok(changed) = runtime::timeout_at(deadline, changed).await else {
            return Err(LogError::unknown(started));
        };
        let error = match changed {
            Ok(outcome) => return Ok(outcome.uniform.log_id.index),
            Err(openraft::errors::RaftError::Fatal(fatal)) => return Err(MemberError::Halted { reason: fatal.to_string() }),
            Err(openraft::errors::RaftError::APIError(error)) => error,
        };
        Err(match error {
            ClientWriteError::PreconditionFailed(_)
            | ClientWriteError::ChangeMembershipError(ChangeMembershipError::InProgress(_)) => MemberRefusal::UnderWay.into(),
            // The outcome is unknown, because the joint configuration may already be in the log. The next leader then finishes
            // the change.
            ClientWriteError::ForwardToLeader(_)
            | ClientWriteError::ChangeMembershipError(_)
            | ClientWriteError::LogEntryDiscarded(_) => {
                tracing::warn!(%error, "a change of the members did not complete");
                LogError::unknown(started)
            }
        })
    }

    /// Finishes a joint membership change that the previous leader left, if this replica is the active leader. The voters that
    /// the change removes stay as learners.
    async fn finish_joint(&self) {
        let (situation, set_by) = self.situation();
        let acts = self.inner.role.borrow().active_term().is_some();
        if !acts || !situation.committed || situation.configurations.len() < 2 {
            return;
        }
        let request = ChangeMembershipRequest::new(ChangeMembers::AddVoterIds(BTreeSet::new()), true);
        let request = request.with_preconditions([Precondition::LastMembershipLogId { last_membership_log_id: set_by }]);
        match self.change(request, runtime::now() + DEADLINE).await {
            Ok(index) => {
                tracing::info!(index, "a change of the members that an earlier leader began is finished");
                self.leave_to_a_voter().await;
            }
            Err(error) => tracing::warn!(%error, "a joint change of the members is not finished yet"),
        }
    }

    /// Hands over leadership if this replica is no longer a voter after the membership change that it has just finished.
    async fn leave_to_a_voter(&self) {
        let own = self.inner.shared.me.raft_id;
        let is_voter = self.inner.raft.metrics().borrow_watched().membership_config.voter_ids().any(|id| id == own);
        if !is_voter
            && let Some(successor) = self.leadership().best_successor()
            && let Err(error) = self.leadership().hand_over(successor).await
        {
            tracing::warn!(%error, "this replica is no longer a voter, but could not hand over leadership");
        }
    }

    /// Collects the leader's view of the members for planning a membership change. Also returns the id of the log entry that set
    /// the current membership.
    pub(super) fn situation(&self) -> (Situation, Option<LogId>) {
        let inner = &self.inner;
        let metrics = inner.raft.metrics().borrow_watched().clone();
        let MembershipRecord { configurations, members } = metrics.membership_config.membership().into();
        let set_by = *metrics.membership_config.log_id();
        let committed = set_by.as_ref().map(from_log_id) <= metrics.cluster_committed.as_ref().map(from_log_id);
        let matched = metrics.replication.unwrap_or_default();
        let next = |index: Option<u64>| index.map_or(0, |index| index + 1);
        let health = |id: RaftId| {
            let matched = matched.get(&id).and_then(Option::as_ref).map(|matched| matched.index);
            let behind = matched.map(|matched| next(metrics.last_log_index).saturating_sub(next(Some(matched))));
            let silent = inner.shared.last_heard(id).map(|heard| u64::try_from(heard.as_millis()).unwrap_or(u64::MAX));
            Health { behind, silent_ms: silent }
        };
        let state = inner.state.read();
        let situation = Situation {
            open: state.guard().phase() == Phase::Open,
            health: members.keys().map(|id| (*id, health(*id))).collect(),
            untaken: members.keys().copied().filter(|id| state.roster().is_open(*id)).collect(),
            retired: state.roster().retired_replicas(),
            configurations,
            members,
            committed,
            leader: inner.shared.me.raft_id,
            answers: BTreeMap::new(),
            occupants: BTreeMap::new(),
        };
        (situation, set_by)
    }

    /// Probes the members that matter for a membership request, and returns the status of each member that responds. A change of
    /// voters probes all other members. A `Renew` request probes the replica to be healed, because its silence alone does not
    /// show whether a process is running at its address.
    pub(super) async fn answers_of(&self, order: &MemberOrder) -> BTreeMap<RaftId, Answering> {
        let is_to_return = |member: &Member| matches!(order, MemberOrder::Renew { replica } if member.name == *replica);
        let is_asked = |member: &Member| order.changes_voters() || is_to_return(member);
        let own = self.inner.shared.me.raft_id;
        let members = self.inner.shared.members().into_iter();
        let asked = members.filter(|(id, member)| is_asked(member) && *id != own).map(|(id, _)| async move {
            let answering = match self.inner.client.hello(id, GREETING).await {
                Ok(Answered { memory: Memory::Recovering, .. }) => Answering::Recovers,
                Ok(_) => Answering::Serves,
                Err(CallError::Refused { refused: Refused::Halted { reason, has_id }, .. }) => {
                    Answering::Halted { reason, has_id }
                }
                Err(CallError::Refused { refused: refused @ Refused::Diverged { .. }, .. }) => {
                    Answering::Halted { reason: refused.to_string(), has_id: true }
                }
                Err(_) => return None,
            };
            Some((id, answering))
        });
        join_all(asked).await.into_iter().flatten().collect()
    }

    /// Probes the old and the new address of a member that is being moved. Returns the boot nonce of the process that responds at
    /// each address.
    async fn occupants(&self, order: &MemberOrder) -> BTreeMap<String, u64> {
        let MemberOrder::Move { replica, address } = order else { return BTreeMap::new() };
        let newest = self.inner.shared.members().into_iter().rfind(|(_, member)| member.name == *replica);
        let Some((id, old)) = newest else { return BTreeMap::new() };
        let new = Member { address: address.clone(), ..old.clone() };
        let asked = [old, new]
            .map(|member| async move { Some((member.address.clone(), self.inner.client.occupant(id, member, GREETING).await?)) });
        join_all(asked).await.into_iter().flatten().collect()
    }

    fn voter_names(&self) -> Vec<ReplicaId> {
        let metrics = self.inner.raft.metrics().borrow_watched().clone();
        let membership = metrics.membership_config.membership();
        let names = membership.voter_ids().filter_map(|id| membership.get_node(&id).map(|member: &Member| member.name));
        names.collect::<BTreeSet<_>>().into_iter().collect()
    }
}
