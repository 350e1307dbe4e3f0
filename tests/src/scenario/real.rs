//! The scenario with a public network's parameters: slots of 72 s, L1 blocks of 12 s, epochs of 32 slots and a committee of 48.
//! The cluster holds all 64 validators. It builds across an epoch's end with transactions and a governance signal, and two of its
//! leaders are killed. An official node is its p2p peer, and must reach the same tip.

use std::collections::BTreeMap;
use std::time::Duration;

use alloy::primitives::{Bytes, U256};
use alloy::rpc::types::Log;
use alloy::sol_types::{SolCall, SolEvent};
use anyhow::{Context, Result};
use ollin_dev_l1::test_transaction;
use ollin_protocol::tx::TxHash;
use serde_json::{Value, json};
use tokio_util::sync::CancellationToken;

use super::metrics::series;
use crate::chain::LandedCheckpoint;
use crate::clock::{now_ms, sleep_until_ms};
use crate::failpoint::Failpoint;
use crate::official::{LOOPBACK_P2P_SETTINGS, OfficialNodeProcess};
use crate::peering::P2pIdentity;
use crate::report::{ScenarioOutcome, median};
use crate::rpc::Rpc;
use crate::wait::until_every;
use crate::world::World;
use crate::{agreement, traffic};

/// The settings with which the profile of `testnet` divides a slot. The official node gets them too.
const TESTNET_TIMING: [(&str, &str); 5] = [
    ("SEQ_BLOCK_DURATION_MS", "6000"),
    ("SEQ_L1_PUBLISHING_TIME_ALLOWANCE_IN_SLOT", "36"),
    ("SEQ_MAX_TX_PER_CHECKPOINT", "72"),
    ("SEQ_MIN_TX_PER_BLOCK", "1"),
    ("P2P_MIN_TX_POOL_AGE_MS", "2000"),
];
/// The number of signatures that a checkpoint needs in a committee of 48.
const QUORUM: usize = 33;
/// The interval between two transactions. It is shorter than a sub-slot, so that every sub-slot has a block.
const TRANSACTION_INTERVAL: Duration = Duration::from_secs(5);
/// The interval at which the scenario polls. It is long, so that a long run leaves the processor to the replicas.
const POLL_INTERVAL: Duration = Duration::from_millis(500);
const HEADINGS: [&str; 8] =
    ["slot", "epoch", "blocks", "transactions", "signatures", "seconds into slot", "attestations at peer", "event"];

alloy::sol! {
    /// Source: npm @aztec/l1-artifacts 4.1.2, `IEmpire`.
    event SignalCast(address indexed payload, uint256 indexed round, address indexed signaler);
    function signalCount(address instance, uint256 round, address payload) external view returns (uint256);
}

/// The observations of one slot.
struct SlotRecord {
    landed: Option<LandedCheckpoint>,
    blocks: usize,
    transactions: usize,
    /// The number of the slot's attestations that the official node has received by gossip.
    gossiped: usize,
    event: String,
}

/// Runs at least `slots` slots, and continues until one of them is in the next epoch.
pub(super) async fn run_scenario(world: &mut World, slots: u64) -> Result<ScenarioOutcome> {
    let mut outcome = ScenarioOutcome::new("real", &HEADINGS);
    let follower = start(world).await?;
    let stop = CancellationToken::new();
    let nodes = world.replicas().iter().map(|replica| replica.public().clone()).collect();
    let sender = tokio::spawn(send_transactions(nodes, world.l1_info().rollup_version, stop.clone()));

    let floor = world.created()["floor"].as_u64().context("the cluster has no floor")?;
    let being_built = world.clock().slot_at(now_ms() / 1000 + world.clock().ethereum_slot_duration).unwrap_or_default();
    let first = floor.max(being_built) + 1;
    let at_start = world.clock().slot_at(world.ready_ms() / 1000).unwrap_or_default();
    let last = (first + slots - 1).max(at_start.next_multiple_of(world.l1_info().epoch_duration));
    // The first leader dies between two blocks. The second one dies when it has recorded the L1 transaction and not sent it.
    let kills = [(first + slots / 4, Failpoint::BlockSigned), (first + slots * 2 / 3, Failpoint::AttemptRecorded)];
    let mut records = BTreeMap::new();
    for slot in first..=last {
        if slot == last {
            // Stop in time for the last slot to include every transaction. That slot therefore has only one block.
            sleep_until_ms(world.clock().build_start_ms(slot)).await;
            stop.cancel();
        }
        let kill = kills.iter().find(|(at, _)| *at == slot).map(|(_, point)| *point);
        let record = observe_slot(world, &follower, (slot, kill), &mut outcome).await;
        let result = if record.landed.is_some() { "landed" } else { "lost" };
        println!("  slot {slot} of {first} to {last}: {result}, {} blocks. {}", record.blocks, record.event);
        records.insert(slot, record);
    }
    report_slots(world, &records, &mut outcome);

    // Evaluate each of the remaining checks even if an earlier one fails, because a run is long.
    let checked = traffic::check_exactly_once(world, &sender.await?, &mut outcome).await;
    record_error("the transactions", checked, &mut outcome);
    let checked = check_signals(world, &mut outcome).await;
    record_error("the signals", checked, &mut outcome);
    let checked = check_follower(world, &follower, &mut outcome).await;
    record_error("the official node", checked, &mut outcome);
    let checked = report_replicas(world, &mut outcome).await;
    record_error("the replicas", checked, &mut outcome);
    Ok(outcome)
}

/// Starts the replicas and the official node, and creates the cluster.
async fn start(world: &mut World) -> Result<OfficialNodeProcess> {
    let (facts, directory, identity) = (world.l1_info().clone(), world.directory().join("follower"), P2pIdentity::new()?);
    for id in 1..=3 {
        let replica = world.replica_mut(id);
        for (name, value) in LOOPBACK_P2P_SETTINGS.iter().chain(&TESTNET_TIMING) {
            replica.set_env(name, *value);
        }
        replica.set_env("P2P_TRUSTED_PEERS", identity.record(&facts).to_string());
        // Any address with code can be signalled for.
        replica.set_env("GOVERNANCE_PROPOSER_PAYLOAD_ADDRESS", facts.inbox.to_string());
        replica.start()?;
    }
    let mut settings = identity.settings();
    let own = TESTNET_TIMING.into_iter().chain([("P2P_DISCOVERY_DISABLED", "true")]);
    settings.extend(own.map(|(name, value)| (name.to_owned(), value.to_owned())));
    let (follower, ()) = tokio::try_join!(OfficialNodeProcess::peer(&facts, &directory, settings), world.create_cluster())?;
    world.wait_until_settled(super::SETTLE_TIMEOUT).await?;
    Ok(follower)
}

/// Sends transactions to the nodes in turn until `stop`, and returns the hashes of those that were accepted.
async fn send_transactions(nodes: Vec<Rpc>, rollup_version: u64, stop: CancellationToken) -> Vec<TxHash> {
    let (mut accepted, mut ticks) = (Vec::new(), tokio::time::interval(TRANSACTION_INTERVAL));
    for node in nodes.iter().cycle() {
        if stop.run_until_cancelled(ticks.tick()).await.is_none() {
            break;
        }
        // A killed replica accepts nothing, and its turn is skipped.
        accepted.extend(traffic::send(node, &test_transaction(rollup_version, rand::random())).await);
    }
    accepted
}

/// Waits until the slot has landed or is over, and kills its leader at the given failpoint.
async fn observe_slot(
    world: &mut World,
    follower: &OfficialNodeProcess,
    (slot, kill): (u64, Option<Failpoint>),
    outcome: &mut ScenarioOutcome,
) -> SlotRecord {
    let mut record = SlotRecord { landed: None, blocks: 0, transactions: 0, gossiped: 0, event: String::new() };
    let mut victim = None;
    if let Some(point) = kill {
        match kill_leader(world, point).await {
            Ok((id, failover_ms)) => {
                victim = Some(id);
                record.event = format!("replica {id} killed at {point}");
                outcome.figure(format!("from the kill at {point} to an active leader"), format!("{failover_ms} ms"));
            }
            Err(error) => record_error("a kill", Err(error), outcome),
        }
    }
    let observed = observe_checkpoint(world, follower, slot, &mut record).await;
    record_error(&format!("slot {slot}"), observed, outcome);
    let running = match victim {
        Some(id) => world.restart(id).await,
        None => (1..=3).try_for_each(|id| world.ensure_running(id)),
    };
    if running.is_err() {
        record_error("a replica", running, outcome);
        record_error("the recovery", world.recover().await, outcome);
    }
    record
}

/// Kills the replica that reaches `point` next. Returns its id, and the milliseconds until another replica is the active leader.
async fn kill_leader(world: &mut World, point: Failpoint) -> Result<(u64, u64)> {
    // Arm every replica, because leadership may move before the slot begins.
    let (victim, _) = world.hold_first_at(point, world.clock().slots(2)).await?;
    let killed_ms = world.kill(victim)?;
    let (_, active_ms) = world.wait_for_leader(Some(victim), super::SETTLE_TIMEOUT).await?;
    Ok((victim, active_ms.saturating_sub(killed_ms)))
}

async fn observe_checkpoint(world: &World, follower: &OfficialNodeProcess, slot: u64, record: &mut SlotRecord) -> Result<()> {
    let (chain, clock) = (world.chain(), world.clock());
    let look = || async {
        let (time, head) = (chain.head_timestamp().await.ok()?, chain.head_number().await.ok()?);
        // Search only recent blocks, because reading a checkpoint recovers all of its signatures.
        let since = time.checked_sub(clock.slot_start(slot))? / clock.ethereum_slot_duration;
        let landed = chain.landed_since(head.saturating_sub(since + 1)).await.ok()?.remove(&slot);
        (landed.is_some() || time >= clock.slot_end(slot)).then_some(landed)
    };
    record.landed = until_every(POLL_INTERVAL * 2, format!("slot {slot} landed or over"), clock.slots(3), look).await?;
    let gossiped: Result<Vec<Value>> = follower.rpc().call("p2p_getCheckpointAttestationsForSlot", json!([slot])).await;
    record.gossiped = gossiped.map_or(0, |attestations| attestations.len());
    let Some(number) = record.landed.as_ref().map(LandedCheckpoint::checkpoint) else { return Ok(()) };
    let node = world.replicas().iter().find(|replica| replica.child().is_some()).context("no replica runs")?.public();
    let look = || async { node.call::<Vec<Value>>("node_getCheckpoints", json!([number, 1])).await.ok()?.pop() };
    let published = until_every(POLL_INTERVAL, format!("checkpoint {number} at a replica"), clock.slots(1) / 2, look).await?;
    let blocks = published["checkpoint"]["blocks"].as_array().context("a checkpoint without blocks")?;
    record.blocks = blocks.len();
    record.transactions = blocks.iter().filter_map(|block| block["body"]["txEffects"].as_array()).map(Vec::len).sum();
    Ok(())
}

fn report_slots(world: &World, records: &BTreeMap<u64, SlotRecord>, outcome: &mut ScenarioOutcome) {
    let epoch_of = |slot: u64| slot / world.l1_info().epoch_duration;
    let seconds_into_slot = |landed: &LandedCheckpoint| landed.timestamp - world.clock().slot_start(landed.slot());
    for (slot, record) in records {
        outcome.table.row([
            slot.to_string(),
            epoch_of(*slot).to_string(),
            record.blocks.to_string(),
            record.transactions.to_string(),
            record.landed.as_ref().map_or(0, |landed| landed.signatures).to_string(),
            record.landed.as_ref().map_or_else(|| "lost".to_owned(), |landed| seconds_into_slot(landed).to_string()),
            record.gossiped.to_string(),
            record.event.clone(),
        ]);
    }
    let landed: Vec<&LandedCheckpoint> = records.values().filter_map(|record| record.landed.as_ref()).collect();
    outcome.check(format!("{} of {} slots land", landed.len(), records.len()), landed.len() == records.len());
    outcome.check(format!("each has {QUORUM} signatures"), landed.iter().all(|landed| landed.signatures == QUORUM));
    let epochs = landed.first().zip(landed.last()).map(|(first, last)| (epoch_of(first.slot()), epoch_of(last.slot())));
    outcome.check("they cross the end of an epoch", epochs.is_some_and(|(first, last)| first < last));
    let kills = records.values().filter(|record| !record.event.is_empty() && record.landed.is_some()).count();
    outcome.check(format!("{kills} of 2 slots land although their leader is killed"), kills == 2);
    let most_blocks = records.values().map(|record| record.blocks).max().unwrap_or(0);
    outcome.check(format!("a checkpoint has up to {most_blocks} blocks, of the 4 that fit"), (2..=4).contains(&most_blocks));
    let heard = records.values().filter(|record| record.gossiped >= QUORUM).count();
    outcome.check(format!("the official node accepts a quorum of attestations by gossip in {heard} slots"), heard > 0);

    let (blocks, transactions) = records.values().fold((0, 0), |sum, one| (sum.0 + one.blocks, sum.1 + one.transactions));
    outcome
        .figure("landed", format!("{} of {} slots, {blocks} blocks, {transactions} transactions", landed.len(), records.len()));
    let seconds: Vec<u64> = landed.iter().copied().map(seconds_into_slot).collect();
    if let Some((median, latest)) = median(&seconds).zip(seconds.iter().max()) {
        outcome.figure("from a slot's start to its L1 block", format!("median {median} s, at most {latest} s"));
    }
}

/// Checks that the governance contract has counted signals for the payload that the replicas were started with.
async fn check_signals(world: &World, outcome: &mut ScenarioOutcome) -> Result<()> {
    let facts = world.l1_info();
    let l1 = Rpc::new(facts.rpc_url.as_str())?.with_long_timeout();
    let filter = json!([{"fromBlock": "0x0", "topics": [SignalCast::SIGNATURE_HASH, facts.inbox.into_word()]}]);
    let signals: Vec<Log> = l1.call("eth_getLogs", filter).await?;
    let mut counted = U256::ZERO;
    if let Some(signal) = signals.last() {
        let round = SignalCast::decode_log(&signal.inner)?.round;
        let input = Bytes::from(signalCountCall { instance: facts.rollup, round, payload: facts.inbox }.abi_encode());
        let count: Bytes = l1.call("eth_call", json!([{"to": signal.address(), "data": input}, "latest"])).await?;
        counted = signalCountCall::abi_decode_returns(&count)?;
    }
    outcome.figure("governance signals on L1", signals.len().to_string());
    outcome.check(format!("the governance contract counts {counted} signals in the latest round"), !counted.is_zero());
    Ok(())
}

async fn check_follower(world: &World, follower: &OfficialNodeProcess, outcome: &mut ScenarioOutcome) -> Result<()> {
    let mut tip = 0;
    for replica in world.replicas() {
        let look = || replica.status();
        let status = until_every(POLL_INTERVAL, "a replica's status", super::SETTLE_TIMEOUT, look).await?;
        tip = tip.max(status.l2_tips.checkpointed.block.number.get());
    }
    agreement::compare_chain(world, follower, tip, outcome).await?;
    outcome.check("L1 has pruned nothing", world.chain().prunes().await?.is_empty());
    Ok(())
}

/// Checks that no replica warns about its clock or its L1 endpoint, and reports the replicas' memory.
async fn report_replicas(world: &World, outcome: &mut ScenarioOutcome) -> Result<()> {
    let mut most_bytes: f64 = 0.0;
    for replica in world.replicas() {
        let status = until_every(POLL_INTERVAL, "a replica's status", super::SETTLE_TIMEOUT, || replica.status()).await?;
        let codes: Vec<&str> = status.warnings.iter().map(|warning| warning.code.as_str()).collect();
        outcome.check(
            format!("replica {} does not warn about L1's pace (its warnings: {})", replica.id(), json!(codes)),
            !codes.iter().any(|code| ["clock_skew", "archiver"].contains(code)),
        );
        let metrics = replica.public().with_long_timeout().text("/metrics").await?;
        most_bytes = series(&metrics, "process_resident_memory_bytes").map(|(_, bytes)| bytes).fold(most_bytes, f64::max);
    }
    outcome.figure("memory of a replica", format!("at most {:.0} MiB", most_bytes / f64::from(1 << 20)));
    Ok(())
}

fn record_error(subject: &str, result: Result<()>, outcome: &mut ScenarioOutcome) {
    if let Err(error) = result {
        outcome.check(format!("{subject}: {error:#}"), false);
    }
}
