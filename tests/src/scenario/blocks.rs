//! Tests checkpoints that contain several blocks. Each slot lasts 12 s and has four sub-slots of 2 s.

mod hasher;
mod successor;

use alloy::primitives::Address;
use anyhow::{Context, Result};
use ollin_protocol::field::Fr;
use ollin_protocol::tx::TxHash;
use serde_json::{Value, json};

use super::leader_kill::{LeaderKillReport, wait_between_slots};
use super::{RunLength, ScenarioOptions};
use crate::clock::now_ms;
use crate::official::OfficialNodeProcess;
use crate::replica::ReplicaProcess;
use crate::report::ScenarioOutcome;
use crate::traffic::{self, wait_for_receipts};
use crate::wallet::OfficialWallet;
use crate::world::World;
use crate::{agreement, explorer};

const SUB_SLOT_MS: u64 = 2_000;
/// The time from the start of a slot's building to the start of its first sub-slot, in milliseconds.
const INITIALIZATION_MS: u64 = 500;
/// The receipt statuses of a transaction that is in a block.
const MINED_STATUSES: [&str; 2] = ["proposed", "checkpointed"];
/// The number of transactions with slow public calls that the scenario sends at once. Together they fit the gas limit of one
/// block, but take too long to execute in one block.
const SLOW_TX_COUNT: usize = 24;

pub(super) async fn run_scenario(world: &mut World, request: ScenarioOptions) -> Result<ScenarioOutcome> {
    let mut outcome = ScenarioOutcome::new("blocks", &LeaderKillReport::HEADINGS);
    give_coinbases(world)?;
    world.restart_with(&[1, 2, 3], &[("SEQ_BLOCK_DURATION_MS", &SUB_SLOT_MS.to_string())]).await?;
    let mut accepted = Vec::new();
    if request.form == RunLength::Full {
        accepted.extend(successor::without_bodies(world, &mut outcome).await?);
    }
    accepted.extend(contract(world, &mut outcome).await?);
    if request.form == RunLength::Full {
        accepted.extend(run_wallet_on_proposed_blocks(world).await?);
    }
    world
        .restart_with(
            &[1, 2, 3],
            &[("SEQ_MAX_TX_PER_BLOCK", &successor::MAX_TXS_PER_BLOCK.to_string()), ("SEQ_MIN_TX_PER_BLOCK", "1")],
        )
        .await?;
    accepted.extend(successor::kill_at_failpoints(world, request, &mut outcome).await?);
    let start = agreement::height(world).await?;
    accepted.extend(successor::transfer_between_blocks(world, &mut outcome).await?);
    traffic::check_exactly_once(world, &accepted, &mut outcome).await?;
    if request.form == RunLength::Full {
        successor::kill_in_idle_slot(world, &mut outcome).await?;
    }
    let follower = OfficialNodeProcess::follower(world.l1_info(), &world.directory().join("follower")).await?;
    let compared = agreement::compare_chain(world, &follower, agreement::height(world).await?, &mut outcome).await?;
    outcome.check(format!("{} of them are not the first of their checkpoint", compared.later_blocks), compared.later_blocks > 0);
    explorer::compare_block_queries(world, &follower, start, &mut outcome).await?;
    Ok(outcome)
}

/// Publishes a contract, and calls it before the block with the publication is on L1. Then sends more slow calls to it than one
/// block has time to execute. Returns the hashes of all transactions sent.
async fn contract(world: &World, outcome: &mut ScenarioOutcome) -> Result<Vec<TxHash>> {
    let (node, (publication, address)) = (world.replicas()[0].public().with_long_timeout(), hasher::publication(world)?);
    wait_between_slots(world).await?;
    let published = wait_for_receipts(world, traffic::send(&node, &publication).await?, &MINED_STATUSES).await?;
    let is_known = !node.call::<Value>("node_getContract", json!([address])).await?.is_null();
    outcome.check("a contract is served as soon as its receipt names a block", is_known);

    let call = hasher::call(world, address);
    let called = wait_for_receipts(world, traffic::send(&node, &call).await?, &MINED_STATUSES).await?;
    let seen_ms = now_ms();
    outcome.check("and runs in a later block", called["executionResult"] == "success");
    let slot = header(world, &published).await?["slotNumber"].take();
    let is_beside = header(world, &called).await?["slotNumber"] == slot;
    outcome.optional_check("of the same checkpoint, before L1 has either", is_beside && called["status"] == "proposed");
    let slot = serde_json::from_value::<Fr>(slot)?.to_u64().context("no slot")?;
    let waited_ms = seen_ms.saturating_sub(world.clock().build_start_ms(slot) + INITIALIZATION_MS + SUB_SLOT_MS);
    outcome.figure("from the start of its sub-slot to `proposed` at every replica", format!("{waited_ms} ms"));
    outcome.optional_check("a receipt says `proposed` within that sub-slot", waited_ms < SUB_SLOT_MS);

    wait_between_slots(world).await?;
    let mut sent = vec![publication.hash, call.hash];
    for _ in 0..SLOW_TX_COUNT {
        sent.push(traffic::send(&node, &hasher::call(world, address)).await?);
    }
    let (mut numbers, mut slowest_ms) = (Vec::new(), 0);
    for hash in &sent[2..] {
        numbers.push(wait_for_receipts(world, *hash, &MINED_STATUSES).await?["blockNumber"].as_u64());
    }
    numbers.sort_unstable();
    numbers.dedup();
    for replica in world.replicas() {
        slowest_ms = slowest_ms.max(hasher::slowest_block_ms(replica)?);
    }
    outcome.figure(
        "transactions that only hash",
        format!("{SLOW_TX_COUNT} in {} blocks, the slowest {slowest_ms} ms", numbers.len()),
    );
    outcome.optional_check("no replica needs more than half a sub-slot for one of their blocks", slowest_ms <= SUB_SLOT_MS / 2);
    Ok(sent)
}

/// Runs the official wallet in a mode in which it continues as soon as a receipt has the status `proposed`. Its transactions
/// therefore refer to blocks that are not on L1 yet.
async fn run_wallet_on_proposed_blocks(world: &World) -> Result<Vec<TxHash>> {
    let nodes: Vec<_> = world.replicas().iter().map(ReplicaProcess::public).collect();
    let wallet = OfficialWallet::start(&nodes[..1], &world.directory().join("wallet")).await?;
    for order in ["trustProposed", "deployAccounts", "deployPrivateToken", "usePublicToken"] {
        wallet.call(order).await?;
    }
    wallet.call("checkBalances").await
}

/// Returns the global variables from the header of the block that `receipt` names.
async fn header(world: &World, receipt: &Value) -> Result<Value> {
    let running = world.replicas().iter().find(|replica| replica.child().is_some()).context("no replica runs")?;
    let mut header: Value =
        running.public().with_long_timeout().call("node_getBlockHeader", json!([receipt["blockNumber"]])).await?;
    Ok(header["globalVariables"].take())
}

/// Returns the coinbase address, which receives a block's fees, that the test puts into the keystore of `replica`. Each replica
/// gets a different address, so a block's header shows which replica's address was used.
fn coinbase(replica: u64) -> Address {
    Address::left_padding_from(&replica.to_be_bytes())
}

fn give_coinbases(world: &mut World) -> Result<()> {
    let mut keystore: Value = serde_json::from_slice(&std::fs::read(world.directory().join("keystore.json"))?)?;
    for id in 1..=3 {
        keystore["validators"][0]["coinbase"] = json!(coinbase(id));
        let path = world.directory().join(format!("keystore-{id}.json"));
        // Copy the original first, so that the new keystore gets the same file permissions.
        std::fs::copy(world.directory().join("keystore.json"), &path)?;
        std::fs::write(&path, keystore.to_string())?;
        world.replica_mut(id).set_env("KEY_STORE_DIRECTORY", path.display().to_string());
    }
    Ok(())
}
