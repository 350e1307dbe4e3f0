//! Compares the test client's requests with those of the recorded official nodes.

use std::cell::RefCell;

use alloy::primitives::{Address, B256};
use ollin_protocol::official::Family;
use serde::de::DeserializeOwned;
use serde_json::Value;

use super::*;
use crate::drop_in::{NodeAccess, SignerClient, TypedDataContracts, statement};

const SLOT: u64 = 56;
const BUILDER: &str = "node-2";

struct Trace(Value);

impl Trace {
    fn read() -> Self {
        Self(serde_json::from_str(include_str!("../../../fixtures/node-v5-trace.json")).unwrap())
    }

    /// Returns the requests of `node` with this statement or JSON-RPC method.
    fn requests(&self, node: &str, name: &str) -> Vec<&Value> {
        let events = self.0["events"].as_array().unwrap().iter();
        events.filter(|event| event["node"] == node && (event["statement"] == name || event["method"] == name)).collect()
    }

    /// Returns the recorded slot on a clock by which it is long over, so that playing it takes no time.
    fn routine(&self) -> SlotRoutine {
        let [slot_duration, ethereum_slot_duration] = ["slot_seconds", "l1_slot_seconds"].map(|name| parse(&self.0[name]));
        let duties: Vec<TestDuty> = self.requests(BUILDER, "insert").into_iter().map(duty_of).collect();
        SlotRoutine {
            clock: SlotClock { genesis_time: 0, slot_duration, ethereum_slot_duration },
            slot: SLOT,
            pool: TransactionPool::Filled,
            proposer: Some(duties[0].attester.clone()),
            committee: duties.into_iter().filter(|duty| duty.kind == Attestation).map(|duty| duty.attester).collect(),
        }
    }

    fn client(&self) -> SignerClient {
        let _ = ollin_http::crypto_provider().install_default();
        let contracts = TypedDataContracts {
            chain_id: parse(&self.0["l1_chain_id"]),
            address: parse(&self.0["rollup"]),
            slashing_proposer: Address::ZERO,
            governance_proposer: parse(&self.0["governance_proposer"]),
        };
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
        SignerClient::new(access, Family::V5, contracts).unwrap()
    }
}

fn parse<T: DeserializeOwned>(value: &Value) -> T {
    serde_json::from_value(value.clone()).unwrap()
}

fn duty_of(insert: &Value) -> TestDuty {
    let kind = TestDutyKind::PROPOSER_DUTIES.into_iter().find(|kind| insert["parameters"][6] == kind.name()).unwrap();
    TestDuty::new(&DevAccount { address: parse(&insert["parameters"][1]), private_key: B256::ZERO }, SLOT, kind)
}

/// Returns a statement's parameters as the text that a node sends.
fn parameters(request: &Value) -> Vec<String> {
    request["parameters"].as_array().unwrap().iter().map(|value| value.to_string().replace('"', "")).collect()
}

#[tokio::test]
async fn the_winner_and_the_loser_of_a_slot_request_the_recorded_duties_in_order_and_on_time() {
    let trace = Trace::read();
    let routine = trace.routine();
    for (node, pace, count) in [(BUILDER, Pace::Faster, 8), ("node-1", Pace::Slower, 2)] {
        let requested = RefCell::new(Vec::new());
        let sign = async |duty: TestDuty| {
            requested.borrow_mut().push(duty);
            node == BUILDER
        };
        routine.play(pace, sign).await;

        let (requested, recorded) = (requested.take(), trace.requests(node, "insert"));
        assert_eq!((requested.len(), recorded.len()), (count, count));
        for (duty, insert) in requested.iter().zip(recorded) {
            assert_eq!(duty.key(), duty_of(insert).key());
            let recorded_ms =
                (routine.clock.slot_start(SLOT) * 1000).saturating_add_signed(parse(&insert["ms_from_start_of_duty_slot"]));
            assert!(routine.request_ms(duty.kind, pace).abs_diff(recorded_ms) <= 100, "{insert}");
        }
    }
}

#[test]
fn the_client_sends_the_recorded_statements() {
    let trace = Trace::read();
    for (name, own) in [
        ("schema_version", statement::VERSION),
        ("delete_other_rollups", statement::DELETE_OTHER_ROLLUPS),
        ("delete_own_stuck", statement::DELETE_STUCK),
        ("insert", statement::insert(Family::V5)),
        ("update", statement::UPDATE),
    ] {
        assert!(trace.0["statements"][name].as_str().unwrap().split_whitespace().eq(own.split_whitespace()), "{name}");
    }
}

#[test]
fn the_client_sends_the_recorded_parameters_and_typed_data() {
    let trace = Trace::read();
    let (client, calls) = (trace.client(), trace.requests(BUILDER, "eth_signTypedData"));
    assert_eq!(calls.len(), 8);
    for (insert, call) in trace.requests(BUILDER, "insert").into_iter().zip(calls) {
        let typed: Value = serde_json::from_str(call["parameters"][1].as_str().unwrap()).unwrap();
        let message = &typed["message"];
        let payload = message.get("payloadHash").map_or_else(|| parse::<Address>(&message["payload"]).into_word(), parse);
        let duty = TestDuty { payload, ..duty_of(insert) };
        assert_eq!(duty.typed_data(Family::V5, &client.rollup), Some(typed));

        let recorded = parameters(insert);
        let columns = client.columns(&duty, &recorded[9]);
        assert_eq!(columns.len(), recorded.len());
        for ((column, own), recorded) in columns.into_iter().zip(recorded) {
            // The client follows no chain, so its block and checkpoint numbers agree only in whether they are set.
            let agrees = if column.ends_with("_number") { (own == "0") == (recorded == "0") } else { own == recorded };
            assert!(agrees, "{column} is {own} in place of {recorded}");
        }
    }
}
