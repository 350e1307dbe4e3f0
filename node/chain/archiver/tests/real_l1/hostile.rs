//! Tests with hostile checkpoints, which L1 accepts but which are hard for the archiver to read.

use std::collections::BTreeSet;
use std::sync::atomic::Ordering;
use std::time::Duration;

use alloy::primitives::B256;
use ollin_dev_l1::{Prover, RollupProfile};
use ollin_doppelganger::RECENT_SLOTS;
use ollin_l1::{L1, L1ClientConfig};
use ollin_protocol::units::CheckpointNumber;

use crate::proposer::{Proposer, PublishMode, l1_config, until};
use crate::provider::{KEY, Limit, start_proxy};
use crate::{Running, dev_l1};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs the development L1"]
async fn a_propose_call_built_inside_a_contract_is_recovered_from_a_transaction_trace() {
    let dev = dev_l1(RollupProfile::Demo, Prover::Off).await;
    let (direct, config) = (&dev.info().rpc_url, l1_config(&dev));
    let (untraced, _) = start_proxy(direct, Limit::NoTraces).await;
    let (geth, debug_account) =
        start_proxy(direct, Limit::Answers("trace_transaction", r#"{"error":{"code":-32601,"message":"no"}}"#)).await;
    let l1 = L1::connect(config.clone()).await.unwrap();
    let debug_config = L1ClientConfig { rpc_urls: vec![untraced], trace_urls: vec![geth], ..config.clone() };
    let with_debug_host = L1::connect(debug_config.clone()).await.unwrap();
    debug_account.is_spent.store(true, Ordering::Relaxed);
    let directories = [(); 2].map(|()| tempfile::tempdir().unwrap());
    let (archiver, waiting) =
        (Running::start(directories[0].path(), &l1), Running::start(directories[1].path(), &with_debug_host));
    archiver.at_checkpoint(0).await;

    let published =
        Proposer { l1: &l1, dev: &dev, archiver: archiver.handle.clone(), only: None }.publish(PublishMode::Assembled).await;
    assert_eq!(archiver.at_checkpoint(1).await.tip.chain, published.built.state);
    let keys: BTreeSet<_> = dev.info().validators.iter().map(|one| one.address).collect();
    assert_eq!(crate::recent_use(config, &keys, RECENT_SLOTS).await.attestations.len(), 1, "its signatures are seen too");

    let fault = waiting.view("a fault", |view| view.fault.is_some()).await.fault.clone().unwrap();
    assert!(fault.contains("ETHEREUM_DEBUG_HOSTS") && fault.contains("no such method") && !fault.contains(KEY), "{fault}");
    assert!(with_debug_host.endpoints()[0].healthy, "a missing trace is no failure of the endpoint");
    assert!(
        !crate::recent_use(debug_config, &keys, RECENT_SLOTS).await.uncertain.is_empty(),
        "an unread checkpoint is no silence"
    );
    debug_account.is_spent.store(false, Ordering::Relaxed);
    assert_eq!(waiting.at_checkpoint(1).await.tip.chain, published.built.state);
    archiver.stop().await;
    waiting.stop().await;
    dev.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs the development L1"]
async fn a_late_event_replacing_an_invalid_checkpoint_is_found_despite_an_equal_archive_root() {
    let dev = dev_l1(RollupProfile::Committee, Prover::Off).await;
    let (lagging, account) = start_proxy(&dev.info().rpc_url, Limit::NoTraces).await;
    let l1 = L1::connect(l1_config(&dev)).await.unwrap();
    let lagging = L1::connect(L1ClientConfig { rpc_urls: vec![lagging], ..l1_config(&dev) }).await.unwrap();
    let directory = tempfile::tempdir().unwrap();
    let archiver = Running::start(directory.path(), &lagging);
    archiver.at_checkpoint(0).await;
    let proposer = Proposer { l1: &l1, dev: &dev, archiver: archiver.handle.clone(), only: None };
    let root = proposer.publish(PublishMode::OneAttestation).await.built.last_block.archive.root;
    archiver.view("an invalid checkpoint", |view| !view.invalid.is_empty()).await;

    account.hides_logs.store(true, Ordering::Relaxed);
    let replacement = proposer.publish(PublishMode::WithArchive(root.to_word())).await;
    let block = replacement.receipt.block;
    archiver.view("a pass behind the replacement", |view| view.synced_at.is_some_and(|head| head.number >= block)).await;
    account.hides_logs.store(false, Ordering::Relaxed);
    let view = archiver.view("the replacement", |view| view.invalid.is_empty()).await;
    // The copied archive root is the correct root only if both checkpoints were proposed in the same slot.
    let is_right = replacement.built.last_block.archive.root == root;
    assert_eq!((view.tip.checkpoint.get(), view.fault.is_none()), (u64::from(is_right), is_right));
    archiver.stop().await;
    dev.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs the development L1, and waits for three prunes: about two and a half minutes"]
async fn the_archiver_recovers_once_a_checkpoint_with_a_false_archive_root_is_pruned() {
    const PRUNED: Duration = Duration::from_secs(120);
    let dev = dev_l1(RollupProfile::Prune, Prover::Off).await;
    let l1 = L1::connect(l1_config(&dev)).await.unwrap();
    let [own, absent, fresh] = [(); 3].map(|()| tempfile::tempdir().unwrap());
    let (archiver, away) = (Running::start(own.path(), &l1), Running::start(absent.path(), &l1));
    let proposer = Proposer { l1: &l1, dev: &dev, archiver: archiver.handle.clone(), only: None };
    let view = || archiver.handle.view().borrow().clone();
    let pruned = async || {
        let is_pruned = || view().fault.is_none() && view().tip.checkpoint == CheckpointNumber::new(0);
        until("a prune", PRUNED, async || is_pruned().then_some(())).await;
    };
    archiver.at_checkpoint(0).await;
    let root = proposer.publish(PublishMode::Honest).await.built.last_block.archive.root;
    archiver.at_checkpoint(1).await;
    away.at_checkpoint(1).await;
    away.stop().await;
    pruned().await;

    // This proposal copies the archive root of the pruned checkpoint, which the stopped archiver still has in its store.
    proposer.publish(PublishMode::WithArchive(root.to_word())).await;
    let away = Running::start(absent.path(), &l1);
    for running in [&archiver, &away] {
        assert_eq!(running.view("a fault", |view| view.fault.is_some()).await.tip.checkpoint, CheckpointNumber::new(0));
    }
    pruned().await;
    proposer.publish(PublishMode::WithArchive(B256::repeat_byte(0xff))).await;
    archiver.view("a fault", |view| view.fault.is_some()).await;
    pruned().await;

    let honest = proposer.publish(PublishMode::Honest).await;
    for running in [Running::start(fresh.path(), &l1), away, archiver] {
        assert_eq!(running.at_checkpoint(1).await.tip.chain, honest.built.state);
        running.stop().await;
    }
    dev.stop().await;
}
