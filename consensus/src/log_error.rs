//! The error type that all requests to the signing log share.

use ollin_guard::CommandRejection;
use ollin_protocol::units::ReplicaId;

use crate::membership::MemberRefusal;
use crate::primitives::rules::UpgradeRefusal;

/// An error from a request to the signing log that failed or whose outcome is unknown. `R` is the type of refusal that is
/// specific to the request.
#[derive(Debug, thiserror::Error)]
pub enum LogError<R> {
    /// This replica is not the leader, or is not ready to serve as leader yet. Nothing was written to the log.
    #[error("{}", leader.map_or_else(|| "no leader is known".to_owned(), |leader| format!("not the leader (leader: replica {leader})")))]
    NotLeader {
        /// The current leader, if this replica knows of one.
        leader: Option<ReplicaId>,
    },
    /// The request may or may not commit. Do not sign or send anything that depends on it, and retry the identical request.
    #[error("no quorum answered within {waited_ms} ms")]
    Unknown { waited_ms: u64 },
    /// This replica has halted permanently.
    #[error("this replica is halted: {reason}")]
    Halted { reason: String },
    /// The request breaks a rule and was refused. Nothing was changed.
    #[error(transparent)]
    Refused(#[from] R),
}

/// An error from a change to the guard other than a claim, such as adding an attester or raising the floor.
pub type CommandError = LogError<CommandRejection>;
pub type MemberError = LogError<MemberRefusal>;
pub type UpgradeError = LogError<UpgradeRefusal>;

impl<R> LogError<R> {
    pub(crate) fn unknown(started: std::time::Instant) -> Self {
        Self::Unknown { waited_ms: crate::runtime::elapsed_ms(started) }
    }
}

/// Returns a phrase for error messages that names the leader, or states that none is known.
pub(crate) fn describe_leader(leader: Option<ReplicaId>) -> String {
    leader.map_or_else(|| "no leader is known".to_owned(), |leader| format!("replica {leader} leads"))
}
