//! Three simulated replicas that only sign, with their clocks and their L1 endpoints.

use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use alloy_primitives::Address;
use ollin_clock::{HeadTime, VerifiedClock, recent_limits};
use ollin_consensus::simulation::{DiskImage, MemoryDisk, SimulatedWorld};
use ollin_consensus::{RaftTimers, RulesVersion, SetupPhase, SigningLog, SigningLogParts};
use ollin_guard::{Binding, Usage};
use ollin_protocol::official::Family;
use ollin_protocol::schedule::Schedule;
use ollin_protocol::units::{ReplicaId, Slot};
use parking_lot::Mutex;

use super::nodes::{GrantedDuty, LOGINS, NodeClaim};
use crate::simulation::duties::pause;
use crate::simulation::host::{SharedLogCell, SimulatedHost, TrueTime, address, cluster_file, config, fingerprint};
use crate::simulation::network::{SimulatedNetwork, SimulatedWire, world};
use crate::simulation::payload::ATTESTER;
use crate::simulation::trace::{HostId, TraceRecorder};

pub(super) const SCHEDULE: Schedule =
    Schedule { genesis_time: 0, slot_duration: 2, epoch_duration: 32, ethereum_slot_duration: 1 };
/// The true time at the start of a run.
pub(super) const START: Duration = Duration::from_secs(1000);
/// The interval at which each replica reads its clock, and each node claims a duty.
const TICK: Duration = Duration::from_millis(200);
const REPLICAS: [ReplicaId; 3] = [ReplicaId::new(1), ReplicaId::new(2), ReplicaId::new(3)];
const DISK_SYNC: Duration = Duration::from_millis(4);

/// The state of the three L1 endpoints that the replicas share.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum L1Condition {
    Sound,
    Down,
    FirstEndpointAhead,
    /// The first two endpoints were restored with the hosts, and the third shows the true time. Only the replica at this position
    /// reaches them.
    Restored {
        reached_by: usize,
    },
    /// Each replica reaches only endpoints that were restored with its host, and that agree with its clock.
    AsEachClock,
}

/// The disks of all hosts at one moment.
pub(super) struct Snapshot {
    at: Duration,
    disks: Vec<DiskImage>,
}

pub(super) struct SigningCluster {
    pub(super) l1: L1Condition,
    /// The function that chooses the rollup, attester and slot of a node's next claim, given the node's clock in seconds.
    pub(super) choose_claim: fn(u64) -> (Address, Address, Slot),
    world: SimulatedWorld,
    network: SimulatedNetwork,
    replicas: Vec<SigningReplica>,
    /// The time by which each host's wall clock is behind the true time. The nodes run on the host whose clock is latest.
    set_back: [Duration; 3],
    is_restored: bool,
    granted: Arc<Mutex<Vec<GrantedDuty>>>,
}

struct SigningReplica {
    host: SimulatedHost,
    clock: VerifiedClock,
    /// The newest block of each endpoint, or `None` if L1 has not answered since the process started.
    heads: Option<[u64; 3]>,
    /// The time that the replica would lend.
    time: Option<Duration>,
}

impl SigningCluster {
    pub(super) fn start(seed: u64) -> Self {
        let replica = |id: ReplicaId| {
            let host = SimulatedHost::new(HostId(id.get()), id, MemoryDisk::new(id.to_string()), DISK_SYNC, TrueTime::default());
            SigningReplica { host, clock: VerifiedClock::new(SCHEDULE), heads: None, time: None }
        };
        let mut cluster = Self {
            l1: L1Condition::Sound,
            choose_claim: |now| (Address::ZERO, ATTESTER, SCHEDULE.slot_at(now).unwrap().saturating_add(1)),
            world: SimulatedWorld::new(seed),
            network: SimulatedNetwork::new(Duration::from_millis(8), TraceRecorder::default()),
            replicas: REPLICAS.map(replica).into(),
            set_back: [Duration::ZERO; 3],
            is_restored: false,
            granted: Arc::default(),
        };
        (0..3).for_each(|position| cluster.restart(position));
        cluster
    }

    /// Runs the cluster and its nodes, and returns the period that has passed.
    pub(super) fn run_for(&mut self, seconds: u64) -> Range<Duration> {
        let (world, from) = (self.world.clone(), self.world.elapsed());
        while world.elapsed() < from + Duration::from_secs(seconds) {
            world.run_until(world.elapsed() + TICK).unwrap();
            world.enter(|| {
                (0..3).for_each(|position| self.read_clock(position));
                LOGINS.into_iter().for_each(|login| self.claim(login));
            });
        }
        from..world.elapsed()
    }

    /// Runs an operator's command on the leader while the nodes go on. The command gets the last slot that may have begun, with
    /// the look-ahead. Returns the true time in seconds at which that slot was computed.
    pub(super) fn operate<F: Future<Output = ()> + Send + 'static>(
        &mut self,
        command: impl FnOnce(SigningLog, Slot) -> F,
    ) -> u64 {
        let (process, begun, log) = self.run_until(|cluster| {
            let (process, log) = cluster
                .leader()
                .map(|position| &cluster.replicas[position].host)
                .and_then(|host| host.process.zip(host.log()))?;
            Some((process, log.slot_limit(Usage::DropIn).ok()?, log))
        });
        let now = (START + self.world.elapsed()).as_secs();
        let (command, (done, mut is_done)) = (command(log, begun), tokio::sync::oneshot::channel());
        let task = async move {
            command.await;
            done.send(()).unwrap();
        };
        drop(self.world.enter(|| self.world.spawn_in(process, task)));
        self.run_until(|_| is_done.try_recv().ok());
        now
    }

    /// Runs the cluster until a leader is active, and returns its position.
    pub(super) fn wait_for_leader(&mut self) -> usize {
        self.run_until(Self::leader)
    }

    fn leader(&self) -> Option<usize> {
        self.replicas.iter().position(|replica| replica.host.log().is_some_and(|log| log.role().borrow().active_term().is_some()))
    }

    fn run_until<T>(&mut self, mut condition: impl FnMut(&Self) -> Option<T>) -> T {
        for _ in 0..30 {
            if let Some(outcome) = self.world.enter(|| condition(self)) {
                return outcome;
            }
            self.run_for(1);
        }
        panic!("the condition did not come true in time");
    }

    /// Kills a replica's process if it has one, and starts a new one that knows no time.
    pub(super) fn restart(&mut self, position: usize) {
        self.kill(position);
        let SigningReplica { host, clock, heads, time } = &mut self.replicas[position];
        (*clock, *heads, *time) = (VerifiedClock::with_stored_schedule(SCHEDULE), None, None);
        let (replica, process, socket) = (host.replica, self.world.process(), self.network.socket());
        let wire = SimulatedWire { socket, host: host.id, process, address: address(replica), fingerprint: fingerprint(replica) };
        let parts = SigningLogParts {
            cluster: cluster_file(&REPLICAS),
            disk: Box::new(host.disk.clone()),
            wire: Arc::new(wire),
            anchor: Some(Box::new(host.anchor.clone())),
            fatal: |reason| panic!("{reason}"),
        };
        host.process = Some(process);
        drop(self.world.enter(|| self.world.spawn_in(process, run_replica(replica, parts, Arc::clone(&host.log)))));
    }

    pub(super) fn snapshot(&self) -> Snapshot {
        Snapshot { at: self.world.elapsed(), disks: self.replicas.iter().map(|replica| replica.host.disk.image()).collect() }
    }

    /// Reboots all hosts with the disks and the clocks of `snapshot`.
    pub(super) fn restore(&mut self, Snapshot { at, disks }: Snapshot) {
        (0..3).for_each(|position| self.kill(position));
        for (SigningReplica { host, .. }, image) in self.replicas.iter_mut().zip(disks) {
            host.replace_disk(image);
            host.anchor.reboot();
        }
        (self.set_back, self.is_restored) = ([self.world.elapsed() - at; 3], true);
        self.l1 = L1Condition::Restored { reached_by: self.random_position() };
        (0..3).for_each(|position| self.restart(position));
    }

    pub(super) fn repair_clocks(&mut self) {
        (self.set_back, self.l1) = ([Duration::ZERO; 3], L1Condition::Sound);
    }

    pub(super) fn repair_clock(&mut self, position: usize) {
        self.set_back[position] = Duration::ZERO;
    }

    /// Reboots a host, which erases its anchor and its recent limits.
    pub(super) fn reboot(&mut self, position: usize) {
        self.kill(position);
        self.replicas[position].host.anchor.reboot();
        self.restart(position);
    }

    /// Returns the last closed slot that a replica has applied.
    pub(super) fn closed(&self, position: usize) -> Option<Slot> {
        self.replicas[position].host.log()?.closed()
    }

    /// Ends the run, and returns every duty that was granted.
    pub(super) fn finish(mut self) -> Vec<GrantedDuty> {
        assert!(self.world.take_panics().is_empty(), "a replica has panicked");
        (0..3).for_each(|position| self.kill(position));
        let granted = std::mem::take(&mut *self.granted.lock());
        self.world.clone().enter(|| drop(self));
        granted
    }

    pub(super) fn kill(&mut self, position: usize) {
        let host = &mut self.replicas[position].host;
        let Some(process) = host.process.take() else { return };
        self.world.enter(|| {
            drop(host.log.lock().take());
            self.world.kill(process);
            self.network.unplug(&self.world, process);
        });
    }

    fn wall_clock(&self, position: usize) -> Duration {
        START + self.world.elapsed() - self.set_back[position]
    }

    fn random_position(&self) -> usize {
        self.world.below(3).try_into().unwrap()
    }

    /// Does for one replica what its clock task does. It asks another replica for its recent limits, reads the clock,
    /// sets the horizon, and borrows a time if it has none.
    fn read_clock(&mut self, position: usize) {
        let (wall, now, true_time) = (self.wall_clock(position), self.world.now(), (START + self.world.elapsed()).as_secs());
        let answered = match self.l1 {
            L1Condition::Sound => Some([true_time; 3]),
            L1Condition::Down => None,
            L1Condition::FirstEndpointAhead => Some([true_time + 3600, true_time, true_time]),
            L1Condition::Restored { reached_by } => {
                (reached_by == position).then_some([wall.as_secs(), wall.as_secs(), true_time])
            }
            L1Condition::AsEachClock => Some([wall.as_secs(); 3]),
        };
        let other = &self.replicas[self.random_position()];
        let (lent, limits) = (other.time, other.host.log().map(|log| recent_limits(&log, &SCHEDULE)));
        let SigningReplica { host, clock, heads, time } = &mut self.replicas[position];
        let Some(log) = host.log() else { return };
        log.adopt_limits(&limits.unwrap_or_default(), now);
        if heads.is_none() && answered.is_some() {
            clock.confirm_schedule();
        }
        *heads = answered.or(*heads);
        let timestamps = heads.map_or([None; 3], |heads| heads.map(Some));
        let reading = clock.read(wall, now, &timestamps.map(|timestamp| HeadTime { timestamp, is_down: answered.is_none() }));
        reading.set_horizon(&log, &SCHEDULE);
        *time = reading.time;
        if let Some(lent) = lent {
            clock.borrow(lent, (wall, now), log.horizon_of_bound_duties());
        }
    }

    fn claim(&self, login: &'static str) {
        let host = &self.replicas[self.random_position()].host;
        let now = (0..3).map(|position| self.wall_clock(position)).max().unwrap();
        let (rollup, attester, slot) = (self.choose_claim)(now.as_secs());
        if let Some((process, log)) = host.process.zip(host.log()) {
            let claim = NodeClaim { login, rollup, attester, slot, is_restored: self.is_restored };
            drop(self.world.spawn_in(process, claim.send(log, Arc::clone(&self.granted))));
        }
    }
}

/// Opens a replica's signing log and stores it in `opened`. The first replica also creates the cluster when the run begins.
async fn run_replica(replica: ReplicaId, parts: SigningLogParts, opened: SharedLogCell) {
    let is_first_start = world().elapsed().is_zero();
    let log = SigningLog::open_with(config(replica, RaftTimers::MULTI_REGION), parts).await.unwrap();
    *opened.lock() = Some(log.clone());
    while is_first_start && replica == REPLICAS[0] && log.view().phase != SetupPhase::Open {
        pause(TICK / 4).await;
        // A step that fails is repeated in the next round, so its error is ignored.
        if log.rules() < RulesVersion::LOGINS_AND_TIME {
            drop(log.upgrade().await);
        } else if log.drop_in().declare_family(Family::V5).await.is_ok()
            && let Ok(floor) = log.slot_limit(Usage::DropIn)
        {
            let binding = Binding { chain_id: 1, rollup: Address::ZERO, attesters: [(ATTESTER, Usage::DropIn)].into() };
            drop(log.create_cluster(binding, floor).await);
        }
    }
}
