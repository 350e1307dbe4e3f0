//! The same question to an official node and to every replica: the answers are equal, key for key.

use anyhow::{Context, Result, ensure};
use ollin_protocol::field::Fr;
use ollin_protocol::genesis::GenesisSettings;
use ollin_protocol::hash::poseidon2_hash_with_separator;
use ollin_protocol::tx::ContractInstance;
use serde_json::{Value, json};

use crate::official::Official;
use crate::report::Outcome;
use crate::wait::until;
use crate::world::World;

/// The fee juice contract, its map of balances, and the separator of a map's slots.
const BALANCES: (Fr, Fr, u32) = (Fr::from_u64(5), Fr::from_u64(1), 4_015_149_901);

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
    let expected: Value = official.rpc().call(method, params.clone()).await?;
    // A header that it has hashed is written with the promise of that hash, which no schema knows.
    let mut expected: Value = serde_json::from_str(&expected.to_string().replace(r#""_cachedHash":{},"#, ""))?;
    // Nor does one know the column by which its archiver unwinds a class.
    if let ("node_getContractClass", Some(class)) = (method, expected.as_object_mut()) {
        class.remove("l2BlockNumber");
    }
    for replica in world.replicas() {
        let found: Value = replica.public().patient().call(method, params.clone()).await?;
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
