//! Starting a replica.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64};
use std::time::Duration;

use futures::future::join_all;
use ollin_link::{ClusterFile, Fingerprint, TlsIdentity, TlsWire, Wire};
use ollin_planted::{Fault, planted};
use openraft::{Config, SnapshotPolicy};
use parking_lot::{Mutex, RwLock};
use tokio::sync::{mpsc, watch};
use tokio_util::sync::CancellationToken;

use super::admit::{Applicant, admit, enlist};
use super::close::Closer;
use super::horizon::Horizon;
use super::rejoin::Recovering;
use super::watch::RoleLoop;
use super::{Inner, OpenError, SigningLog, wait_until_closed};
use crate::admission::Enlistment;
use crate::chain::ChainIndex;
use crate::config::ConsensusConfig;
use crate::directory::{DirectoryError, DirectoryLock};
use crate::entry::StoredMembership;
use crate::halt::Halt;
use crate::incarnation::RaftId;
use crate::leadership::{Leadership, Levers, Suspicion, Watchdog, hand_over_as_witness, hand_over_when_stalled};
use crate::membership::{Member, MemberKind, MembershipRecord, founders};
use crate::program::Program;
use crate::recovery::{
    Anchor, AnchorFile, Continuity, Descent, LastWord, Marker, Recovery, StartRefusal, continuity, memory_backed, replace,
};
use crate::role::{Role, Term};
use crate::rules::Supported;
use crate::state::{State, StateBytesError};
use crate::store::{
    Database, Disk, Durable, Fatal, LogStore, Progress, RetiredMark, RocksDisk, SharedState, StateMachine, StoreError, SyncQueue,
    abort_process,
};
use crate::transport::{CallError, Client, LocalProcess, Network, Refused, Server, Shared, Sources, greet};
use crate::writer::Writer;
use crate::{relayed, runtime};

/// How long another process under our id has to answer.
const GREETING: Duration = Duration::from_millis(500);
/// Orders that may wait: changes of the members come one at a time.
const ORDERS: usize = 4;
/// Broken connections that may wait to be looked at.
const SUSPECTS: usize = 16;
/// How long a snapshot may take from one replica's memory to another's disk.
const SNAPSHOT_TIMEOUT_MS: u64 = 30_000;

/// What a replica stands on. [`SigningLog::open`] makes it of directories and an address; a simulation, of a seed.
pub struct Parts {
    /// Who the replicas are.
    pub cluster: ClusterFile,
    /// Where the store lives.
    pub disk: Box<dyn Disk>,
    /// How frames travel.
    pub wire: Arc<dyn Wire>,
    /// The local anchor (safety rule R6), if there is one.
    pub anchor: Option<Box<dyn Anchor>>,
    /// What ends the process when the disk refuses to be synced.
    pub fatal: Fatal,
}

impl Parts {
    /// The real ones: RocksDB in the data directory, which is locked, mutual TLS, an anchor where one is configured. Whoever opens
    /// them by [`SigningLog::open_with`] may put something around one of them first.
    ///
    /// # Errors
    /// [`OpenError`].
    pub fn of(config: &ConsensusConfig) -> Result<Self, OpenError> {
        let cluster = ClusterFile::load(&config.cluster_directory.join("cluster.json"))?;
        let tls = TlsIdentity::load(&config.cluster_directory)?;
        let wire = Arc::new(TlsWire::new(config.listen, tls)?);
        check_certificate(config, &founders(&cluster)?, wire.fingerprint())?;
        Self::in_directories(config, cluster, wire)
    }

    /// Takes the data directory, and opens what lies in it and in the anchor's directory.
    ///
    /// # Errors
    /// [`OpenError`]; the directory is free again.
    pub fn in_directories(config: &ConsensusConfig, cluster: ClusterFile, wire: Arc<dyn Wire>) -> Result<Self, OpenError> {
        let Opened { disk, anchor } = Opened::new(config, &cluster)?;
        Ok(Self { cluster, disk: Box::new(disk), wire, anchor, fatal: abort_process })
    }
}

/// [`Parts`] whose store was opened, and holds an unbroken log.
struct Verified {
    cluster: ClusterFile,
    database: Database,
    index: ChainIndex,
    wire: Arc<dyn Wire>,
    anchor: Option<Box<dyn Anchor>>,
    fatal: Fatal,
}

/// What a replica keeps in files, opened.
pub(crate) struct Opened {
    pub(crate) disk: RocksDisk,
    pub(crate) anchor: Option<Box<dyn Anchor>>,
}

impl Opened {
    pub(crate) fn new(config: &ConsensusConfig, cluster: &ClusterFile) -> Result<Self, OpenError> {
        let lock = DirectoryLock::take(&config.data_directory)?;
        if let Err(copied) = check_marker(config) {
            // A store of another replica is in its place by mistake, and may be sound: it is not to be laid aside as a copy.
            let disk = RocksDisk::open(&config.data_directory, lock).ok();
            if let Some((database, _)) = disk.and_then(|disk| Database::open(Box::new(disk)).ok()) {
                database.identity(cluster.cluster_id_bytes()?, config.replica)?;
            }
            return Err(copied);
        }
        let anchor = anchor(config, cluster)?;
        let disk = RocksDisk::open(&config.data_directory, lock)?;
        Ok(Self { disk, anchor })
    }
}

impl SigningLog {
    /// Opens the replica in its data directory, with its certificates, on its address: see [`SigningLog::open_with`].
    ///
    /// # Errors
    /// [`OpenError`]; nothing is running then.
    pub async fn open(config: ConsensusConfig) -> Result<Self, OpenError> {
        let faults = config.validate();
        if !faults.is_empty() {
            return Err(OpenError::Config { faults });
        }
        let replica = config.replica;
        let parts = Parts::of(&config).map_err(|error| error.of(replica))?;
        Self::open_with(config, parts).await.map_err(|error| error.of(replica))
    }

    /// Opens the replica on what it is given: verifies its store, makes sure that no other process acts under its id, and starts
    /// Raft and the listener. A replica without a cluster waits to be created or joined.
    ///
    /// # Errors
    /// [`OpenError`]; nothing is running then.
    pub async fn open_with(config: ConsensusConfig, parts: Parts) -> Result<Self, OpenError> {
        let faults = config.validate();
        if !faults.is_empty() {
            return Err(OpenError::Config { faults });
        }
        let Parts { cluster, disk, wire, anchor, fatal } = parts;
        check_certificate(&config, &founders(&cluster)?, wire.fingerprint())?;
        let (database, index) = Database::open(disk)?;
        let closed = database.closed();
        let opened = Self::start(config, Verified { cluster, database, index, wire, anchor, fatal }).await;
        if opened.is_err() {
            // Tasks that had begun end a moment later.
            wait_until_closed(closed).await;
        }
        opened
    }

    async fn start(config: ConsensusConfig, verified: Verified) -> Result<Self, OpenError> {
        let Verified { cluster, database, index, wire, anchor, fatal } = verified;
        let raft_config = raft_config(&config)?;
        let (id, name, listed) = (cluster.cluster_id_bytes()?, config.replica, founders(&cluster)?);
        let kind = listed.get(&RaftId::of_founder(name)).map_or(MemberKind::Full, |member| member.kind);
        require_rules(&database, config.rules)?;
        let recovery = Recovery::new(database.promise(&index).await?);
        if !config.campaigns {
            recovery.stand_back();
        }
        let (database, chain) = (Arc::new(database), Arc::new(RwLock::new(index)));
        let admitted = admit(&database, wire.as_ref(), (id, name), listed.clone()).await?;
        let me = LocalProcess { cluster: id, name, raft_id: admitted.identity.id, boot: runtime::random() };
        let closed = database.closed();
        let halt = Halt::new();
        let membership = stored_membership(&database, &admitted.members)?;
        let shared = Shared::new(me, admitted.members.clone(), Arc::clone(&chain), recovery.clone(), halt.clone());
        shared.count_by(membership.membership.configurations.clone());
        shared.hear_members(admitted.set_by, admitted.members.clone());
        shared.contacts.note_program(me.incarnation(), Program::own(config.rules));
        let client = Client::new(shared.clone(), Arc::clone(&wire), RetiredMark::new(&database));

        // Of this cluster: a store without an identity may be given another cluster's file.
        if let Some(retired) = database.retired()?.filter(|retired| retired.cluster == id) {
            shared.halt.halt(retired.to_string());
        }
        if let Some(refusal) = &admitted.refusal {
            shared.halt.halt(refusal.to_string());
        }
        refuse_second_process(&config, &client, &shared).await?;
        if !halt.is_halted()
            && let Some(refusal) = enlist(&database, &client, &admitted, config.rules).await?
        {
            shared.halt.halt(refusal.to_string());
        }
        // Not before: the anchor may be the one of a process that runs.
        // One that is refused promises nothing: its anchor stays for the right store, if this one is here by mistake.
        let anchor = anchor.filter(|_| !halt.is_halted());
        let has_id = admitted.has_id;
        let descent =
            Start { me: &me, has_id, recovery: &recovery, database: &database, log: &chain.read() }.continue_from(anchor)?;
        let state: SharedState = Arc::new(RwLock::new(State::default()));
        let enlistment = Enlistment::new(&database, admitted.identity, admitted.has_id, halt.clone());
        let (orders, ordered) = mpsc::channel(ORDERS);
        let (errands, relayed) = mpsc::channel(relayed::QUEUE);
        let (broken, suspects) = mpsc::channel(SUSPECTS);
        let server = Server::new(Sources {
            broken,
            shared: shared.clone(),
            client: client.clone(),
            state: Arc::clone(&state),
            stored: membership.clone(),
            enlistment: enlistment.clone(),
            orders: orders.clone(),
            errands: errands.clone(),
            rules: config.rules,
        });
        let stop = CancellationToken::new();
        let listen = |source| OpenError::Listen { address: config.listen, source };
        let serving = wire.listen(Arc::new(server.clone()), stop.clone()).await.map_err(listen)?;

        let progress = Progress::new();
        let in_task = database.flush_in_task().is_some();
        let durable = Durable::new(Arc::clone(&chain), recovery.clone());
        let sync = SyncQueue::start(Arc::clone(&database), durable.clone(), fatal);
        let sync = sync.map_err(|error| OpenError::Raft { reason: error.to_string() })?;
        let sync_clock = database.clock().clone();
        let log_store =
            LogStore::new(Arc::clone(&database), Arc::clone(&chain), Arc::clone(&state), sync.clone(), durable, me.raft_id)?;
        let store = (Arc::clone(&database), sync.clone());
        let machine = StateMachine::new(database, chain, Arc::clone(&state), sync, progress.clone(), halt, config.rules);
        let network = Network::new(client.clone(), shared.clone());
        let raft = openraft::Raft::new(me.raft_id, Arc::new(raft_config), network, log_store, machine).await;
        let cannot_apply = |error: &dyn std::error::Error| match shared.halt.reason() {
            Some(reason) => OpenError::Apply { reason },
            None => OpenError::Raft { reason: error.to_string() },
        };
        let raft = raft.map_err(|error| cannot_apply(&error))?;
        server.attach(raft.clone());

        let (role, role_seen) = watch::channel(Role::default());
        let (stall, stalled) = watch::channel(false);
        let (term, term_seen) = watch::channel(Term::default());
        let (sequence, horizon) = (Arc::new(AtomicU64::new(0)), Arc::new(Horizon::default()));
        let closer = Closer {
            raft: raft.clone(),
            state: Arc::clone(&state),
            shared: shared.clone(),
            horizon: Arc::clone(&horizon),
            sequence: Arc::clone(&sequence),
            waits: AtomicBool::new(false),
        };
        let recovering = Recovering {
            recovery,
            raft: raft.clone(),
            client: client.clone(),
            shared: shared.clone(),
            state: Arc::clone(&state),
            progress: progress.clone(),
            membership,
            descent,
            enlistment: enlistment.clone(),
            store,
            stop: stop.clone(),
        };
        let role_loop = RoleLoop {
            closer: Arc::new(closer),
            raft: raft.clone(),
            state: Arc::clone(&state),
            progress: progress.clone(),
            shared: shared.clone(),
            lease: config.lease(),
            kind,
            stalled: stalled.clone(),
            role,
            term,
            stop: stop.clone(),
        };
        let watchdog = Watchdog { clock: sync_clock.clone(), stalled: stall.clone(), fatal, stop: stop.clone() };
        let watchdog = watchdog.start(in_task).map_err(|error| OpenError::Raft { reason: error.to_string() })?;
        let leadership = Leadership::new(Levers {
            raft: raft.clone(),
            state: Arc::clone(&state),
            shared: shared.clone(),
            client: client.clone(),
            role: role_seen.clone(),
            lease: config.lease(),
            sync_clock,
            stalled: stall,
        });
        let suspicion = Suspicion { leadership: Arc::clone(&leadership), stop: stop.clone() };
        let (may_start_anew, admitted) = watch::channel(false);
        let applicant = Applicant {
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
            runtime::spawn(suspicion.run(suspects)),
            runtime::spawn(watchdog),
            runtime::spawn(hand_over_when_stalled(Arc::clone(&leadership), stop.clone())),
            runtime::spawn(hand_over_as_witness(Arc::clone(&leadership), kind, stop.clone())),
        ];
        let writer = Writer {
            raft: raft.clone(),
            state: Arc::clone(&state),
            progress: progress.clone(),
            shared: shared.clone(),
            role: role_seen.clone(),
            client: client.clone(),
            errands,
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
            enlistment,
            orders,
            admitted,
            stop: stop.clone(),
            tasks: Mutex::new(tasks),
            closed,
        };
        let log = Self { inner: Arc::new(inner) };
        let leader = log.clone();
        log.inner.tasks.lock().push(runtime::spawn(async move {
            futures::join!(leader.serve_orders(ordered), leader.serve_errands(relayed));
        }));
        Ok(log)
    }
}

fn raft_config(config: &ConsensusConfig) -> Result<Config, OpenError> {
    let milliseconds = |duration: Duration| u64::try_from(duration.as_millis()).unwrap_or(u64::MAX);
    let raft = Config {
        cluster_name: "ollin".to_owned(),
        heartbeat_interval: milliseconds(config.heartbeat),
        election_timeout_min: milliseconds(config.election_timeout_min),
        election_timeout_max: milliseconds(config.election_timeout_max),
        install_snapshot_timeout: SNAPSHOT_TIMEOUT_MS,
        max_payload_entries: 64,
        snapshot_policy: SnapshotPolicy::LogsSinceLast(config.snapshot_every),
        // Greater than the distance between snapshots, or a snapshot might not cure the lag it is sent for.
        replication_lag_threshold: config.snapshot_every.saturating_mul(2),
        // With the default distance the chains of at least the last 10,000 entries can be compared (safety rule R2).
        max_in_snapshot_log_to_keep: config.snapshot_every.saturating_mul(2),
        // The entry is on its way while our own disk still syncs it.
        broadcast_submitted_on_append: Some(true),
        // A replica that was cut off must not depose a healthy leader when it comes back.
        enable_pre_vote: Some(true),
        // No leader by memory (safety rule R1); the log store sees to it a second time.
        enable_leader_restore: Some(planted(Fault::LeaderByMemory)),
        allow_log_reversion: Some(false),
        // Nobody campaigns before it knows what it may have forgotten (safety rule R6).
        enable_elect: false,
        ..Config::default()
    };
    raft.validate().map_err(|error| OpenError::Raft { reason: error.to_string() })
}

/// A copy of a data directory is not the replica (safety rule R8).
fn check_marker(config: &ConsensusConfig) -> Result<(), OpenError> {
    let path = config.data_directory.clone();
    match Marker::check(&path).map_err(|source| DirectoryError::Io { path, source })? {
        None => Ok(()),
        Some(difference) => Err(StartRefusal::Copied { replica: config.replica, difference }.into()),
    }
}

fn anchor(config: &ConsensusConfig, cluster: &ClusterFile) -> Result<Option<Box<dyn Anchor>>, OpenError> {
    let Some(directory) = &config.anchor_directory else { return Ok(None) };
    let failed = |source| OpenError::Anchor { directory: directory.clone(), source };
    std::fs::create_dir_all(directory).map_err(failed)?;
    if !memory_backed(directory).map_err(failed)? {
        return Err(OpenError::AnchorOnDisk { directory: directory.clone() });
    }
    let name = format!("{}-{}", cluster.cluster_id, config.replica);
    Ok(Some(Box::new(AnchorFile::new(directory, &name).map_err(failed)?)))
}

/// A process that starts over a store.
struct Start<'a> {
    me: &'a LocalProcess,
    /// Whether the store has its Raft id.
    has_id: bool,
    recovery: &'a Recovery,
    database: &'a Database,
    log: &'a ChainIndex,
}

impl Start<'_> {
    /// Compares the store with the local anchor. If that proves that the store is the one that the last process left, this one takes part
    /// with it at once, and the store names it; otherwise the anchor is removed until there is something to prove again. Returns the
    /// processes that the store names.
    fn continue_from(&self, anchor: Option<Box<dyn Anchor>>) -> Result<Descent, OpenError> {
        let Self { me, has_id, recovery, database, log } = *self;
        let mut descent = database.descent()?;
        let Some(anchor) = anchor else { return Ok(descent) };
        let store = recovery.promise();
        let continuity = match anchor.read(me.raft_id) {
            Some(word) if has_id => continuity(Some(&word), &descent, &store, log),
            Some(_) | None => Continuity::Unknown,
        };
        if let Some(refusal) = StartRefusal::of_anchor(me.name, &continuity, &store) {
            return Err(refusal.into());
        }
        let stale = |error| OpenError::Raft { reason: format!("a stale anchor can neither be written nor removed: {error}") };
        if let Continuity::Proven(LastWord { successions, .. }) = continuity {
            // Both: this process may end before the store names it.
            let left_by = descent.last().into_iter().chain([me.boot]).collect();
            let word = LastWord { promise: store, left_by, successions };
            replace(anchor.as_ref(), me.raft_id, &word).map_err(stale)?;
            descent.pass_to(me.boot);
            database.write_descent(&descent)?;
            database.flush()?;
            recovery.anchored(anchor, me.raft_id, me.boot);
            recovery.continues(&word.successions);
        } else {
            anchor.remove().map_err(stale)?;
            recovery.anchored(anchor, me.raft_id, me.boot);
        }
        Ok(descent)
    }
}

/// A state under rules that this program does not support is not gone on from (safety rule R13). Where the rules are raised by an entry
/// behind the snapshot, it is noticed when that is applied.
fn require_rules(database: &Database, supported: Supported) -> Result<(), OpenError> {
    let Some(snapshot) = database.snapshot()? else { return Ok(()) };
    let damaged = |source| StoreError::Snapshot { source: Box::new(StateBytesError::Seal(source)) };
    let version = State::rules_of(&snapshot).map_err(damaged)?;
    if supported.includes(version) { Ok(()) } else { Err(OpenError::Rules { version, supported }) }
}

/// The latest membership that the store holds: of the log, or of the snapshot; the cluster file's while there is none.
fn stored_membership(database: &Database, members: &BTreeMap<RaftId, Member>) -> Result<StoredMembership, OpenError> {
    if let Some(stored) = database.membership()? {
        return Ok(stored);
    }
    let configurations = vec![members.keys().copied().collect()];
    Ok(StoredMembership { set_by: None, membership: MembershipRecord { configurations, members: members.clone() } })
}

fn check_certificate(config: &ConsensusConfig, members: &BTreeMap<RaftId, Member>, found: Fingerprint) -> Result<(), OpenError> {
    let replica = config.replica;
    let member = members.get(&RaftId::of_founder(replica)).ok_or(OpenError::NotInCluster { replica })?;
    if member.fingerprint != found {
        let (found, expected) = (hex::encode(found), hex::encode(member.fingerprint));
        return Err(OpenError::OtherCertificate { replica, found, expected });
    }
    Ok(())
}

/// Asks our own address whether somebody is there already, and the others whether they know another live process with our id.
async fn refuse_second_process(config: &ConsensusConfig, client: &Client, shared: &Shared) -> Result<(), OpenError> {
    let own = shared.me.raft_id;
    let greetings =
        shared.members().into_iter().map(|(id, member)| async move { (id, member, client.hello(id, GREETING).await) });
    for (id, member, answer) in join_all(greetings).await {
        let address = match answer {
            Ok(_) if id == own => member.address,
            Err(CallError::Refused { refused: Refused::Duplicate { address, .. }, .. }) => address,
            Ok(_) | Err(_) => continue,
        };
        return Err(OpenError::DuplicateReplica { replica: config.replica, address });
    }
    Ok(())
}
