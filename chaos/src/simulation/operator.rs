//! Simulates the operators, who change the membership and repair a replica that has halted or refuses to start.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use ollin_consensus::simulation::{Image, ProcessId, World};
use ollin_consensus::{MemberError, MemberKind, MemberOrder, SigningLog};
use ollin_protocol::units::ReplicaId;
use parking_lot::Mutex;

use super::cluster::Cluster;
use super::duties::pause;
use super::host::{Slotted, address, fingerprint};
use super::network::world;
use super::story::{Event, HostId, Recorder};

/// The delay before an operator retries a membership request.
const AGAIN: Duration = Duration::from_millis(150);
/// The time for which a replica may be halted or refuse to start before an operator repairs it.
const PATIENCE: Duration = Duration::from_millis(600);

/// A complete membership change, which an operator carries out as a series of requests.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Change {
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
pub(super) struct Desk {
    running: Arc<Mutex<BTreeMap<HostId, (ProcessId, Slotted)>>>,
    /// The replicas that are being removed or have been removed.
    leaving: Arc<Mutex<BTreeSet<ReplicaId>>>,
    /// The replicas whose stores are permanently lost. Each stays in the set until it is a voter again under a new Raft id.
    lost: Arc<Mutex<BTreeSet<ReplicaId>>>,
}

/// A simulated operator, who sends membership requests to the replicas.
#[derive(Clone)]
struct Operator {
    desk: Desk,
    recorder: Recorder,
}

impl Desk {
    pub(super) fn started(&self, host: HostId, process: ProcessId, log: Slotted) {
        self.running.lock().insert(host, (process, log));
    }

    pub(super) fn ended(&self, host: HostId) {
        self.running.lock().remove(&host);
    }

    /// Returns a random process among the processes that have opened their signing log.
    fn any(&self, world: &World) -> Option<(ProcessId, SigningLog)> {
        let running: Vec<_> =
            self.running.lock().values().filter_map(|(process, log)| Some((*process, log.lock().clone()?))).collect();
        let drawn = usize::try_from(world.below(running.len() as u64)).ok()?;
        running.into_iter().nth(drawn)
    }
}

impl Operator {
    /// Retries a membership request on random replicas until it succeeds. The chosen replica may not know the leader, or may be
    /// killed.
    async fn order(&self, order: MemberOrder) {
        if let Some(replica) = leaving(&order) {
            self.desk.leaving.lock().insert(replica);
            self.recorder.tell(world().elapsed(), Event::Leaving { replica });
        }
        let mut said_before = None;
        loop {
            let asked = self.desk.any(&world()).map(|(process, log)| {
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
                self.recorder.tell(world().elapsed(), Event::Ordered { order: order.clone(), is_done, answer });
            }
            if is_done {
                return;
            }
            pause(AGAIN).await;
        }
    }

    async fn add(&self, replica: ReplicaId) {
        let (address, fingerprint, kind) = (address(replica), fingerprint(replica), MemberKind::Full);
        self.order(MemberOrder::Add { replica, address, fingerprint, kind }).await;
    }

    async fn change(self, change: Change, new: ReplicaId) {
        match change {
            Change::Visit(stay) => {
                self.add(new).await;
                self.order(MemberOrder::Promote { replica: new }).await;
                pause(stay).await;
                self.order(MemberOrder::Demote { replica: new }).await;
                self.order(MemberOrder::Remove { replica: new }).await;
            }
            Change::Replace(old) => {
                self.add(new).await;
                self.order(MemberOrder::Replace { old, new }).await;
            }
            Change::Rest(replica, rest) => {
                self.order(MemberOrder::Demote { replica }).await;
                pause(rest).await;
                self.order(MemberOrder::Promote { replica }).await;
            }
        }
    }

    async fn heal(self, replica: ReplicaId) {
        self.order(MemberOrder::Renew { replica }).await;
        self.order(MemberOrder::Promote { replica }).await;
        self.desk.lost.lock().remove(&replica);
    }
}

fn leaving(order: &MemberOrder) -> Option<ReplicaId> {
    match order {
        MemberOrder::Remove { replica } | MemberOrder::Replace { old: replica, .. } => Some(*replica),
        MemberOrder::Add { .. }
        | MemberOrder::Renew { .. }
        | MemberOrder::Promote { .. }
        | MemberOrder::Demote { .. }
        | MemberOrder::Move { .. } => None,
    }
}

impl Cluster {
    pub(super) fn change_members(&mut self, change: Change) {
        let machines = self.hosts.values().filter(|host| !host.is_copy()).map(|host| host.id.0);
        let id = HostId(machines.max().unwrap_or(0) + 1);
        let new = ReplicaId::new(id.0);
        if !matches!(change, Change::Rest(..)) {
            self.add_host(id, new);
            self.start(id);
        }
        drop(self.world.spawn_in(ProcessId::default(), self.operator().change(change, new)));
    }

    fn operator(&self) -> Operator {
        Operator { desk: self.desk.clone(), recorder: self.recorder.clone() }
    }

    /// Performs the operator actions that a machine currently needs.
    ///
    /// - A replica that was admitted under a new Raft id is restarted.
    /// - A replica that has halted or refuses to start is wiped and rejoins as a new member.
    /// - A replica whose roll call waits for a wiped replica is instructed to proceed without it.
    pub(super) fn look_after(&mut self, id: HostId) {
        let now = self.world.elapsed();
        let Some(host) = self.hosts.get_mut(&id).filter(|host| !host.is_copy()) else { return };
        if let Some(log) = host.log() {
            if *log.admitted().borrow() {
                host.is_member = true;
                self.kill(id);
                self.start(id);
                return;
            }
            let lost = self.desk.lost.lock();
            for replica in log.view().waits_for.iter().filter(|replica| lost.contains(replica)) {
                // Ignore the error, because the missing replica may have responded in the meantime.
                drop(log.proceed_without(*replica));
            }
        }
        let known = self.desk.leaving.lock().contains(&host.replica) || self.desk.lost.lock().contains(&host.replica);
        let is_out = (host.halted || host.refused.load(Ordering::Relaxed)) && host.is_member && !known;
        host.out_since = host.out_since.filter(|_| is_out).or(is_out.then_some(now));
        if host.out_since.is_some_and(|since| now >= since + PATIENCE) {
            self.heal_replica(id);
        }
    }

    fn heal_replica(&mut self, id: HostId) {
        self.kill(id);
        self.swap_disk(id, Image::default());
        let Some(replica) = self.hosts.get(&id).map(|host| host.replica) else { return };
        self.desk.lost.lock().insert(replica);
        self.start(id);
        drop(self.world.spawn_in(ProcessId::default(), self.operator().heal(replica)));
    }
}
