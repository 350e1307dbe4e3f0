//! Tests of the archiver and the L1 client against the real contracts on a development L1.

#![allow(clippy::unwrap_used, reason = "tests, helpers included")]

mod copy;
mod hostile;
mod limits;
mod proposer;
mod provider;

use std::assert_matches;
use std::collections::BTreeSet;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use alloy::primitives::{Address, B256};
use ollin_archiver::{Archiver, ArchiverHandle, ArchiverView, OffenceKind};
use ollin_dev_l1::{DevL1, Options, Prover, RollupProfile};
use ollin_doppelganger::{RECENT_SLOTS, RecentUse, SignerSearch};
use ollin_l1::{L1, L1ClientConfig, L1Error, RollupBasics, SendError, SimulationError, SimulationMethod};
use ollin_protocol::genesis::Genesis;
use ollin_protocol::units::{CheckpointNumber, Slot};
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;
use url::Url;

use proposer::{Proposer, PublishMode, l1_config, until};

const MAX_WAIT: Duration = Duration::from_secs(15);

/// Searches the last `slots` slots for attestations by `keys`, through the endpoints of `config`.
async fn recent_use(config: L1ClientConfig, keys: &BTreeSet<Address>, slots: u64) -> RecentUse {
    let rollup = RollupBasics::connect(config, None).await.unwrap();
    let search = SignerSearch::new(|| SystemTime::now().duration_since(UNIX_EPOCH).ok());
    tokio::select! {
        never = search.clone().run() => match never {},
        found = search.recent_use(&rollup, keys, slots) => found.unwrap(),
    }
}

/// A handle to an archiver that a test runs in a background task.
struct Running {
    handle: ArchiverHandle,
    shutdown: CancellationToken,
    task: JoinHandle<()>,
}

impl Running {
    fn start(directory: &Path, l1: &L1) -> Self {
        let archiver = Archiver::open(directory, l1.clone(), &Genesis::default()).unwrap();
        let (handle, shutdown) = (archiver.handle(), CancellationToken::new());
        let task = tokio::spawn(archiver.run(shutdown.clone()));
        Self { handle, shutdown, task }
    }

    async fn stop(self) {
        self.shutdown.cancel();
        self.task.await.unwrap();
    }

    async fn view(&self, what: &str, condition: impl Fn(&ArchiverView) -> bool) -> Arc<ArchiverView> {
        let view = self.handle.view();
        let deadline = tokio::time::Instant::now() + MAX_WAIT;
        loop {
            let seen = view.borrow().clone();
            if condition(&seen) {
                return seen;
            }
            let ArchiverView { l1_head, synced_at, tips, invalid, fault, last_error, .. } = seen.as_ref();
            let late = tokio::time::Instant::now() > deadline;
            assert!(!late, "waited for {what}: {l1_head:?} {synced_at:?} {tips:?} {invalid:?} {fault:?} {last_error:?}");
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    }

    async fn at_checkpoint(&self, number: u64) -> Arc<ArchiverView> {
        let number = CheckpointNumber::new(number);
        self.view(&format!("checkpoint {number}"), |view| view.synced_at.is_some() && view.tip.checkpoint == number).await
    }
}

async fn dev_l1(profile: RollupProfile, prover: Prover) -> DevL1 {
    ollin_dev_l1::start(Options { prover, ..Options::new(profile) }).await.unwrap()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs the development L1"]
async fn the_archiver_syncs_checkpoints_and_inbox_messages_across_a_reorg_and_a_restart() {
    let dev = dev_l1(RollupProfile::Demo, Prover::Off).await;
    // This blob store never responds. Empty checkpoints can be rebuilt locally, so they must not wait for blobs.
    let blob_store = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let blob_url = format!("http://{}", blob_store.local_addr().unwrap()).parse().unwrap();
    let l1 = L1::connect(L1ClientConfig { blob_file_store_urls: vec![blob_url], ..l1_config(&dev) }).await.unwrap();
    l1.check_compatibility(&Genesis::default()).unwrap();
    let directory = tempfile::tempdir().unwrap();
    let archiver = Running::start(directory.path(), &l1);
    archiver.at_checkpoint(0).await;
    let proposer = Proposer { l1: &l1, dev: &dev, archiver: archiver.handle.clone(), only: None };

    // A message sent now belongs to checkpoint 2. Proposing checkpoint 1 seals that message tree.
    let word = |byte: u8| B256::with_last_byte(byte);
    let message = dev.send_inbox_message(word(1), word(2), word(3)).await.unwrap();
    assert_eq!(message.checkpoint, 2);
    let second = CheckpointNumber::new(2);
    let open = until("the message", MAX_WAIT, async || {
        Some(archiver.handle.message_tree(second).unwrap()).filter(|tree| tree.leaves.len() == 1)
    })
    .await;
    assert!(!open.is_sealed && archiver.handle.messages(second).unwrap().is_none());

    let first = proposer.publish(PublishMode::Honest).await;
    let view = archiver.at_checkpoint(1).await;
    assert_eq!((&view.tip.chain, view.tip.slot), (&first.built.state, Some(first.slot)));
    assert_eq!(view.tips.checkpointed.block_hash, first.built.last_block.hash);
    assert_eq!(view.tips.proven.checkpoint, CheckpointNumber::new(0));
    let sealed = archiver.handle.messages(second).unwrap().expect("sealed by checkpoint 1");
    assert_eq!(sealed.iter().map(|leaf| B256::from(leaf.to_be_bytes())).collect::<Vec<_>>(), [message.leaf]);

    // Simulation rejects a wrong bundle with the contract's revert reason before anything is sent. This also works on an endpoint
    // without `eth_simulateV1`.
    let old = l1_config(&dev);
    let old = L1ClientConfig {
        rpc_urls: vec![provider::start_proxy(&dev.info().rpc_url, provider::Limit::NoSimulation).await.0],
        ..old
    };
    let old = L1::connect(old).await.unwrap();
    let publisher = dev.info().publisher_keys[0].address;
    for (l1, method) in [(&l1, SimulationMethod::Simulate), (&old, SimulationMethod::Call)] {
        let (wrong, _, _, slot) = proposer.bundle(PublishMode::WrongFee).await;
        match l1.simulate_bundle(publisher, &wrong, l1.schedule().slot_start(slot)).await {
            Err(SimulationError::Refused { revert }) => assert_eq!(revert.name, "Rollup__InvalidManaMinFee", "{revert}"),
            other => panic!("{other:?}"),
        }
        let (right, _, _, slot) = proposer.bundle(PublishMode::Honest).await;
        let simulated = l1.simulate_bundle(publisher, &right, l1.schedule().slot_start(slot)).await.unwrap();
        assert_eq!(simulated.method, method);
    }
    assert_matches!(l1.send_raw(&[2, 0xc0]).await, Err(SendError::Rejected(_)));

    // The search that a cluster runs before it starts signing finds the attesters' keys in use, and finds nothing for an
    // unrelated key.
    let keys: BTreeSet<Address> = dev.info().validators.iter().map(|one| one.address).collect();
    let heard = recent_use(l1_config(&dev), &keys, RECENT_SLOTS).await.attestations;
    let [heard] = heard.as_slice() else { panic!("one checkpoint, one validator: {heard:?}") };
    assert!(keys.contains(&heard.attester) && heard.slot == first.slot, "{heard:?}");
    let unrelated = recent_use(l1_config(&dev), &[Address::ZERO].into(), RECENT_SLOTS).await;
    assert!(unrelated.attestations.is_empty() && unrelated.uncertain.is_empty(), "{unrelated:?}");

    // The second checkpoint is proposed by calling the rollup directly, and includes the message.
    let published = proposer.publish(PublishMode::Direct).await;
    let view = archiver.at_checkpoint(2).await;
    assert_eq!(view.tip.chain, published.built.state);
    assert_ne!(published.built.header.in_hash, first.built.header.in_hash);

    // A reorg removes the second checkpoint. The next proposal gets the same number and includes the message.
    let depth = l1.head().await.unwrap().number.get() - published.receipt.block.get() + 1;
    dev.reorg(depth).await.unwrap();
    let view = archiver.at_checkpoint(1).await;
    assert_eq!(view.tip.chain, first.built.state);
    let again = proposer.publish(PublishMode::Honest).await;
    let view = archiver.at_checkpoint(2).await;
    assert_eq!(view.tip.chain, again.built.state);
    // The chain is as long as it was before this proposal, but the slot must not count as missed.
    let rollup = RollupBasics::connect(l1_config(&dev), None).await.unwrap();
    let (slot_before, slot_after) = (again.slot.previous().unwrap(), again.slot.saturating_add(1));
    let slot_end = rollup.schedule().slot_end(slot_after);
    let head =
        until("the next slot's end", 2 * MAX_WAIT, async || rollup.head().await.ok().filter(|head| head.timestamp >= slot_end))
            .await;
    assert!(rollup.has_checkpoint_in(again.slot, &head).await.unwrap());
    assert!(!rollup.has_checkpoint_in(slot_after, &head).await.unwrap());
    // On a fast machine, the reorg and both proposals around it fit into the slot after the first checkpoint.
    assert_eq!(rollup.has_checkpoint_in(slot_before, &head).await.unwrap(), slot_before == first.slot);
    assert_eq!(archiver.handle.checkpoint(second).unwrap().unwrap().header, again.built.header);

    // A restarted archiver resumes from its store, and an archiver with an empty store reaches the same state.
    drop(proposer);
    archiver.stop().await;
    let restarted = Archiver::open(directory.path(), l1.clone(), &Genesis::default()).unwrap();
    assert_eq!(restarted.handle().view().borrow().tip, view.tip);
    drop(restarted);
    let other_directory = tempfile::tempdir().unwrap();
    let fresh = Running::start(other_directory.path(), &l1);
    assert_eq!(fresh.at_checkpoint(2).await.tip, view.tip);
    fresh.stop().await;
    dev.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs the development L1"]
async fn an_unverifiable_checkpoint_halts_the_archiver_until_an_l1_reorg_removes_it() {
    let dev = dev_l1(RollupProfile::Demo, Prover::Off).await;
    let l1 = L1::connect(l1_config(&dev)).await.unwrap();
    let directory = tempfile::tempdir().unwrap();
    let archiver = Running::start(directory.path(), &l1);
    archiver.at_checkpoint(0).await;
    let proposer = Proposer { l1: &l1, dev: &dev, archiver: archiver.handle.clone(), only: None };
    for (manner, expected) in [
        (PublishMode::WithTransaction, "block 1 of checkpoint 1 is wrong: the note hash tree is "),
        (PublishMode::WrongHeaders, "is wrong: the hash of its block headers is "),
        (PublishMode::WithArchive(B256::repeat_byte(0xff)), "cannot be read, and cannot be invalidated either: archive"),
        (PublishMode::WithArchive(Genesis::default().archive().root.to_word()), "is wrong: the archive after it is "),
    ] {
        let published = proposer.publish(manner).await;
        let view = archiver.view("a fault", |view| view.fault.is_some()).await;
        assert!(view.fault.as_ref().unwrap().contains(expected), "{:?}", view.fault);
        assert_eq!(view.tip.checkpoint, CheckpointNumber::new(0));
        let depth = l1.head().await.unwrap().number.get() - published.receipt.block.get() + 1;
        dev.reorg(depth).await.unwrap();
        archiver.view("no fault", |view| view.fault.is_none() && view.last_error.is_none()).await;
    }
    proposer.publish(PublishMode::Honest).await;
    archiver.at_checkpoint(1).await;
    archiver.stop().await;
    dev.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs the development L1"]
async fn a_checkpoint_with_bad_attestations_is_skipped_and_tracked_until_l1_removes_it() {
    let dev = dev_l1(RollupProfile::Committee, Prover::Off).await;
    let l1 = L1::connect(l1_config(&dev)).await.unwrap();
    let directory = tempfile::tempdir().unwrap();
    let archiver = Running::start(directory.path(), &l1);
    archiver.at_checkpoint(0).await;
    let proposer = Proposer { l1: &l1, dev: &dev, archiver: archiver.handle.clone(), only: None };
    let published = proposer.publish(PublishMode::OneAttestation).await;
    let view = archiver.view("an invalid checkpoint", |view| !view.invalid.is_empty()).await;
    let invalid = &view.invalid[0];
    assert_eq!((invalid.number, invalid.slot), (CheckpointNumber::new(1), Some(published.slot)));
    assert_eq!(invalid.reason, "1 signatures, 3 needed");
    assert_eq!((view.tip.checkpoint, &view.fault, &view.last_error), (CheckpointNumber::new(0), &None, &None));
    // The record of the invalid checkpoint survives a restart, and is deleted when L1 drops the checkpoint.
    drop(proposer);
    archiver.stop().await;
    let archiver = Running::start(directory.path(), &l1);
    archiver.view("the invalid checkpoint", |view| view.invalid.len() == 1).await;
    let depth = l1.head().await.unwrap().number.get() - published.receipt.block.get() + 1;
    dev.reorg(depth).await.unwrap();
    archiver.view("a valid chain", |view| view.synced_at.is_some() && view.invalid.is_empty()).await;
    // The record is also deleted when the next proposer invalidates the checkpoint. Each kind of bad attestations needs a
    // different invalidation call.
    let proposer = Proposer { l1: &l1, dev: &dev, archiver: archiver.handle.clone(), only: None };
    for (manner, checkpoint) in [(PublishMode::OneAttestation, 1), (PublishMode::WrongAttestations, 2)] {
        proposer.publish(manner).await;
        archiver.view("an invalid checkpoint", |view| view.invalid.len() == 1).await;
        let next = proposer.publish(PublishMode::Honest).await;
        let view = archiver.at_checkpoint(checkpoint).await;
        assert_eq!((&view.tip.chain, view.invalid.as_slice()), (&next.built.state, [].as_slice()));
    }
    // Each offence outlasts its checkpoint.
    let offences: Vec<_> = archiver.handle.offences_from(Slot::new(0)).unwrap().iter().map(|offence| offence.kind).collect();
    assert!(offences.ends_with(&[OffenceKind::TooFewAttestations, OffenceKind::WrongAttestation]), "{offences:?}");
    drop(proposer);
    archiver.stop().await;
    dev.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs the development L1"]
async fn a_wrong_registry_address_and_an_unreachable_l1_endpoint_give_different_errors() {
    let dev = dev_l1(RollupProfile::Demo, Prover::Off).await;
    let config = l1_config(&dev);
    let connect = |config: L1ClientConfig| async { L1::connect(config).await.map(|_| ()).unwrap_err() };
    let nothing = connect(L1ClientConfig { registry: Address::repeat_byte(9), ..config.clone() }).await;
    assert_matches!(nothing, L1Error::NoContract { .. });
    let other = connect(L1ClientConfig { registry: dev.info().inbox, ..config.clone() }).await;
    assert_matches!(other, L1Error::NotARegistry { .. });
    let version = connect(L1ClientConfig { rollup_version: Some(12345), ..config.clone() }).await;
    assert_matches!(version, L1Error::NoSuchRollup { version: 12345, .. });
    let dead = Url::parse("http://user:secret@127.0.0.1:1").unwrap();
    let unreachable = connect(L1ClientConfig { rpc_urls: vec![dead.clone()], ..config.clone() }).await;
    assert_matches!(unreachable, L1Error::Unreachable(_));
    assert!(!unreachable.to_string().contains("secret"), "{unreachable}");
    let beside = L1ClientConfig {
        rpc_urls: vec![dead, dev.info().rpc_url.clone()],
        rollup_version: Some(dev.info().rollup_version),
        ..config
    };
    let l1 = L1::connect(beside).await.unwrap();
    l1.head().await.unwrap();
    let endpoints = l1.endpoints();
    assert!(!endpoints[0].healthy && endpoints[1].healthy, "{endpoints:?}");
    assert_eq!(l1.contracts().rollup, dev.info().rollup);
    assert_eq!(l1.constants().genesis_time, dev.info().genesis_time);
    dev.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs the development L1, and takes two epochs: about a minute and a half"]
async fn unproven_checkpoints_are_dropped_when_a_prune_is_due() {
    let dev = dev_l1(RollupProfile::Prune, Prover::Off).await;
    let l1 = L1::connect(l1_config(&dev)).await.unwrap();
    let directory = tempfile::tempdir().unwrap();
    let archiver = Running::start(directory.path(), &l1);
    archiver.at_checkpoint(0).await;
    let proposer = Proposer { l1: &l1, dev: &dev, archiver: archiver.handle.clone(), only: None };
    proposer.publish(PublishMode::Honest).await;
    archiver.at_checkpoint(1).await;
    // L1 still reports checkpoint 1 as the pending tip, because the rollup prunes only with the next proposal.
    let pruned = until("the prune", Duration::from_secs(120), async || {
        Some(archiver.handle.view().borrow().clone()).filter(|view| view.tip.checkpoint == CheckpointNumber::new(0))
    })
    .await;
    let status = l1.rollup_status(pruned.synced_at.unwrap().hash, CheckpointNumber::new(1)).await.unwrap();
    assert_eq!(status.pending, CheckpointNumber::new(1));
    let again = proposer.publish(PublishMode::Honest).await;
    assert_eq!(archiver.at_checkpoint(1).await.tip.chain, again.built.state);
    archiver.stop().await;
    dev.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs the development L1, and takes an epoch: about half a minute"]
async fn the_proven_and_finalized_tips_advance_when_a_checkpoint_is_proven() {
    let dev = dev_l1(RollupProfile::Demo, Prover::On).await;
    let l1 = L1::connect(l1_config(&dev)).await.unwrap();
    let directory = tempfile::tempdir().unwrap();
    let archiver = Running::start(directory.path(), &l1);
    archiver.at_checkpoint(0).await;
    let proposer = Proposer { l1: &l1, dev: &dev, archiver: archiver.handle.clone(), only: None };
    proposer.publish(PublishMode::Honest).await;
    let one = CheckpointNumber::new(1);
    let view = until("finality", Duration::from_secs(60), async || {
        Some(archiver.handle.view().borrow().clone()).filter(|view| view.tips.finalized.checkpoint == one)
    })
    .await;
    assert_eq!(view.tips.proven, view.tips.checkpointed);
    archiver.stop().await;
    dev.stop().await;
}
