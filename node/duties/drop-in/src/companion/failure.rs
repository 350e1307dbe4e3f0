//! Classifies the ways in which a companion's request to one replica can fail.

use std::io;
use std::time::Duration;

use super::dispatch::CopyOutcome;
use crate::activity::one_line;

/// The maximum number of characters kept of an error message from a replica or a library.
const MAX_MESSAGE_CHARS: usize = 300;

/// The reason why one replica gave no response that can be passed to the official node. The message is a single line and contains
/// no secret.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ForwardFailure {
    /// The replica could not be reached, or the connection broke or timed out.
    #[error("{0}")]
    Connection(String),
    /// The replica responded that it is currently unavailable.
    #[error("{0}")]
    AskElsewhere(String),
    /// The companion's secret, certificate authority or database name does not match this replica.
    #[error("{0}")]
    Misconfigured(String),
}

impl ForwardFailure {
    /// Creates a `Connection` failure from an IO error, a timeout or a protocol violation.
    pub(super) fn broken(reason: impl ToString) -> Self {
        Self::Connection(one_line(&reason.to_string(), MAX_MESSAGE_CHARS))
    }

    pub(super) fn late(waited: Duration) -> Self {
        Self::Connection(format!("no answer within {} s", waited.as_secs()))
    }

    pub(super) fn ask_elsewhere(message: &str) -> Self {
        Self::AskElsewhere(one_line(message, MAX_MESSAGE_CHARS))
    }

    pub(super) fn misconfigured(message: &str) -> Self {
        Self::Misconfigured(one_line(message, MAX_MESSAGE_CHARS))
    }

    pub(super) const fn outcome(&self) -> CopyOutcome {
        match self {
            Self::Connection(_) => CopyOutcome::Unreachable,
            Self::AskElsewhere(_) => CopyOutcome::Unavailable,
            Self::Misconfigured(_) => CopyOutcome::Misconfigured,
        }
    }

    /// Returns the `reason` label for the metric that counts failures.
    pub(super) const fn reason(&self) -> &'static str {
        match self {
            Self::Connection(_) => "connection",
            Self::AskElsewhere(_) => "ask_elsewhere",
            Self::Misconfigured(_) => "misconfigured",
        }
    }
}

impl From<io::Error> for ForwardFailure {
    fn from(error: io::Error) -> Self {
        match error.get_ref().and_then(|inner| inner.downcast_ref()) {
            Some(rustls::Error::InvalidCertificate(_)) => Self::misconfigured(&format!(
                "{error}: compare OLLIN_PORTS_AUTHORITY and OLLIN_REPLICA_HOSTS with its certificate"
            )),
            Some(_) | None => Self::broken(error),
        }
    }
}
