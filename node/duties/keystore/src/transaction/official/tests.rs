//! A model of safety rule R35. A client with a node's secret sends random transactions for days. An oracle decodes what was
//! signed, as L1 would, and judges it by the accounts' roles and its own record of the costs.

use std::collections::BTreeMap;
use std::time::Duration;

use alloy::consensus::transaction::SignerRecoverable;
use alloy::consensus::{Transaction, TxEnvelope};
use alloy::eips::Decodable2718;
use alloy::sol_types::SolCall;
use ollin_consensus::Usage;
use ollin_protocol::multicall::MULTICALL3;
use ollin_protocol::units::ReplicaId;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use serde_json::{Value, json};

use super::funding::abi::{Call3Value, aggregate3ValueCall};
use super::*;
use crate::key::Key;
use crate::{BareAddresses, KeystorePurpose};

const CHAIN_ID: u64 = 31337;
const LIMITS: SpendingLimits = SpendingLimits {
    transaction: TransactionCap::Hard { wei: 600_000 },
    daily_fees_wei: 2_000_000,
    daily_fees_without_duty_wei: 0,
    daily_funding_wei: 12,
};
pub(super) const DEFAULT_LIMITS: SpendingLimits = SpendingLimits {
    transaction: TransactionCap::Default { wei: 250_000_000_000_000_000 },
    daily_fees_wei: 10_000_000_000_000_000_000,
    daily_fees_without_duty_wei: 30_000_000_000_000_000,
    daily_funding_wei: 2_000_000_000_000_000_000,
};
/// The context of the model's client, which can claim duties because it has the secret.
const PROPOSING: TransactionContext = TransactionContext { has_proposer_duty: true, highest_nonce: None, gas_price_wei: None };
const REQUESTS_PER_DAY: u32 = 240;

/// The accounts of the model. The keystore wrongly lists the first four as publishers of an official node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Account {
    UnboundAttester = 1,
    /// An attester that only the log remembers.
    FormerAttester,
    NativePublisher,
    /// A publisher of Ollin's own sequencer that only the log remembers.
    FormerNativePublisher,
    DropInAttester,
    NativeAttester,
    PublisherOfUnboundAttester,
    Stranger,
    Publisher,
    Funder,
}
use Account::*;

const FORBIDDEN_SENDERS: [Account; 8] = [
    UnboundAttester,
    FormerAttester,
    NativePublisher,
    FormerNativePublisher,
    DropInAttester,
    NativeAttester,
    PublisherOfUnboundAttester,
    Stranger,
];

impl Account {
    fn key(self) -> B256 {
        B256::repeat_byte(self as u8)
    }

    fn address(self) -> Address {
        static ADDRESSES: std::sync::LazyLock<Vec<Address>> =
            std::sync::LazyLock::new(|| (1..=Funder as u8).map(|byte| Key::from_bytes(&[byte; 32]).unwrap().address()).collect());
        ADDRESSES[self as usize - 1]
    }
}

fn load(purpose: KeystorePurpose) -> (Keystore, LoggedAccounts) {
    let publishers = [Publisher, UnboundAttester, FormerAttester, NativePublisher, FormerNativePublisher].map(Account::key);
    let document = json!({"schemaVersion": 2, "feeRecipient": B256::ZERO, "validators": [
        {"attester": DropInAttester.key(), "publisher": publishers, "fundingAccount": Funder.key()},
        {"attester": NativeAttester.key(), "publisher": NativePublisher.key()},
        {"attester": UnboundAttester.key(), "publisher": PublisherOfUnboundAttester.key()},
    ]});
    let attesters = [(DropInAttester, Usage::DropIn), (FormerAttester, Usage::DropIn), (NativeAttester, Usage::Native)];
    let attesters = attesters.map(|(account, usage)| (account.address(), usage)).into();
    (
        open(&document, purpose),
        LoggedAccounts { attesters, publishers: vec![FormerNativePublisher.address()], rollups: Vec::new() },
    )
}

fn open(document: &Value, purpose: KeystorePurpose) -> Keystore {
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(file.path(), document.to_string()).unwrap();
    Keystore::load_for(file.path(), purpose, BareAddresses::Refused).unwrap().bind(
        ReplicaId::new(1),
        CHAIN_ID,
        Address::ZERO,
        None,
    )
}

fn pick<T: Copy>(random: &mut StdRng, choices: &[T]) -> T {
    choices[random.random_range(..choices.len())]
}

/// Returns a transaction that a node could send, or one that differs from it in a few fields.
fn random_request(random: &mut StdRng, nonce: u64) -> NodeTransaction {
    let forbidden = pick(random, &FORBIDDEN_SENDERS);
    let from = pick(random, &[Publisher, Funder, forbidden]).address();
    let calls: Vec<_> = (0..random.random_range(1..3))
        .map(|_| Call3Value {
            target: if random.random_ratio(1, 8) { pick(random, &[Stranger, PublisherOfUnboundAttester]) } else { Publisher }
                .address(),
            allowFailure: random.random_ratio(1, 8),
            value: U256::from(random.random_range(1..4_u8)),
            callData: vec![1; random.random_ratio(1, 8).into()].into(),
        })
        .collect();
    let (to, value_wei, calldata) = match random.random_range(0..3) {
        0 => (from, 0, vec![1; random.random_ratio(1, 8).into()]),
        1 => (MULTICALL3, 0, vec![1; 8]),
        _ => (MULTICALL3, calls.iter().map(|call| call.value.to::<u128>()).sum(), aggregate3ValueCall { calls }.abi_encode()),
    };
    let prices = [0, 1, 1, 1, 2, 2, 3, 7, 1 << 127];
    NodeTransaction {
        from,
        to: if random.random_ratio(1, 8) { pick(random, &[Stranger, Publisher]).address() } else { to },
        calldata: calldata.into(),
        value_wei: value_wei + u128::from(random.random_ratio(1, 8)),
        nonce: nonce + random.random_range(0..3),
        gas_limit: pick(random, &[21_000, 100_000]),
        max_fee_per_gas: pick(random, &prices),
        max_priority_fee_per_gas: random.random_range(0..2),
        blobs: random.random_ratio(1, 3).then(|| NodeBlobs {
            hashes: vec![B256::repeat_byte(1); random.random_range(1..3)],
            max_fee_per_blob_gas: pick(random, &prices),
        }),
        stated_chain_id: random.random_ratio(1, 8).then(|| pick(random, &[1, CHAIN_ID])),
    }
}

/// Reads a signed transaction back, with the sender that its signature recovers to.
fn decode(raw: &[u8]) -> NodeTransaction {
    let signed = TxEnvelope::decode_2718_exact(raw).unwrap();
    let blobs = signed.blob_versioned_hashes().zip(signed.max_fee_per_blob_gas());
    NodeTransaction {
        from: signed.recover_signer().unwrap(),
        to: signed.to().unwrap(),
        calldata: signed.input().clone(),
        value_wei: signed.value().to(),
        nonce: signed.nonce(),
        gas_limit: signed.gas_limit(),
        max_fee_per_gas: signed.max_fee_per_gas(),
        max_priority_fee_per_gas: signed.max_priority_fee_per_gas().unwrap(),
        blobs: blobs.map(|(hashes, max_fee_per_blob_gas)| NodeBlobs { hashes: hashes.to_vec(), max_fee_per_blob_gas }),
        stated_chain_id: signed.chain_id(),
    }
}

fn fee(request: &NodeTransaction) -> U256 {
    let of_blobs =
        request.blobs.iter().map(|blobs| U256::from(blobs.max_fee_per_blob_gas) * U256::from(blobs.hashes.len() << 17));
    U256::from(request.max_fee_per_gas) * U256::from(request.gas_limit) + of_blobs.sum::<U256>()
}

fn pays_only_the_publisher(request: &NodeTransaction) -> bool {
    aggregate3ValueCall::abi_decode(&request.calldata).is_ok_and(|decoded| {
        let is_plain = |call: &Call3Value| call.target == Publisher.address() && !call.allowFailure && call.callData.is_empty();
        decoded.calls.iter().all(is_plain)
            && decoded.calls.iter().map(|call| call.value.to::<u128>()).sum::<u128>() == request.value_wei
    })
}

/// Returns the part of the rule that `request` breaks. `signed` has all earlier signed requests, each with its step.
fn violation(request: &NodeTransaction, step: u32, signed: &[(u32, NodeTransaction)]) -> Option<&'static str> {
    let own: Vec<_> = signed.iter().filter(|(_, earlier)| earlier.from == request.from).collect();
    let is_recent = |nonce| own.iter().any(|(at, earlier)| earlier.nonce == nonce && step - at < REQUESTS_PER_DAY);
    let daily = |amount: fn(&NodeTransaction) -> U256| {
        let mut dearest = BTreeMap::new();
        for one in own.iter().map(|(_, earlier)| earlier).filter(|earlier| is_recent(earlier.nonce)).chain([request]) {
            dearest.entry(one.nonce).and_modify(|most| *most = amount(one).max(*most)).or_insert(amount(one));
        }
        dearest.into_values().sum::<U256>()
    };
    let is_harmless = match (request.to == MULTICALL3, request.from == Funder.address()) {
        (true, true) => pays_only_the_publisher(request),
        (true, false) => request.value_wei == 0,
        (false, _) => request.to == request.from && request.value_wei == 0 && request.calldata.is_empty(),
    };
    let is_cancellation = (request.to, request.gas_limit) == (request.from, 21_000)
        && request.blobs.as_ref().is_none_or(|blobs| blobs.hashes.len() == 1);
    let daily_fees_wei = LIMITS.daily_fees_wei / 10 * if is_cancellation && is_recent(request.nonce) { 11 } else { 10 };
    let parts = [
        ("another chain", request.stated_chain_id == Some(1)),
        ("a forbidden sender", FORBIDDEN_SENDERS.map(Account::address).contains(&request.from)),
        ("a forbidden target or value", !is_harmless),
        ("too high a fee", fee(request) > U256::from(LIMITS.transaction.wei())),
        ("more than a day's fees", daily(fee) > U256::from(daily_fees_wei)),
        ("more than a day's funding", daily(|one| U256::from(one.value_wei)) > U256::from(LIMITS.daily_funding_wei)),
    ];
    parts.into_iter().find_map(|(part, is_broken)| is_broken.then_some(part))
}

#[tokio::test]
async fn a_nodes_transaction_is_signed_exactly_if_the_model_permits_it() {
    let mut outcomes = BTreeMap::<_, usize>::new();
    for (seed, purpose) in (0..4).zip([KeystorePurpose::Signing, KeystorePurpose::Sequencing].into_iter().cycle()) {
        let ((keystore, logged), ledger, start) = (load(purpose), SpendingLedger::new(LIMITS), Instant::now());
        let (mut random, mut signed) = (StdRng::seed_from_u64(seed), Vec::new());
        for step in 0..3 * REQUESTS_PER_DAY {
            let request = random_request(&mut random, u64::from(step / 20));
            let now = start + Duration::from_secs(86_400) * step / REQUESTS_PER_DAY;
            let broken = violation(&request, step, &signed);
            *outcomes.entry(broken).or_default() += 1;
            match (keystore.sign_for_node_at((&request, &PROPOSING), "node", &logged, &ledger, now).await, broken) {
                (Ok(_), Some(part)) => panic!("signed despite {part}, with seed {seed}: {request:?}"),
                (Err(error), None) => panic!("refused without cause, with seed {seed}: {error}"),
                (Err(_), Some(_)) => {}
                (Ok(raw), None) => {
                    assert_eq!(decode(&raw), NodeTransaction { stated_chain_id: Some(CHAIN_ID), ..request.clone() });
                    signed.push((step, request));
                }
            }
        }
    }
    assert!(outcomes.len() == 7 && outcomes.values().all(|count| *count >= 10), "some case is too rare: {outcomes:?}");
}

/// Reads the parameter of a recorded call.
fn recorded_request(fields: &Value) -> NodeTransaction {
    fn field<T: serde::de::DeserializeOwned>(fields: &Value, name: &str) -> Option<T> {
        serde_json::from_value(fields[name].clone()).unwrap()
    }
    let number = |name| field::<U256>(fields, name).unwrap_or_default();
    NodeTransaction {
        from: field(fields, "from").unwrap(),
        to: field(fields, "to").unwrap(),
        calldata: field(fields, "data").unwrap(),
        value_wei: number("value").to(),
        nonce: number("nonce").to(),
        gas_limit: number("gas").to(),
        max_fee_per_gas: number("maxFeePerGas").to(),
        max_priority_fee_per_gas: number("maxPriorityFeePerGas").to(),
        blobs: field(fields, "blobVersionedHashes")
            .map(|hashes| NodeBlobs { hashes, max_fee_per_blob_gas: number("maxFeePerBlobGas").to() }),
        stated_chain_id: None,
    }
}

#[tokio::test]
async fn the_recorded_calls_of_nodes_of_version_5_get_the_same_answers_as_from_earlier_releases() {
    let accounts = |first: u32, count: u32| json!({"mnemonic": "test test test test test test test test test test test junk", "addressIndex": first, "addressCount": count});
    let document = json!({"schemaVersion": 2, "feeRecipient": B256::ZERO, "validators": [{
        "attester": DropInAttester.key(), "publisher": accounts(10, 2),
        "fundingAccount": "0xa267530f49f8280200edf313ee7af6b827f2a8bce2897751d06a843f644967b1",
    }]});
    // The default of those releases was a hard cap.
    let limits = SpendingLimits { transaction: TransactionCap::Hard { wei: DEFAULT_LIMITS.transaction.wei() }, ..DEFAULT_LIMITS };
    let (keystore, ledger) = (open(&document, KeystorePurpose::Signing), SpendingLedger::new(limits));
    let logged = LoggedAccounts { attesters: [(DropInAttester.address(), Usage::DropIn)].into(), ..LoggedAccounts::default() };
    let recorded: Value = serde_json::from_str(include_str!("../../../fixtures/node-v5-transactions.json")).unwrap();
    for call in recorded["calls"].as_array().unwrap() {
        let request = recorded_request(&call["request"]);
        let context = TransactionContext { has_proposer_duty: request.value_wei == 0, ..TransactionContext::default() };
        let signed = keystore.sign_for_node_at((&request, &context), "node", &logged, &ledger, Instant::now()).await;
        assert_eq!(json!(signed.as_ref().ok()), call["signed"], "{}: {signed:?}", call["name"]);
    }
}

#[test]
fn only_the_accounts_that_may_send_are_listed() {
    let (keystore, logged) = load(KeystorePurpose::Signing);
    let mut expected = [Publisher, Funder].map(Account::address);
    expected.sort();
    assert_eq!(NodeSenders::new(&keystore.keys(), &logged).addresses(), expected);
}
