//! The log's errors as refusals of the admin port.

use ollin_consensus::{CommandError, CreateError, LogError, in_full};
use ollin_schema::CommandRefused;

/// Code of a creation that found a replica missing.
pub(super) const UNREACHABLE: &str = "unreachable";

pub(super) fn refused(code: &str, message: String) -> CommandRefused {
    CommandRefused::new(code, message)
}

/// An order that any replica takes was not carried out. `if_unknown`: what to do where it may have been.
pub(super) fn not_done<R: std::fmt::Display>(
    error: &LogError<R>,
    code: fn(&R) -> &'static str,
    if_unknown: &str,
) -> CommandRefused {
    match error {
        LogError::NotLeader { leader: Some(_) } => refused("not_leader", format!("{error}: ask again")),
        LogError::NotLeader { leader: None } => {
            let lasting = "most voters are down: start them, or, if they are lost for good, see `ollin cluster recover --help`";
            refused("not_leader", format!("{error}: ask again. If that lasts, {lasting}"))
        }
        LogError::Unknown { .. } => refused("unknown", format!("{error}: {if_unknown}")),
        LogError::Halted { .. } => refused("halted", error.to_string()),
        LogError::Refused(refusal) => refused(code(refusal), error.to_string()),
    }
}

/// Of a command that only the leader takes.
pub(super) fn of_command(error: &CommandError) -> CommandRefused {
    match error {
        CommandError::NotLeader { leader: Some(leader) } => {
            refused("not_leader", format!("replica {leader} leads: ask it, at its admin port"))
        }
        CommandError::NotLeader { leader: None } => {
            refused("not_leader", "no leader is known: wait for an election, or look at `ollin status`".to_owned())
        }
        CommandError::Unknown { .. } => {
            let advice = "it may still be carried out, also much later: count it as done until a later command has been, and list the \
                          duties before asking again";
            refused("unknown", format!("{error}: {advice}"))
        }
        CommandError::Refused(_) => refused("rejected", error.to_string()),
        CommandError::Halted { .. } => refused("halted", error.to_string()),
    }
}

/// Of a step of the creation.
pub(super) fn of_creation(error: &CreateError) -> CommandRefused {
    let code = match error {
        CreateError::Exists { .. } => "exists",
        CreateError::Unreachable { .. } => UNREACHABLE,
        CreateError::Recovering { .. } => "recovering",
        CreateError::NotElected { .. } => "not_elected",
        CreateError::Import(_) => "import",
        CreateError::DropIn(refusal) => refusal.code(),
        CreateError::Command(CommandError::Refused(_)) => "rejected",
        CreateError::Command(_) => "unknown",
        CreateError::Raft { .. } => "raft",
    };
    refused(code, in_full(error))
}
