//! Tests of reading the log of a stopped replica.

use std::assert_matches;

use super::*;
use crate::offline::{OfflineError, OfflineLog};

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn an_offline_export_lists_committed_duties_and_its_stop_line_covers_uncommitted_ones() {
    let mut cluster = Cluster::created().await;
    let leader = cluster.leader().await;
    let (bound, tail) = (attestation(10, 1), attestation(30, 1));
    cluster::claim_one(&leader, &bound).await.unwrap();
    let directory = cluster.config(leader.replica().get()).data_directory;
    let running = OfflineLog::read(&directory);
    assert_matches!(running, Err(OfflineError::Directory(DirectoryError::InUse { .. })));

    // Halt the followers, so that the leader's next proposal stays in its log with an unknown outcome.
    let others: Vec<ReplicaId> = cluster.ids().into_iter().filter(|id| *id != leader.replica()).collect();
    for id in &others {
        cluster.log(id.get()).inner.shared.halt.halt("killed by the test".to_owned());
    }
    let unknown = leader.claim(vec![request(&tail)], Instant::now() + SECOND).await;
    assert!(unknown.is_err(), "{unknown:?}");
    let last = leader.view().last_log;
    let replica = leader.replica();
    drop(leader);
    for id in cluster.ids() {
        cluster.kill(id).await;
    }

    let read = OfflineLog::read(&directory).unwrap();
    let duties: Vec<Duty> = read.state().guard().duties().map(|(duty, _)| *duty).collect();
    assert_eq!((read.replica(), duties.as_slice()), (replica, [duty_of(&bound)].as_slice()));
    assert!(read.uncommitted() > 0, "the log ends at {last:?}");
    let file = read.export(None).unwrap();
    assert!(!file.duties().contains_key(&duty_of(&tail)), "another root may be committed for it");
    assert_eq!(file.stop_line(), Slot::new(30), "it may have been signed");
    // Reading the log did not change the store, so all replicas can start and continue.
    for id in cluster.ids() {
        cluster.start(id).await.unwrap();
    }
    cluster::claim_one(&cluster.leader().await, &bound).await.unwrap();
    let nothing = tempfile::tempdir().unwrap();
    assert!(OfflineLog::read(nothing.path()).is_err());
    assert_eq!(std::fs::read_dir(nothing.path()).unwrap().count(), 0);
    cluster.kill_all().await;
}
