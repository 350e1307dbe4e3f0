//! Tests the reasons that the sequencer and the publisher report when a checkpoint does not reach L1. Both run against the real
//! contracts, with a real one-replica signing log and a real archiver. `ollin-duty-monitor` turns these reports into the text
//! that operators see.

#![allow(clippy::unwrap_used, reason = "tests, helpers included")]

#[allow(dead_code, reason = "the archiver's tests use what these do not")]
#[path = "../../../../chain/archiver/tests/real_l1/proposer.rs"]
mod proposer;
mod replica;

use std::time::Duration;

use ollin_dev_l1::{DevL1, Options, RollupProfile};
use ollin_guard::Refusal;
use ollin_publisher::PublishMissCause;
use ollin_publisher::fees::FeeCaps;
use ollin_sequencer::MissCause;

use proposer::Proposer;
use replica::{ReplicaSetup, TestSequencerNode, first_fee, slot_now};

const NOBODYS_ETHER: &str = "0x00000000000000000000000000000000000000000000000000000000000a11ce";

async fn dev_l1() -> DevL1 {
    ollin_dev_l1::start(Options::new(RollupProfile::Demo)).await.unwrap()
}

fn manner() -> ReplicaSetup {
    ReplicaSetup::default()
}

/// Checks that the sequencer or the publisher reports the right reason for each problem that can block a checkpoint. The cases
/// run concurrently on one shared L1, which is possible because none of them publishes a checkpoint.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs the development L1"]
async fn the_sequencer_and_publisher_report_the_cause_of_each_missed_checkpoint() {
    let dev = dev_l1().await;
    let dear = FeeCaps { max_fee_wei: 1, ..FeeCaps::default() };
    let sequencer = async |manner, is_it: fn(&MissCause) -> bool, words| {
        TestSequencerNode::start(&dev, manner).await.await_sequencer_report(is_it, words).await
    };
    let publisher = async |manner, miss_cause, words| {
        TestSequencerNode::start(&dev, manner).await.await_publisher_report(miss_cause, words).await
    };
    tokio::join!(
        sequencer(
            ReplicaSetup { build_if_empty: false, ..manner() },
            |it| *it == MissCause::NothingToBuild,
            "SEQ_MIN_TX_PER_BLOCK"
        ),
        sequencer(
            ReplicaSetup { always_late: true, ..manner() },
            |it| *it == MissCause::Late,
            "the deadline for starting the slot"
        ),
        sequencer(ReplicaSetup { handing_over: true, ..manner() }, |it| *it == MissCause::HandingOver, "hand-over"),
        sequencer(
            ReplicaSetup { slots_to_floor: 100, ..manner() },
            |it| matches!(it, MissCause::Refused(Refusal::BelowFloor { .. })),
            ""
        ),
        sequencer(ReplicaSetup { outlet_full: true, ..manner() }, |it| *it == MissCause::SignerFailed, "outlet record"),
        publisher(ReplicaSetup { caps: dear, ..manner() }, PublishMissCause::FeesAboveCap, "L1_GAS_PRICE_MAX allows 0.000000001"),
        publisher(
            ReplicaSetup { first_publisher: Some(NOBODYS_ETHER), has_funds: false, ..manner() },
            PublishMissCause::Failed,
            "too little ether"
        ),
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs the development L1"]
async fn an_unmined_transaction_is_reported_as_not_mined_and_a_paused_l1_as_l1_behind() {
    let dev = dev_l1().await;
    let mut replica = TestSequencerNode::start(&dev, manner()).await;
    // Have L1 mine empty blocks until the end of the slot in which the transaction was sent.
    let mut stated = Box::pin(replica.await_publisher_report(PublishMissCause::NotMined, "was sent"));
    while tokio::time::timeout(Duration::ZERO, &mut stated).await.is_err() {
        dev.withhold_inclusion(4 * dev.info().slot_duration).await.unwrap();
    }
    drop(stated);

    dev.pause_mining().await.unwrap();
    replica.begin_anew();
    replica.await_sequencer_report(|it| *it == MissCause::L1Behind, "").await;
}

/// Checks that checkpoints land again after L1 has dropped our transactions until their doubling fees hit the fee cap. Fees at a
/// nonce never fall, so the publisher must cancel that nonce. It must also skip the keystore's first publisher account, which has
/// no ether.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs the development L1"]
async fn checkpoints_land_again_after_dropped_transactions_push_fees_to_the_cap() {
    let dev = dev_l1().await;
    let caps = FeeCaps { max_fee_wei: first_fee(&dev).await * 3 / 2, ..FeeCaps::default() };
    let replica = TestSequencerNode::start(&dev, ReplicaSetup { caps, first_publisher: Some(NOBODYS_ETHER), ..manner() }).await;
    dev.forget_transactions(4 * dev.info().slot_duration).await.unwrap();
    replica.lands_after(slot_now(&replica.l1)).await;
}

/// Checks that we lose no slot after another proposer has published a checkpoint with too few attestations. L1 accepts such a
/// checkpoint unverified, so our proposer must invalidate it in the same transaction as its own proposal.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs the development L1"]
async fn another_proposers_invalid_checkpoint_is_invalidated_without_losing_our_slot() {
    let dev = ollin_dev_l1::start(Options::new(RollupProfile::Committee)).await.unwrap();
    let replica = TestSequencerNode::start(&dev, ReplicaSetup { others: 1, ..manner() }).await;
    let stranger = dev.info().validators.last().unwrap().address;
    let proposer = Proposer { l1: &replica.l1, dev: &dev, archiver: replica.archiver.clone(), only: Some(stranger) };
    let bad = proposer.publish(proposer::PublishMode::OneAttestation).await;
    let landed = replica.lands_after(bad.slot).await;
    assert_eq!(landed.invalid, [], "nothing invalid is left on L1");
    let mut next = bad.slot.next().unwrap();
    while replica.l1.proposer(next).await.unwrap() == Some(stranger) {
        next = next.next().unwrap();
    }
    assert_eq!(landed.tip.slot, Some(next), "not one slot of ours is lost");
}
