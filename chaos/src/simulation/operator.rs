//! Simulates the operators, who change the membership and repair a replica that has halted or refuses to start.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use ollin_consensus::simulation::{DiskImage, ProcessId, SimulatedWorld};
use ollin_consensus::{MemberError, MemberKind, MemberRequest, SigningLog};
use ollin_protocol::units::ReplicaId;
use parking_lot::Mutex;

use super::cluster::SimulatedCluster;
use super::host::{SharedLogCell, address, fingerprint};
use super::network::world;
use super::process::pause;
use super::trace::{HostId, SimulationEvent, TraceRecorder};

/// The delay before an operator retries a membership request.
const RETRY_BACKOFF: Duration = Duration::from_millis(150);
/// The time for which a replica may be halted or refuse to start before an operator repairs it.
const REPAIR_DELAY: Duration = Duration::from_millis(600);

/// A complete membership change, which an operator carries out as a series of requests.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SimulatedMemberChange {
    /// A new replica joins, becomes a voter, and leaves again after this duration.
    Visit(Duration),
    /// A new replica replaces this replica.
    Replace(ReplicaId),
    /// This voter is demoted to learner and promoted again after this duration.
    Rest(ReplicaId, Duration),
}

/// The operators' view of the cluster: the running processes, and the replicas that are being removed or repaired. Clones share
/// the same state.
#[derive(Clone, Default)]
pub(super) struct OperatorView {
    running: Arc<Mutex<BTreeMap<HostId, (ProcessId, SharedLogCell)>>>,
    /// The replicas that are being removed or have been removed.
    leaving: Arc<Mutex<BTreeSet<ReplicaId>>>,
    /// The replicas whose stores are permanently lost. Each stays in the set until it is a voter again under a new Raft id.
    lost: Arc<Mutex<BTreeSet<ReplicaId>>>,
}

/// A simulated operator, who sends membership requests to the replicas.
#[derive(Clone)]
struct SimulatedOperator {
    view_of_operator: OperatorView,
    recorder: TraceRecorder,
}

impl OperatorView {
    pub(super) fn started(&self, host: HostId, process: ProcessId, log: SharedLogCell) {
        self.running.lock().insert(host, (process, log));
    }

    pub(super) fn ended(&self, host: HostId) {
        self.running.lock().remove(&host);
    }

    /// Returns a random process among the processes that have opened their signing log.
    fn any(&self, world: &SimulatedWorld) -> Option<(ProcessId, SigningLog)> {
        let running: Vec<_> =
            self.running.lock().values().filter_map(|(process, log)| Some((*process, log.lock().clone()?))).collect();
        let drawn = usize::try_from(world.below(running.len() as u64)).ok()?;
        running.into_iter().nth(drawn)
    }
}

impl SimulatedOperator {
    /// Sends a membership request to randomly chosen replicas until it succeeds. Retries are needed because a replica may not
    /// know the leader, or may be killed meanwhile.
    async fn request(&self, order: MemberRequest) {
        if let Some(replica) = leaving(&order) {
            self.view_of_operator.leaving.lock().insert(replica);
            self.recorder.record(world().elapsed(), SimulationEvent::Leaving { replica });
        }
        let mut said_before = None;
        loop {
            let asked = self.view_of_operator.any(&world()).map(|(process, log)| {
                let order = order.clone();
                world().spawn_in(process, async move { log.change_members(order).await })
            });
            let outcome = match asked {
                Some(asked) => asked.await,
                None => None,
            };
            let is_done = matches!(outcome, Some(Ok(_)));
            let said = match outcome {
                Some(Ok(changed)) => Some(format!("{}, at entry {}", changed.raft_id, changed.index)),
                Some(Err(MemberError::Refused(refusal))) => Some(refusal.to_string()),
                Some(Err(_)) | None => None,
            };
            if let Some(answer) = said.filter(|said| said_before.as_ref() != Some(said)) {
                said_before = Some(answer.clone());
                self.recorder.record(world().elapsed(), SimulationEvent::Ordered { order: order.clone(), is_done, answer });
            }
            if is_done {
                return;
            }
            pause(RETRY_BACKOFF).await;
        }
    }

    async fn add(&self, replica: ReplicaId) {
        let (address, fingerprint, kind) = (address(replica), fingerprint(replica), MemberKind::Full);
        self.request(MemberRequest::Add { replica, address, fingerprint, kind }).await;
    }

    async fn change(self, change: SimulatedMemberChange, new: ReplicaId) {
        match change {
            SimulatedMemberChange::Visit(stay) => {
                self.add(new).await;
                self.request(MemberRequest::Promote { replica: new }).await;
                pause(stay).await;
                self.request(MemberRequest::Demote { replica: new }).await;
                self.request(MemberRequest::Remove { replica: new }).await;
            }
            SimulatedMemberChange::Replace(old) => {
                self.add(new).await;
                self.request(MemberRequest::Replace { old, new }).await;
            }
            SimulatedMemberChange::Rest(replica, rest) => {
                self.request(MemberRequest::Demote { replica }).await;
                pause(rest).await;
                self.request(MemberRequest::Promote { replica }).await;
            }
        }
    }

    async fn heal(self, replica: ReplicaId) {
        self.request(MemberRequest::Renew { replica }).await;
        self.request(MemberRequest::Promote { replica }).await;
        self.view_of_operator.lost.lock().remove(&replica);
    }
}

fn leaving(order: &MemberRequest) -> Option<ReplicaId> {
    match order {
        MemberRequest::Remove { replica } | MemberRequest::Replace { old: replica, .. } => Some(*replica),
        MemberRequest::Add { .. }
        | MemberRequest::Renew { .. }
        | MemberRequest::Promote { .. }
        | MemberRequest::Demote { .. }
        | MemberRequest::Move { .. } => None,
    }
}

impl SimulatedCluster {
    pub(super) fn change_members(&mut self, change: SimulatedMemberChange) {
        let machines = self.hosts.values().filter(|host| !host.is_copy()).map(|host| host.id.0);
        let id = HostId(machines.max().unwrap_or(0) + 1);
        let new = ReplicaId::new(id.0);
        if !matches!(change, SimulatedMemberChange::Rest(..)) {
            self.add_host(id, new);
            self.start(id);
        }
        drop(self.world.spawn_in(ProcessId::default(), self.operator().change(change, new)));
    }

    fn operator(&self) -> SimulatedOperator {
        SimulatedOperator { view_of_operator: self.operator_view.clone(), recorder: self.recorder.clone() }
    }

    /// Performs the operator actions that a machine currently needs.
    ///
    /// - A replica that was admitted under a new Raft id is restarted.
    /// - A replica that has halted or refuses to start is wiped and rejoins as a new member.
    /// - A replica whose roll call waits for a wiped replica is instructed to proceed without it.
    pub(super) fn run_operator_actions(&mut self, id: HostId) {
        let now = self.world.elapsed();
        let Some(host) = self.hosts.get_mut(&id).filter(|host| !host.is_copy()) else { return };
        if let Some(log) = host.log() {
            if *log.admitted().borrow() {
                host.is_member = true;
                self.kill(id);
                self.start(id);
                return;
            }
            let lost = self.operator_view.lost.lock();
            for replica in log.view().waits_for.iter().filter(|replica| lost.contains(replica)) {
                // Ignore the error, because the missing replica may have responded in the meantime.
                drop(log.proceed_without(*replica));
            }
        }
        let known =
            self.operator_view.leaving.lock().contains(&host.replica) || self.operator_view.lost.lock().contains(&host.replica);
        let is_out = (host.halted || host.refused.load(Ordering::Relaxed)) && host.is_member && !known;
        host.out_since = host.out_since.filter(|_| is_out).or(is_out.then_some(now));
        if host.out_since.is_some_and(|since| now >= since + REPAIR_DELAY) {
            self.heal_replica(id);
        }
    }

    fn heal_replica(&mut self, id: HostId) {
        self.kill(id);
        self.swap_disk(id, DiskImage::default());
        let Some(replica) = self.hosts.get(&id).map(|host| host.replica) else { return };
        self.operator_view.lost.lock().insert(replica);
        self.start(id);
        drop(self.world.spawn_in(ProcessId::default(), self.operator().heal(replica)));
    }
}
