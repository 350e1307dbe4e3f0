//! Checks the proofs of transactions that come from peers, by gossip or in another proposer's block.

use anyhow::{Context, Result};
use ollin_p2p::NodeRecord;
use ollin_protocol::gossip::GossipTopic;
use serde_json::json;

use super::wrapper::{with_accepted_proof, with_forged_proof};
use super::{OBSERVED, counts, is_stored, private_tx};
use crate::peering::{CONNECT_TIMEOUT, HarnessPeer, MixedCommittee, OUR_KEYS};
use crate::report::ScenarioOutcome;
use crate::scenario::metrics::series;
use crate::traffic;
use crate::wait::until;
use crate::world::World;

/// Gossips one transaction with an accepted proof and one with a forged proof.
pub(super) async fn gossip(world: &World, outcome: &mut ScenarioOutcome) -> Result<()> {
    let replica = world.replica(OBSERVED);
    let record: NodeRecord = replica.public().call::<String>("node_getEncodedEnr", json!([])).await?.parse()?;
    let peer = HarnessPeer::join(world.l1_info(), vec![record]).await?;
    let (valid, forged) = (with_accepted_proof(&private_tx(world))?, with_forged_proof(&private_tx(world))?);
    peer.publish(GossipTopic::Tx, &valid.to_bytes()).await;
    let is_pooled = || async { is_stored(replica, valid.hash).await.ok()?.then_some(()) };
    outcome.check(
        "a gossiped transaction with an accepted proof is pooled",
        until("the pool", CONNECT_TIMEOUT, is_pooled).await.is_ok(),
    );
    peer.publish(GossipTopic::Tx, &forged.to_bytes()).await;
    let is_rejected = || async {
        let metrics = replica.public().text("/metrics").await.ok()?;
        series(&metrics, "ollin_p2p_refusals_total").any(|(labels, _)| labels.contains("bad_proof")).then_some(())
    };
    until("the rejection of a forged proof", CONNECT_TIMEOUT, is_rejected).await?;
    outcome.check("a gossiped transaction with a forged proof is rejected", !is_stored(replica, forged.hash).await?);
    Ok(())
}

/// Gives the official validator transactions while the replicas are cut off, so that they first see each in its block. A checkpoint
/// needs our attestations to reach L1.
pub(super) async fn blocks(world: &World, committee: &MixedCommittee, outcome: &mut ScenarioOutcome) -> Result<()> {
    let (valid, forged) = (with_accepted_proof(&private_tx(world))?, with_forged_proof(&private_tx(world))?);
    let send_unseen = async |tx| {
        world.replicas().iter().for_each(|replica| committee.cut(replica.id()));
        traffic::send(&committee.official().rpc(), tx).await?;
        // Do not wait for the mesh. A replica removes the validator from it as soon as the validator has served a forged proof.
        committee.connect(world).await
    };
    send_unseen(&valid).await?;
    let is_mined = || async {
        let effect = world.replicas()[0].public().call("node_getTxEffect", json!([valid.hash])).await;
        effect.ok().and_then(|effect: Option<serde_json::Value>| effect)
    };
    let official = Vec::from_iter(world.l1_info().validators[OUR_KEYS..].iter().map(|key| key.address));
    let max_wait = world.clock().slots(10);
    world.site.until_in_slots_of(&official, "a block of the official validator", max_wait, is_mined).await?;
    let slot = traffic::slot_of(world, valid.hash).await?;
    outcome.figure("slot in which a fetched transaction with an accepted proof landed", slot.to_string());

    let refused = async || {
        let mut sum = 0;
        for replica in world.replicas() {
            sum += counts(replica).await?.refused;
        }
        Some(sum)
    };
    let before = refused().await.context("the replicas' status")?;
    send_unseen(&forged).await?;
    let is_refused = || async { (refused().await? > before).then_some(()) };
    world.site.until_in_slots_of(&official, "a refused proof of a block", max_wait, is_refused).await?;
    world.wait_for_slot_end(world.clock().slot_now() + 1).await?;
    let on_l1 = traffic::transactions_on_l1(world, slot).await?;
    outcome.check("a block with a forged proof is not attested", on_l1.values().flatten().all(|hash| *hash != forged.hash));
    for replica in world.replicas() {
        outcome
            .check(format!("replica {} has not stored its transaction", replica.id()), !is_stored(replica, forged.hash).await?);
    }
    Ok(())
}
