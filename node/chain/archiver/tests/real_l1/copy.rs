//! Tests of what a long sync and a copied archive need from the archiver.

#![allow(clippy::disallowed_methods, reason = "tests read their own files")]

use std::time::Duration;

use ollin_archiver::{Archiver, CopyCheckError, DiskReserve, SnapshotRequest, check_copy};
use ollin_dev_l1::{FundedAccounts, Prover, RollupProfile};
use ollin_l1::L1;
use ollin_protocol::genesis::Genesis;
use ollin_protocol::units::CheckpointNumber;
use tokio_util::sync::CancellationToken;

use crate::proposer::{Proposer, PublishMode, l1_config};
use crate::{MAX_WAIT, Running, dev_l1};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs the development L1"]
async fn an_archive_copy_is_accepted_only_if_intact_and_only_as_far_as_l1_confirms_it() {
    let dev = dev_l1(RollupProfile::Demo, Prover::Off).await;
    let l1 = L1::connect(l1_config(&dev)).await.unwrap();
    let (directory, copy) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    let archiver = Running::start(directory.path(), &l1);
    archiver.at_checkpoint(0).await;
    let proposer = Proposer { l1: &l1, dev: &dev, archiver: archiver.handle.clone(), only: None };
    proposer.publish(PublishMode::Honest).await;
    let second = proposer.publish(PublishMode::Honest).await;
    archiver.at_checkpoint(2).await;
    a_pass_that_runs_out_of_time_shows_progress_and_is_continued(&l1).await;

    SnapshotRequest { archive: directory.path(), destination: copy.path(), reserve: DiskReserve::default() }
        .take(|_, _| ())
        .unwrap();
    let check = async |genesis: Genesis, needed| match check_copy(copy.path(), &l1, &genesis, CheckpointNumber::new(needed)).await
    {
        Ok(confirmed) => Ok(confirmed.get()),
        Err(CopyCheckError::Refused(reason)) => Err(reason),
        Err(undecided) => panic!("{undecided}"),
    };
    assert_eq!(check(Genesis::default(), 1).await, Ok(2));
    assert!(check(Genesis::default(), 3).await.unwrap_err().contains("ends at checkpoint 2"));
    assert!(check(FundedAccounts::TestAccounts.genesis(), 1).await.unwrap_err().contains("genesis archive root"));

    dev.reorg(l1.head().await.unwrap().number.get() - second.receipt.block.get() + 1).await.unwrap();
    assert_eq!(check(Genesis::default(), 1).await, Ok(1));
    assert!(check(Genesis::default(), 2).await.unwrap_err().contains("L1 has dropped that chain"));

    let files = std::fs::read_dir(copy.path()).unwrap().map(|file| file.unwrap().path());
    let tables: Vec<_> = files.filter(|file| file.extension().is_some_and(|extension| extension == "sst")).collect();
    let largest = tables.iter().max_by_key(|table| table.metadata().unwrap().len()).unwrap();
    let mut bytes = std::fs::read(largest).unwrap();
    bytes[100] ^= 1;
    std::fs::write(largest, bytes).unwrap();
    assert!(check(Genesis::default(), 1).await.unwrap_err().contains("checksum"));
    std::fs::remove_file(largest).unwrap();
    assert!(check(Genesis::default(), 1).await.unwrap_err().contains(".sst"));
    drop(proposer);
    archiver.stop().await;
    dev.stop().await;
}

/// Syncs a chain of two checkpoints with passes that stop after each checkpoint.
async fn a_pass_that_runs_out_of_time_shows_progress_and_is_continued(l1: &L1) {
    let directory = tempfile::tempdir().unwrap();
    let archiver = Archiver::open(directory.path(), l1.clone(), &Genesis::default()).unwrap().with_pass_limit(Duration::ZERO);
    let mut view = archiver.handle().view();
    let watch = async {
        let midway = view.wait_for(|view| view.progress.is_some()).await.unwrap().clone();
        assert_eq!(midway.progress.map(|progress| (progress.done, progress.total)), Some((1, 2)));
        assert!(midway.synced_at.is_none() && midway.last_error.is_none());
        let end = view.wait_for(|view| view.synced_at.is_some()).await.unwrap().clone();
        assert_eq!((end.tip.checkpoint.get(), end.progress), (2, None));
    };
    // Both futures run in this task, so the watcher sees every view that lasts until the archiver's next request.
    tokio::select! {
        () = archiver.run(CancellationToken::new()) => unreachable!("nothing stops the archiver"),
        watched = tokio::time::timeout(MAX_WAIT, watch) => watched.unwrap(),
    }
}
