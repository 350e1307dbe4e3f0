//! Sends the same JSON-RPC requests to an official node and to the replicas, and checks that the responses are equal.

use std::collections::BTreeSet;
use std::time::Instant;

use anyhow::{Context, Result, ensure};
use ollin_protocol::field::Fr;
use ollin_protocol::genesis::GenesisSettings;
use ollin_protocol::hash::poseidon2_hash_with_separator;
use ollin_protocol::tx::ContractInstance;
use serde_json::{Value, json};

use crate::official::OfficialNodeProcess;
use crate::report::ScenarioOutcome;
use crate::rpc::Rpc;
use crate::wait::until;
use crate::world::World;

/// The constants that locate a fee juice balance in public storage. They are the contract's address, the storage slot of its
/// balance map, and the hash separator for map entries.
const BALANCES: (Fr, Fr, u32) = (Fr::from_u64(5), Fr::from_u64(1), 4_015_149_901);

/// A JSON-RPC request, as a method name and its parameters.
pub type RpcQuery = (String, Value);

/// Counts of the blocks, transactions and contracts on which the replicas and an official node were compared.
#[derive(Clone, Copy, Debug, Default)]
pub struct ComparedCounts {
    /// The number of blocks with at least one transaction.
    pub non_empty_blocks: usize,
    /// The number of blocks that are not the first in their checkpoint.
    pub later_blocks: usize,
    pub transactions: usize,
    /// The number of contract classes and instances that were published in the compared blocks.
    pub contracts: usize,
}

/// Sends one request to the official node and to every replica, and returns their common result.
///
/// # Errors
/// When a call fails or a replica's result differs. The error shows the first difference.
pub async fn agreed_result(world: &World, official: &OfficialNodeProcess, method: &str, params: Value) -> Result<Value> {
    let expected = normalize(method, official.rpc().call(method, params.clone()).await?)?;
    for replica in world.replicas() {
        let found = normalize(method, replica.public().with_long_timeout().call(method, params.clone()).await?)?;
        ensure!(
            found == expected,
            "{method} {:.150} at replica {}: {}",
            params.to_string(),
            replica.id(),
            difference(&found, &expected)
        );
    }
    Ok(expected)
}

/// Sends each request to the official node and to one replica, rotating through the replicas. Records in `outcome` whether all
/// results and errors are equal, and reports only the first difference for each method.
///
/// # Errors
/// When a node does not answer.
pub async fn compare_all(
    world: &World,
    official: &OfficialNodeProcess,
    what: &str,
    questions: &[RpcQuery],
    outcome: &mut ScenarioOutcome,
) -> Result<()> {
    compare(world, official, QueryBatch { what, questions, read: std::convert::identity }, outcome).await
}

/// Compares the replicas' and the official node's responses to requests that were recorded from a wallet, ignoring the responses'
/// `l1` fields. The requests cover old checkpoints, which a reorg may have moved to other L1 blocks.
///
/// # Errors
/// When a node does not answer.
pub async fn compare_recorded(
    world: &World,
    official: &OfficialNodeProcess,
    questions: &[RpcQuery],
    outcome: &mut ScenarioOutcome,
) -> Result<()> {
    let read = |mut answer: Value| {
        answer.as_array_mut().into_iter().flatten().filter_map(Value::as_object_mut).for_each(|item| drop(item.remove("l1")));
        answer
    };
    compare(world, official, QueryBatch { what: "recorded requests", questions, read }, outcome).await
}

struct QueryBatch<'a> {
    what: &'a str,
    questions: &'a [RpcQuery],
    /// A function that extracts the part of a JSON-RPC response on which the official node and the replica must agree.
    read: fn(Value) -> Value,
}

async fn compare(
    world: &World,
    official: &OfficialNodeProcess,
    QueryBatch { what, questions, read }: QueryBatch<'_>,
    outcome: &mut ScenarioOutcome,
) -> Result<()> {
    let (start, mut differing, mut refused) = (Instant::now(), BTreeSet::new(), 0);
    for (question @ (method, params), replica) in questions.iter().zip(world.replicas().iter().cycle()) {
        if differing.contains(method) {
            continue;
        }
        let nodes = (replica.public().with_long_timeout(), official.rpc());
        let both = || async {
            tokio::try_join!(comparable_response(&nodes.0, question), comparable_response(&nodes.1, question))
                .map(|(ours, theirs)| (read(ours), read(theirs)))
        };
        // Retry until the responses match, because the chain's tip may advance between the two calls.
        let equal = until(method, world.clock().slots(4), || async { both().await.ok().filter(|(ours, theirs)| ours == theirs) });
        match equal.await {
            Ok((answer, _)) => refused += usize::from(answer.get("refused").is_some()),
            Err(_) => {
                let (found, expected) = both().await?;
                if found == expected {
                    continue;
                }
                outcome.check(format!("{method} {:.200}: {}", params.to_string(), difference(&found, &expected)), false);
                differing.insert(method);
            }
        }
    }
    let methods = questions.iter().map(|(method, _)| method).collect::<BTreeSet<_>>().len();
    outcome.check(
        format!("{} {what} of {methods} methods have an official node's answers, {refused} of them refusals", questions.len()),
        differing.is_empty() && refused < questions.len(),
    );
    outcome.figure(format!("time for the {what}"), format!("{} s", start.elapsed().as_secs()));
    Ok(())
}

/// Checks that the replicas and the official node agree on every block up to `height`. This covers its five tree roots,
/// transaction effects, receipts and contracts, and a test account's balance after it.
///
/// # Errors
/// At the first difference.
pub async fn compare_chain(
    world: &World,
    official: &OfficialNodeProcess,
    height: u64,
    outcome: &mut ScenarioOutcome,
) -> Result<ComparedCounts> {
    official.wait_for_height(height, world.clock().slots(10)).await?;
    for replica in world.replicas() {
        let look = || async { replica.status().await.filter(|status| status.l2_tips.checkpointed.block.number.get() >= height) };
        until(format!("replica {} at height {height}", replica.id()), world.clock().slots(10), look)
            .await
            .context(replica.log_tail(8))?;
    }
    let same = async |method: &str, params| agreed_result(world, official, method, params).await;
    let payer = GenesisSettings::TEST_ACCOUNTS.addresses().next().context("a test account")?;
    let balance = poseidon2_hash_with_separator(&[BALANCES.1, payer], BALANCES.2);
    let mut compared = ComparedCounts::default();
    same("node_getBlock", json!([0])).await?;
    same("node_getBlocks", json!([1, height.min(3)])).await?;
    for number in 1..=height {
        let block = same("node_getBlock", json!([number])).await?;
        ensure!(same("node_getPublicStorageAt", json!([number, BALANCES.0, balance])).await? != json!(Fr::ZERO), "no balance");
        let effects = block["body"]["txEffects"].as_array().context("a block without a body")?;
        for effect in effects {
            same("node_getTxEffect", json!([effect["txHash"]])).await?;
            let receipt = same("node_getTxReceipt", json!([effect["txHash"]])).await?;
            ensure!(
                same("node_getBlockHeader", json!([receipt["blockHash"]])).await? == block["header"],
                "another block by its hash"
            );
            for (method, name) in contract_queries(effect) {
                compared.contracts += usize::from(!same(method, json!([name])).await?.is_null());
            }
        }
        compared.non_empty_blocks += usize::from(!effects.is_empty());
        compared.later_blocks += usize::from(block["indexWithinCheckpoint"] != 0);
        compared.transactions += effects.len();
    }
    let ComparedCounts { transactions, contracts, .. } = compared;
    outcome.check(
        format!("an official node agrees on {height} blocks, {transactions} transactions and {contracts} contracts"),
        transactions > 0,
    );
    Ok(compared)
}

/// Returns the latest block number in the first replica's world state.
///
/// # Errors
/// When the replica does not respond.
pub async fn height(world: &World) -> Result<u64> {
    let first = world.replicas().first().context("no replicas")?;
    let state: Value = first.public().with_long_timeout().call("node_getWorldStateSyncStatus", json!([])).await?;
    state["latestBlockNumber"].as_u64().context("a state without a height")
}

/// Sends a request and returns its result or its error in a comparable form. Validation and simulation errors are reduced to
/// their code, because each implementation words them differently.
async fn comparable_response(node: &Rpc, (method, params): &RpcQuery) -> Result<Value> {
    let mut answer = node.call_raw(method, params).await?;
    let Some(error) = answer.get("error") else { return normalize(method, answer["result"].take()) };
    let has_own_words = error["code"] == -32701 || method == "node_simulatePublicCalls";
    Ok(json!({ "refused": error["code"], "words": (!has_own_words).then(|| &error["message"]) }))
}

/// Normalises the result of a JSON-RPC call, so that a replica's result can be compared with an official node's. Removes the
/// fields that the official client ignores, and those that depend on when the node was started.
fn normalize(method: &str, result: Value) -> Result<Value> {
    // An official node serialises an empty `_cachedHash` promise in headers that it has hashed. It also writes `0.0` as `0`,
    // because JavaScript has only one number type.
    let text = result.to_string().replace(r#""_cachedHash":{},"#, "").replace(r#""rate":0.0,"#, r#""rate":0,"#);
    let mut result: Value = serde_json::from_str(&text)?;
    let (places, keys): (&[&str], &[&str]) = match method {
        "node_getContractClass" => (&[""], &["l2BlockNumber"]),
        "node_getL2Tips" => (&["/checkpointed", "/proven", "/finalized"], &["number", "hash"]),
        "node_getValidatorStats" => (&[""], &["initialSlot", "lastProcessedSlot"]),
        _ => (&[], &[]),
    };
    for place in places {
        if let Some(members) = result.pointer_mut(place).and_then(Value::as_object_mut) {
            members.retain(|key, _| !keys.contains(&key.as_str()));
        }
    }
    Ok(result)
}

/// Returns the RPC method and argument that look up each contract class and instance published by a transaction effect.
fn contract_queries(effect: &Value) -> Vec<(&'static str, Value)> {
    let logs = |kind: &str| effect[kind].as_array().into_iter().flatten();
    let instance =
        |log: &Value| ContractInstance::from_log(&serde_json::from_value::<Vec<Fr>>(log["fields"].clone()).ok()?).ok()?;
    let instances = logs("privateLogs").filter_map(instance).map(|instance| ("node_getContract", json!(instance.address)));
    instances.chain(logs("contractClassLogs").map(|log| ("node_getContractClass", log["fields"]["fields"][1].clone()))).collect()
}

fn difference(found: &Value, expected: &Value) -> String {
    let [found, expected] = [found, expected].map(|value| format!("{value:#}"));
    let first = found.lines().zip(expected.lines()).find(|(found, expected)| found != expected).unwrap_or_default();
    format!("{:.200} where the official node has {:.200}", first.0.trim(), first.1.trim())
}
