//! Tests of followers whose disks take long to sync.

use std::sync::Arc;

use bytes::Bytes;
use futures::FutureExt;
use openraft::Instant as _;
use openraft::async_runtime::WatchReceiver;
use tokio::sync::RwLock;

use super::cluster::{Cluster, SECOND, attestation, claim_one, durably_bound, until};
use crate::log::{SigningLog, SigningLogParts};
use crate::runtime;
use crate::store::{Disk, DiskBatch, DiskError, StoreTable, TableRecord};

/// A real disk whose syncs wait while the test holds the write lock of `pause`.
struct PausableDisk {
    disk: Box<dyn Disk>,
    pause: Arc<RwLock<()>>,
}

impl Disk for PausableDisk {
    fn place(&self) -> String {
        self.disk.place()
    }

    fn get(&self, table: StoreTable, key: &[u8]) -> Result<Option<Bytes>, DiskError> {
        self.disk.get(table, key)
    }

    fn scan(&self, table: StoreTable, first: &[u8]) -> Box<dyn Iterator<Item = Result<TableRecord, DiskError>> + '_> {
        self.disk.scan(table, first)
    }

    fn write(&self, batch: DiskBatch) -> Result<(), DiskError> {
        self.disk.write(batch)
    }

    fn sync(&self) -> Result<(), DiskError> {
        // The syncs at startup run in a task, where `blocking_read` would panic.
        let _not_paused = self.pause.try_read().unwrap_or_else(|_| self.pause.blocking_read());
        self.disk.sync()
    }
}

fn has_unsynced_entries(log: &SigningLog) -> bool {
    let durable = log.inner.shared.recovery.durable_state().last;
    log.inner.shared.chain.read().last_stored() != durable
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn followers_renew_the_leaders_lease_during_a_sync_but_acknowledge_an_entry_only_after_it() {
    let mut cluster = Cluster::created_with([SECOND / 10, SECOND * 20, SECOND * 21]).await;
    let leader = cluster.leader().await;
    let (pause, mut followers) = (Arc::new(RwLock::new(())), Vec::new());
    for (slot, id) in (10..).zip(cluster.ids()).filter(|(_, id)| *id != leader.replica()) {
        cluster.stop(id).await;
        let parts = SigningLogParts::of(&cluster.config(id.get())).unwrap();
        let disk = Box::new(PausableDisk { disk: parts.disk, pause: Arc::clone(&pause) });
        // On a slow test machine, the pause may last so long that the watchdog would end the process.
        let follower = cluster.start_with(id, SigningLogParts { disk, fatal: |_| {}, ..parts }).await;
        claim_one(&leader, &attestation(slot, 1)).await.unwrap();
        durably_bound(&follower, &attestation(slot, 1)).await;
        followers.push(follower);
    }
    until(|| !followers.iter().any(has_unsynced_entries)).await;

    let paused = pause.write().await;
    let payload = attestation(20, 1);
    let mut claim = Box::pin(claim_one(&leader, &payload));
    until(|| {
        assert!(claim.as_mut().now_or_never().is_none(), "the claim ended before a follower had synced it");
        followers.iter().all(has_unsynced_entries)
    })
    .await;
    let metrics = leader.inner.raft.metrics();
    for _ in 0..3 {
        let since = runtime::now();
        until(|| metrics.borrow_watched().last_quorum_acked.is_some_and(|at| runtime::elapsed(since) > at.elapsed())).await;
    }
    assert!(claim.as_mut().now_or_never().is_none(), "the response to a heartbeat acknowledged an entry that is not synced");
    drop(paused);
    claim.await.unwrap();
    drop((leader, followers));
    cluster.kill_all().await;
}
