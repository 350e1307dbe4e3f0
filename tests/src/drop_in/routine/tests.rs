//! Compares the test client's requests with those of the recorded official nodes.

use std::cell::RefCell;

use alloy::primitives::{Address, B256};
use ollin_protocol::official::Family;
use serde::de::DeserializeOwned;
use serde_json::Value;

use super::*;
use crate::drop_in::recording::{RecordedRequest, Recording};
use crate::drop_in::{NodeAccess, SignerClient, statement};

const SLOT: u64 = 33;
const BUILDER: &str = "node-2";

/// Returns the claims of `node` for the slot. The routine has no slashing vote, which a node casts only after an offence.
fn claims<'a>(recording: &'a Recording, node: &str) -> Vec<&'a RecordedRequest> {
    let inserts =
        recording.events.iter().filter(|request| request.node == node && request.statement.as_deref() == Some("insert"));
    inserts.filter(|insert| insert.texts()[2].parse() == Ok(SLOT) && insert.parameters[6] != SlashingVote.name()).collect()
}

/// Returns the recorded slot on a clock by which it is long over, so that playing it takes no time.
fn routine(recording: &Recording) -> SlotRoutine {
    let duties: Vec<TestDuty> = claims(recording, BUILDER).into_iter().map(duty_of).collect();
    SlotRoutine {
        clock: SlotClock {
            genesis_time: 0,
            slot_duration: recording.slot_seconds,
            ethereum_slot_duration: recording.l1_slot_seconds,
        },
        slot: SLOT,
        pool: TransactionPool::Filled,
        proposer: Some(duties[0].attester.clone()),
        committee: duties.into_iter().filter(|duty| duty.kind == Attestation).map(|duty| duty.attester).collect(),
    }
}

fn client(recording: &Recording) -> SignerClient {
    let _ = ollin_http::crypto_provider().install_default();
    let access = NodeAccess {
        hosts: Vec::new(),
        database_port: 0,
        signer_port: None,
        user: BUILDER.into(),
        secret: String::new(),
        database: String::new(),
        authority: None,
        client_name: "",
        signatures_file: None,
    };
    SignerClient::new(access, Family::V5, recording.contracts()).unwrap()
}

fn parse<T: DeserializeOwned>(value: &Value) -> T {
    serde_json::from_value(value.clone()).unwrap()
}

fn duty_of(insert: &RecordedRequest) -> TestDuty {
    let kind = TestDutyKind::PROPOSER_DUTIES.into_iter().find(|kind| insert.parameters[6] == kind.name()).unwrap();
    TestDuty::new(&DevAccount { address: parse(&insert.parameters[1]), private_key: B256::ZERO }, SLOT, kind)
}

#[tokio::test]
async fn the_winner_and_the_loser_of_a_slot_request_the_recorded_duties_in_order_and_the_winner_on_time() {
    let recording = Recording::of_whole_nodes();
    let routine = routine(&recording);
    for (node, pace, count) in [(BUILDER, NodeSpeed::Faster, 7), ("node-1", NodeSpeed::Slower, 2)] {
        let requested = RefCell::new(Vec::new());
        let sign = async |duty: TestDuty| {
            requested.borrow_mut().push(duty);
            node == BUILDER
        };
        routine.play(pace, sign).await;

        let (requested, recorded) = (requested.take(), claims(&recording, node));
        assert_eq!((requested.len(), recorded.len()), (count, count));
        for (duty, insert) in requested.iter().zip(recorded) {
            assert_eq!(duty.key(), duty_of(insert).key());
            // The nodes were recorded on a busy machine, and the loser had to wait for a transaction.
            let is_on_time = routine.request_ms(duty.kind, pace).abs_diff(insert.at_ms) <= recording.slot_seconds * 100;
            assert!(is_on_time || node != BUILDER, "{insert:?}");
        }
    }
}

#[test]
fn the_client_sends_the_recorded_statements() {
    let recording = Recording::of_whole_nodes();
    for (name, own) in [
        ("schema_version", statement::VERSION),
        ("delete_old", statement::DELETE_OLD),
        ("delete_own_stuck", statement::DELETE_STUCK),
        ("insert", statement::insert(Family::V5)),
        ("update", statement::UPDATE),
    ] {
        assert!(recording.statements[name].split_whitespace().eq(own.split_whitespace()), "{name}");
    }
}

#[test]
fn the_client_sends_the_recorded_parameters_and_typed_data() {
    let recording = Recording::of_whole_nodes();
    let client = client(&recording);
    let calls = recording.events.iter().filter(|request| request.method.as_deref() == Some("eth_signTypedData"));
    let messages = Vec::from_iter(calls.map(|call| serde_json::from_str::<Value>(call.parameters[1].as_str().unwrap()).unwrap()));
    for insert in claims(&recording, BUILDER) {
        let with_payload_of = |typed: &Value| {
            let message = &typed["message"];
            let payload =
                message.get("payloadHash").map(parse).or_else(|| Some(parse::<Address>(message.get("payload")?).into_word()))?;
            let duty = TestDuty { payload, ..duty_of(insert) };
            (duty.typed_data(Family::V5, &client.rollup).as_ref() == Some(typed)).then_some(duty)
        };
        let recorded = insert.texts();
        let duty = messages.iter().filter_map(with_payload_of).find(|duty| client.root(duty).to_string() == recorded[7]);
        let columns = client.columns(&duty.expect("a recorded message has the claimed hash"), &recorded[9]);
        assert_eq!(columns.len(), recorded.len());
        for ((column, own), recorded) in columns.into_iter().zip(recorded) {
            // The client follows no chain, so its block and checkpoint numbers agree only in whether they are set.
            let agrees = if column.ends_with("_number") { (own == "0") == (recorded == "0") } else { own == recorded };
            assert!(agrees, "{column} is {own} in place of {recorded}");
        }
    }
}
