//! Errors from recovering a cluster from a surviving replica.

use std::path::PathBuf;

use ollin_link::ClusterFileError;
use ollin_protocol::units::ReplicaId;

use crate::log::OpenError;
use crate::primitives::incarnation::RaftId;
use crate::recovery::StartRefusal;
use crate::state::EntryApplyError;
use crate::state::audit::AuditHead;
use crate::state::audit::file::AuditFault;
use crate::store::StoreError;

/// An error from recovering a cluster from a surviving replica. See [`super::recover_from_survivor`] for which errors can leave
/// changes behind.
#[derive(Debug, thiserror::Error)]
pub enum RecoverError {
    /// The replica is still running, its directories are unusable, or its certificate does not match the cluster file.
    #[error(transparent)]
    Open(OpenError),
    /// The store is damaged, or belongs to another replica or cluster.
    #[error(transparent)]
    Store(#[from] StoreError),
    /// The stored entries do not continue from the stored snapshot, or use a version that this binary does not support.
    #[error("the log cannot be applied")]
    Apply(#[from] EntryApplyError),
    /// The replica was stopped in the middle of installing a snapshot.
    #[error("the log ends at entry {log} and the state at entry {state}: start this replica once, stop it, and ask again")]
    Halfway {
        /// The index of the last entry in the survivor's Raft log, which differs from the last entry that its state includes.
        log: u64,
        /// The index of the last entry that the survivor's state includes, which differs from the last entry in its Raft log.
        state: u64,
    },
    /// The store was rolled back, swapped or copied, so the replica would refuse to start with it.
    #[error(transparent)]
    Start(#[from] StartRefusal),
    /// The audit files next to the store do not match the store's audit chain.
    #[error(
        "the audit files of this replica do not fit its store: it was exchanged or rolled back. Recover from another replica"
    )]
    Audit {
        #[source]
        source: AuditFault,
    },
    /// The audit files contain later records than the store does.
    #[error(
        "the audit files of this replica end at {found}, its store at {log}. A process that is killed may leave that; so does a store that \
         was restored from a backup, and has forgotten every release and every freezing since: then recover from another replica. If \
         it was not restored: --accept-audit-ahead"
    )]
    AuditAhead {
        /// The record count and hash of the audit trail according to the audit files.
        found: AuditHead,
        /// The record count and hash of the audit trail according to the store.
        log: AuditHead,
    },
    /// The data directory is missing, or its store was never part of a cluster.
    #[error("{path} holds the store of no replica: there is nothing to recover from")]
    Empty { path: PathBuf },
    /// The replica has learned that its cluster was already retired.
    #[error("{reason}")]
    Retired {
        /// A message that names the cluster that replaced the retired cluster, and tells the operator what to do.
        reason: String,
    },
    /// The cluster was never opened, so it granted nothing and there is nothing to recover.
    #[error(
        "the cluster was never opened, so there is nothing to recover: make a new one (`ollin cluster certificates`, `create`)"
    )]
    Sealed,
    /// The store's Raft id was removed from the cluster.
    #[error(
        "{id} of replica {replica} was removed from the cluster, so this store is obsolete. Recover from a replica that was a voter"
    )]
    NoMember { replica: ReplicaId, id: RaftId },
    /// The replica was a learner, so it may lack any number of entries and cannot be the survivor.
    #[error(
        "replica {replica} was a learner: it may lack any number of entries. Recover from a voter; where none is left, \
         `ollin duties export --data-directory` here, and a new cluster that imports that file"
    )]
    Learner { replica: ReplicaId },
    /// The replica is a witness, which holds no keys and so cannot be the survivor.
    #[error(
        "replica {replica} is a witness and holds no keys. Recover from a full replica; where none is left, \
         `ollin duties export --data-directory` here, and a new cluster that imports that file"
    )]
    Witness { replica: ReplicaId },
    /// The replica is the only voter, so no quorum was lost.
    #[error("replica {replica} is the only voter of its cluster: no quorum is lost, start it")]
    Alone { replica: ReplicaId },
    /// Enough voters responded to form a quorum with this replica, so no recovery is needed.
    #[error(
        "no quorum is lost: {} with a log of this cluster, and with this replica that is a majority. Start this replica, and \
         `ollin cluster heal` what is lost. If one of them takes no part (`ollin status` there says why), stop it and ask again",
        if .answering.len() == 1 { format!("replica {} answers", .answering[0]) } else { format!("replicas {} answer", list(.answering)) }
    )]
    QuorumReachable {
        /// The voters that responded, and that form a quorum together with this replica.
        answering: Vec<ReplicaId>,
    },
    /// A replica that the operator confirmed as lost is still running.
    #[error(
        "{} with a log of this cluster: a replica that is confirmed as lost must not run. Stop it, and make sure that it stays down",
        if .answering.len() == 1 { format!("replica {} answers", .answering[0]) } else { format!("replicas {} answer", list(.answering)) }
    )]
    LostAnswer {
        /// The supposedly lost voters that responded.
        answering: Vec<ReplicaId>,
    },
    /// Another replica has already been recovered into a new cluster.
    #[error(
        "replica {replica} is of cluster {cluster}: it went on already, and a second cluster of the same keys would sign beside it. Take this \
         host in there: lay its store aside (`ollin cluster discard`), give it that cluster's cluster.json, and `ollin cluster add`"
    )]
    WentOn {
        /// The former member that responded with another cluster's id.
        replica: ReplicaId,
        /// The id of the new cluster that another replica has already been recovered into.
        cluster: String,
    },
    /// Another replica knows of a later membership than this store holds, so this replica may have been removed.
    #[error(
        "replica {replica} has seen the members change since: this store's membership is outdated, and this replica may have been removed. \
         Recover from a replica that has seen the latest change"
    )]
    Outdated {
        /// The replica that knows of a later membership than this store holds.
        replica: ReplicaId,
    },
    /// A member responded, but its response could not be decoded.
    #[error(
        "replica {replica} answers, but not in a way that this program understands ({reason}): it may be of another version. Use the \
         program that it runs, or stop it if it is to count as lost"
    )]
    Unreadable { replica: ReplicaId, reason: String },
    /// The replicas that the operator confirmed as lost are not exactly the voters other than the survivor.
    #[error(
        "replicas {} are still a quorum of the old cluster, with keys: if they come back without meeting this replica, both sides \
         sign, and the stake is slashed. Make sure that none of them runs and that their data directories are gone or never used \
         again, then confirm all of them: --confirm-lost {}{}",
        list(.lost),
        list(.lost).replace(", ", ","),
        if .confirmed.is_empty() { String::new() } else { format!(" (confirmed: {})", list(.confirmed)) }
    )]
    Unconfirmed {
        /// All voters other than the survivor. The operator must confirm each of them as lost.
        lost: Vec<ReplicaId>,
        /// The replicas that the operator confirmed as lost.
        confirmed: Vec<ReplicaId>,
    },
    #[error(transparent)]
    Listed(#[from] ClusterFileError),
    /// The new `cluster.json` cannot be written or put in place. The store may already belong to the new cluster, and repeating
    /// the command continues the recovery.
    #[error("cannot write {path}: make it writable, and give the same command again")]
    ClusterFile {
        path: PathBuf,
        #[source]
        source: std::io::Error,
    },
}

impl From<OpenError> for RecoverError {
    fn from(error: OpenError) -> Self {
        if let OpenError::Start(refusal) = error { Self::Start(refusal) } else { Self::Open(error) }
    }
}

fn list(names: &[ReplicaId]) -> String {
    names.iter().map(ToString::to_string).collect::<Vec<_>>().join(", ")
}
