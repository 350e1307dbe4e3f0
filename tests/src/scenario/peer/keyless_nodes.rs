//! Checks that use official nodes without validator keys, which receive the committee's gossip only through our replicas.

use std::collections::BTreeSet;

use anyhow::{Context, Result};
use serde_json::json;

use super::context::{PeerScenario, attestations, slot_being_built};
use crate::official::OfficialNodeProcess;
use crate::peering::{CONNECT_TIMEOUT, P2pIdentity};
use crate::replica::ReplicaProcess;
use crate::scenario::SETTLE_TIMEOUT;
use crate::wait::until;

/// The number of slots for which an official node without keys must receive all attestations through our replicas. It is above
/// 25, because after that many slots an official node drops a peer that forwards too little from its gossipsub mesh.
const LISTENING_SLOTS: usize = 27;
/// The start of the line that an official node logs when a peer has authenticated as a validator.
const AUTHENTICATED: &str = "Successfully completed auth handshake with peer ";

pub(super) async fn run_scenario(stage: &mut PeerScenario<'_>, validators_only: &P2pIdentity) -> Result<()> {
    check_discovery(stage).await?;
    check_validators_only_node(stage, validators_only).await
}

/// Checks peer discovery in both directions. Starts a keyless official node with one follower as its bootnode, and restarts the
/// other follower with that node as its only bootnode. The node must then receive every attestation through the replicas.
async fn check_discovery(stage: &mut PeerScenario<'_>) -> Result<()> {
    let leader = stage.world.wait_until_settled(SETTLE_TIMEOUT).await?;
    let followers: Vec<u64> = stage.world.replicas().iter().map(ReplicaProcess::id).filter(|id| *id != leader).collect();
    let bootnode: String = stage.world.replica(followers[0]).public().call("node_getEncodedEnr", json!([])).await?;
    let settings = [("BOOTSTRAP_NODES".to_owned(), bootnode)].into();
    let onlooker = OfficialNodeProcess::peer(stage.world.l1_info(), &stage.world.directory().join("onlooker"), settings).await?;
    let record: String = onlooker.rpc().call("node_getEncodedEnr", json!([])).await?;
    stage.world.kill(followers[1])?;
    stage.world.replica_mut(followers[1]).set_env("BOOTSTRAP_NODES", record);
    stage.restart(followers[1]).await?;
    // Count connections, not the mesh. The validator may prune a replica from its mesh after proposing several slots in a row,
    // because no peer can forward its own proposals to it.
    for (id, direction) in followers.iter().zip(["the node knows the replica's record", "the replica knows the node's record"]) {
        let connected = until("the validator and the onlooker as peers", CONNECT_TIMEOUT, || has_two_peers(stage, *id)).await;
        stage.outcome.check(format!("discovery connects an official node and replica {id} when {direction}"), connected.is_ok());
    }

    while stage.slot <= slot_being_built(stage.world) {
        stage.check_next_slot("").await?;
    }
    let mut heard = 0;
    for _ in 0..LISTENING_SLOTS {
        let slot = stage.slot;
        stage.check_next_slot("an onlooker listens").await?;
        heard += usize::from(has_all_attestations(stage, &onlooker, slot).await);
    }
    stage
        .outcome
        .check(format!("it hears all attestations of {heard} of {LISTENING_SLOTS} slots through us"), heard == LISTENING_SLOTS);
    // Disconnect the validator, so that the replica's mesh shows only whether the onlooker has pruned it. A prune lasts a minute,
    // so a prune by the onlooker from the 25th slot on would still be visible.
    for id in followers {
        stage.peering.cut(id);
        let replica = stage.world.replica(id);
        let look = || async { replica.status().await.map(|status| status.p2p).filter(|p2p| p2p.peers == Some(1)) };
        let mesh = until("the onlooker as the only peer", CONNECT_TIMEOUT, look).await?.mesh;
        let is_meshed = !mesh.is_empty() && mesh.values().all(|peers| *peers == 1);
        stage.outcome.check(format!("the onlooker has pruned replica {id} from no topic"), is_meshed);
    }
    stage.peering.connect(stage.world).await
}

/// Checks the replicas against an official node that accepts only peers that authenticate as validators.
///
/// The three replicas have only two attesters, so replicas 1 and 3 authenticate with the same attester. The node accepts only one
/// of the two at a time, and must accept the second after the first is killed.
async fn check_validators_only_node(stage: &mut PeerScenario<'_>, identity: &P2pIdentity) -> Result<()> {
    let mut settings = identity.settings();
    settings.extend(
        [("P2P_ALLOW_ONLY_VALIDATORS", "true"), ("P2P_DISCOVERY_DISABLED", "true")]
            .map(|(name, value)| (name.to_owned(), value.to_owned())),
    );
    let node =
        OfficialNodeProcess::peer(stage.world.l1_info(), &stage.world.directory().join("validators-only"), settings).await?;
    let mut twins = Vec::new();
    for id in [1, 3] {
        twins.push((
            id,
            stage.world.replica(id).status().await.and_then(|status| status.p2p.peer_id).context("a replica's peer id")?,
        ));
    }
    let with_voice = || {
        let log = std::fs::read_to_string(node.log()).unwrap_or_default();
        twins
            .iter()
            .filter(|(_, peer)| log.contains(&format!("{AUTHENTICATED}{peer}")))
            .map(|(id, _)| *id)
            .collect::<BTreeSet<u64>>()
    };
    let first = until("a twin's authentication", CONNECT_TIMEOUT, || std::future::ready(with_voice().pop_first())).await?;
    // Wait for a whole slot, so that every replica has connected and the accepted replicas have received gossip. After that, only
    // the replica that was not accepted will reconnect.
    let last = slot_being_built(stage.world) + 1;
    while stage.slot <= last {
        stage.check_next_slot("").await?;
    }
    stage.outcome.check(format!("a node for validators only accepts replica {first}, and not its twin"), with_voice().len() == 1);
    stage.world.kill(first)?;
    let has_voice =
        until("the twin's authentication", CONNECT_TIMEOUT * 2, || std::future::ready((with_voice().len() == 2).then_some(())))
            .await;
    stage.outcome.check("after that replica is killed, its twin reconnects and is accepted", has_voice.is_ok());
    while stage.slot <= slot_being_built(stage.world) {
        stage.check_next_slot("").await?;
    }
    let slot = stage.slot;
    stage.check_next_slot(&format!("replica {first} is down")).await?;
    let is_heard = has_all_attestations(stage, &node, slot).await;
    stage.outcome.check("that node hears the next slot's attestations through us", is_heard);
    stage.restart(first).await
}

async fn has_two_peers(stage: &PeerScenario<'_>, replica: u64) -> Option<()> {
    let peers = stage.world.find_replica(replica)?.status().await?.p2p.peers?;
    (peers >= 2).then_some(())
}

async fn has_all_attestations(stage: &PeerScenario<'_>, node: &OfficialNodeProcess, slot: u64) -> bool {
    let rpc = node.rpc();
    let look = || async { attestations(&rpc, slot).await.filter(|known| known.len() == 4) };
    until("four attestations", stage.world.clock().slots(1) / 4, look).await.is_ok()
}
