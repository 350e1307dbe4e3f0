//! The same question to an official node and to every replica: the answers are equal, key for key.

use std::collections::BTreeSet;
use std::time::Instant;

use anyhow::{Context, Result, ensure};
use ollin_protocol::field::Fr;
use ollin_protocol::genesis::GenesisSettings;
use ollin_protocol::hash::poseidon2_hash_with_separator;
use ollin_protocol::tx::ContractInstance;
use serde_json::{Value, json};

use crate::official::Official;
use crate::report::Outcome;
use crate::rpc::Rpc;
use crate::wait::until;
use crate::world::World;

/// The fee juice contract, its map of balances, and the separator of a map's slots.
const BALANCES: (Fr, Fr, u32) = (Fr::from_u64(5), Fr::from_u64(1), 4_015_149_901);

/// A method and its parameters.
pub type Question = (String, Value);

/// What a chain held.
#[derive(Clone, Copy, Debug, Default)]
pub struct Compared {
    /// Blocks with transactions.
    pub filled: usize,
    /// Blocks that are not the first of their checkpoints.
    pub later: usize,
    /// Transactions.
    pub transactions: usize,
    /// Classes and instances.
    pub contracts: usize,
}

/// The answer that all give.
///
/// # Errors
/// When one gives another, with the first place in which it differs.
pub async fn answer(world: &World, official: &Official, method: &str, params: Value) -> Result<Value> {
    let expected = as_read(method, official.rpc().call(method, params.clone()).await?)?;
    for replica in world.replicas() {
        let found = as_read(method, replica.public().patient().call(method, params.clone()).await?)?;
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

/// Asks each question of the official node and of the replicas in turn, and records whether all results and refusals are equal. A
/// method's first difference is told.
///
/// # Errors
/// When a node does not answer.
pub async fn all(world: &World, official: &Official, what: &str, questions: &[Question], outcome: &mut Outcome) -> Result<()> {
    compare(world, official, Batch { what, questions, read: std::convert::identity }, outcome).await
}

/// The same for a wallet's requests. They reach back to checkpoints that the reorgs of earlier scenarios have moved, so where those lie
/// on L1 is not compared.
///
/// # Errors
/// When a node does not answer.
pub async fn recorded(world: &World, official: &Official, questions: &[Question], outcome: &mut Outcome) -> Result<()> {
    let read = |mut answer: Value| {
        answer.as_array_mut().into_iter().flatten().filter_map(Value::as_object_mut).for_each(|item| drop(item.remove("l1")));
        answer
    };
    compare(world, official, Batch { what: "recorded requests", questions, read }, outcome).await
}

struct Batch<'a> {
    what: &'a str,
    questions: &'a [Question],
    /// What is compared of an answer.
    read: fn(Value) -> Value,
}

async fn compare(
    world: &World,
    official: &Official,
    Batch { what, questions, read }: Batch<'_>,
    outcome: &mut Outcome,
) -> Result<()> {
    let (start, mut differing, mut refused) = (Instant::now(), BTreeSet::new(), 0);
    for (question @ (method, params), replica) in questions.iter().zip(world.replicas().iter().cycle()) {
        if differing.contains(method) {
            continue;
        }
        let nodes = (replica.public().patient(), official.rpc());
        let both = || async {
            tokio::try_join!(said(&nodes.0, question), said(&nodes.1, question)).map(|(ours, theirs)| (read(ours), read(theirs)))
        };
        // The chain moves on between two answers about its tip.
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

/// Compares every block up to `height` with its five roots, effects, receipts and contracts, and a balance after it.
///
/// # Errors
/// The first difference.
pub async fn chain(world: &World, official: &Official, height: u64, outcome: &mut Outcome) -> Result<Compared> {
    official.reached(height, world.clock().slots(10)).await?;
    for replica in world.replicas() {
        let look = || async { replica.status().await.filter(|status| status.l2_tips.checkpointed.block.number.get() >= height) };
        until(format!("replica {} at height {height}", replica.id()), world.clock().slots(10), look)
            .await
            .context(replica.log_tail(8))?;
    }
    let same = async |method: &str, params| answer(world, official, method, params).await;
    let payer = GenesisSettings::TEST_ACCOUNTS.addresses().next().context("a test account")?;
    let balance = poseidon2_hash_with_separator(&[BALANCES.1, payer], BALANCES.2);
    let mut compared = Compared::default();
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
            for (method, name) in published(effect) {
                compared.contracts += usize::from(!same(method, json!([name])).await?.is_null());
            }
        }
        compared.filled += usize::from(!effects.is_empty());
        compared.later += usize::from(block["indexWithinCheckpoint"] != 0);
        compared.transactions += effects.len();
    }
    let Compared { transactions, contracts, .. } = compared;
    outcome.check(
        format!("an official node agrees on {height} blocks, {transactions} transactions and {contracts} contracts"),
        transactions > 0,
    );
    Ok(compared)
}

/// The height of the first replica.
///
/// # Errors
/// When it does not answer.
pub async fn height(world: &World) -> Result<u64> {
    let first = world.replicas().first().context("no replicas")?;
    let state: Value = first.public().patient().call("node_getWorldStateSyncStatus", json!([])).await?;
    state["latestBlockNumber"].as_u64().context("a state without a height")
}

/// A result, or a refusal. Schemas and simulators refuse in words of their own, so that only their codes are compared.
async fn said(node: &Rpc, (method, params): &Question) -> Result<Value> {
    let mut answer = node.answer(method, params).await?;
    let Some(error) = answer.get("error") else { return as_read(method, answer["result"].take()) };
    let has_own_words = error["code"] == -32701 || method == "node_simulatePublicCalls";
    Ok(json!({ "refused": error["code"], "words": (!has_own_words).then(|| &error["message"]) }))
}

/// A result without what the official client's schemas pass over, and without what tells of one node's own start.
fn as_read(method: &str, result: Value) -> Result<Value> {
    // An official node writes a header that it has hashed with the promise of that hash. JavaScript has one kind of number.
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

/// What asks for the classes and instances that an effect publishes.
fn published(effect: &Value) -> Vec<(&'static str, Value)> {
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
