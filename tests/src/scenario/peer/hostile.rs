//! Checks in which the test harness joins the test cluster's p2p network as a misbehaving peer.

use alloy::primitives::B256;
use alloy::signers::SignerSync;
use alloy::signers::local::PrivateKeySigner;
use anyhow::{Context, Result};
use ollin_p2p::NodeRecord;
use ollin_protocol::field::Fr;
use ollin_protocol::gossip::{BlockProposal, ConsensusMessage, GossipTopic, SigningDomain};
use ollin_protocol::header::BlockHeader;
use ollin_protocol::signature::Signature;
use ollin_protocol::units::{BlockIndex, Slot};
use serde_json::json;

use super::context::{PeerScenario, slot_being_built};
use crate::peering::{CONNECT_TIMEOUT, HarnessPeer, KeyOwner, proposer};
use crate::scenario::SETTLE_TIMEOUT;
use crate::scenario::metrics::series;
use crate::wait::until;
use crate::world::World;

/// Sends the leader oversized attestations, proposals of the maximum size, and a flood of forged blocks. Each kind comes from a
/// new peer during one slot. The leader must reject the messages and keep leading.
pub(super) async fn exceed_limits(stage: &mut PeerScenario<'_>) -> Result<()> {
    let leader = stage.world.wait_until_settled(SETTLE_TIMEOUT).await?;
    let public = stage.world.replica(leader).public().clone();
    let record: NodeRecord = public.call::<String>("node_getEncodedEnr", json!([])).await?.parse()?;
    let term = stage.world.replica(leader).status().await.context("the leader's status")?.term;
    let stranger = B256::repeat_byte(9);
    for (what, reason) in [
        ("oversized attestations", "undecodable"),
        ("proposals of 10 MiB", "no_signer"),
        ("a flood of forged blocks", "not_proposer"),
    ] {
        let listener = HarnessPeer::join(stage.world.l1_info(), vec![record.clone()]).await?;
        let (slot, id) = (slot_being_built(stage.world), listener.handle.view().borrow().record.peer_id().to_string());
        let numbered = |number: u64, size: usize| [&vec![0; size - 8][..], &number.to_be_bytes()].concat();
        let (topic, messages): (_, Vec<Vec<u8>>) = match reason {
            "undecodable" => (GossipTopic::CheckpointAttestation, (0..20).map(|number| numbered(number, 6 << 10)).collect()),
            "no_signer" => (GossipTopic::BlockProposal, (0..12).map(|number| numbered(number, (10 << 20) - 4)).collect()),
            _ => (
                GossipTopic::BlockProposal,
                (0..250).map(|number| forged_block(stage.world, stranger, (slot, Fr::ZERO), number)).collect::<Result<_>>()?,
            ),
        };
        for message in messages {
            listener.publish(topic, &message).await;
        }
        stage.check_next_slot(what).await?;
        let look = || async {
            let peers: Vec<serde_json::Value> = public.call("p2p_getPeers", json!([])).await.ok()?;
            peers.iter().all(|peer| peer["id"] != id.as_str()).then_some(())
        };
        // The sender of maximum-size proposals is not expected to be disconnected. The receive queue holds only one such message
        // per peer, and messages that do not fit are dropped without a penalty.
        let must_be_dropped = reason != "no_signer";
        let is_dropped = must_be_dropped && until("the peer's disconnect", CONNECT_TIMEOUT, look).await.is_ok();
        let metrics = public.text("/metrics").await?;
        let refused: f64 = series(&metrics, "ollin_p2p_refusals_total")
            .filter(|(labels, _)| labels.contains(reason))
            .map(|(_, count)| count)
            .sum();
        stage.outcome.check(
            format!(
                "{what}: {refused} are refused as {reason}{}",
                if must_be_dropped { ", and their sender is dropped" } else { "" }
            ),
            refused > 0.0 && is_dropped == must_be_dropped,
        );
    }
    let status = stage.world.replica(leader).status().await.context("the leader's status")?;
    stage.outcome.check("none of that has caused an election", status.term == term);
    Ok(())
}

/// Signs two different blocks for the same slot and index with one of our keys, as a second holder of the key would, and gossips
/// them to the official validator. Checks that the validator lists an offence and that every replica freezes the attester.
pub(super) async fn equivocate(stage: &mut PeerScenario<'_>) -> Result<()> {
    let record = stage.peering.identity.record(stage.world.l1_info());
    let listener = HarnessPeer::join(stage.world.l1_info(), vec![record]).await?;
    stage.advance_to_slot_of(KeyOwner::Ollin).await?;
    let (world, slot) = (&*stage.world, stage.slot);
    let (_, key) = proposer(world, slot).await?;
    let state = world.replicas()[0].status().await.and_then(|status| status.transactions?.state).context("a replica's state")?;
    let is_open = || std::future::ready((crate::clock::now_ms() >= world.clock().build_start_ms(slot) + 500).then_some(()));
    until("the slot's window", world.clock().slots(2), is_open).await?;
    for variant in [1, 2] {
        listener
            .publish(
                GossipTopic::BlockProposal,
                &forged_block(world, key, (slot, Fr::from_be_bytes(&state.archive.0)?), variant)?,
            )
            .await;
    }

    let official = stage.peering.official();
    let offences =
        until("an offence", CONNECT_TIMEOUT, || async { official.offences().await.ok().filter(|listed| !listed.is_empty()) })
            .await;
    stage.outcome.check(format!("two proposals for one position fill the list of offences: {offences:?}"), offences.is_ok());
    let attester = PrivateKeySigner::from_bytes(&key)?.address();
    for replica in world.replicas() {
        let look = || async { replica.status().await?.frozen.into_iter().find(|frozen| frozen.attester == attester) };
        let seen = until("the freeze", CONNECT_TIMEOUT, look).await.map(|frozen| frozen.seen).unwrap_or_default();
        stage.outcome.check(format!("replica {} has frozen the attester: {seen}", replica.id()), seen.contains("gossip"));
    }
    Ok(())
}

/// Returns an encoded block proposal on top of `parent`, signed with `key`. Its block index is higher than any real checkpoint
/// reaches. Each `variant` gives a different block.
fn forged_block(world: &World, key: B256, (slot, parent): (u64, Fr), variant: u64) -> Result<Vec<u8>> {
    let mut header = BlockHeader::default();
    header.last_archive.root = parent;
    (header.global_variables.slot, header.global_variables.timestamp) = (Slot::new(slot), world.clock().slot_start(slot));
    let (index, archive, unsigned) = (BlockIndex::new(9), Fr::from_u64(variant), Signature::new(B256::ZERO, B256::ZERO, 27)?);
    let block = BlockProposal { header, index, in_hash: Fr::ZERO, archive, tx_hashes: Vec::new(), signature: unsigned };
    let root = SigningDomain::v4(world.l1_info().chain_id, world.l1_info().rollup).block_root(&block);
    let signature = Signature::from_rsv65(&PrivateKeySigner::from_bytes(&key)?.sign_hash_sync(root.get())?.as_bytes())?;
    Ok(ConsensusMessage::Block(BlockProposal { signature, ..block }).encode())
}
