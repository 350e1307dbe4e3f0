//! Tests a proposer's votes against the real governance and slashing contracts.
//!
//! The cluster holds three of the committee's four keys. The test holds the fourth, with which it commits an offence.

pub(super) mod early_warning;
mod signals;
mod slashing;

use alloy::primitives::{Address, B256, Bytes};
use alloy::rpc::types::Log;
use anyhow::{Context, Result};
use ollin_protocol::multicall::{BundledCall, decode_aggregate3};
use serde_json::{Value, json};

use super::SETTLE_TIMEOUT;
use super::hostile_checkpoints::OUR_KEYS;
use crate::chain::parse_quantity;
use crate::official::{OfficialNodeProcess, PeerDiscovery};
use crate::report::ScenarioOutcome;
use crate::rpc::Rpc;
use crate::world::World;

/// The number of the cluster's own slots to wait for something that its proposers do.
const SLOTS_TO_WAIT: u32 = 10;

/// An event on L1, with the slot and the transaction that it belongs to.
struct L1Event {
    slot: u64,
    /// The indexed arguments.
    topics: Vec<B256>,
    transaction: B256,
}

pub(super) async fn run_scenario(world: &mut World) -> Result<ScenarioOutcome> {
    let mut outcome = ScenarioOutcome::new("votes", &[]);
    // Only a validator watches for offences. This one has a key that is not staked, so it never proposes.
    let key = world.l1_info().publisher_keys.last().context("no spare key")?.private_key;
    let (signing, directory) =
        ([("VALIDATOR_PRIVATE_KEYS".to_owned(), key.to_string())].into(), world.directory().join("official"));
    let official = OfficialNodeProcess::validator(world.l1_info(), &directory, signing, PeerDiscovery::None).await?;
    let keystore = world.keystore_of(OUR_KEYS)?;
    for id in 1..=3 {
        let replica = world.replica_mut(id);
        replica.set_env("KEY_STORE_DIRECTORY", &keystore);
        replica.set_env("SEQ_BUILD_CHECKPOINT_IF_EMPTY", "false");
        replica.set_env("SEQ_MIN_TX_PER_BLOCK", "1");
        replica.set_env("SEQ_L1_PUBLISHING_TIME_ALLOWANCE_IN_SLOT", "2");
        replica.set_env("SLASH_GRACE_PERIOD_L2_SLOTS", "1");
        replica.start()?;
    }
    world.create_cluster().await?;
    world.wait_until_settled(SETTLE_TIMEOUT).await?;

    signals::run(world, &mut outcome).await?;
    slashing::run(world, &official, &mut outcome).await?;
    Ok(outcome)
}

async fn set_config(world: &World, replica: u64, config: Value) -> Result<()> {
    world.replica(replica).admin().with_long_timeout().call("nodeAdmin_setConfig", json!([config])).await
}

fn l1_rpc(world: &World) -> Result<Rpc> {
    Ok(Rpc::new(world.l1_info().rpc_url.as_str())?.with_long_timeout())
}

/// Returns all events on L1 whose signature has the hash `topic`, oldest first.
async fn events(world: &World, topic: B256) -> Result<Vec<L1Event>> {
    let l1 = l1_rpc(world)?;
    let logs: Vec<Log> =
        l1.call("eth_getLogs", json!([{"fromBlock": "earliest", "toBlock": "latest", "topics": [topic]}])).await?;
    let mut events = Vec::new();
    for log in logs {
        let block: Value = l1.call("eth_getBlockByHash", json!([log.block_hash, false])).await?;
        let slot = world.clock().slot_at(parse_quantity(&block["timestamp"])?).context("an event before genesis")?;
        let transaction = log.transaction_hash.context("a log without a transaction")?;
        events.push(L1Event { slot, topics: log.topics().iter().skip(1).copied().collect(), transaction });
    }
    Ok(events)
}

/// Returns the sender of an L1 transaction, and the calls that it makes through Multicall3.
async fn sender_and_calls(world: &World, hash: B256) -> Result<(Address, Vec<BundledCall>)> {
    let transaction = world.chain().transaction(hash).await?.context("an unknown transaction")?;
    let input: Bytes = serde_json::from_value(transaction["input"].clone())?;
    Ok((serde_json::from_value(transaction["from"].clone())?, decode_aggregate3(&input).unwrap_or_default()))
}
