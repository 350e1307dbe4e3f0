//! The recorded requests of official nodes of 6.2.0, and their replay against the real ports of one replica in this process.

mod replica;

use std::collections::BTreeMap;

use alloy::primitives::{Address, U64};
use ollin_protocol::official::Family;
use serde::Deserialize;
use serde_json::{Value, json};

use self::replica::ReplayReplica;
use super::{SignerClient, TypedDataContracts};

const BLOB_BYTES: usize = 131_072;

#[derive(Deserialize)]
pub(super) struct Recording {
    l1_chain_id: u64,
    rollup: Address,
    governance_proposer: Address,
    slashing_proposer: Address,
    genesis_time: u64,
    pub(super) slot_seconds: u64,
    pub(super) l1_slot_seconds: u64,
    /// The keystore's fields for the attesters and the publishers.
    attester: Value,
    publisher: Value,
    pub(super) statements: BTreeMap<String, String>,
    pub(super) events: Vec<RecordedRequest>,
}

/// An SQL statement or a signer call, with as much of its answer as is known.
#[derive(Debug, Deserialize)]
pub(super) struct RecordedRequest {
    /// The time since the rollup's genesis.
    pub(super) at_ms: u64,
    pub(super) node: String,
    pub(super) statement: Option<String>,
    pub(super) method: Option<String>,
    pub(super) parameters: Vec<Value>,
    is_new: Option<bool>,
    row_count: Option<u64>,
    result: Option<Value>,
}

impl Recording {
    pub(super) fn of_whole_nodes() -> Self {
        serde_json::from_str(include_str!("../../fixtures/node-v6-trace.json")).unwrap()
    }

    pub(super) const fn contracts(&self) -> TypedDataContracts {
        let Self { l1_chain_id: chain_id, rollup: address, governance_proposer, slashing_proposer, .. } = *self;
        TypedDataContracts { chain_id, address, governance_proposer, slashing_proposer }
    }

    async fn replay(&self) {
        let replica = ReplayReplica::start(self).await;
        let mut clients = BTreeMap::new();
        for request in &self.events {
            let connect = || SignerClient::new(replica.access(&request.node), Family::V5, self.contracts()).unwrap();
            let client = clients.entry(&request.node).or_insert_with(connect);
            replica.set_time(request.at_ms);
            if let Some(name) = &request.statement {
                request.replay_statement(&self.statements[name], client).await;
                if name == "update" {
                    replica.wait_for_record(request.parameters[0].as_str().unwrap()).await;
                }
            } else {
                request.replay_call(&replica, client).await;
            }
        }
    }
}

impl RecordedRequest {
    /// Returns a statement's parameters as the text that a node sends.
    pub(super) fn texts(&self) -> Vec<String> {
        self.parameters.iter().map(|value| value.to_string().replace('"', "")).collect()
    }

    async fn replay_statement(&self, text: &str, client: &mut SignerClient) {
        let answer = client.query(text, &self.texts()).await.unwrap_or_else(|error| panic!("{error:#}: {self:?}"));
        // A vote goes to the other node after two seconds without a signature, so its holder depended on how slow the answers were.
        let is_vote = self.texts().iter().any(|text| text.ends_with("_VOTE"));
        if let Some(is_new) = self.is_new.filter(|_| !is_vote) {
            assert_eq!(answer.rows[0]["is_new"] == "t", is_new, "{self:?}");
        }
        self.row_count.iter().for_each(|count| assert_eq!(answer.tag, format!("UPDATE {count}"), "{self:?}"));
    }

    async fn replay_call(&self, replica: &ReplayReplica, client: &SignerClient) {
        let mut parameters = self.parameters.clone();
        if let Some(Value::Object(transaction)) = parameters.first_mut() {
            replica.set_mined_nonces(U64::deserialize(&transaction["nonce"]).unwrap().to());
            if let Some(blobs) = transaction.get_mut("blobs") {
                *blobs = json!(vec![format!("0x{}", "00".repeat(BLOB_BYTES)); usize::deserialize(&*blobs).unwrap()]);
            }
        }
        let result = client.call(self.method.as_ref().unwrap(), json!(parameters)).await;
        let result = result.unwrap_or_else(|error| panic!("{error:#}: {self:?}"));
        self.result.iter().for_each(|recorded| assert_eq!(result, *recorded, "{self:?}"));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn two_whole_nodes_of_6_2_get_their_recorded_answers() {
    Recording::of_whole_nodes().replay().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_classes_of_6_2_get_every_duty_and_transaction_signed_also_with_a_slashing_round() {
    serde_json::from_str::<Recording>(include_str!("../../fixtures/node-v6.2.json")).unwrap().replay().await;
}
