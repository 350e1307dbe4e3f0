//! What a replica reads of L1 and signs with. A witness that is given no L1 settings has none of it (safety rule R11): it votes, stores
//! the log and serves snapshots, and needs nothing else.

use std::sync::Arc;

use ollin_archiver::ArchiverHandle;
use ollin_clock::{HeadFeed, Horizon};
use ollin_keystore::Keystore;
use ollin_l1::{L1, Outline};
use tokio::sync::watch;

/// L1, what was read of it, and the keys that are bound to it.
#[derive(Clone)]
pub struct Chain {
    /// The endpoints, the rollup and its slots.
    pub outline: Outline,
    /// The newest block that was seen.
    pub head: HeadFeed,
    /// The present.
    pub horizon: Horizon,
    /// `None` if the rollup is of another release than 4.1.2: its checkpoints cannot be read.
    pub l1: Option<L1>,
    /// `None` on a replica that only signs.
    pub archiver: Option<ArchiverHandle>,
    /// The keys. It may hold none.
    pub keystore: Arc<Keystore>,
    /// A witness may read L1, and never signs.
    pub is_witness: bool,
    /// The number of this replica's peers; `None` where p2p is off.
    pub peers: Option<watch::Receiver<usize>>,
}
