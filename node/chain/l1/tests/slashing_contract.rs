//! Tests of the watch of slashing votes against the real contracts of 4.1.2. The tests mine every block themselves, so a round takes
//! a moment. A round has eight slots and two committees of four, and its quorum is five.

#![allow(clippy::unwrap_used, reason = "tests, helpers included")]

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

fn returned(value: impl SolValue) -> Value {
    json!({"result": Bytes::from(value.abi_encode())})
}

#[tokio::test]
#[ignore = "needs the development L1"]
async fn votes_are_read_once_and_counted_for_each_seat_as_the_contract_does_until_their_execution() {
    let mut chain = Fixture::start().await;
    assert_eq!(chain.poll().await, [""; 0]);
    chain.vote(&[[Large, Small]]).await;
    assert_eq!(chain.poll().await, ["1 for 50", "1 for 10"]);
    chain.vote(&[[Medium, Small], [Medium, Small], [Medium, Small]]).await;
    assert_eq!(chain.poll().await, ["4 for 20", "4 for 10"], "the votes against two seats are not added up");
    chain.vote(&[[Small, NONE]]).await;
    assert_eq!(chain.poll().await, ["5 for 10", "4 for 10"], "only the small amount has the quorum");
    let seats = chain.watch.named(&chain.attesters);
    let over_at = |now| [seats[0].is_over(now), seats[1].is_over(now)];
    let times = [seats[0].closes_at - 1, seats[0].closes_at, seats[0].expires_at];
    assert_eq!(times.map(over_at), [[false, false], [false, true], [true, true]]);
    chain.vote(&[[Large, NONE]]).await;
    assert_eq!(chain.poll().await, ["6 for 20", "4 for 10"]);
    let calls = chain.requests("eth_call");
    chain.poll().await;
    assert_eq!((chain.votes_read(), chain.requests("eth_call") - calls), (6, 1));

    let (round, executable_from) = (chain.round(), chain.watch.named(&chain.attesters)[0].executable_from);
    chain.skip_rounds(1).await;
    assert_eq!(executable_from, chain.slot_start());
    chain.respond::<vetoedPayloadsCall>(json!({"error": {"code": -32000, "message": "header not found"}}));
    assert!(chain.try_poll().await.is_err());
    assert_eq!(chain.watch.named(&chain.attesters).len(), 1, "an agreed round is shown although its veto cannot be read");
    chain.proxy.lock().responses.clear();
    chain.respond::<EXECUTION_DELAY_IN_ROUNDSCall>(returned(U256::from(2)));
    chain.restart();
    assert_eq!(chain.poll().await, ["agreed 20"]);
    let (seat, delay_s) = (chain.watch.named(&chain.attesters)[0], 2 * ROUND_SLOTS * chain.l1.schedule().slot_duration);
    assert_eq!((seat.closes_at, seat.executable_from), (executable_from, executable_from + delay_s));
    chain.proxy.lock().responses.clear();
    chain.restart();
    assert_eq!((chain.poll().await, chain.votes_read()), (vec!["agreed 20".to_owned()], 6));
    let committees = chain.read(chain.contract, getSlashTargetCommitteesCall { round }).await;
    chain.send(Address::repeat_byte(1), chain.contract, executeRoundCall { round, committees }.abi_encode()).await;
    assert_eq!(chain.poll().await, [""; 0]);
    chain.dev.reorg(1).await.unwrap();
    assert_eq!(chain.poll().await, ["agreed 20"], "a reorg has removed the execution");
}

#[tokio::test]
#[ignore = "needs the development L1"]
async fn votes_end_with_a_reorg_a_missed_quorum_a_veto_an_expiry_or_an_open_escape_hatch() {
    let mut chain = Fixture::start().await;
    chain.vote(&[[Small, NONE]]).await;
    chain.poll().await;
    chain.vote(&[[Small, NONE]; 2]).await;
    assert_eq!(chain.poll().await, ["3 for 10"]);
    chain.dev.reorg(2).await.unwrap();
    chain.vote(&[[NONE, Large]; 4]).await;
    assert_eq!(chain.poll().await, ["1 for 10", "4 for 50"]);
    assert_eq!(chain.votes_read(), 7, "the vote before the reorg is not read again");
    chain.skip_rounds(1).await;
    assert_eq!(chain.poll().await, [""; 0]);

    chain.vote(&[[Large, Small]; 5]).await;
    chain.skip_rounds(1).await;
    assert_eq!(chain.poll().await, ["agreed 50", "agreed 10"]);
    let seat = chain.watch.named(&chain.attesters)[0];
    let RoundStage::Closed { payload: Some(payload), .. } = seat.stage else { panic!("the round is closed") };
    let vetoer = chain.read(chain.slasher, VETOERCall {}).await;
    chain.send(vetoer, chain.slasher, vetoPayloadCall { payload }.abi_encode()).await;
    chain.skip_rounds(4).await;
    assert_eq!(chain.poll().await, ["vetoed 50", "vetoed 10"]);
    chain.skip_rounds(1).await;
    assert_eq!((chain.poll().await.len(), seat.expires_at), (0, chain.slot_start()));

    // The hatch's code answers every call with the words 1 and 0. The hatch applies from the round's second epoch on.
    let (rollup, hatch) = (chain.dev.info().rollup, Address::repeat_byte(0xe5));
    chain.rpc("anvil_setCode", json!([hatch, "0x60015f5260405ff3"])).await;
    let owner = chain.read(rollup, ownerCall {}).await;
    chain.send(owner, rollup, updateEscapeHatchCall { hatch }.abi_encode()).await;
    chain.skip_rounds(1).await;
    chain.vote(&[[Small, Large]; 5]).await;
    assert_eq!(chain.poll().await, ["5 for 10"]);
    chain.skip_rounds(1).await;
    assert_eq!(chain.poll().await, ["agreed 10"]);
}

#[tokio::test]
#[ignore = "needs the development L1"]
async fn the_contracts_of_other_releases_are_read_or_reported_and_a_failed_poll_loses_nothing() {
    let mut chain = Fixture::start().await;
    chain.vote(&[[Small, NONE]]).await;
    chain.watch.poll(chain.l1.head().await.unwrap(), &[Address::repeat_byte(9)].into()).await.unwrap();
    assert_eq!(chain.votes_read(), 0, "the watched attester has no seat");
    assert_eq!(chain.poll().await, ["1 for 10"]);
    chain.vote(&[[Small, NONE]]).await;
    let lagging = json!({"error": {"code": -32000, "message": "header not found"}});
    for response in [lagging, returned(Bytes::from(vec![0xff; 3]))] {
        chain.respond::<getVotesCall>(response);
        assert!(chain.try_poll().await.is_err());
        assert_eq!(chain.watch.named(&chain.attesters).len(), 1);
    }
    chain.respond::<getRoundCall>(returned((false, U256::MAX)));
    assert!(chain.try_poll().await.unwrap_err().to_string().contains("a round of 8 slots cannot have"));
    chain.proxy.lock().responses.clear();
    assert_eq!(chain.poll().await, ["2 for 10"]);

    let kind = async |chain: &mut Fixture| {
        chain.restart();
        chain.try_poll().await
    };
    chain.respond::<LIFETIME_IN_ROUNDSCall>(returned(U256::from(u64::MAX)));
    assert!(kind(&mut chain).await.unwrap_err().to_string().contains("are impossible"));
    chain.proxy.lock().responses.clear();
    chain.respond::<SLASHING_PROPOSER_TYPECall>(returned(U256::from(2)));
    assert_eq!(kind(&mut chain).await.unwrap(), SlashingKind::Other);
    // Versions 5 and 6 lack the getter of the kind, and let a replaced slasher go on for some time.
    chain.respond::<SLASHING_PROPOSER_TYPECall>(json!({"error": {"code": -32000, "message": "execution reverted"}}));
    chain.respond::<getSlasherCall>(returned(Address::ZERO));
    chain.respond::<getLegacySlasherCall>(returned((chain.slasher, U256::from(chain.slot_start()))));
    chain.restart();
    assert_eq!(chain.poll().await, ["2 for 10"]);
    chain.skip_rounds(1).await;
    assert_eq!(chain.try_poll().await.unwrap(), SlashingKind::Absent);
}

#[tokio::test]
#[ignore = "needs the development L1"]
async fn a_round_that_a_lagging_endpoint_has_shown_without_its_quorum_is_tallied_again() {
    let mut chain = Fixture::start().await;
    chain.vote(&[[Small, NONE]; 5]).await;
    chain.skip_rounds(1).await;
    chain.respond::<getRoundCall>(returned((false, U256::from(4))));
    assert_eq!(chain.poll().await, [""; 0]);
    chain.proxy.lock().responses.clear();
    chain.slot += 1;
    chain.dev.leap_to(chain.slot_start()).await.unwrap();
    assert_eq!(chain.poll().await, ["agreed 10"]);
}
