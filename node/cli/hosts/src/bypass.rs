//! The ways in which a node may sign beside the cluster. A node that then starts with Ollin's settings would be a second signer.

use std::fmt;

/// The way in which a node may sign without asking the cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Bypass {
    /// The node has only been observed, so it may sign in any of the other ways.
    Unexamined,
    /// Somebody has given the node the files of the way back.
    HasLeft,
    OpenTable,
    /// The node's table could not be examined, for this reason.
    UnknownTable(String),
    /// The node lacks Ollin's settings, and has keys of the cluster and no locked table.
    OwnKeys,
    /// The node runs without a database, and its keys could not be read, for this reason.
    UnknownKeys(String),
}

impl Bypass {
    /// Checks whether a probe has shown this way, and has not only failed to rule it out.
    pub(crate) const fn is_seen(&self) -> bool {
        matches!(self, Self::OpenTable | Self::OwnKeys)
    }
}

impl fmt::Display for Bypass {
    /// Writes the words that follow the node's name.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Unexamined => f.write_str("has not been examined"),
            Self::HasLeft => f.write_str("has the files of the way back"),
            Self::OpenTable => f.write_str("signs through a PostgreSQL table that is not locked"),
            Self::UnknownTable(reason) => write!(f, "signs through a database that is not seen to be locked ({reason})"),
            Self::OwnKeys => f.write_str("lacks Ollin's settings, and has keys of the cluster in its own files"),
            Self::UnknownKeys(reason) => write!(f, "runs without a database, and its keys are unknown ({reason})"),
        }
    }
}
