//! What a replica does that hears that its cluster was retired (safety rule R12): it stops, and stays stopped.

use ollin_protocol::units::ReplicaId;
use serde::{Deserialize, Serialize};

/// Another cluster goes on in the place of this replica's. Kept in the store, so that a restart does not forget it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
#[error(
    "cluster {} was retired: it lost its quorum, and goes on as cluster {} (replica {said_by} says so). This replica is of the \
     retired one and takes no part any more. To take its host in again: stop it, lay its store aside (`ollin cluster discard`), \
     give it the new cluster's cluster.json, start it, and `ollin cluster add` on a member of the new cluster",
    hex::encode(.cluster),
    hex::encode(.by)
)]
pub(crate) struct Retired {
    /// The retired cluster: the one of this store.
    pub(crate) cluster: [u8; 16],
    /// The one that goes on.
    pub(crate) by: [u8; 16],
    /// The member that said so. It was dialled, and showed the certificate that the membership records for it.
    pub(crate) said_by: ReplicaId,
}
