//! Tests of the readers of votes and committees, with the real contracts of 4.1.2. The tests mine every block themselves, so a round takes
//! a moment. A round has eight slots and two committees of four, and its quorum is five.

#![allow(clippy::unwrap_used, reason = "tests, helpers included")]

mod forecast;
mod slashing;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use alloy::primitives::utils::Unit;
use alloy::primitives::{Address, Bytes, U256, hex};
use alloy::signers::SignerSync;
use alloy::signers::local::PrivateKeySigner;
use alloy::sol_types::{SolCall, SolValue};
use ollin_dev_l1::{DevL1, Options, RollupProfile};
use ollin_l1::{L1ClientConfig, L1Error, RollupBasics, RoundStage, SlashingKind, SlashingWatch};
use ollin_protocol::signature::Signature;
use ollin_protocol::units::Slot;
use ollin_protocol::vote::SlashLevel::{self, Large, Medium, Small};
use ollin_protocol::vote::{SlashingVote, pack_votes};
use ollin_test_servers::json_rpc::{forward, serve};
use parking_lot::Mutex;
use serde_json::{Value, json};

const ROUND_SLOTS: u64 = 8;
const NONE: SlashLevel = SlashLevel::None;

alloy::sol! {
    function owner() returns (address);
    function getSlasher() returns (address);
    function getLegacySlasher() returns (address, uint256);
    function getProposerAt(uint256 timestamp) returns (address);
    function updateEscapeHatch(address hatch);
    function VETOER() returns (address);
    function vetoPayload(address payload);
    function SLASHING_PROPOSER_TYPE() returns (uint8);
    function EXECUTION_DELAY_IN_ROUNDS() returns (uint256);
    function vetoedPayloads(address payload) returns (bool);
    function LIFETIME_IN_ROUNDS() returns (uint256);
    function getRound(uint256 round) returns (bool, uint256);
    function getVotes(uint256 round, uint256 index) returns (bytes);
    function getSlashTargetCommittees(uint256 round) returns (address[][]);
    function executeRound(uint256 round, address[][] committees);
}

/// A development L1, and a watch of one attester that reads it through a proxy.
struct Fixture {
    dev: DevL1,
    l1: RollupBasics,
    proxy: Arc<Mutex<Proxy>>,
    watch: SlashingWatch,
    attesters: BTreeSet<Address>,
    slasher: Address,
    contract: Address,
    slot: u64,
}

#[derive(Default)]
struct Proxy {
    requests: Vec<String>,
    /// The selectors of the calls that the proxy answers by itself, with the responses.
    responses: Vec<(String, Value)>,
}

impl Fixture {
    /// Starts L1, and moves to the beginning of a round.
    async fn start() -> Self {
        let dev = ollin_dev_l1::start(Options::new(RollupProfile::Votes)).await.unwrap();
        dev.pause_mining().await.unwrap();
        let (info, proxy) = (dev.info().clone(), Arc::new(Mutex::new(Proxy::default())));
        let (shared, anvil) = (Arc::clone(&proxy), info.rpc_url.clone());
        let url = serve(move |request: Value| {
            let (text, anvil, mut proxy) = (request.to_string(), anvil.clone(), shared.lock());
            let own = proxy.responses.iter().find(|(selector, _)| text.contains(selector)).map(|(_, response)| response.clone());
            proxy.requests.push(text);
            async move { (200, if let Some(own) = own { own } else { forward(&anvil, &request).await }) }
        });
        let config = L1ClientConfig {
            rpc_urls: vec![url.await],
            trace_urls: Vec::new(),
            consensus_urls: Vec::new(),
            blob_file_store_urls: Vec::new(),
            registry: info.registry,
            rollup_version: None,
            expected_chain_id: Some(info.chain_id),
            ethereum_slot_duration: 1,
            request_timeout: Duration::from_secs(20),
        };
        let l1 = RollupBasics::connect(config, None).await.unwrap();
        let contract = l1.vote_contracts().await.unwrap().slashing.unwrap();
        let slot = l1.schedule().slot_at(l1.head().await.unwrap().timestamp).unwrap().get();
        let (watch, attesters) = (SlashingWatch::new(l1.clone(), Duration::ZERO), [info.validators[0].address].into());
        let mut fixture = Self { dev, l1, proxy, watch, attesters, slasher: Address::ZERO, contract, slot };
        fixture.slasher = fixture.read(info.rollup, getSlasherCall {}).await;
        fixture.skip_rounds(1).await;
        fixture
    }

    async fn rpc(&self, method: &str, params: Value) -> Value {
        let request = json!({"jsonrpc": "2.0", "id": 1, "method": method, "params": params});
        let mut response = forward(&self.dev.info().rpc_url, &request).await;
        assert!(response["error"].is_null(), "{method}: {response}");
        response["result"].take()
    }

    async fn read<C: SolCall>(&self, to: Address, call: C) -> C::Return {
        let returned = self.rpc("eth_call", json!([{"to": to, "data": Bytes::from(call.abi_encode())}, "latest"])).await;
        C::abi_decode_returns(&hex::decode(returned.as_str().unwrap()).unwrap()).unwrap()
    }

    /// Mines a transaction in the current slot, and moves on to the next slot without mining a block there.
    async fn send(&mut self, from: Address, to: Address, data: Vec<u8>) {
        self.rpc("anvil_impersonateAccount", json!([from])).await;
        self.dev.set_balance(from, Unit::ETHER.wei()).await.unwrap();
        let request = json!([{"from": from, "to": to, "data": Bytes::from(data), "gas": "0x400000"}]);
        let hash = self.rpc("eth_sendTransaction", request).await;
        self.dev.leap_to(self.slot_start() + 1).await.unwrap();
        assert_eq!(self.rpc("eth_getTransactionReceipt", json!([hash])).await["status"], "0x1");
        self.slot += 1;
    }

    fn slot_start(&self) -> u64 {
        self.l1.schedule().slot_start(Slot::new(self.slot))
    }

    fn round(&self) -> U256 {
        U256::from(self.slot / ROUND_SLOTS)
    }

    async fn skip_rounds(&mut self, count: u64) {
        self.slot = (self.slot / ROUND_SLOTS + count) * ROUND_SLOTS;
        self.dev.leap_to(self.slot_start()).await.unwrap();
    }

    /// Casts a vote for each element of `votes`, which has the levels for the first validator's seats in the two committees.
    async fn vote(&mut self, votes: &[[SlashLevel; 2]]) {
        let info = self.dev.info().clone();
        let committees = self.read(self.contract, getSlashTargetCommitteesCall { round: self.round() }).await;
        for vote in votes {
            let seats = committees.iter().zip(vote).flat_map(|(members, level)| members.iter().map(move |one| (*one, *level)));
            let levels: Vec<_> = seats.map(|(one, level)| if one == info.validators[0].address { level } else { NONE }).collect();
            let (votes, slot) = (pack_votes(&levels), Slot::new(self.slot));
            let vote = SlashingVote { chain_id: info.chain_id, verifying_contract: self.contract, votes, slot };
            let proposer = self.read(info.rollup, getProposerAtCall { timestamp: U256::from(self.slot_start()) }).await;
            let key = info.validators.iter().find(|key| key.address == proposer).unwrap().private_key;
            let signed = PrivateKeySigner::from_bytes(&key).unwrap().sign_hash_sync(vote.signing_root().get()).unwrap();
            let signature = Signature::new(signed.r().into(), signed.s().into(), 27 + u8::from(signed.v())).unwrap();
            self.send(proposer, self.contract, vote.call(&signature).calldata).await;
        }
    }

    async fn try_poll(&mut self) -> Result<SlashingKind, L1Error> {
        self.watch.poll(self.l1.head().await?, &self.attesters).await
    }

    /// Polls, and describes each named seat with its amount in whole tokens.
    async fn poll(&mut self) -> Vec<String> {
        assert_eq!(self.try_poll().await.unwrap(), SlashingKind::Tally);
        let described =
            self.watch.named(&self.attesters).into_iter().map(|seat| match (seat.stage, seat.amount / Unit::ETHER.wei()) {
                (RoundStage::Open { votes, .. }, tokens) => format!("{votes} for {tokens}"),
                (RoundStage::Closed { is_vetoed: false, .. }, tokens) => format!("agreed {tokens}"),
                (RoundStage::Closed { is_vetoed: true, .. }, tokens) => format!("vetoed {tokens}"),
            });
        described.collect()
    }

    fn restart(&mut self) {
        self.watch = SlashingWatch::new(self.l1.clone(), Duration::ZERO);
    }

    fn respond<C: SolCall>(&self, response: Value) {
        self.proxy.lock().responses.insert(0, (hex::encode_prefixed(C::SELECTOR), response));
    }

    /// Returns the number of requests that contain `text`.
    fn requests(&self, text: &str) -> usize {
        self.proxy.lock().requests.iter().filter(|request| request.contains(text)).count()
    }

    fn votes_read(&self) -> usize {
        self.requests(&hex::encode_prefixed(getVotesCall::SELECTOR))
    }
}
