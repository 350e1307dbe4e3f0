//! The error with which any command ends, and the columns of the table of its codes.

mod code;

pub use code::RefusalCode;
use serde::{Deserialize, Serialize};

/// The error of a command, from a replica or from the command line itself. [`RefusalCode::exit`] tells whether anything may have
/// changed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
#[error("{message} ({code})")]
pub struct CommandRefused {
    pub code: RefusalCode,
    /// A description for the operator of what is wrong and what to do. No decision may depend on it.
    pub message: String,
}

impl CommandRefused {
    pub fn new(code: RefusalCode, message: impl Into<String>) -> Self {
        Self { code, message: message.into() }
    }
}

/// The way in which a command has ended without success.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RefusalExit {
    /// The command has failed, or its outcome is unknown.
    Failed,
    /// The command line is invalid.
    Usage,
    /// The command has changed nothing.
    Refused,
    /// The command has stopped waiting. Its completed steps stay in effect, and it can be run again.
    TimedOut,
}

impl RefusalExit {
    /// Returns the exit code of the process.
    pub const fn code(self) -> u8 {
        match self {
            Self::Failed => 1,
            Self::Usage => 2,
            Self::Refused => 3,
            Self::TimedOut => 4,
        }
    }
}

/// The condition under which a refused request is sent again.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RetryRule {
    Never,
    /// The request has changed nothing, and the cause usually ends within seconds, as an election does.
    Briefly,
    /// The request may have had an effect. It is repeated briefly, provided that carrying it out twice does no harm.
    IfHarmless,
    /// The request has changed nothing, and waits for work that may take as long as the operator allows.
    UntilTimeout,
}
