//! The execution of membership changes. [`crate::membership::rule`] plans each change, and this module carries the changes out
//! one at a time by joint consensus.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use futures::future::join_all;
use ollin_guard::SetupPhase;
use ollin_protocol::units::{ReplicaId, Slot};
use ollin_text::comma_separated;
use openraft::async_runtime::WatchReceiver;
use openraft::errors::{ChangeMembershipError, ClientWriteError, RaftError};
use openraft::raft::{ChangeMembershipRequest, Precondition};
use openraft::{ChangeMembers, EntryPayload};
use tokio::sync::mpsc;

use super::SigningLog;
use crate::log_error::{LogError, MemberError};
use crate::membership::rule::{self, MemberProbeStatus, MembershipContext, MembershipPlan, ReplicationHealth};
use crate::membership::{EnlistRefusal, EnlistToken, Member, MemberChanged, MemberRefusal, MemberRequest, MembershipRecord};
use crate::primitives::incarnation::RaftId;
use crate::primitives::rules::SupportedRules;
use crate::raft::{LogId, Raft, from_log_id};
use crate::recovery::RecoveryStatus;
use crate::state::submission;
use crate::transport::{ForwardedRequest, FrameRefusal, FrameRequest, FrameResponse, Responder, TransportCallError};
use crate::{failpoint, runtime};

/// The timeout for one membership change, which commits up to two log entries.
const CHANGE_TIMEOUT: Duration = Duration::from_secs(15);
/// The maximum time to wait for this replica to apply a membership change that the leader has committed.
const APPLY_TIMEOUT: Duration = Duration::from_secs(2);
/// The timeout for the leader's response to a forwarded membership request.
const FORWARD_TIMEOUT: Duration = Duration::from_secs(20);
/// The timeout for probing whether a member is running. It allows for a new connection, and grows with the member's distance.
const PROBE_TIMEOUT: Duration = Duration::from_secs(1);
/// The interval at which the leader checks for a joint membership change that the previous leader left unfinished.
const JOINT_CHECK_INTERVAL: Duration = Duration::from_secs(1);

impl SigningLog {
    /// Changes the cluster's membership. A follower forwards the request to the leader. Returns once the change is committed,
    /// without waiting for a new learner to catch up.
    ///
    /// # Errors
    /// [`MemberError`]. After [`LogError::Unknown`] the change may have been made, so check the membership before retrying.
    pub async fn change_members(&self, order: MemberRequest) -> Result<MemberChanged, MemberError> {
        match self.queue(|answer| ForwardedRequest::Members { order: order.clone(), answer }, MemberRefusal::UnderWay).await {
            Err(LogError::NotLeader { .. }) => {}
            answer => return answer,
        }
        let read = |response| if let FrameResponse::Members(answer) = response { Some(answer) } else { None };
        let as_witness = MemberRefusal::FromWitness { replica: self.replica() };
        let changed = self.forward_to_leader(FrameRequest::Members(order), FORWARD_TIMEOUT, read, Some(as_witness)).await?;
        self.wait_until_applied(changed.index).await;
        Ok(changed)
    }

    /// Waits briefly until this replica has applied `index`, so that the caller sees its own change here (safety rule R3). A
    /// timeout is ignored, because a lagging replica shows its lag in its status.
    async fn wait_until_applied(&self, index: u64) {
        let mut applied = self.applied();
        drop(runtime::timeout(self.pace().extend(APPLY_TIMEOUT), applied.wait_for(|applied| *applied >= index)).await);
    }

    /// Handles the queued requests for the leader one at a time, until the log stops. Also finishes any joint membership change
    /// that a previous leader left.
    pub(super) async fn serve_leader_requests(&self, mut orders: mpsc::Receiver<ForwardedRequest>) {
        let stop = self.inner.stop.clone();
        let mut looked = runtime::now();
        loop {
            // Check by elapsed time rather than only when idle. Otherwise a stream of retried requests could delay the very
            // change that they are waiting for.
            if runtime::elapsed(looked) >= JOINT_CHECK_INTERVAL {
                self.finish_joint().await;
                looked = runtime::now();
            }
            tokio::select! {
                biased;
                () = stop.cancelled() => return,
                order = orders.recv() => match order {
                    // A failed send is ignored. The caller may have gone away, and the outcome is in the log.
                    Some(ForwardedRequest::Enlist { id, token, rules, answer }) => drop(answer.send(self.enlist((id, token), rules).await)),
                    Some(ForwardedRequest::Upgrade { answer }) => drop(answer.send(self.raise_rules().await)),
                    Some(ForwardedRequest::Evidence { seen, answer }) => drop(answer.send(self.submit_evidence(seen).await)),
                    Some(ForwardedRequest::VotePolicy { change, answer }) => drop(answer.send(self.submit_vote_policy(change).await)),
                    Some(ForwardedRequest::Members { order, answer }) => {
                        let changed = tokio::select! {
                            biased;
                            () = stop.cancelled() => return,
                            changed = self.execute_member_request(&order) => changed,
                        };
                        if let Err(error) = &changed {
                            // The command repeats its request while a learner catches up, and reports the last refusal itself.
                            tracing::debug!(%order, %error, "members not changed");
                        }
                        drop(answer.send(changed));
                    }
                    None => return,
                },
                () = runtime::sleep(JOINT_CHECK_INTERVAL.saturating_sub(runtime::elapsed(looked))) => {}
            }
        }
    }

    /// Lets a new store take its reserved Raft id, provided that its replica's binary supports the cluster's rules version. A
    /// replica without that support would halt immediately, yet might count as a voter until somebody notices (safety rule R13).
    async fn enlist(&self, (id, token): (RaftId, EnlistToken), rules: SupportedRules) -> Result<(), LogError<EnlistRefusal>> {
        let started = runtime::now();
        if self.inner.role.borrow().active_term().is_none() {
            return Err(self.inner.writer.not_leader());
        }
        let version = self.rules();
        if !rules.includes(version) {
            return Err(EnlistRefusal::Rules { version, supported: rules }.into());
        }
        Ok(self.inner.writer.submit(submission::enlistment(id, token), started + CHANGE_TIMEOUT).await??)
    }

    async fn execute_member_request(&self, order: &MemberRequest) -> Result<MemberChanged, MemberError> {
        let started = runtime::now();
        let deadline = started + self.pace().stretch(CHANGE_TIMEOUT);
        if self.inner.role.borrow().active_term().is_none() {
            return Err(self.inner.writer.not_leader());
        }
        let (answers, occupants) = (self.probe_members(order).await, self.probe_move_addresses(order).await);
        let (situation, set_by) = self.membership_context();
        let mut situation = MembershipContext { answers, occupants, ..situation };
        if order.changes_voters() {
            situation.mark_unresponsive_absent();
        }
        let plan = rule::plan(order, &situation)?;
        let warnings = plan.warnings(&situation);
        failpoint::reach("order-taken", Slot::new(0)).await;
        let name_of = |id| situation.members.get(&id).map_or(self.replica(), |member| member.name);
        let (raft_id, replica, index) = match plan {
            MembershipPlan::Learner { member, dropped } => {
                let replica = member.name;
                let id = self.inner.writer.submit(submission::reservation(replica), deadline).await?;
                failpoint::reach("id-reserved", Slot::new(0)).await;
                let changes = [ChangeMembers::AddNodes(BTreeMap::from([(id, member)])), ChangeMembers::RemoveNodes(dropped)];
                (id, replica, self.change(ChangeMembers::Batch(changes.to_vec()), set_by, deadline).await?)
            }
            MembershipPlan::Voters { ref added, ref removed, .. } => {
                let id = added.iter().chain(removed).next().copied().unwrap_or_default();
                // openraft would add or remove a single voter in one entry. The safety rules
                // were verified only with joint changes, so both entries are written here.
                let [joint, target] = situation.joint_change(&plan);
                let joint = self.append_membership(joint, set_by, deadline).await?;
                (id, name_of(id), self.append_membership(target, Some(joint), deadline).await?.index)
            }
            MembershipPlan::Dropped(dropped) => {
                let id = dropped.iter().next_back().copied().unwrap_or_default();
                (id, name_of(id), self.change(ChangeMembers::RemoveNodes(dropped), set_by, deadline).await?)
            }
            MembershipPlan::Moved(members) => {
                let id = members.keys().next_back().copied().unwrap_or_default();
                (id, order.subject(), self.change(ChangeMembers::SetNodes(members), set_by, deadline).await?)
            }
            MembershipPlan::Already(raft_id) => {
                let index = set_by.map_or(0, |set_by| set_by.index);
                let (replica, voters) = (order.subject(), self.voter_names());
                return Ok(MemberChanged { replica, raft_id, index, voters, already: true, warnings });
            }
        };
        failpoint::reach("members-changed", Slot::new(0)).await;
        let voters = self.voter_names();
        tracing::info!(%order, raft_id = raft_id.get(), index, voters = comma_separated(&voters), "members changed");
        Ok(MemberChanged { replica, raft_id, index, voters, already: false, warnings })
    }

    /// Commits a change that needs no joint configuration, and returns the index of its entry. Raft refuses the change if the entry
    /// `set_by`, from which it was planned, no longer sets the membership.
    async fn change(
        &self,
        change: ChangeMembers<RaftId, Member>,
        set_by: Option<LogId>,
        deadline: Instant,
    ) -> Result<u64, MemberError> {
        let request = ChangeMembershipRequest::new(change, true).with_preconditions(unchanged_since(set_by));
        let entry = await_change(self.inner.raft.change_membership_with_payload(request), deadline).await?.uniform.log_id;
        self.wait_until_in_metrics(entry).await;
        Ok(entry.index)
    }

    /// Commits `membership` as one log entry, and returns that entry's id. Raft refuses the change if the entry `set_by`, from
    /// which it was planned, no longer sets the membership.
    async fn append_membership(
        &self,
        membership: MembershipRecord,
        set_by: Option<LogId>,
        deadline: Instant,
    ) -> Result<LogId, MemberError> {
        let membership = membership.into_raft().expect("a plan keeps at least one voter, and its voters are members");
        let appended = self.inner.raft.append_membership(membership, EntryPayload::Blank, unchanged_since(set_by));
        let entry = await_change(appended, deadline).await?.log_id;
        self.wait_until_in_metrics(entry).await;
        Ok(entry)
    }

    /// Waits briefly until Raft's metrics show that `entry` is committed. Raft can answer a write before it updates them, and both
    /// the response's list of voters and the plan for the next request are made from them.
    async fn wait_until_in_metrics(&self, entry: LogId) {
        let wait = self.inner.raft.wait(Some(APPLY_TIMEOUT));
        // The change is committed even if this wait fails, which happens only if Raft is stalled or stopped.
        drop(wait.metrics(|metrics| metrics.cluster_committed >= Some(entry), "the change of the members").await);
    }

    /// Finishes a joint membership change that the previous leader left, if this replica is the active leader. The voters that
    /// the change removes stay as learners.
    async fn finish_joint(&self) {
        let (situation, set_by) = self.membership_context();
        let acts = self.inner.role.borrow().active_term().is_some();
        if !acts || !situation.committed || situation.configurations.len() < 2 {
            return;
        }
        match self.change(ChangeMembers::AddVoterIds(BTreeSet::new()), set_by, runtime::now() + CHANGE_TIMEOUT).await {
            Ok(index) => {
                tracing::info!(index, "a change of the members that an earlier leader began is finished");
                self.hand_over_if_not_voter().await;
            }
            Err(error) => tracing::warn!(%error, "a joint change of the members is not finished yet"),
        }
    }

    /// Hands over leadership if this replica is no longer a voter after the membership change that it has just finished.
    async fn hand_over_if_not_voter(&self) {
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
    pub(super) fn membership_context(&self) -> (MembershipContext, Option<LogId>) {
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
            ReplicationHealth { behind, silent_ms: silent }
        };
        let state = inner.state.read();
        let situation = MembershipContext {
            open: state.guard().phase() == SetupPhase::Open,
            health: members.keys().map(|id| (*id, health(*id))).collect(),
            untaken: members.keys().copied().filter(|id| state.roster().is_untaken(*id)).collect(),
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

    /// Probes the members on which a membership request depends, and returns the status of each that responds. If the voters
    /// change, all other members are probed. For a `Renew` (heal) request, the replica to be healed is probed, because a lack of
    /// recent messages does not prove that no process runs at its address.
    pub(super) async fn probe_members(&self, order: &MemberRequest) -> BTreeMap<RaftId, MemberProbeStatus> {
        let is_to_return = |member: &Member| matches!(order, MemberRequest::Renew { replica } if member.name == *replica);
        let is_asked = |member: &Member| order.changes_voters() || is_to_return(member);
        let own = self.inner.shared.me.raft_id;
        let members = self.inner.shared.members().into_iter();
        let asked = members.filter(|(id, member)| is_asked(member) && *id != own).map(|(id, _)| async move {
            let answering = match self.inner.client.hello(id, self.inner.shared.timeout_for(id, PROBE_TIMEOUT)).await {
                Ok(Responder { memory: RecoveryStatus::Recovering, .. }) => MemberProbeStatus::Recovers,
                Ok(_) => MemberProbeStatus::Serves,
                Err(TransportCallError::Refused { refused: FrameRefusal::Halted { reason, has_id }, .. }) => {
                    MemberProbeStatus::Halted { reason, has_id }
                }
                Err(TransportCallError::Refused { refused: refused @ FrameRefusal::Diverged { .. }, .. }) => {
                    MemberProbeStatus::Halted { reason: refused.to_string(), has_id: true }
                }
                Err(_) => return None,
            };
            Some((id, answering))
        });
        join_all(asked).await.into_iter().flatten().collect()
    }

    /// Probes the old and the new address of a member whose address is being changed. Returns the boot nonce of the process that
    /// responds at each address, which shows whether two different processes are running.
    async fn probe_move_addresses(&self, order: &MemberRequest) -> BTreeMap<String, u64> {
        let MemberRequest::Move { replica, address } = order else { return BTreeMap::new() };
        let newest = self.inner.shared.members().into_iter().rfind(|(_, member)| member.name == *replica);
        let Some((id, old)) = newest else { return BTreeMap::new() };
        let new = Member { address: address.clone(), ..old.clone() };
        let asked = [old, new].map(|member| async move {
            let wait = self.inner.shared.timeout_for(id, PROBE_TIMEOUT);
            Some((member.address.clone(), self.inner.client.boot_nonce_at(id, member, wait).await?))
        });
        join_all(asked).await.into_iter().flatten().collect()
    }

    fn voter_names(&self) -> Vec<ReplicaId> {
        let metrics = self.inner.raft.metrics().borrow_watched().clone();
        let membership = metrics.membership_config.membership();
        let names = membership.voter_ids().filter_map(|id| membership.get_node(&id).map(|member: &Member| member.name));
        names.collect::<BTreeSet<_>>().into_iter().collect()
    }
}

fn unchanged_since(set_by: Option<LogId>) -> [Precondition<Raft>; 1] {
    [Precondition::LastMembershipLogId { last_membership_log_id: set_by }]
}

/// Waits until Raft has committed or refused a membership entry.
async fn await_change<T>(
    change: impl Future<Output = Result<T, RaftError<Raft, ClientWriteError<Raft>>>>,
    deadline: Instant,
) -> Result<T, MemberError> {
    let started = runtime::now();
    let error = match runtime::timeout_at(deadline, change).await {
        Ok(Ok(committed)) => return Ok(committed),
        Ok(Err(RaftError::APIError(error))) => error,
        Ok(Err(RaftError::Fatal(fatal))) => return Err(MemberError::Halted { reason: fatal.to_string() }),
        Err(_) => return Err(LogError::unknown(started)),
    };
    Err(match error {
        ClientWriteError::PreconditionFailed(_)
        | ClientWriteError::ChangeMembershipError(ChangeMembershipError::InProgress(_)) => MemberRefusal::UnderWay.into(),
        // The outcome is unknown, because the joint configuration may already be in the log. The next leader then finishes the
        // change.
        ClientWriteError::ForwardToLeader(_)
        | ClientWriteError::ChangeMembershipError(_)
        | ClientWriteError::LogEntryDiscarded(_) => {
            tracing::warn!(%error, "a change of the members did not complete");
            LogError::unknown(started)
        }
    })
}
