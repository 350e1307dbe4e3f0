//! Starts a replica on a verified store, in three stages.
//!
//! 1. [`identify`] finds out which member this process is, and checks that it may act as that member.
//! 2. [`start_raft`] opens the listener and starts Raft over the store.
//! 3. [`start_tasks`] spawns the background tasks, and assembles the [`SigningLog`].

mod checks;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64};
use std::time::Duration;

use futures::future::BoxFuture;
use ollin_link::{ClusterFile, ServeFuture, Wire};
use openraft::{Config, SnapshotPolicy};
use parking_lot::{Mutex, RwLock};
use tokio::sync::{mpsc, watch};
use tokio_util::sync::CancellationToken;

use self::checks::{AnchorCheck, refuse_second_process, require_rules, stored_membership};
use super::admit::{AdmissionPoller, admit, enlist};
use super::close::SlotCloser;
use super::horizon::ClaimHorizon;
use super::rejoin::RecoveryTask;
use super::role_loop::RoleLoop;
use super::unknown_attester::UnknownAttesterQueue;
use super::{Inner, OpenError, SigningLog};
use crate::config::ConsensusConfig;
use crate::leadership::{
    LeaderExitDetector, Leadership, LeadershipHandles, Watchdog, campaign_when_due, hand_over_as_witness, hand_over_when_stalled,
};
use crate::log::writer::CommandWriter;
use crate::membership::{Member, MemberKind, founders};
use crate::pace::keep_pace;
use crate::primitives::chain::ChainIndex;
use crate::primitives::halt::HaltSwitch;
use crate::primitives::incarnation::RaftId;
use crate::primitives::release_info::ReleaseInfo;
use crate::primitives::role::{Role, Term};
use crate::raft::Raft;
use crate::recovery::{Anchor, Recovery, StoreBootHistory};
use crate::runtime;
use crate::state::ReplicatedState;
use crate::state::entry::StoredMembership;
use crate::state::relayed;
use crate::state::relayed::PendingRelay;
use crate::store::{
    ApplyProgress, Database, DurabilityTracker, FatalHandler, LogStore, RetiredMark, SharedState, StateMachine, SyncQueue,
};
use crate::transport::admission::Enlistment;
use crate::transport::{
    ForwardedRequest, FrameServer, FrameServerParts, LocalProcess, RaftClientFactory, TransportClient, TransportState, greet,
};

/// The capacity of the queue of requests that only the leader executes, such as membership changes. It is small because those
/// changes are made one at a time.
const REQUEST_QUEUE: usize = 4;
/// The capacity of the queue that reports members whose connections have broken. Each report is examined to find out whether the
/// leader's process has exited.
const BROKEN_CONNECTION_QUEUE: usize = 16;
/// The time allowed for sending a snapshot to another replica and storing it on that replica's disk, in milliseconds.
const SNAPSHOT_TIMEOUT_MS: u64 = 30_000;
/// The least election timeout that openraft gets. Its lease is twice as long, and so outlasts that of the slowest pace.
const LAST_RESORT_ELECTION_TIMEOUT: Duration = Duration::from_secs(12);

/// A replica's resources ([`super::SigningLogParts`]) after its store was opened and its log's hash chain was verified.
pub(super) struct VerifiedParts {
    pub(super) cluster: ClusterFile,
    pub(super) database: Database,
    pub(super) index: ChainIndex,
    pub(super) wire: Arc<dyn Wire>,
    pub(super) anchor: Option<Box<dyn Anchor>>,
    pub(super) fatal: FatalHandler,
}

/// The state of a starting process once it knows which member it is. If a startup check has failed, the process is halted and
/// only reports its status.
struct IdentifiedProcess {
    config: ConsensusConfig,
    cluster: ClusterFile,
    /// The members that `cluster.json` lists, which may differ from the current membership in the log.
    listed: BTreeMap<RaftId, Member>,
    /// The latest membership in the store's log or snapshot, or the start-up members if the store has none yet.
    membership: StoredMembership,
    database: Arc<Database>,
    wire: Arc<dyn Wire>,
    fatal: FatalHandler,
    shared: TransportState,
    client: TransportClient,
    enlistment: Enlistment,
    store_boots: StoreBootHistory,
}

/// A running Raft instance, with the channels that connect it to the listener.
struct StartedRaft {
    raft: openraft::Raft<Raft, StateMachine>,
    state: SharedState,
    progress: ApplyProgress,
    sync: SyncQueue,
    /// The future that serves requests from other replicas. It has not been spawned yet.
    serving: ServeFuture,
    orders: (mpsc::Sender<ForwardedRequest>, mpsc::Receiver<ForwardedRequest>),
    relays: (mpsc::Sender<PendingRelay>, mpsc::Receiver<PendingRelay>),
    /// The channel that receives the id of each member whose connection to this replica breaks.
    disconnected: mpsc::Receiver<RaftId>,
    stop: CancellationToken,
}

/// Starts a replica on a verified store: identifies the member, starts Raft, and spawns the background tasks.
///
/// The future is boxed so that Raft is compiled once, in this crate. An `async fn` is compiled in every program that awaits it.
#[inline(never)]
pub(super) fn start(config: ConsensusConfig, verified: VerifiedParts) -> BoxFuture<'static, Result<SigningLog, OpenError>> {
    Box::pin(async move {
        let raft_config = raft_config(&config)?;
        let identified = identify(config, verified).await?;
        let raft = start_raft(&identified, raft_config).await?;
        start_tasks(identified, raft)
    })
}

/// Finds the store's Raft id, refuses a second process with that id, and compares the store with the local anchor.
async fn identify(config: ConsensusConfig, verified: VerifiedParts) -> Result<IdentifiedProcess, OpenError> {
    let VerifiedParts { cluster, database, index, wire, anchor, fatal } = verified;
    let (id, name, listed) = (cluster.cluster_id_bytes()?, config.replica, founders(&cluster)?);
    require_rules(&database, config.rules)?;
    let recovery = Recovery::new(database.durable_state(&index).await?);
    if !config.campaigns {
        recovery.defer_campaigns();
    }
    let (database, chain) = (Arc::new(database), Arc::new(RwLock::new(index)));
    let admitted = admit(&database, wire.as_ref(), (id, name), listed.clone()).await?;
    let me = LocalProcess { cluster: id, name, raft_id: admitted.identity.id, boot: runtime::random() };
    let halt = HaltSwitch::new();
    let membership = stored_membership(&database, &admitted.members)?;
    let shared =
        TransportState::new(me, admitted.members.clone(), Arc::clone(&chain), recovery.clone(), halt.clone(), config.timers());
    shared.set_voters(membership.membership.configurations.clone());
    shared.record_reported_members(admitted.set_by, admitted.members.clone());
    shared.contacts.note_program(me.incarnation(), ReleaseInfo::own(config.rules));
    let client = TransportClient::new(shared.clone(), Arc::clone(&wire), RetiredMark::new(&database));

    // Halt only if the retired cluster is the configured one. A store without a Raft id may since have been given another
    // cluster's `cluster.json`.
    if let Some(retired) = database.retired()?.filter(|retired| retired.cluster == id) {
        halt.halt(retired.to_string());
    }
    if let Some(refusal) = &admitted.refusal {
        refusal.halt(&halt);
    }
    refuse_second_process(&config, &client, &shared).await?;
    if !halt.is_halted()
        && let Some(refusal) = enlist(&database, &client, &admitted, config.rules).await?
    {
        refusal.halt(&halt);
    }
    // The anchor is used only now, because until the check for a second process it might have belonged to a running one. A
    // halted process leaves the anchor unchanged: if the wrong store is here by mistake, the right store still needs it.
    let anchor = anchor.filter(|_| !halt.is_halted());
    let store_boots =
        AnchorCheck { me: &me, has_id: admitted.has_id, recovery: &recovery, database: &database, log: &chain.read() }
            .continue_from(anchor)?;
    let enlistment = Enlistment::new(&database, admitted.identity, admitted.has_id, halt);
    Ok(IdentifiedProcess { config, cluster, listed, membership, database, wire, fatal, shared, client, enlistment, store_boots })
}

/// Opens the listener for other replicas, and starts Raft on the store.
async fn start_raft(identified: &IdentifiedProcess, raft_config: Config) -> Result<StartedRaft, OpenError> {
    let IdentifiedProcess { config, database, shared, client, .. } = identified;
    let state: SharedState = Arc::new(RwLock::new(ReplicatedState::default()));
    let (orders, relays) = (mpsc::channel(REQUEST_QUEUE), mpsc::channel(relayed::RELAY_QUEUE_CAPACITY));
    let (broken, disconnected) = mpsc::channel(BROKEN_CONNECTION_QUEUE);
    let server = FrameServer::new(FrameServerParts {
        broken,
        shared: shared.clone(),
        client: client.clone(),
        state: Arc::clone(&state),
        stored: identified.membership.clone(),
        enlistment: identified.enlistment.clone(),
        orders: orders.0.clone(),
        relays: relays.0.clone(),
        rules: config.rules,
    });
    let stop = CancellationToken::new();
    let listen = |source| OpenError::Listen { address: config.listen, source };
    let serving = identified.wire.listen(Arc::new(server.clone()), stop.clone()).await.map_err(listen)?;

    let (progress, chain, raft_id) = (ApplyProgress::new(), &shared.chain, shared.me.raft_id);
    let durable = DurabilityTracker::new(Arc::clone(chain), shared.recovery.clone());
    let sync = SyncQueue::start(Arc::clone(database), durable.clone(), identified.fatal);
    let sync = sync.map_err(|error| OpenError::Raft { reason: error.to_string() })?;
    let log_store = LogStore::new(Arc::clone(database), Arc::clone(chain), Arc::clone(&state), sync.clone(), durable, raft_id)?;
    let machine = StateMachine::new(
        Arc::clone(database),
        Arc::clone(chain),
        Arc::clone(&state),
        sync.clone(),
        progress.clone(),
        shared.halt.clone(),
        config.rules,
    );
    let network = RaftClientFactory::new(client.clone(), shared.clone());
    let lease = network.lease();
    let raft = openraft::Raft::new(raft_id, Arc::new(raft_config), network, log_store, machine).await;
    let raft = raft.map_err(|error| match shared.halt.reason() {
        Some(reason) => OpenError::Apply { reason },
        None => OpenError::Raft { reason: error.to_string() },
    })?;
    lease.attach(raft.metrics());
    server.attach(raft.clone());
    Ok(StartedRaft { raft, state, progress, sync, serving, orders, relays, disconnected, stop })
}

/// Spawns the replica's background tasks, and assembles the handle that owns them.
fn start_tasks(identified: IdentifiedProcess, started: StartedRaft) -> Result<SigningLog, OpenError> {
    let IdentifiedProcess { config, cluster, listed, membership, database, wire, fatal, shared, client, enlistment, store_boots } =
        identified;
    let StartedRaft { raft, state, progress, sync, serving, orders, relays, disconnected, stop } = started;
    let ((orders, ordered), (relays, relayed)) = (orders, relays);
    let (id, name, recovery) = (shared.me.cluster, shared.me.name, shared.recovery.clone());
    let kind = listed.get(&RaftId::of_founder(name)).map_or(MemberKind::Full, |member| member.kind);
    let (closed, sync_clock, in_task) = (database.closed(), database.clock().clone(), database.flush_in_task().is_some());

    let (role, role_seen) = watch::channel(Role::default());
    let (stall, stalled) = watch::channel(false);
    let (term, term_seen) = watch::channel(Term::default());
    let (sequence, horizon) = (Arc::new(AtomicU64::new(0)), Arc::new(ClaimHorizon::default()));
    let closer = SlotCloser {
        raft: raft.clone(),
        state: Arc::clone(&state),
        shared: shared.clone(),
        horizon: Arc::clone(&horizon),
        sequence: Arc::clone(&sequence),
        has_warned: AtomicBool::new(false),
    };
    let recovering = RecoveryTask {
        recovery,
        raft: raft.clone(),
        client: client.clone(),
        shared: shared.clone(),
        state: Arc::clone(&state),
        progress: progress.clone(),
        membership,
        store_boots,
        enlistment: enlistment.clone(),
        store: (database, sync),
        stop: stop.clone(),
    };
    let role_loop = RoleLoop {
        closer: Arc::new(closer),
        raft: raft.clone(),
        state: Arc::clone(&state),
        progress: progress.clone(),
        shared: shared.clone(),
        kind,
        stalled: stalled.clone(),
        role,
        term,
        stop: stop.clone(),
    };
    let watchdog =
        Watchdog { clock: sync_clock.clone(), pace: shared.pace.clone(), stalled: stall.clone(), fatal, stop: stop.clone() };
    let watchdog = watchdog.start(in_task).map_err(|error| OpenError::Raft { reason: error.to_string() })?;
    let leadership = Leadership::new(LeadershipHandles {
        raft: raft.clone(),
        state: Arc::clone(&state),
        shared: shared.clone(),
        client: client.clone(),
        role: role_seen.clone(),
        sync_clock: sync_clock.clone(),
        stalled: stall,
    });
    let suspicion = LeaderExitDetector { leadership: Arc::clone(&leadership), stop: stop.clone() };
    let (may_start_anew, admitted) = watch::channel(false);
    let applicant = AdmissionPoller {
        wire,
        cluster: id,
        name,
        listed,
        enlistment: enlistment.clone(),
        halt: shared.halt.clone(),
        admitted: may_start_anew,
        stop: stop.clone(),
    };
    let tasks = vec![
        runtime::spawn(applicant.run()),
        runtime::spawn(serving),
        runtime::spawn(role_loop.run()),
        runtime::spawn(recovering.recover()),
        runtime::spawn(greet(client.clone(), shared.clone(), stop.clone())),
        runtime::spawn(keep_pace(shared.clone(), client.clone(), sync_clock, stop.clone())),
        runtime::spawn(campaign_when_due(Arc::clone(&leadership), stop.clone())),
        runtime::spawn(suspicion.run(disconnected)),
        runtime::spawn(watchdog),
        runtime::spawn(hand_over_when_stalled(Arc::clone(&leadership), stop.clone())),
        runtime::spawn(hand_over_as_witness(Arc::clone(&leadership), kind, stop.clone())),
    ];
    let writer = CommandWriter {
        raft: raft.clone(),
        state: Arc::clone(&state),
        progress: progress.clone(),
        shared: shared.clone(),
        role: role_seen.clone(),
        client: client.clone(),
        relay_queue: relays,
        term: term_seen,
        stalled: stalled.clone(),
        sequence,
    };
    let inner = Inner {
        config,
        cluster,
        raft,
        state,
        progress,
        shared,
        client,
        leadership,
        role: role_seen,
        writer: Arc::new(writer),
        horizon,
        slot_doubt: Mutex::default(),
        wait_after_boot: Mutex::default(),
        unknown_attesters: UnknownAttesterQueue::default(),
        pending_later_claims: Mutex::default(),
        enlistment,
        leader_requests: orders,
        admitted,
        stop: stop.clone(),
        tasks: Mutex::new(tasks),
        closed,
    };
    let log = SigningLog { inner: Arc::new(inner) };
    let leader = log.clone();
    log.inner.tasks.lock().push(runtime::spawn(async move {
        futures::join!(leader.serve_leader_requests(ordered), leader.serve_relayed_requests(relayed));
    }));
    Ok(log)
}

fn raft_config(config: &ConsensusConfig) -> Result<Config, OpenError> {
    let milliseconds = |duration: Duration| u64::try_from(duration.as_millis()).unwrap_or(u64::MAX);
    // openraft's timers cannot follow the pace. `ElectionState` keeps the lease in their place, and `campaign_when_due` the elections.
    let election_timeout = LAST_RESORT_ELECTION_TIMEOUT.max(config.timers().longest_time_to_election());
    let raft = Config {
        cluster_name: "ollin".to_owned(),
        heartbeat_interval: milliseconds(config.heartbeat),
        election_timeout_min: milliseconds(election_timeout),
        election_timeout_max: milliseconds(election_timeout * 2),
        install_snapshot_timeout: SNAPSHOT_TIMEOUT_MS,
        max_payload_entries: 64,
        snapshot_policy: SnapshotPolicy::LogsSinceLast(config.snapshot_every),
        // With the default snapshot interval this keeps at least the last 10,000 entries, so that replicas can compare their
        // hash chains (safety rule R2).
        max_in_snapshot_log_to_keep: config.snapshot_every.saturating_mul(2),
        // Send an entry to the followers while the leader's own disk is still syncing it.
        broadcast_submitted_on_append: Some(true),
        // Pre-vote keeps a replica that was partitioned from deposing a healthy leader when it reconnects.
        enable_pre_vote: Some(true),
        // A restarted leader must win a new election (safety rule R1). With this option it would campaign before its recovery.
        enable_leader_restore: Some(false),
        allow_log_reversion: Some(false),
        // Elections stay off until recovery has established whether this replica has lost any state (safety rule R6).
        enable_elect: false,
        ..Config::default()
    };
    raft.validate().map_err(|error| OpenError::Raft { reason: error.to_string() })
}
