//! Inspects the simulated disks directly, bypassing the replicas, to check that a signed root was durable on a quorum.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use alloy_primitives::B256;
use ollin_consensus::StoreTable;
use ollin_consensus::simulation::{DiskImage, MemoryDisk};
use parking_lot::Mutex;

use super::trace::{DurabilityEvidence, HostId};

/// A registry of the simulated disks by Raft id, used to count on how many disks a claim is durable. Clones of this value share
/// the same registry.
#[derive(Clone, Default)]
pub(super) struct DiskRegistry {
    stores: Arc<Mutex<BTreeMap<u64, RegisteredStore>>>,
}

#[derive(Default)]
struct RegisteredStore {
    /// The disks in use under this Raft id. There are several while a cloned machine runs beside the original.
    disks: BTreeMap<HostId, MemoryDisk>,
    /// The disks that were used under this Raft id until a fault replaced them, with the contents that they had at that moment.
    taken: Vec<MemoryDisk>,
}

impl DiskRegistry {
    /// Registers that `host` has opened its store on `disk` under `raft_id`.
    pub(super) fn opened(&self, raft_id: u64, host: HostId, disk: MemoryDisk) {
        self.stores.lock().entry(raft_id).or_default().disks.insert(host, disk);
    }

    /// Records that a fault replaced the disk of `host`. The old disk still counts when checking whether a claim was durable on a
    /// quorum.
    pub(super) fn record_removal(&self, host: HostId) {
        for store in self.stores.lock().values_mut() {
            store.taken.extend(store.disks.remove(&host));
        }
    }

    /// Counts the voters whose disks durably hold the bytes `claim` in a log entry or snapshot, and returns that count with the quorum size.
    ///
    /// `memberships` lists the Raft configurations that may have committed the claim, and the result is for the one that comes
    /// closest to a quorum. A joint configuration needs a quorum in both voter sets, so its weaker set counts.
    pub(super) fn evidence(&self, claim: &B256, memberships: &[Vec<BTreeSet<u64>>], applied: bool) -> DurabilityEvidence {
        let stores = self.stores.lock();
        let holds = |id: &&u64| stores.get(id).is_some_and(|store| store.holds(claim));
        let count = |voters: &BTreeSet<u64>| (voters.iter().filter(holds).count(), voters.len() / 2 + 1);
        let lacking = |(durable, quorum): &(usize, usize)| quorum.saturating_sub(*durable);
        let under = |membership: &Vec<BTreeSet<u64>>| membership.iter().map(count).max_by_key(lacking);
        let (durable, quorum) = memberships.iter().filter_map(under).min_by_key(lacking).unwrap_or((0, 1));
        DurabilityEvidence { durable, quorum, applied }
    }
}

impl RegisteredStore {
    fn holds(&self, claim: &B256) -> bool {
        self.disks.values().chain(&self.taken).any(|disk| holds(&disk.image(), claim))
    }
}

fn holds(image: &DiskImage, claim: &B256) -> bool {
    let needle = claim.as_slice();
    let tables = [StoreTable::Log, StoreTable::State];
    // Search backwards, because the claim is usually in one of the last entries.
    tables.iter().any(|table| image.table(*table).values().rev().any(|value| contains(value, needle)))
}

fn contains(bytes: &[u8], needle: &[u8]) -> bool {
    bytes.windows(needle.len()).any(|window| window[0] == needle[0] && window == needle)
}
