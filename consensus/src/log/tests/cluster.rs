//! A test fixture that runs a cluster of three replicas on the loopback interface.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use alloy_primitives::{Address, B256};
use ollin_guard::{Binding, Duty, Refusal, SetupPhase};
use ollin_protocol::attestations::CommitteeAttestations;
use ollin_protocol::blob::{BlobCommitment, encode_blob_input};
use ollin_protocol::field::Fr;
use ollin_protocol::header::CheckpointHeader;
use ollin_protocol::payload::{AttestationPayload, BundlePayload, DutyPayload};
use ollin_protocol::propose::ProposeArgs;
use ollin_protocol::signature::Signature;
use ollin_protocol::units::{CheckpointNumber, ReplicaId, Slot};
use tempfile::TempDir;

use super::super::{ClaimRequest, OpenError, SigningLog, SigningLogParts};
use crate::certificates::{self, NewReplica};
use crate::config::ConsensusConfig;
use crate::log::grant::Grant;
use crate::log::signature::tests::ATTESTER;
use crate::membership::MemberKind;
use crate::primitives::rules::SupportedRules;
use crate::recovery::RecoveryStatus;

pub(super) const SECOND: Duration = Duration::from_secs(1);
pub(super) const FLOOR: u64 = 5;
/// The usual heartbeat interval and election timeouts of the tests. Most tests keep using one leader, and with these timers a busy
/// machine does not depose it.
const STEADY_TIMERS: [Duration; 3] = [Duration::from_millis(100), Duration::from_secs(2), Duration::from_secs(3)];
/// The timers of a test in which replicas must campaign soon. Its leader may change at any time.
pub(super) const QUICK_TIMERS: [Duration; 3] =
    [Duration::from_millis(50), Duration::from_millis(300), Duration::from_millis(600)];
const ATTESTERS: [Address; 2] = [ATTESTER, Address::repeat_byte(0xa2)];
const WAIT_TIMEOUT: Duration = Duration::from_secs(30);

pub(super) struct Cluster {
    directory: TempDir,
    /// The directory for the replicas' anchors, on a memory-backed file system.
    anchors: TempDir,
    ports: BTreeMap<u64, u16>,
    /// The heartbeat interval, the minimum election timeout and the maximum election timeout.
    timers: [Duration; 3],
    /// The rules versions that each test replica supports, by replica number. Replicas without an entry use
    /// `SupportedRules::RELEASED`.
    rules: BTreeMap<u64, SupportedRules>,
    running: BTreeMap<u64, SigningLog>,
}

impl Cluster {
    /// Starts three replicas, but leaves out the step of `ollin cluster create`, so they are still sealed.
    pub(super) async fn started() -> Self {
        Self::started_with(STEADY_TIMERS).await
    }

    pub(super) async fn started_with(timers: [Duration; 3]) -> Self {
        let directory = tempfile::tempdir().unwrap();
        let ports: BTreeMap<u64, u16> = (1..).zip(ollin_ports::free(3).unwrap()).collect();
        let replicas: Vec<_> = ports.iter().map(|(id, port)| new_replica(*id, *port, MemberKind::Full)).collect();
        certificates::create(&directory.path().join("certificates"), &replicas).unwrap();
        let anchors = tempfile::tempdir_in("/dev/shm").unwrap();
        let mut cluster = Self { directory, anchors, ports, timers, rules: BTreeMap::new(), running: BTreeMap::new() };
        for replica in cluster.ids() {
            cluster.start(replica).await.unwrap();
        }
        for log in cluster.logs() {
            log.recovery_status().wait_for(|memory| *memory == RecoveryStatus::Whole).await.unwrap();
        }
        cluster
    }

    /// Starts three replicas and creates the cluster, which then accepts claims for slots above [`FLOOR`].
    pub(super) async fn created() -> Self {
        Self::started().await.create().await
    }

    /// Starts three replicas with the given Raft timers and creates the cluster.
    pub(super) async fn created_with(timers: [Duration; 3]) -> Self {
        Self::started_with(timers).await.create().await
    }

    async fn create(self) -> Self {
        let cluster = self;
        cluster.log(2).create_cluster(binding(), Slot::new(FLOOR)).await.unwrap();
        for log in cluster.logs() {
            log.set_slot_horizon(Slot::new(1000));
            // Wait for every replica. Two of three are enough to open the cluster, and a test could stop the third before it has
            // stored the entry.
            until(|| log.view().phase == SetupPhase::Open).await;
            durable(&log).await;
        }
        cluster
    }

    /// Prepares a port and a certificate for an additional replica, without starting it or adding it to the cluster.
    pub(super) fn prepare_replica(&mut self, id: u64, kind: MemberKind) -> NewReplica {
        let port = ollin_ports::free_address().unwrap().port();
        self.ports.insert(id, port);
        let new = new_replica(id, port, kind);
        certificates::extend(&self.directory.path().join("certificates"), std::slice::from_ref(&new)).unwrap();
        new
    }

    pub(super) fn ids(&self) -> Vec<ReplicaId> {
        self.ports.keys().map(|id| ReplicaId::new(*id)).collect()
    }

    pub(super) fn config(&self, id: u64) -> ConsensusConfig {
        let at = |name: String| self.directory.path().join(name);
        let listen = ([127, 0, 0, 1], self.ports[&id]).into();
        let certificates = at("certificates".to_owned()).join(format!("replica-{id}"));
        let mut config = ConsensusConfig::new(at(format!("store-{id}")), certificates, ReplicaId::new(id), listen);
        [config.heartbeat, config.election_timeout_min, config.election_timeout_max] = self.timers;
        config.snapshot_every = 20;
        config.rules = self.rules.get(&id).copied().unwrap_or_default();
        config.anchor_directory = Some(self.anchors.path().join(format!("replica-{id}")));
        config
    }

    /// Sets the rules versions that replica `id` supports from its next start.
    pub(super) fn set_rules(&mut self, id: u64, rules: SupportedRules) {
        self.rules.insert(id, rules);
    }

    pub(super) async fn start(&mut self, replica: ReplicaId) -> Result<SigningLog, OpenError> {
        let log = SigningLog::open(self.config(replica.get())).await?;
        Ok(self.add_running(log))
    }

    pub(super) async fn start_with(&mut self, replica: ReplicaId, parts: SigningLogParts) -> SigningLog {
        let log = SigningLog::open_with(self.config(replica.get()), parts).await.unwrap();
        self.add_running(log)
    }

    /// Registers a started replica, and keeps its horizon fresh as a node's clock does. An election can otherwise outlast a horizon
    /// that a test has set once, and the new leader could then never close slots.
    fn add_running(&mut self, log: SigningLog) -> SigningLog {
        let (horizon, stop) = (Arc::clone(&log.inner.horizon), log.inner.stop.clone());
        tokio::spawn(async move {
            while tokio::time::timeout(SECOND / 2, stop.cancelled()).await.is_err() {
                horizon.refresh(Instant::now());
            }
        });
        self.running.insert(log.replica().get(), log.clone());
        log
    }

    pub(super) async fn stop(&mut self, replica: ReplicaId) {
        self.running.remove(&replica.get()).unwrap().shutdown().await;
    }

    /// Stops a replica abruptly, without a hand-over or any notice to the other replicas.
    pub(super) async fn kill(&mut self, replica: ReplicaId) {
        let log = self.running.remove(&replica.get()).unwrap();
        log.inner.shared.halt.halt("killed by the test".to_owned());
        log.stop().await;
    }

    /// Deletes the replica's anchor, as a reboot of its machine would.
    pub(super) fn forget_anchor(&self, replica: ReplicaId) {
        std::fs::remove_dir_all(self.config(replica.get()).anchor_directory.unwrap()).unwrap();
    }

    /// Simulates a power cut by killing all replicas, deleting their anchors and starting them again.
    pub(super) async fn restart_all_machines(&mut self) {
        for replica in self.ids() {
            self.kill(replica).await;
            self.forget_anchor(replica);
        }
        for replica in self.ids() {
            self.start(replica).await.unwrap();
        }
    }

    /// Returns the path at which [`Self::save`] keeps a copy of a stopped replica's data directory.
    pub(super) fn saved(&self, replica: ReplicaId) -> PathBuf {
        self.directory.path().join(format!("saved-{replica}"))
    }

    pub(super) fn save(&self, replica: ReplicaId) {
        copy(&self.config(replica.get()).data_directory, &self.saved(replica));
    }

    /// Replaces the contents of the replica's data directory with the copy that `save` made, like a restore from backup. The
    /// directory itself stays in place.
    pub(super) fn restore(&self, replica: ReplicaId) {
        self.empty(replica);
        copy(&self.saved(replica), &self.config(replica.get()).data_directory);
    }

    pub(super) fn wipe(&self, replica: ReplicaId) {
        std::fs::remove_dir_all(self.config(replica.get()).data_directory).unwrap();
    }

    /// Deletes the contents of the replica's data directory, but keeps the directory itself.
    pub(super) fn empty(&self, replica: ReplicaId) {
        for entry in std::fs::read_dir(self.config(replica.get()).data_directory).unwrap() {
            let path = entry.unwrap().path();
            if path.is_dir() { std::fs::remove_dir_all(path).unwrap() } else { std::fs::remove_file(path).unwrap() }
        }
    }

    pub(super) fn log(&self, id: u64) -> SigningLog {
        self.running[&id].clone()
    }

    pub(super) fn logs(&self) -> Vec<SigningLog> {
        self.running.values().cloned().collect()
    }

    /// Waits until some replica is the active leader, and returns it.
    pub(super) async fn leader(&self) -> SigningLog {
        let acts = |log: &SigningLog| {
            // A leader needs a horizon before it can close slots.
            log.set_slot_horizon(Slot::new(1000));
            log.role().borrow().active_term().is_some()
        };
        eventually("a leader", async || self.running.values().find(|log| acts(log)).cloned()).await
    }

    /// Ends the cluster without a hand-over, for which the last leader would wait twice its lease.
    pub(super) async fn kill_all(mut self) {
        while let Some(&id) = self.running.keys().next() {
            self.kill(ReplicaId::new(id)).await;
        }
    }
}

fn new_replica(id: u64, port: u16, kind: MemberKind) -> NewReplica {
    NewReplica { replica: ReplicaId::new(id), address: format!("127.0.0.1:{port}"), kind }
}

fn copy(from: &Path, to: &Path) {
    std::fs::create_dir_all(to).unwrap();
    for entry in std::fs::read_dir(from).unwrap() {
        let (entry, name) = {
            let entry = entry.unwrap();
            (entry.path(), entry.file_name())
        };
        if entry.is_dir() { copy(&entry, &to.join(name)) } else { assert!(std::fs::copy(entry, to.join(name)).is_ok()) }
    }
}

pub(super) fn binding() -> Binding {
    Binding::native(31337, Address::repeat_byte(0xcc), ATTESTERS)
}

fn header(slot: u64) -> CheckpointHeader {
    CheckpointHeader { slot: Slot::new(slot), timestamp: slot * 12, ..CheckpointHeader::default() }
}

/// Returns an attestation payload for `slot`. Each `variant` gives a different signing root.
pub(crate) fn attestation(slot: u64, variant: u64) -> DutyPayload {
    let proposer_signature = Signature::new(B256::with_last_byte(1), B256::with_last_byte(2), 27).unwrap();
    let archive = Fr::from_u64(variant);
    DutyPayload::Attestation(AttestationPayload {
        header: header(slot),
        archive,
        fee_asset_price_modifier: 0,
        proposer_signature,
    })
}

pub(super) fn bundle(slot: u64) -> DutyPayload {
    DutyPayload::Bundle(BundlePayload {
        attestations: CommitteeAttestations { signature_indices: vec![0], signatures_or_addresses: vec![7; 20] },
        signers: vec![ATTESTERS[0]],
        propose: ProposeArgs { archive: Fr::from_u64(1), fee_asset_price_modifier: 0, header: header(slot) },
        blob_input: encode_blob_input(&[BlobCommitment::new([0xc0; 48])]).unwrap(),
        checkpoint: CheckpointNumber::new(slot),
        invalidation: None,
    })
}

pub(super) fn duty_of(payload: &DutyPayload) -> Duty {
    Duty { attester: ATTESTERS[0], slot: payload.slot(), kind: payload.kind() }
}

pub(super) fn duties_of_all(payload: &DutyPayload) -> Vec<Duty> {
    ATTESTERS.iter().map(|attester| Duty { attester: *attester, ..duty_of(payload) }).collect()
}

pub(super) fn request(payload: &DutyPayload) -> ClaimRequest {
    ClaimRequest { duties: vec![duty_of(payload)], payload: payload.clone() }
}

/// Claims the payload for one test attester, and returns the grant or refusal. The horizon is first set to slot 1000, so that the
/// claim is not refused as too early.
pub(super) async fn claim_one(log: &SigningLog, payload: &DutyPayload) -> Result<Grant, Refusal> {
    log.set_slot_horizon(Slot::new(1000));
    claim_one_unlimited(log, payload).await
}

/// Claims the payload for one attester without changing the horizon, and returns the grant or refusal.
pub(super) async fn claim_one_unlimited(log: &SigningLog, payload: &DutyPayload) -> Result<Grant, Refusal> {
    let mut answers = log.claim(vec![request(payload)], Instant::now() + WAIT_TIMEOUT).await.unwrap();
    assert_eq!(answers.len(), 1);
    answers.remove(0)
}

/// Waits until the replica has bound the payload and has the entry on its own disk. A replica can apply an entry before storing
/// it, if a quorum of other replicas has committed it.
pub(super) async fn durably_bound(log: &SigningLog, payload: &DutyPayload) {
    until(|| log.bound(&duty_of(payload)).is_some()).await;
    durable(log).await;
}

/// Waits until every entry that the replica has applied is on its disk.
pub(super) async fn durable(log: &SigningLog) {
    let durable = || log.inner.shared.recovery.durable_state().place().map(|(_, index)| index);
    until(|| durable() >= log.view().applied.map(crate::primitives::role::LogIndex::get)).await;
}

/// Returns the index of the last entry in the replica's log. Unlike Raft's metrics, it never lags behind a write that has returned.
pub(super) fn last_index(log: &SigningLog) -> u64 {
    log.inner.shared.chain.read().last_position().unwrap().index
}

/// Polls until `condition` is true. Panics after `WAIT_TIMEOUT`.
pub(super) async fn until(mut condition: impl FnMut() -> bool) {
    let deadline = Instant::now() + WAIT_TIMEOUT;
    while !condition() {
        assert!(Instant::now() < deadline, "the condition did not come true in time");
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
}

/// Retries `attempt` until it returns a value. Panics after `WAIT_TIMEOUT`.
pub(super) async fn eventually<T>(what: &str, mut attempt: impl AsyncFnMut() -> Option<T>) -> T {
    let deadline = Instant::now() + WAIT_TIMEOUT;
    loop {
        if let Some(outcome) = attempt().await {
            return outcome;
        }
        assert!(Instant::now() < deadline, "{what}: it did not come true in time");
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
}

/// Claims attestations for successive slots on the current leader until `stop` is set. Returns the number of grants.
pub(super) async fn new_attestations(logs: Vec<SigningLog>, stop: Arc<AtomicBool>) -> u64 {
    let mut granted = 0;
    for slot in 100.. {
        if stop.load(Ordering::Acquire) {
            break;
        }
        let payload = attestation(slot, 1);
        for log in &logs {
            log.set_slot_horizon(Slot::new(u64::from(u32::MAX)));
            let answer = log.claim(vec![request(&payload)], Instant::now() + SECOND).await;
            granted += answer.map_or(0, |answers| u64::try_from(answers.iter().filter(|answer| answer.is_ok()).count()).unwrap());
        }
    }
    granted
}
