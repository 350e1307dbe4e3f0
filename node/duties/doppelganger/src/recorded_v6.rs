//! Tests what drop-in mode reads from L1 against recorded answers of the contracts of version 6.

use std::assert_matches;
use std::collections::BTreeSet;
use std::sync::LazyLock;
use std::time::Duration;

use alloy_primitives::{Address, B256, address};
use ollin_l1::staking::StakeState;
use ollin_l1::{L1, L1ClientConfig, LogCheck, RollupBasics, RollupId, RoundStage, SlashingWatch, TipChange};
use ollin_protocol::schedule::Schedule;
use ollin_protocol::units::{Epoch, L1BlockNumber, Slot};
use ollin_test_servers::json_rpc::serve;
use serde::Deserialize;
use serde_json::{Value, json};

use crate::checkpoint::{AttestationValidity, Checkpoint};

const SCHEDULE: Schedule =
    Schedule { genesis_time: 1_799_512_698, slot_duration: 36, epoch_duration: 4, ethereum_slot_duration: 6 };
/// The attester against which the rounds 5, 9 and 11 have agreed.
const TARGET: Address = address!("70997970c51812dc3a010c7d01b50e0d17dc79c8");

static RECORDED: LazyLock<Value> = LazyLock::new(|| serde_json::from_str(include_str!("../fixtures/answers-v6.json")).unwrap());

fn recorded(list: &str, is_wanted: impl Fn(&Value) -> bool) -> Option<&'static Value> {
    RECORDED[list].as_array().unwrap().iter().find(|one| is_wanted(one))
}

/// Returns a call's input. A time as its only argument stands for its epoch, because any time of that gives the same committee.
fn question(call: &Value) -> (&str, Option<Epoch>) {
    let input = call["input"].as_str().unwrap();
    let slot = u64::from_str_radix(&input[10..], 16).ok().and_then(|time| SCHEDULE.slot_at(time));
    slot.map_or((input, None), |slot| (&input[..10], Some(SCHEDULE.epoch_of(slot))))
}

fn answer(request: &Value) -> Value {
    let argument = &request["params"][0];
    match request["method"].as_str().unwrap() {
        "eth_getBlockByNumber" | "eth_getBlockByHash" => {
            let block = recorded("blocks", |block| block["number"] == *argument || block["hash"] == *argument);
            json!({"result": block.unwrap_or(&RECORDED["head"])})
        }
        "eth_getLogs" => json!({"result": RECORDED["logs"]}),
        "eth_getTransactionByHash" => json!({"result": recorded("transactions", |one| one["hash"] == *argument)}),
        _ => match recorded("calls", |call| call["to"] == argument["to"] && question(call) == question(argument)) {
            Some(call) if call["error"].is_null() => json!({"result": call["result"]}),
            Some(call) => json!({"error": call["error"]}),
            None => json!({"error": {"code": -32_000, "message": format!("not recorded: {request}")}}),
        },
    }
}

async fn connect() -> RollupBasics {
    let contract = |name: &str| Address::deserialize(&RECORDED["contracts"][name]).unwrap();
    let config = L1ClientConfig {
        rpc_urls: vec![serve(|request| std::future::ready((200, answer(&request)))).await],
        trace_urls: Vec::new(),
        consensus_urls: Vec::new(),
        blob_file_store_urls: Vec::new(),
        registry: contract("registry"),
        rollup_version: None,
        expected_chain_id: None,
        ethereum_slot_duration: SCHEDULE.ethereum_slot_duration,
        request_timeout: Duration::from_secs(60),
    };
    let rollup = RollupId { chain_id: 31_337, address: contract("rollup") };
    RollupBasics::of_known_rollup(config, rollup, SCHEDULE, [B256::ZERO; 2]).unwrap()
}

#[tokio::test]
async fn each_checkpoint_shows_its_slot_its_coinbase_and_the_signature_of_its_proposer() {
    let rollup = connect().await;
    let l1 = L1::from_basics(rollup.clone()).await.unwrap();
    let blocks = (L1BlockNumber::new(0), rollup.head().await.unwrap().number);
    let mut found = Vec::new();
    for change in l1.tip_changes(blocks, LogCheck::Trust, |_| true).await.unwrap().events {
        let TipChange::Proposed(event) = change else { panic!("unexpected event: {change:?}") };
        let checkpoint = Checkpoint::read(&l1, &event).await.unwrap();
        let epoch = rollup.epoch_committee(B256::ZERO, checkpoint.slot).await.unwrap();
        let proposer = epoch.proposer(checkpoint.slot).unwrap();
        assert_eq!(json!(proposer), RECORDED["proposers"][checkpoint.slot.to_string()]);
        assert!(matches!(checkpoint.verify(&epoch.committee), AttestationValidity::Valid(_)), "slot {}", checkpoint.slot);
        found.push((checkpoint.slot, checkpoint.coinbase));
        let signers = checkpoint.recover_signers(&event).await.unwrap();
        assert!(signers.iter().any(|signer| signer.evidence.duty.attester == proposer));
    }
    assert_eq!(Vec::from_iter(found.iter().map(|(slot, _)| slot.get())), [17, 37, 48, 51, 92, 100]);
    assert_eq!(
        found[2..4],
        [(Slot::new(48), Some(Address::repeat_byte(0xbd))), (Slot::new(51), Some(Address::repeat_byte(0xc0)))]
    );
}

#[tokio::test]
async fn the_slashing_rounds_that_have_agreed_against_an_attester_are_read() {
    let rollup = connect().await;
    let (mut watch, attesters) = (SlashingWatch::new(rollup.clone(), Duration::ZERO), BTreeSet::from([TARGET]));
    watch.poll(rollup.head().await.unwrap(), &attesters).await.unwrap();
    let agreed = watch.named(&attesters).into_iter().filter(|seat| matches!(seat.stage, RoundStage::Closed { .. }));
    assert_eq!(BTreeSet::from_iter(agreed.map(|seat| seat.round)), [5, 9, 11].into());
}

#[tokio::test]
async fn the_stake_of_an_attester_and_of_one_that_has_left_is_read() {
    let l1 = L1::from_basics(connect().await).await.unwrap();
    let terms = l1.staking_terms().await.unwrap();
    assert_matches!(l1.stake_status(&terms, TARGET).await.unwrap().state, StakeState::Validating);
    let left = l1.stake_status(&terms, address!("ff18dc1379fb4b376151ee720badde50deb82dce")).await.unwrap();
    assert_matches!(left.state, StakeState::Exiting);
}
