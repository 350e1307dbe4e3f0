//! Checks transaction validation. A replica must reject an invalid transaction with the same message as an official node, and
//! malformed input with an error of its own.

use anyhow::{Context, Result};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use ollin_protocol::field::Fr;
use ollin_protocol::tx::{Calldata, ContractClassLogFields, ContractClassLogHash, Expiry, Padded, PrivateLog, Tx};
use ollin_workload::builders::Call;
use serde_json::{Value, json};

use crate::agreement;
use crate::official::OfficialNodeProcess;
use crate::report::ScenarioOutcome;
use crate::traffic::{self, side_effects};
use crate::world::World;

const ONE: Fr = Fr::from_u64(1);
/// The tag in the first field of the private log that publishes a contract instance.
const INSTANCE_TAG: &str = "0x1a7e1badb79abdd38c684b3c8306ffe7ecb33c69e3380d9855730aaaa83a21a8";

/// The mutations that each make a valid transaction invalid in one way.
const INVALID_MUTATIONS: [fn(&mut Tx); 19] = [
    |tx| tx.data.expiry = Expiry::new(1),
    |tx| tx.data.constants.chain_id = ONE,
    |tx| tx.data.constants.rollup_version = ONE,
    |tx| tx.data.constants.vk_tree_root = ONE,
    |tx| tx.data.constants.protocol_contracts_hash = ONE,
    |tx| tx.data.constants.anchor.total_fees = ONE,
    |tx| side_effects(tx).nullifiers = list(vec![Fr::from_u64(999); 2]),
    |tx| side_effects(tx).nullifiers = list(vec![ONE]),
    |tx| tx.calldata = vec![Calldata::new(vec![ONE])],
    |tx| tx.contract_class_logs = vec![Padded::default()],
    |tx| add_class_log(tx, 2, |_| ONE),
    |tx| add_class_log(tx, 1, ContractClassLogFields::hash),
    |tx| add_instance_log(tx, 2),
    |tx| add_instance_log(tx, 1),
    |tx| tx.data.constants.gas_settings.gas_limits.l2_gas = 439_999,
    |tx| tx.data.constants.gas_settings.gas_limits.l2_gas = 6_540_001,
    |tx| tx.data.constants.gas_settings.gas_limits.da_gas = 786_433,
    |tx| tx.data.constants.gas_settings.max_fees_per_gas.fee_per_l2_gas = 0,
    |tx| tx.data.fee_payer = ONE,
];

pub(super) async fn run_scenario(world: &World, official: &OfficialNodeProcess, outcome: &mut ScenarioOutcome) -> Result<()> {
    let replica = world.replicas()[0].public().with_long_timeout();
    let verdict = async |params| agreement::agreed_result(world, official, "node_isValidTx", params).await;
    let (good, worst) =
        (traffic::build_tx(world, |_| ()), traffic::build_tx(world, |tx| INVALID_MUTATIONS.iter().for_each(|fault| fault(tx))));
    outcome.check("a test transaction is valid for all", verdict(json!([good])).await?["result"] == "valid");
    verdict(json!([worst, { "skipFeeEnforcement": true }])).await?;
    let large = traffic::build_tx(world, |tx| tx.calldata = vec![Calldata { values: vec![ONE; 13_245], hash: ONE }]);
    let setups = bad_setups()?.map(|call| traffic::build_public_tx(world, &[call], &[]));
    for tx in INVALID_MUTATIONS.map(|fault| traffic::build_tx(world, fault)).into_iter().chain([worst, large]).chain(setups) {
        let reasons: Vec<String> = serde_json::from_value(verdict(json!([tx])).await?["reason"].take()).context("it is valid")?;
        let words = format!("Invalid tx: {}", reasons.join(", "));
        outcome.check(format!("as by an official node: {words:.90}"), fails_with(traffic::send(&replica, &tx).await, &words));
    }
    let public = traffic::build_public_tx(world, &[traffic::authorization()], &[]);
    outcome.check("one with an allowed setup is valid for all", verdict(json!([public])).await?["result"] == "valid");
    for (what, params) in malformed(&good) {
        outcome.check(format!("refused: {what}"), fails_with(replica.call::<()>("node_sendTx", params).await, "-32701"));
    }
    agreement::agreed_result(world, official, "node_getTxReceipt", json!([good.hash])).await?;
    Ok(())
}

/// Returns one setup call for each reason for which the allow list of setup functions can reject a call.
fn bad_setups() -> Result<[Call; 5]> {
    let with =
        |calldata: &[u64]| Call { calldata: calldata.iter().copied().map(Fr::from_u64).collect(), ..traffic::authorization() };
    let sender = "0x30644e72e131a029b85045b68181585d2833e84879b9709143e1f593f0000000".parse()?;
    Ok([
        with(&[1]),
        with(&[1 << 32]),
        with(&[0xb839_de91]),
        with(&[0x6196_6b7c, 1, 1, 1]),
        Call { sender, ..traffic::authorization() },
    ])
}

fn fails_with<T>(answer: Result<T>, words: &str) -> bool {
    answer.is_err_and(|error| error.to_string().contains(words))
}

fn malformed(good: &Tx) -> [(&'static str, Value); 7] {
    let data = good.data.to_bytes();
    let with = |key: &str, text: String| {
        let mut tx = json!(good);
        tx[key] = text.into();
        json!([tx])
    };
    [
        ("no parameter", json!([])),
        ("no object", json!([7])),
        ("not base64", with("data", "!".to_owned())),
        ("truncated", with("data", STANDARD.encode(&data[..data.len() - 1]))),
        ("trailing bytes", with("data", STANDARD.encode([&data[..], &[0]].concat()))),
        ("a field above the modulus", with("data", STANDARD.encode([&[0, 0xff], &data[2..]].concat()))),
        ("a length that lies", with("chonkProof", STANDARD.encode([0xff; 4]))),
    ]
}

fn list<T: Default + PartialEq, const N: usize>(items: Vec<T>) -> Padded<T, N> {
    Padded::new(items).expect("the lists above are short")
}

/// Adds a contract class log with two fields to `tx`. The caller supplies the log's declared `length` and the function that
/// computes its `hash`, so that a test can make either wrong.
fn add_class_log(tx: &mut Tx, length: u32, hash: fn(&ContractClassLogFields) -> Fr) {
    let fields = list(vec![ONE; 2]);
    side_effects(tx).contract_class_logs =
        list(vec![ContractClassLogHash { value: hash(&fields), length, contract_address: ONE }]);
    tx.contract_class_logs = vec![fields];
}

/// Adds a log to `tx` that publishes a contract instance with the given `version`. Nearly all of its other fields, including the
/// address, are 1. One public key, the incoming viewing key, is set to the curve's generator point.
fn add_instance_log(tx: &mut Tx, version: u64) {
    let field = |text: &str| text.parse().expect("a field element");
    let mut fields = [ONE; 16];
    (fields[0], fields[2]) = (field(INSTANCE_TAG), Fr::from_u64(version));
    fields[9] = field("0x0000000000000002cf135e7506a45d632d270d45f1181294833fc48d823f272c");
    side_effects(tx).private_logs = list(vec![PrivateLog { fields, emitted_length: 16 }]);
}
