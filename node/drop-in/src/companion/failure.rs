//! The reasons why a replica gave no final answer.

use std::io;

use super::dispatch::Outcome;
use crate::activity::one_line;

/// The number of characters of a replica's or a library's message that are kept.
const MESSAGE_CHARACTERS: usize = 300;

/// The reason why one copy of a request brought no final answer. Its text is one line, and holds no secret.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(super) enum Failure {
    /// The replica could not be reached, or its connection broke or stayed silent.
    #[error("{0}")]
    Connection(String),
    /// The replica said that it cannot serve now.
    #[error("{0}")]
    AskElsewhere(String),
    /// The secret, the certificate or the database's name does not fit this replica.
    #[error("{0}")]
    Misconfigured(String),
}

impl Failure {
    /// Describes a connection that does not follow the protocol.
    pub(super) fn broken(reason: impl ToString) -> Self {
        Self::Connection(one_line(&reason.to_string(), MESSAGE_CHARACTERS))
    }

    pub(super) fn ask_elsewhere(message: &str) -> Self {
        Self::AskElsewhere(one_line(message, MESSAGE_CHARACTERS))
    }

    pub(super) fn misconfigured(message: &str) -> Self {
        Self::Misconfigured(one_line(message, MESSAGE_CHARACTERS))
    }

    pub(super) const fn outcome(&self) -> Outcome {
        match self {
            Self::Connection(_) | Self::AskElsewhere(_) => Outcome::Unavailable,
            Self::Misconfigured(_) => Outcome::Misconfigured,
        }
    }

    /// Returns the label of the metric that counts it.
    pub(super) const fn reason(&self) -> &'static str {
        match self {
            Self::Connection(_) => "connection",
            Self::AskElsewhere(_) => "ask_elsewhere",
            Self::Misconfigured(_) => "misconfigured",
        }
    }
}

impl From<io::Error> for Failure {
    fn from(error: io::Error) -> Self {
        match error.get_ref().and_then(|inner| inner.downcast_ref()) {
            Some(rustls::Error::InvalidCertificate(_)) => Self::misconfigured(&format!(
                "{error}: compare OLLIN_PORTS_AUTHORITY and OLLIN_REPLICA_HOSTS with its certificate"
            )),
            Some(_) | None => Self::broken(error),
        }
    }
}
