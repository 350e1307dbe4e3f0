//! The record that a replica keeps when it learns that its cluster was retired (safety rule R12). The replica halts, and stays
//! halted across restarts.

use ollin_protocol::units::ReplicaId;
use serde::{Deserialize, Serialize};

/// A notice that this replica's cluster was retired and replaced by a new cluster. It is saved in the store so that it survives a
/// restart.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
#[error(
    "cluster {} was retired: it lost its quorum, and goes on as cluster {} (replica {said_by} says so). This replica is of the \
     retired one and takes no part any more. To take its host in again: stop it, lay its store aside (`ollin cluster discard`), \
     give it the new cluster's cluster.json, start it, and `ollin cluster add` on a member of the new cluster",
    hex::encode(.cluster),
    hex::encode(.by)
)]
pub(crate) struct Retired {
    /// The id of the retired cluster, to which this store belongs.
    pub(crate) cluster: [u8; 16],
    /// The id of the new cluster that replaces the retired cluster.
    pub(crate) by: [u8; 16],
    /// The member that reported that the cluster was retired. The report is trusted because this replica opened the connection
    /// itself, and verified the member's certificate against the membership.
    pub(crate) said_by: ReplicaId,
}
