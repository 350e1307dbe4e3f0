//! Groups a replica's access to L1 with its signing keys. A witness that is started without L1 settings has neither (safety rule
//! R11). It only votes, stores the log and serves snapshots.

use std::sync::Arc;

use ollin_archiver::ArchiverHandle;
use ollin_clock::{HeadFeed, HorizonUpdater};
use ollin_doppelganger::SignerSearch;
use ollin_keystore::Keystore;
use ollin_l1::{L1, RollupBasics, ServedRollups};
use tokio::sync::{SetOnce, watch};

use crate::landing::LandingReports;

/// A replica's handles to L1, to the data synced from L1, and to its signing keys.
#[derive(Clone)]
pub struct ChainHandles {
    /// The L1 client that works with any rollup release. It provides the endpoints, and the address and slot schedule of the
    /// cluster's first rollup. That rollup's slots are the cluster's unit of time (safety rule R31).
    pub rollup: RollupBasics,
    /// All rollups that the cluster serves, including the first.
    pub rollups: ServedRollups,
    /// The latest L1 block that this replica has seen.
    pub head: HeadFeed,
    /// The source of the current time, verified against L1. It also sets the log's horizon.
    pub horizon: HorizonUpdater,
    /// The records of who has recently attested on each rollup.
    pub signers: SignerSearch,
    /// The L1 client that can also decode checkpoints. It stays unset if the rollup is not release 4.1.2, the only release
    /// that Ollin can decode. A drop-in replica that has started without L1 sets it once L1 answers.
    pub l1: Arc<SetOnce<L1>>,
    /// The archiver, or `None` on a drop-in replica, which builds no blocks.
    pub archiver: Option<ArchiverHandle>,
    /// The keystore, which may be empty.
    pub keystore: Arc<Keystore>,
    /// The results of the replicas' own L1 transactions. They stay empty on a replica that builds no blocks.
    pub landing: LandingReports,
    /// True if this replica is a witness. A witness may read L1 but never signs.
    pub is_witness: bool,
    /// The number of this replica's p2p peers, or `None` if p2p is off.
    pub peers: Option<watch::Receiver<usize>>,
}
