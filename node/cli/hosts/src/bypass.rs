//! The ways in which a node may sign beside the cluster. A node that then starts with Ollin's settings would be a second signer.

/// The way in which a node may sign without asking the cluster.
///
/// Its text follows the name of the node.
#[derive(Clone, Debug, PartialEq, Eq, derive_more::Display)]
pub enum Bypass {
    /// The node has only been observed, so it may sign in any of the other ways.
    #[display("has not been examined")]
    Unexamined,
    /// Somebody has given the node the files of the way back.
    #[display("has the files of the way back")]
    HasLeft,
    #[display("signs through a PostgreSQL table that is not locked")]
    OpenTable,
    /// The node's table could not be examined, for this reason.
    #[display("signs through a database that is not seen to be locked ({_0})")]
    UnknownTable(String),
    /// The node lacks Ollin's settings, and has keys of the cluster and no locked table.
    #[display("lacks Ollin's settings, and has keys of the cluster in its own files")]
    OwnKeys,
    /// The node runs without a database, and its keys could not be read, for this reason.
    #[display("runs without a database, and its keys are unknown ({_0})")]
    UnknownKeys(String),
}

impl Bypass {
    /// Checks whether a probe has shown this way, and has not only failed to rule it out.
    pub(crate) const fn is_seen(&self) -> bool {
        matches!(self, Self::OpenTable | Self::OwnKeys)
    }
}
