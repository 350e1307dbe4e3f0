//! The one error of everything that is asked of the log.

use ollin_guard::CommandRejection;
use ollin_protocol::units::ReplicaId;

use crate::membership::MemberRefusal;
use crate::rules::UpgradeRefusal;

/// Why the log did not do what it was asked, or is not known to have. `R` is what a rule may answer to that kind of request.
#[derive(Debug, thiserror::Error)]
pub enum LogError<R> {
    /// Nothing was logged; another replica leads, or none, or this one is not ready to.
    #[error("{}", leader.map_or_else(|| "no leader is known".to_owned(), |leader| format!("not the leader (leader: replica {leader})")))]
    NotLeader {
        /// Who leads, as far as this replica knows.
        leader: Option<ReplicaId>,
    },
    /// The request may or may not commit: let nothing leave that rests on it, and ask for the very same again.
    #[error("no quorum answered within {waited_ms} ms")]
    Unknown {
        /// How long it waited.
        waited_ms: u64,
    },
    /// This replica has stopped for good.
    #[error("this replica is halted: {reason}")]
    Halted {
        /// Why.
        reason: String,
    },
    /// A rule forbids it; nothing was changed.
    #[error(transparent)]
    Refused(#[from] R),
}

/// Of a command to the guard that grants nothing.
pub type CommandError = LogError<CommandRejection>;
/// Of a change of the members.
pub type MemberError = LogError<MemberRefusal>;
/// Of raising the version of the rules.
pub type UpgradeError = LogError<UpgradeRefusal>;

impl<R> LogError<R> {
    pub(crate) fn unknown(started: std::time::Instant) -> Self {
        Self::Unknown { waited_ms: crate::runtime::elapsed_ms(started) }
    }
}

/// The end of a sentence about an election.
pub(crate) fn who_leads(leader: Option<ReplicaId>) -> String {
    leader.map_or_else(|| "no leader is known".to_owned(), |leader| format!("replica {leader} leads"))
}
