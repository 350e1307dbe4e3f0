//! Extra checks in the long form of the `peer` scenario. They cover harder failures, a block of the maximum size, and a
//! transaction that only official nodes accept.

use anyhow::{Context, Result};
use futures::future::try_join_all;
use ollin_protocol::field::Fr;
use ollin_protocol::tx::{CONTRACT_CLASS_REGISTRY, ContractClassLogFields, ContractClassLogHash, Padded};
use ollin_schema::view::FitnessClass;
use serde_json::{Value, json};

use super::context::PeerScenario;
use crate::failpoint::Failpoint;
use crate::peering::{CONNECT_TIMEOUT, KeyOwner};
use crate::replica::ReplicaProcess;
use crate::scenario::SETTLE_TIMEOUT;
use crate::traffic;
use crate::wait::until;

/// The maximum number of transactions in a block when p2p is enabled.
const MAX_BLOCK_TRANSACTIONS: usize = 32;
/// The tag in the first field of a contract class log that broadcasts a utility function.
///
/// Source: npm @aztec/constants 4.1.2, `CONTRACT_CLASS_REGISTRY_UTILITY_FUNCTION_BROADCASTED_MAGIC_VALUE`.
const BROADCAST_TAG: &str = "0x06549ee6586be1c25c81f2d579c06a4c3f31255def74dd729903811d90ba2369";

pub(super) async fn run_scenario(stage: &mut PeerScenario<'_>) -> Result<()> {
    check_block_sent_only_by_leader(stage).await?;
    leader_without_peers(stage).await?;
    full_block(stage).await?;
    function_broadcast(stage).await
}

/// Kills the leader right after it has gossiped a block, before any follower has done so. The block contains a transaction that
/// the official validator lacks, so the followers must serve that transaction for the block to land.
async fn check_block_sent_only_by_leader(stage: &mut PeerScenario<'_>) -> Result<()> {
    stage.peering.connect(stage.world).await?;
    stage.advance_to_slot_of(KeyOwner::Ollin).await?;
    let leader = stage.world.wait_until_settled(SETTLE_TIMEOUT).await?;
    let followers: Vec<&ReplicaProcess> = stage.world.replicas().iter().filter(|replica| replica.id() != leader).collect();
    let held: Vec<_> = followers.iter().map(|follower| follower.failpoints().clone()).collect();
    held[0].arm(Failpoint::BeforeAnnouncing)?;
    held.iter().try_for_each(|failpoints| failpoints.arm(Failpoint::BeforeGossip))?;
    stage.world.replica(leader).failpoints().arm(Failpoint::BlockSent)?;
    let (slot, hash) = (stage.slot, traffic::send(followers[0].public(), &traffic::build_tx(stage.world, |_| ())).await?);
    stage.kill_when_reached(leader, Failpoint::BlockSent).await?;
    let has_landed =
        traffic::transactions_on_l1(stage.world, slot).await?.get(&slot).is_some_and(|hashes| hashes.contains(&hash));
    let were_silent = held.iter().all(|failpoints| failpoints.hit(Failpoint::BeforeGossip).is_some_and(|hit| hit.slot == slot));
    stage.outcome.check(
        "a block that only the killed leader had sent lands, with a transaction that was never gossiped",
        has_landed && were_silent,
    );
    held.iter().try_for_each(|failpoints| {
        [Failpoint::BeforeAnnouncing, Failpoint::BeforeGossip].into_iter().try_for_each(|point| failpoints.release(point))
    })?;
    stage.check_next_slot("").await?;
    held.iter().try_for_each(|failpoints| failpoints.clear())
}

/// Disconnects the leader from its p2p peers for one of our slots and one of the official validator's. Both slots must land, and
/// the leader must report itself as degraded.
async fn leader_without_peers(stage: &mut PeerScenario<'_>) -> Result<()> {
    for side in [KeyOwner::Ollin, KeyOwner::Official] {
        stage.peering.connect(stage.world).await?;
        stage.advance_to_slot_of(side).await?;
        let leader = stage.world.wait_until_settled(SETTLE_TIMEOUT).await?;
        stage.peering.cut(leader);
        stage.check_next_slot(&format!("replica {leader} leads and has no peer")).await?;
        let replica = stage.world.replica(leader);
        let look = || async {
            let status = replica.status().await?;
            let own = status.leadership.replicas.iter().find(|own| own.id.get() == leader)?;
            (own.class == Some(FitnessClass::Degraded)
                && status.warnings.iter().any(|warning| warning.code.as_str() == "no_peers"))
            .then_some(())
        };
        let is_degraded = until("the replica's own verdict", CONNECT_TIMEOUT, look).await.is_ok();
        stage.outcome.check(format!("replica {leader} warns that it has no peer, and counts as degraded"), is_degraded);
    }
    stage.peering.connect(stage.world).await
}

/// Sends our replicas more transactions than fit in a block, and checks that a full block lands. Tries up to three times, because
/// on a slow machine the transactions may not all arrive within one sub-slot.
async fn full_block(stage: &mut PeerScenario<'_>) -> Result<()> {
    let mut largest = 0;
    for _ in 0..3 {
        stage.advance_to_slot_of(KeyOwner::Ollin).await?;
        let txs: Vec<_> = (0..MAX_BLOCK_TRANSACTIONS + 4).map(|_| traffic::build_tx(stage.world, |_| ())).collect();
        let sent = try_join_all(
            txs.iter().zip(stage.world.replicas().iter().cycle()).map(|(tx, replica)| traffic::send(replica.public(), tx)),
        )
        .await?;
        stage.check_next_slot("more transactions than a block takes").await?;
        let mut blocks = Vec::new();
        for hash in sent {
            let receipt: Value = stage.world.replicas()[0].public().call("node_getTxReceipt", json!([hash])).await?;
            blocks.extend(receipt["blockNumber"].as_u64());
        }
        largest = blocks.iter().map(|block| blocks.iter().filter(|other| *other == block).count()).max().unwrap_or(0);
        if largest >= MAX_BLOCK_TRANSACTIONS {
            break;
        }
    }
    stage.outcome.check(
        format!("our largest block has {largest} transactions, and the validator attests it"),
        largest == MAX_BLOCK_TRANSACTIONS,
    );
    Ok(())
}

/// Sends the official validator a transaction that broadcasts a utility function, which our mempool rejects. Checks that we still
/// attest to the official block that includes it.
async fn function_broadcast(stage: &mut PeerScenario<'_>) -> Result<()> {
    let fields: ContractClassLogFields = Padded::new(vec![BROADCAST_TAG.parse()?, Fr::from_u64(7)])?;
    let log =
        Padded::new(vec![ContractClassLogHash { value: fields.hash(), length: 2, contract_address: CONTRACT_CLASS_REGISTRY }])?;
    let tx = traffic::build_tx(stage.world, |tx| {
        (traffic::side_effects(tx).contract_class_logs, tx.contract_class_logs) = (log, vec![fields])
    });
    let refusal =
        traffic::send(stage.world.replicas()[0].public(), &tx).await.err().context("a replica has taken a broadcast")?;
    stage.outcome.check(format!("a replica refuses a function broadcast: {refusal}"), refusal.to_string().contains("Broadcasts"));
    let (first, hash) = (stage.slot, traffic::send(&stage.peering.official().rpc(), &tx).await?);
    stage.advance_to_slot_of(KeyOwner::Official).await?;
    stage.check_next_slot("a function broadcast").await?;
    let has_landed = traffic::transactions_on_l1(stage.world, first).await?.values().any(|hashes| hashes.contains(&hash));
    stage.outcome.check("we attest an official block with that broadcast", has_landed);
    Ok(())
}
