//! Tests against recorded answers of the real contracts of release 5.1.0.

#![allow(clippy::unwrap_used, reason = "tests, helpers included")]

use std::assert_matches;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, LazyLock};
use std::time::Duration;

use alloy::primitives::{Address, B256, address};
use ollin_l1::{
    L1, L1ClientConfig, L1Error, LogCheck, RollupBasics, RollupId, RoundStage, SlashingWatch, TipChange, find_attestations,
    has_no_attestations,
};
use ollin_protocol::schedule::Schedule;
use ollin_protocol::units::L1BlockNumber;
use ollin_test_servers::json_rpc::serve;
use serde_json::{Value, json};

const SCHEDULE: Schedule =
    Schedule { genesis_time: 1_787_992_239, slot_duration: 12, epoch_duration: 32, ethereum_slot_duration: 12 };
const ROLLUP: RollupId = RollupId { chain_id: 1337, address: address!("a51c1fc2f0d1a1b8494ed1fe312d7c3a78ed91c0") };
/// The attester that 103 votes of the open round name, at the slasher that has been replaced.
const NAMED_BY_103: Address = address!("84cbf6041fbd16df6e65f433fa005bee8703e573");

static RECORDED: LazyLock<Value> = LazyLock::new(|| serde_json::from_str(include_str!("../fixtures/answers-v5.json")).unwrap());

fn recorded(list: &str) -> impl DoubleEndedIterator<Item = &'static Value> {
    RECORDED[list].as_array().unwrap().iter()
}

/// Answers a request. As long as `empty_votes` lasts, a vote gets the contract's answer for an index that it does not have yet.
fn answer(request: &Value, empty_votes: &AtomicUsize) -> Value {
    let argument = &request["params"][0];
    match request["method"].as_str().unwrap() {
        "eth_getBlockByNumber" => json!({"result": RECORDED["head"]}),
        "eth_getLogs" => json!({"result": RECORDED["logs"]}),
        "eth_getTransactionByHash" => json!({"result": recorded("transactions").find(|one| one["hash"] == *argument)}),
        _ => {
            let mut call =
                recorded("calls").find(|call| call["to"] == argument["to"] && call["input"] == argument["input"]).unwrap();
            let is_vote = |call: &&Value| call["function"] == "getVotes(uint256,uint256)";
            if is_vote(&call) && empty_votes.try_update(Ordering::Relaxed, Ordering::Relaxed, |left| left.checked_sub(1)).is_ok()
            {
                call = recorded("calls").rfind(is_vote).unwrap();
            }
            if call["error"].is_null() { json!({"result": call["result"]}) } else { json!({"error": call["error"]}) }
        }
    }
}

async fn connect(empty_votes: usize) -> RollupBasics {
    let empty_votes = Arc::new(AtomicUsize::new(empty_votes));
    let config = L1ClientConfig {
        rpc_urls: vec![serve(move |request| std::future::ready((200, answer(&request, &empty_votes)))).await],
        trace_urls: Vec::new(),
        consensus_urls: Vec::new(),
        blob_file_store_urls: Vec::new(),
        registry: address!("cf7ed3acca5a467e9e704c703e8d87f634fb0fc9"),
        rollup_version: None,
        expected_chain_id: None,
        ethereum_slot_duration: SCHEDULE.ethereum_slot_duration,
        request_timeout: Duration::from_secs(60),
    };
    RollupBasics::of_known_rollup(config, ROLLUP, SCHEDULE, [B256::ZERO; 2]).unwrap()
}

async fn stages(l1: &RollupBasics, watch: &mut SlashingWatch, attester: Address) -> Vec<RoundStage> {
    watch.poll(l1.head().await.unwrap(), &[attester].into()).await.unwrap();
    watch.named(&[attester].into()).into_iter().map(|seat| seat.stage).collect()
}

async fn open_votes(l1: &RollupBasics, watch: &mut SlashingWatch, attester: Address) -> Option<u64> {
    let mut stages = stages(l1, watch, attester).await.into_iter();
    stages.find_map(|stage| if let RoundStage::Open { votes, .. } = stage { Some(votes) } else { None })
}

#[tokio::test]
async fn the_votes_at_both_slashers_and_a_veto_are_read() {
    let l1 = connect(0).await;
    let mut watch = SlashingWatch::new(l1.clone(), Duration::ZERO);
    assert_eq!(open_votes(&l1, &mut watch, NAMED_BY_103).await, Some(103));
    assert_eq!(open_votes(&l1, &mut watch, address!("ebc9b76416706db8d3459eb6f6904dec5118f9db")).await, Some(19));
    let during_open_hatch = address!("8d0e7f0ef92905d51c73ffdcd074a3229fd9165e");
    assert_eq!(open_votes(&l1, &mut watch, during_open_hatch).await, None);
    let vetoed = stages(&l1, &mut watch, address!("eae4b6035a4455f31944b3a32e8ae1932289c9d4")).await;
    assert!(vetoed.iter().any(|stage| matches!(stage, RoundStage::Closed { is_vetoed: true, .. })), "{vetoed:?}");
}

#[tokio::test]
async fn a_vote_that_was_shown_as_empty_is_counted_once_by_a_later_poll() {
    // The 19 votes at the current slasher are read first.
    let l1 = connect(19 + 8).await;
    let mut watch = SlashingWatch::new(l1.clone(), Duration::ZERO);
    for expected in [95, 103, 103] {
        assert_eq!(open_votes(&l1, &mut watch, NAMED_BY_103).await, Some(expected));
    }
}

#[tokio::test]
async fn the_proposer_that_is_computed_from_the_seed_is_the_one_that_the_contract_names() {
    let l1 = connect(0).await;
    let slot = SCHEDULE.slot_at(1_798_748_151).unwrap();
    let committee = l1.epoch_committee(B256::ZERO, slot).await.unwrap();
    assert_eq!(committee.proposer(slot), Some(address!("d612b6b9eab97d7cd31ba173b200261f9ca983ba")));
}

#[tokio::test]
async fn a_checkpoint_of_the_escape_hatch_has_no_attestations_and_one_after_a_prune_has_them() {
    let l1 = L1::from_basics(connect(0).await).await.unwrap();
    let blocks = (L1BlockNumber::new(0), L1BlockNumber::new(802));
    let changes = l1.tip_changes(blocks, LogCheck::Trust, |_| true).await.unwrap().events;
    let [
        TipChange::Proposed(of_hatch),
        TipChange::Pruned { .. },
        TipChange::Proposed(attested),
        _,
        _,
        TipChange::Invalidated(_),
        ..,
    ] = &changes[..]
    else {
        panic!("unexpected events: {changes:?}")
    };
    for (event, is_attested) in [(of_hatch, false), (attested, true)] {
        let calldata = l1.logged_transaction(event.l1_block, event.transaction).await.unwrap().input;
        assert_eq!(find_attestations(&calldata, 48, event.attestations_hash).is_some(), is_attested);
        assert_eq!(has_no_attestations(&calldata, event.attestations_hash), !is_attested);
    }
}

#[tokio::test]
async fn a_head_that_is_older_than_two_slots_and_a_block_counts_as_stalled() {
    let l1 = connect(0).await;
    let head = l1.head().await.unwrap();
    assert_eq!(l1.recent_head(head.timestamp + 36).await.unwrap(), head);
    assert_matches!(l1.recent_head(head.timestamp + 37).await, Err(L1Error::Stalled { slots: 3 }));
}
