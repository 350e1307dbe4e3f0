//! What opening and creating a log, claims and attempts are refused for.

use std::net::SocketAddr;
use std::path::PathBuf;

use ollin_guard::interchange::ImportRefusal;
use ollin_guard::{CommandRejection, Duty, DutyKind};
use ollin_link::{ClusterFileError, TlsError};
use ollin_protocol::payload::PayloadError;
use ollin_protocol::units::{ReplicaId, Slot};

use crate::attempt::AttemptRefusal;
use crate::config::ConfigError;
use crate::directory::DirectoryError;
use crate::holder::DropInRefusal;
use crate::incarnation::RaftId;
use crate::outcome::{CommandError, LogError, who_leads};
use crate::recovery::StartRefusal;
use crate::rules::{RulesVersion, Supported};
use crate::store::StoreError;

/// Why a replica could not be opened.
#[derive(Debug, thiserror::Error)]
pub enum OpenError {
    /// Settings break their rules.
    #[error("{}", faults.iter().map(ToString::to_string).collect::<Vec<_>>().join("; "))]
    Config {
        /// Every fault.
        faults: Vec<ConfigError>,
    },
    /// `cluster.json` was refused.
    #[error(transparent)]
    ClusterFile(#[from] ClusterFileError),
    /// This replica is not in `cluster.json`.
    #[error("replica {replica} is not in cluster.json")]
    NotInCluster {
        /// Its id.
        replica: ReplicaId,
    },
    /// `cert.pem` is not the certificate that `cluster.json` names for this replica.
    #[error("cert.pem of replica {replica} has fingerprint {found}, cluster.json says {expected}")]
    OtherCertificate {
        /// Its id.
        replica: ReplicaId,
        /// SHA-256 of `cert.pem`.
        found: String,
        /// What `cluster.json` says.
        expected: String,
    },
    /// The data directory is in use or cannot be used.
    #[error(transparent)]
    Directory(#[from] DirectoryError),
    /// The store is of another replica, or cannot be opened.
    #[error(transparent)]
    Store(#[from] StoreError),
    /// The store is damaged.
    #[error(
        "the store of replica {replica} is damaged. Lay it aside (`ollin cluster discard --data-directory DIRECTORY --confirm \
         {replica}`), start the replica, and bring it back as a new member (`ollin cluster heal {replica}`)"
    )]
    Damaged {
        /// Whose it is.
        replica: ReplicaId,
        /// Where.
        #[source]
        source: StoreError,
    },
    /// Certificates or key cannot be used.
    #[error(transparent)]
    Tls(#[from] TlsError),
    /// The store is not the one that this replica left.
    #[error(transparent)]
    Start(#[from] StartRefusal),
    /// The directory for the local anchor cannot be used.
    #[error("cannot use the anchor directory {directory}")]
    Anchor {
        /// The directory.
        directory: PathBuf,
        /// Why.
        #[source]
        source: std::io::Error,
    },
    /// It would outlive the machine's memory, and prove what is not so after a restore.
    #[error(
        "the anchor directory {directory} is on a disk, expected a memory-backed file system (tmpfs, such as /run or /dev/shm)"
    )]
    AnchorOnDisk {
        /// The directory.
        directory: PathBuf,
    },
    /// Another process acts under this replica's id.
    #[error(
        "another process with replica id {replica} is alive at {address}, and a replica runs once. Leave it to that one, or stop that one \
         there (`systemctl stop ollin`, `docker compose stop`) and start this one again; without that one's data directory it comes back as \
         a new member: `ollin cluster heal {replica}`"
    )]
    DuplicateReplica {
        /// The id.
        replica: ReplicaId,
        /// Where it answers.
        address: String,
    },
    /// The log could not be asked to let this store take its Raft id. The next start asks again.
    #[error(
        "replica {replica} was added as {id}, but no leader could be asked for it: {reason}. Start it again when a leader is known"
    )]
    NotEnlisted {
        /// Its name.
        replica: ReplicaId,
        /// The id.
        id: RaftId,
        /// What happened.
        reason: String,
    },
    /// The store's rules are of a version that this program does not support.
    #[error("the log is under version {version} of the rules, this program supports {supported}: start one that supports it")]
    Rules {
        /// The version.
        version: RulesVersion,
        /// What is supported.
        supported: Supported,
    },
    /// A committed entry of the own log cannot be applied.
    #[error("the log cannot be applied: {reason}")]
    Apply {
        /// Why, and what to do.
        reason: String,
    },
    /// The listening address cannot be taken.
    #[error("cannot listen on {address}")]
    Listen {
        /// The address.
        address: SocketAddr,
        /// Why.
        #[source]
        source: std::io::Error,
    },
    /// Raft could not be started over the store.
    #[error("raft cannot start: {reason}")]
    Raft {
        /// What it says.
        reason: String,
    },
}

impl OpenError {
    /// Says of a damaged store whose it is, and what heals it.
    pub(super) fn of(self, replica: ReplicaId) -> Self {
        let Self::Store(source) = self else { return self };
        if source.is_damage() { Self::Damaged { replica, source } } else { Self::Store(source) }
    }
}

/// Why a claim did not return verdicts.
pub type ClaimError = LogError<ClaimRejection>;

/// Why no duty of a claim was judged.
#[derive(Debug, thiserror::Error)]
pub enum ClaimRejection {
    /// Nothing was logged: the request contradicts itself.
    #[error(transparent)]
    Invalid(#[from] InvalidClaim),
    /// Nothing was logged: the slot lies too far ahead, or no horizon was set yet.
    #[error("slot {slot} is beyond the horizon {}", horizon.map_or_else(|| "(not set)".to_owned(), |slot| slot.to_string()))]
    TooEarly {
        /// The slot that was asked for.
        slot: Slot,
        /// The latest admissible one: see [`crate::SigningLog::set_slot_horizon`].
        horizon: Option<Slot>,
    },
    /// The guard refused the command whole; nothing was bound.
    #[error(transparent)]
    Guard(#[from] CommandRejection),
}

/// A claim that contradicts itself.
#[derive(Debug, thiserror::Error)]
pub enum InvalidClaim {
    /// No request, or one without duties.
    #[error("a claim without duties")]
    Empty,
    /// A hash is claimed for official nodes only: our own engines show what they sign.
    #[error("an opaque payload for the cluster's own engines")]
    Opaque,
    /// The payload holds what the protocol cannot carry.
    #[error(transparent)]
    Payload(#[from] PayloadError),
    /// The payload is of another slot or kind than the duty.
    #[error("{duty} cannot be claimed with a payload for {kind} in slot {slot}")]
    Mismatch {
        /// The duty.
        duty: Duty,
        /// The payload's kind.
        kind: DutyKind,
        /// The payload's slot.
        slot: Slot,
    },
    /// Several attesters for a payload that only one can sign.
    #[error("{count} attesters for a {kind}, expected one")]
    ManyAttesters {
        /// How many.
        count: usize,
        /// The payload's kind.
        kind: DutyKind,
    },
    /// The command would be too large for the log.
    #[error("a command of {bytes} bytes, expected at most {limit}")]
    TooLarge {
        /// Its size.
        bytes: usize,
        /// The limit.
        limit: usize,
    },
}

/// Why an attempt was not granted.
pub type AttemptError = LogError<SendRefusal>;

/// Why an attempt may not be sent.
#[derive(Debug, thiserror::Error)]
pub enum SendRefusal {
    /// It breaks a rule of the ledger; nothing was recorded.
    #[error(transparent)]
    Ledger(#[from] AttemptRefusal),
    /// No such attempt is recorded at a nonce that is still open.
    #[error("attempt {number} at nonce {nonce} is not recorded or no longer open")]
    NotOpen {
        /// The nonce.
        nonce: u64,
        /// The attempt's number.
        number: u32,
    },
    /// The bundle's payload was dropped already: its slot is final.
    #[error("the payload of {duty} is gone")]
    PayloadGone {
        /// The bundle's duty.
        duty: Duty,
    },
}

/// Why an operator's word was not taken that a replica is down.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum ProceedError {
    /// There is no need for it.
    #[error("replica {replica} takes part: it waits for nobody")]
    NotRecovering {
        /// The replica that was asked.
        replica: ReplicaId,
    },
    /// That one has answered, or is no voter.
    #[error("this replica does not wait for replica {replica}; it waits for {}", names(missing))]
    NotMissing {
        /// Whom it was to go on without.
        replica: ReplicaId,
        /// Whom it waits for.
        missing: Vec<ReplicaId>,
    },
}

fn names(missing: &[ReplicaId]) -> String {
    if missing.is_empty() {
        return "nobody yet: ask again".to_owned();
    }
    missing.iter().map(|replica| format!("replica {replica}")).collect::<Vec<_>>().join(", ")
}

/// Why a cluster was not created.
#[derive(Debug, thiserror::Error)]
pub enum CreateError {
    /// It exists: this replica or another one holds its log.
    #[error("the cluster exists already: replica {replica} holds its log")]
    Exists {
        /// Who holds it.
        replica: ReplicaId,
    },
    /// Every replica must be running: one that does not answer may hold the log of an existing cluster.
    #[error("replica {replica} at {address} does not answer: {reason}")]
    Unreachable {
        /// Which.
        replica: ReplicaId,
        /// Where it should listen.
        address: String,
        /// What happened.
        reason: String,
    },
    /// This process does not know yet whether it has forgotten something.
    #[error("this replica is recovering: it waits for the answer of {}", names(missing))]
    Recovering {
        /// Who has not answered since it started.
        missing: Vec<ReplicaId>,
    },
    /// The members could not agree on this replica as leader in time. Creation can be asked for again here.
    #[error("not elected within {waited_ms} ms, and {}: the creation is half done. Give the command again here", who_leads(*leader))]
    NotElected {
        /// How long it waited.
        waited_ms: u64,
        /// Who leads, as far as this replica knows.
        leader: Option<ReplicaId>,
    },
    /// The file with an earlier cluster's duties was refused; nothing was written.
    #[error(transparent)]
    Import(#[from] ImportRefusal),
    /// The log is not ready for official nodes; nothing was bound.
    #[error(transparent)]
    DropIn(#[from] DropInRefusal),
    /// The first commands failed.
    #[error(transparent)]
    Command(#[from] CommandError),
    /// Raft refused the membership.
    #[error("the creation may be half done: {reason}. Give the command again here")]
    Raft {
        /// What it says.
        reason: String,
    },
}
