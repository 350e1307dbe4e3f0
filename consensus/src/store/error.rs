//! Errors from opening and using a replica's store.

use super::disk::DiskError;
use crate::primitives::checksummed::ChecksummedError;
use crate::state::StateBytesError;
use crate::state::entry::EntryError;

/// An error from opening or using a replica's store. It is never worked around, because a replica with an untrustworthy store
/// must not vote.
#[derive(Debug, thiserror::Error)]
pub enum StoreError {
    #[error("cannot {action} the store in {place}")]
    Disk {
        /// The operation that failed, such as "read" or "sync".
        action: &'static str,
        /// The store's directory.
        place: String,
        #[source]
        source: DiskError,
    },
    /// A single value in the store, such as the vote or the store's identity, cannot be decoded or fails its checksum.
    #[error("stored {name} is damaged")]
    Value {
        /// The key of the damaged value.
        name: &'static str,
        #[source]
        source: ChecksummedError,
    },
    #[error("entry {index} of the log is damaged")]
    Entry {
        index: u64,
        #[source]
        source: EntryError,
    },
    /// An entry's hash chain does not continue from the previous entry.
    #[error("entry {index} of the log does not continue the entry before it")]
    Broken { index: u64 },
    /// The log has a gap in its indexes.
    #[error("the log has a gap: found entry {found}, expected {expected}")]
    Hole {
        /// The index of the missing entry.
        expected: u64,
        /// The index of the first entry after the gap.
        found: u64,
    },
    /// A key in the log table is not an eight-byte index.
    #[error("a key of the log has {bytes} bytes, expected 8")]
    Key { bytes: usize },
    #[error("the stored snapshot is damaged")]
    Snapshot {
        #[source]
        source: Box<StateBytesError>,
    },
    #[error("the store is closed")]
    Closed,
    /// The directory belongs to another replica or cluster.
    #[error(
        "the store belongs to replica {found_replica} of cluster {found_cluster}, this is replica {replica} of cluster {cluster}. {}",
        if found_cluster == cluster { advice_for_other_replica(*replica) } else { advice_for_other_cluster(*found_replica, *replica) }
    )]
    OtherReplica {
        /// The replica that the store belongs to.
        found_replica: u64,
        /// The cluster that the store belongs to.
        found_cluster: String,
        /// The replica that tried to open the store.
        replica: u64,
        /// The cluster of the replica that tried to open the store.
        cluster: String,
    },
}

impl StoreError {
    /// Returns true if the stored data is corrupt, so that no restart will open it. Data written by another version of the binary
    /// does not count as corrupt, because that version can open it.
    pub(crate) fn is_damage(&self) -> bool {
        match self {
            Self::Value { source: ChecksummedError::Version { .. }, .. }
            | Self::Entry { source: EntryError::Seal(ChecksummedError::Version { .. }), .. } => false,
            Self::Snapshot { source } if source.is_of_other_version() => false,
            Self::Disk { source, .. } => source.is_damage(),
            Self::Value { .. }
            | Self::Entry { .. }
            | Self::Broken { .. }
            | Self::Hole { .. }
            | Self::Key { .. }
            | Self::Snapshot { .. } => true,
            Self::Closed | Self::OtherReplica { .. } => false,
        }
    }
}

/// Returns the advice for a replica that was started with another replica's data directory. It does not suggest discarding the
/// store, because the other replica may still need it.
fn advice_for_other_replica(replica: u64) -> String {
    format!(
        "Give each replica its own data directory again (DATA_DIRECTORY, OLLIN_REPLICA_ID). If this one's own is lost, start it with an \
         empty one, and bring it back as a new member: `ollin cluster heal {replica}`"
    )
}

/// Returns the advice for a store that belongs to a different cluster than `cluster.json` names. Discarding is suggested last,
/// because the store may be all that is left of its cluster.
fn advice_for_other_cluster(found: u64, replica: u64) -> String {
    format!(
        "Put the cluster.json of the store's cluster back; if an `ollin cluster recover` was cut off, give the same command again. If that \
         cluster is no more, lay the store aside (`ollin cluster discard --data-directory DIRECTORY --confirm {found}`), start this \
         replica, and take it in as a new member: `ollin cluster add {replica}`"
    )
}
