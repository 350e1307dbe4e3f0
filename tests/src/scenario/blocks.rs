//! Tests checkpoints that contain several blocks. Each slot lasts 12 s and has four sub-slots of 2 s.

mod hasher;
mod successor;

use alloy::primitives::Address;
use anyhow::{Context, Result};
use ollin_protocol::field::Fr;
use ollin_protocol::tx::TxHash;
use serde_json::{Value, json};

use super::strike::{Strike, between_slots};
use super::{Form, Request};
use crate::clock::now_ms;
use crate::official::Official;
use crate::replica::Replica;
use crate::report::Outcome;
use crate::traffic::{self, everywhere};
use crate::wallet::Wallet;
use crate::world::World;
use crate::{agreement, explorer};

const SUB_SLOT_MS: u64 = 2_000;
/// The time from the start of a slot's building to the start of its first sub-slot, in milliseconds.
const INITIALIZATION_MS: u64 = 500;
/// The receipt statuses of a transaction that is in a block.
const MINED: [&str; 2] = ["proposed", "checkpointed"];
/// The number of slow transactions that are sent at once. Together they fit the gas limit of one block, but take too long to
/// execute in one block.
const SLOW: usize = 24;

pub(super) async fn play(world: &mut World, request: Request) -> Result<Outcome> {
    let mut outcome = Outcome::new("blocks", &Strike::HEADS);
    give_coinbases(world)?;
    restart_with(world, &[("SEQ_BLOCK_DURATION_MS", &SUB_SLOT_MS.to_string())]).await?;
    let mut accepted = Vec::new();
    if request.form == Form::Full {
        accepted.extend(successor::without_bodies(world, &mut outcome).await?);
    }
    accepted.extend(contract(world, &mut outcome).await?);
    if request.form == Form::Full {
        accepted.extend(hasty_wallet(world).await?);
    }
    restart_with(world, &[("SEQ_MAX_TX_PER_BLOCK", &successor::PER_BLOCK.to_string()), ("SEQ_MIN_TX_PER_BLOCK", "1")]).await?;
    accepted.extend(successor::of_kills(world, request, &mut outcome).await?);
    let start = agreement::height(world).await?;
    accepted.extend(successor::of_transfer(world, &mut outcome).await?);
    traffic::exactly_once(world, &accepted, &mut outcome).await?;
    if request.form == Form::Full {
        successor::of_idle_slot(world, &mut outcome).await?;
    }
    let follower = Official::follower(world.facts(), &world.directory().join("follower")).await?;
    let compared = agreement::chain(world, &follower, agreement::height(world).await?, &mut outcome).await?;
    outcome.check(format!("{} of them are not the first of their checkpoint", compared.later), compared.later > 0);
    explorer::blocks(world, &follower, start, &mut outcome).await?;
    Ok(outcome)
}

/// Publishes a contract and calls it while its block is only proposed. Then sends more slow calls than one block has time for.
/// Returns the hashes of all transactions sent.
async fn contract(world: &World, outcome: &mut Outcome) -> Result<Vec<TxHash>> {
    let (node, (publication, address)) = (world.replicas()[0].public().patient(), hasher::publication(world)?);
    between_slots(world).await?;
    let published = everywhere(world, traffic::send(&node, &publication).await?, &MINED).await?;
    let is_known = !node.call::<Value>("node_getContract", json!([address])).await?.is_null();
    outcome.check("a contract is served as soon as its receipt names a block", is_known);

    let call = hasher::call(world, address);
    let called = everywhere(world, traffic::send(&node, &call).await?, &MINED).await?;
    let seen_ms = now_ms();
    outcome.check("and runs in a later block", called["executionResult"] == "success");
    let slot = header(world, &published).await?["slotNumber"].take();
    let is_beside = header(world, &called).await?["slotNumber"] == slot;
    outcome.goal("of the same checkpoint, before L1 has either", is_beside && called["status"] == "proposed");
    let slot = serde_json::from_value::<Fr>(slot)?.to_u64().context("no slot")?;
    let waited_ms = seen_ms.saturating_sub(world.clock().build_start_ms(slot) + INITIALIZATION_MS + SUB_SLOT_MS);
    outcome.figure("from the start of its sub-slot to `proposed` at every replica", format!("{waited_ms} ms"));
    outcome.goal("a receipt says `proposed` within that sub-slot", waited_ms < SUB_SLOT_MS);

    between_slots(world).await?;
    let mut sent = vec![publication.hash, call.hash];
    for _ in 0..SLOW {
        sent.push(traffic::send(&node, &hasher::call(world, address)).await?);
    }
    let (mut numbers, mut slowest_ms) = (Vec::new(), 0);
    for hash in &sent[2..] {
        numbers.push(everywhere(world, *hash, &MINED).await?["blockNumber"].as_u64());
    }
    numbers.sort_unstable();
    numbers.dedup();
    for replica in world.replicas() {
        slowest_ms = slowest_ms.max(hasher::slowest_block_ms(replica)?);
    }
    outcome.figure("transactions that only hash", format!("{SLOW} in {} blocks, the slowest {slowest_ms} ms", numbers.len()));
    outcome.goal("no replica needs more than half a sub-slot for one of their blocks", slowest_ms <= SUB_SLOT_MS / 2);
    Ok(sent)
}

/// Runs the official wallet in a mode in which it continues as soon as a receipt has the status `proposed`. Its transactions
/// therefore refer to blocks that are not on L1 yet.
async fn hasty_wallet(world: &World) -> Result<Vec<TxHash>> {
    let nodes: Vec<_> = world.replicas().iter().map(Replica::public).collect();
    let wallet = Wallet::start(&nodes[..1], &world.directory().join("wallet")).await?;
    for order in ["trustProposed", "deployAccounts", "deployPrivateToken", "usePublicToken"] {
        wallet.order(order).await?;
    }
    wallet.order("checkBalances").await
}

/// Returns the global variables from the header of the block that `receipt` names.
async fn header(world: &World, receipt: &Value) -> Result<Value> {
    let running = world.replicas().iter().find(|replica| replica.child().is_some()).context("no replica runs")?;
    let mut header: Value = running.public().patient().call("node_getBlockHeader", json!([receipt["blockNumber"]])).await?;
    Ok(header["globalVariables"].take())
}

/// Returns the coinbase address in this replica's keystore. Each replica has a different address, so a block shows which
/// replica's coinbase was used.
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
        world.replica_mut(id)?.set("KEY_STORE_DIRECTORY", path.display().to_string());
    }
    Ok(())
}

async fn restart_with(world: &mut World, settings: &[(&str, &str)]) -> Result<()> {
    for id in 1..=3 {
        world.kill(id)?;
        for (name, value) in settings {
            world.replica_mut(id)?.set(name, *value);
        }
        world.restart(id).await?;
    }
    Ok(())
}
