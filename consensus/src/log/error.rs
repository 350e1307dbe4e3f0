//! The errors from opening the signing log, creating a cluster, claiming duties and recording attempts.

use std::net::SocketAddr;
use std::path::PathBuf;

use ollin_guard::interchange::ImportRefusal;
use ollin_guard::{CommandRejection, Duty, DutyKind};
use ollin_link::{ClusterFileError, TlsError};
use ollin_protocol::payload::PayloadError;
use ollin_protocol::units::{ReplicaId, Slot};

use crate::config::ConsensusConfigError;
use crate::log_error::{CommandError, LogError, describe_leader};
use crate::primitives::incarnation::RaftId;
use crate::primitives::rules::{RulesVersion, SupportedRules};
use crate::recovery::StartRefusal;
use crate::state::attempt::AttemptRefusal;
use crate::state::holder::DropInRefusal;
use crate::store::StoreError;
use crate::store::directory::DirectoryError;

/// An error from opening a replica of the signing log.
#[derive(Debug, thiserror::Error)]
pub enum OpenError {
    #[error("{}", faults.iter().map(ToString::to_string).collect::<Vec<_>>().join("; "))]
    Config { faults: Vec<ConsensusConfigError> },
    /// `cluster.json` could not be read or is invalid.
    #[error(transparent)]
    ClusterFile(#[from] ClusterFileError),
    #[error("replica {replica} is not in cluster.json")]
    NotInCluster { replica: ReplicaId },
    /// `cert.pem` is not the certificate that `cluster.json` names for this replica.
    #[error("cert.pem of replica {replica} has fingerprint {found}, cluster.json says {expected}")]
    OtherCertificate {
        replica: ReplicaId,
        /// The SHA-256 fingerprint of the certificate in `cert.pem`, which differs from the fingerprint in `cluster.json`.
        found: String,
        expected: String,
    },
    /// The data directory is in use or cannot be used.
    #[error(transparent)]
    Directory(#[from] DirectoryError),
    /// The store belongs to another replica or cannot be opened.
    #[error(transparent)]
    Store(#[from] StoreError),
    /// The replica's store is damaged, so an operator must discard it and heal the replica.
    #[error(
        "the store of replica {replica} is damaged. Discard it (`ollin cluster discard --data-directory DIRECTORY --confirm \
         {replica}`), start the replica, and bring it back as a new member (`ollin cluster heal {replica}`)"
    )]
    Damaged {
        replica: ReplicaId,
        #[source]
        source: StoreError,
    },
    /// The TLS certificates or the private key cannot be used.
    #[error(transparent)]
    Tls(#[from] TlsError),
    /// The store is not the one that this replica last used, for example because it was rolled back or copied.
    #[error(transparent)]
    Start(#[from] StartRefusal),
    #[error("cannot use the anchor directory {directory}")]
    Anchor {
        directory: PathBuf,
        #[source]
        source: std::io::Error,
    },
    /// The anchor directory is on a disk instead of in memory. A restore from backup would bring back an old anchor, which would
    /// make a rolled-back store look current.
    #[error(
        "the anchor directory {directory} is on a disk, expected a memory-backed file system (tmpfs, such as /run or /dev/shm)"
    )]
    AnchorOnDisk { directory: PathBuf },
    /// Another process is already running under this replica's id.
    #[error(
        "another process with replica id {replica} is alive at {address}, but a replica may run only once. If this \
         host is meant to be another replica, correct OLLIN_REPLICA_ID and give it its own folder `cluster`. Otherwise keep that process, or \
         stop that one there (`systemctl stop ollin`, `docker compose stop`) and start this one again. Without that process's data directory, this one must rejoin as \
         a new member: `ollin cluster heal {replica}`"
    )]
    DuplicateReplica { replica: ReplicaId, address: String },
    /// No leader could be reached to record that this store takes its reserved Raft id. The next start retries.
    #[error(
        "replica {replica} was added as {id}, but no leader could be reached to confirm the id: {reason}. Start it again when a leader is known"
    )]
    NotEnlisted { replica: ReplicaId, id: RaftId, reason: String },
    /// The store uses a rules version that this binary does not support.
    #[error("the log is under version {version} of the rules, this program supports {supported}: start one that supports it")]
    Rules { version: RulesVersion, supported: SupportedRules },
    /// A committed entry in this replica's log cannot be applied.
    #[error("the log cannot be applied: {reason}")]
    Apply { reason: String },
    #[error("cannot listen on {address}")]
    Listen {
        address: SocketAddr,
        #[source]
        source: std::io::Error,
    },
    /// Raft could not be started on the store.
    #[error("raft cannot start: {reason}")]
    Raft { reason: String },
}

impl OpenError {
    /// Converts a store error that indicates damage into `Damaged`, whose message names `replica` and explains how to heal it.
    /// Returns other errors unchanged.
    pub(super) fn for_replica(self, replica: ReplicaId) -> Self {
        let Self::Store(source) = self else { return self };
        if source.is_damage() { Self::Damaged { replica, source } } else { Self::Store(source) }
    }
}

/// An error that fails a whole claim, so that none of its duties gets a grant or a refusal.
pub type ClaimError = LogError<ClaimRejection>;

/// The reason why a claim was rejected as a whole, without a verdict for any of its duties.
#[derive(Debug, thiserror::Error)]
pub enum ClaimRejection {
    /// The request is malformed. Nothing was written to the log.
    #[error(transparent)]
    Invalid(#[from] InvalidClaim),
    /// The slot is beyond the horizon, or no horizon is set. Nothing was written to the log.
    #[error("slot {slot} is beyond the horizon {}", horizon.map_or_else(|| "(not set)".to_owned(), |slot| slot.to_string()))]
    TooEarly {
        slot: Slot,
        /// The latest slot for which claims are accepted. See [`crate::SigningLog::set_slot_horizon`].
        horizon: Option<Slot>,
    },
    /// The guard rejected the whole command, and no duty was bound.
    #[error(transparent)]
    Guard(#[from] CommandRejection),
}

/// The reason why a claim request is malformed.
#[derive(Debug, thiserror::Error)]
pub enum InvalidClaim {
    /// The claim has no requests, or a request has no duties.
    #[error("a claim without duties")]
    Empty,
    /// The payload is only a message hash. Only official nodes may claim a hash, and native claims must include the full payload.
    #[error("a native claim needs the full payload, not only a message hash")]
    Opaque,
    /// The payload contains a value that the Aztec protocol cannot encode.
    #[error(transparent)]
    Payload(#[from] PayloadError),
    /// The payload's slot or kind differs from the duty's.
    #[error("{duty} cannot be claimed with a payload for {kind} in slot {slot}")]
    Mismatch { duty: Duty, kind: DutyKind, slot: Slot },
    /// The request lists several attesters for a payload that only one attester can sign.
    #[error("{count} attesters for a {kind}, expected one")]
    ManyAttesters { count: usize, kind: DutyKind },
    /// The command would be too large for the log.
    #[error("a command of {bytes} bytes, expected at most {limit}")]
    TooLarge { bytes: usize, limit: usize },
}

/// An error from requesting the grant to send an L1 transaction.
pub type AttemptError = LogError<SendRefusal>;

/// The reason why an L1 transaction attempt may not be sent.
#[derive(Debug, thiserror::Error)]
pub enum SendRefusal {
    /// The attempt breaks a rule of the attempt ledger and was not recorded.
    #[error(transparent)]
    Ledger(#[from] AttemptRefusal),
    /// The attempt is not recorded, or its nonce is already spent.
    #[error("attempt {number} at nonce {nonce} is not recorded or no longer open")]
    NotOpen { nonce: u64, number: u32 },
    /// The payload of the bundle or of a vote was already dropped from the log, because its slot is final.
    #[error("the payload of {duty} is gone")]
    PayloadGone { duty: Duty },
}

/// The reason why a replica refused an operator's request to stop waiting for another replica.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum ProceedError {
    /// This replica has finished recovery and is not waiting for any replica.
    #[error("replica {replica} has finished recovery: it waits for nobody")]
    NotRecovering {
        /// The replica that was asked to stop waiting.
        replica: ReplicaId,
    },
    /// The replica that the operator declared down is not holding up recovery, because it has already answered the roll call or
    /// is not a voter.
    #[error("this replica does not wait for replica {replica}; it waits for {}", names(missing))]
    NotMissing {
        /// The replica that the operator declared down.
        replica: ReplicaId,
        /// The replicas for which this replica's recovery is still waiting.
        missing: Vec<ReplicaId>,
    },
}

fn names(missing: &[ReplicaId]) -> String {
    if missing.is_empty() {
        return "nobody yet: ask again".to_owned();
    }
    missing.iter().map(|replica| format!("replica {replica}")).collect::<Vec<_>>().join(", ")
}

/// An error from creating a cluster.
#[derive(Debug, thiserror::Error)]
pub enum CreateError {
    /// The cluster already exists, because this replica or another replica has its log.
    #[error("the cluster exists already: replica {replica} holds its log")]
    Exists { replica: ReplicaId },
    /// A replica did not respond. All replicas must be running, because an unreachable replica may hold the log of an existing
    /// cluster.
    #[error("replica {replica} at {address} does not answer: {reason}")]
    Unreachable { replica: ReplicaId, address: String, reason: String },
    /// This replica is still recovering, so it does not know yet whether its store has lost data.
    #[error("this replica is recovering: it waits for the answer of {}", names(missing))]
    Recovering {
        /// The replicas that have not answered this process's roll call yet.
        missing: Vec<ReplicaId>,
    },
    /// This replica was not elected leader in time. The creation can be repeated on this replica.
    #[error("not elected within {waited_ms} ms, and {}: the creation is half done. Run the command again on this replica", describe_leader(*leader))]
    NotElected {
        waited_ms: u64,
        /// The current leader, if this replica knows of one.
        leader: Option<ReplicaId>,
    },
    /// The interchange file with a previous cluster's duties was refused. Nothing was written.
    #[error(transparent)]
    Import(#[from] ImportRefusal),
    /// Attesters cannot be bound in drop-in mode yet, for example because the log has not recorded a family of official nodes.
    /// Nothing was bound.
    #[error(transparent)]
    DropIn(#[from] DropInRefusal),
    /// The guard command that binds the attesters, imports duties or opens the cluster has failed.
    #[error(transparent)]
    Command(#[from] CommandError),
    /// Raft could not be initialized with the members, or failed during the creation.
    #[error("the creation may be half done: {reason}. Run the command again on this replica")]
    Raft { reason: String },
}
