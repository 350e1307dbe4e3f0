//! Converts the signing log's errors into the admin port's refusals, each with a code and a message.

pub(crate) mod code;

use ollin_consensus::{CommandError, CreateError, LogError, format_error_chain};
use ollin_schema::{CommandRefused, RefusalCode};

pub(crate) fn refused(code: RefusalCode, message: String) -> CommandRefused {
    CommandRefused::new(code, message)
}

/// Converts the error of a request that any replica accepts into a refusal. `if_unknown` is the advice to show if the request may
/// have been carried out after all.
pub(crate) fn from_log_error<R: std::fmt::Display>(
    error: &LogError<R>,
    code: fn(&R) -> RefusalCode,
    if_unknown: &str,
) -> CommandRefused {
    match error {
        LogError::NotLeader { .. } => refused(RefusalCode::NotLeader, format!("{error}: ask again, or see `ollin status`")),
        LogError::Unknown { .. } => refused(RefusalCode::Unknown, format!("{error}: {if_unknown}")),
        LogError::Halted { .. } => refused(RefusalCode::Halted, error.to_string()),
        LogError::Refused(refusal) => refused(code(refusal), error.to_string()),
    }
}

/// Converts the error of a command that only the leader accepts into a refusal.
pub(crate) fn from_command_error(error: &CommandError) -> CommandRefused {
    match error {
        CommandError::NotLeader { leader: Some(leader) } => {
            refused(RefusalCode::NotLeader, format!("replica {leader} leads: ask it, at its admin port"))
        }
        CommandError::NotLeader { leader: None } => {
            refused(RefusalCode::NotLeader, "no leader is known: wait for an election, or look at `ollin status`".to_owned())
        }
        CommandError::Unknown { .. } => {
            let advice = "it may still be carried out, also much later: treat it as done until a later command has succeeded, and list the \
                          duties before asking again";
            refused(RefusalCode::Unknown, format!("{error}: {advice}"))
        }
        CommandError::Refused(_) => refused(RefusalCode::Rejected, error.to_string()),
        CommandError::Halted { .. } => refused(RefusalCode::Halted, error.to_string()),
    }
}

/// Converts the error of a step of cluster creation into a refusal.
pub(crate) fn from_create_error(error: &CreateError) -> CommandRefused {
    let code = match error {
        CreateError::Exists { .. } => RefusalCode::Exists,
        CreateError::Unreachable { .. } => RefusalCode::Unreachable,
        CreateError::Recovering { .. } => RefusalCode::Recovering,
        CreateError::NotElected { .. } => RefusalCode::NotElected,
        CreateError::Import(_) => RefusalCode::Import,
        CreateError::DropIn(refusal) => code::of_drop_in(refusal),
        CreateError::Command(CommandError::Refused(_)) => RefusalCode::Rejected,
        CreateError::Command(_) => RefusalCode::Unknown,
        CreateError::Raft { .. } => RefusalCode::Raft,
    };
    refused(code, format_error_chain(error))
}
