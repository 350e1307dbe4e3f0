//! Tests governance signals: without a checkpoint, with a checkpoint, after a restart of all replicas, and through a failover.

use alloy::primitives::Address;
use alloy::sol_types::SolEvent;
use anyhow::Result;
use serde_json::{Value, json};

use super::{L1Event, SLOTS_TO_WAIT, events, set_config};
use crate::failpoint::Failpoint;
use crate::report::ScenarioOutcome;
use crate::scenario::SETTLE_TIMEOUT;
use crate::scenario::leader_kill::kill_held_leader;
use crate::wait::until;
use crate::world::World;

alloy::sol! {
    event SignalCast(address indexed payload, uint256 indexed round, address indexed signaler);
}

pub(super) async fn run(world: &mut World, outcome: &mut ScenarioOutcome) -> Result<()> {
    // Any contract can serve as a payload, because nothing is submitted to governance here.
    let (first, second) = (world.l1_info().inbox, world.l1_info().registry);
    let follower = world.wait_until_settled(SETTLE_TIMEOUT).await? % 3 + 1;
    let mixed = set_config(world, follower, json!({"governanceProposerPayload": second, "minTxsPerBlock": 0})).await;
    outcome.check("a call with another key changes nothing", mixed.is_err() && shown_payloads(world).await? == [None; 3]);
    set_config(world, follower, json!({"governanceProposerPayload": Address::repeat_byte(7)})).await?;
    let look = || async {
        world
            .find_replica(follower)?
            .status()
            .await?
            .warnings
            .into_iter()
            .find(|warning| warning.code.as_str() == "governance_payload")
    };
    outcome.check("a payload without code is warned of", until("a warning", SETTLE_TIMEOUT, look).await.is_ok());

    set_config(world, follower, json!({"governanceProposerPayload": first})).await?;
    let alone = wait_for_signal(world, first, 0).await?;
    outcome.check(
        format!("slot {} has no checkpoint, and its signal goes alone", alone.slot),
        world.chain().landed().await?.is_empty(),
    );

    for id in 1..=3 {
        world.kill(id)?;
        world.replica_mut(id).set_env("SEQ_BUILD_CHECKPOINT_IF_EMPTY", "true");
        world.replica_mut(id).set_env("SEQ_MIN_TX_PER_BLOCK", "0");
    }
    (1..=3).try_for_each(|id| world.replica_mut(id).start())?;
    let leader = world.wait_until_settled(SETTLE_TIMEOUT).await?;
    outcome
        .check("one call has reached all replicas, and outlives their restart", shown_payloads(world).await? == [Some(first); 3]);
    let look = || async {
        let (landed, signals) = (world.chain().landed().await.ok()?, signals(world).await.ok()?);
        let is_with_checkpoint =
            |signal: &&L1Event| landed.get(&signal.slot).is_some_and(|one| one.fact.transaction == signal.transaction);
        (signals.iter().filter(is_with_checkpoint).count() >= 2).then_some(())
    };
    let together =
        world.until_in_own_slots("two signals beside their checkpoints", world.clock().slots(SLOTS_TO_WAIT), look).await;
    outcome.check("signals travel in their checkpoint's transaction", together.is_ok());

    let slot = hold_at_vote(world, leader, &[]).await?;
    let has_landed = world.wait_for_slot_result(slot).await?.is_some();
    let has_signal = signals(world).await?.iter().any(|signal| signal.slot == slot);
    outcome.check(format!("slot {slot} lands although its vote is stuck"), has_landed && !has_signal);

    // The publisher is held too, so that the leader dies between the vote's claim and any attempt.
    let slot = hold_at_vote(world, leader, &[Failpoint::BundleClaimed]).await?;
    set_config(world, leader, json!({"governanceProposerPayload": second})).await?;
    let has_landed = kill_held_leader(world, leader, Failpoint::VoteClaimed, slot).await?.landed.is_some();
    let later = wait_for_signal(world, second, slot + 1).await?;
    let resumed = signals(world).await?.into_iter().find(|signal| signal.slot == slot).map(|signal| payload_of(&signal));
    outcome.check(
        format!("killed in slot {slot}: the successor lands it with the signal that was bound"),
        has_landed && resumed == Some(first),
    );
    outcome.check(format!("slot {} signals for the payload that was set meanwhile", later.slot), later.slot > slot);
    Ok(())
}

/// Waits until `leader` has claimed a vote and is held there, and returns the slot. The failpoints in `also` are armed too.
async fn hold_at_vote(world: &World, leader: u64, also: &[Failpoint]) -> Result<u64> {
    let points = world.replica(leader).failpoints();
    points.clear()?;
    also.iter().chain(&[Failpoint::VoteClaimed]).try_for_each(|point| points.arm(*point))?;
    let hit = || std::future::ready(points.hit(Failpoint::VoteClaimed));
    Ok(world.until_in_own_slots("a claimed vote", world.clock().slots(SLOTS_TO_WAIT), hit).await?.slot)
}

async fn signals(world: &World) -> Result<Vec<L1Event>> {
    events(world, SignalCast::SIGNATURE_HASH).await
}

fn payload_of(signal: &L1Event) -> Address {
    Address::from_word(signal.topics[0])
}

async fn wait_for_signal(world: &World, payload: Address, first_slot: u64) -> Result<L1Event> {
    let is_wanted = |signal: &L1Event| signal.slot >= first_slot && payload_of(signal) == payload;
    let look = || async { signals(world).await.ok()?.into_iter().find(is_wanted) };
    world.until_in_own_slots(&format!("a signal for {payload}"), world.clock().slots(SLOTS_TO_WAIT), look).await
}

/// Returns the payload that `nodeAdmin_getConfig` shows at each replica.
async fn shown_payloads(world: &World) -> Result<Vec<Option<Address>>> {
    let mut payloads = Vec::new();
    for replica in world.replicas() {
        let config: Value = replica.admin().with_long_timeout().call("nodeAdmin_getConfig", json!([])).await?;
        payloads.push(serde_json::from_value(config["governanceProposerPayload"].clone())?);
    }
    Ok(payloads)
}
