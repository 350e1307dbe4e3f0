//! Relates what the peers of the crowd have observed to the replicas and their attesters.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use alloy::primitives::Address;
use anyhow::{Result, bail};
use ollin_dev_l1::DevL1Info;
use ollin_protocol::gossip::{ConsensusMessage, GossipTopic, SigningDomain, unwrap_message};
use ollin_protocol::signature::recover;

use crate::peering::{CONNECT_TIMEOUT, Crowd, CrowdPeer, CrowdRole, OUR_KEYS};
use crate::wait::until;
use crate::world::World;

/// The reports of all peers of the crowd at one moment.
pub(super) struct Observations {
    pub(super) peers: Vec<CrowdPeer>,
    /// The peer id of each replica.
    pub(super) replicas: BTreeMap<u64, String>,
}

impl Observations {
    pub(super) async fn collect(world: &World, crowd: &Crowd) -> Result<Self> {
        let mut replicas = BTreeMap::new();
        for replica in world.replicas() {
            let look = || async { replica.status().await?.p2p.peer_id };
            replicas.insert(replica.id(), until("a replica's peer id", CONNECT_TIMEOUT, look).await?);
        }
        Ok(Self { peers: crowd.peers().await?, replicas })
    }

    pub(super) fn with_role(&self, role: CrowdRole) -> impl Iterator<Item = &CrowdPeer> {
        self.peers.iter().filter(move |peer| peer.role == role)
    }

    /// Checks whether each peer with `role` has lost a connection to each replica.
    pub(super) fn has_every_replica_dropped(&self, role: CrowdRole) -> bool {
        self.with_role(role).all(|peer| self.replicas.values().all(|replica| peer.dropped_by.contains(replica)))
    }

    /// Returns the slot and attester of each of the cluster's attestations in `slots` that a peer that dials twice has not received.
    /// Other attestations are left out, because a replica forwards those only to its mesh.
    pub(super) fn missing_attestations(&self, facts: &DevL1Info, slots: &Range<u64>) -> Result<Vec<(u64, Address)>> {
        let (domain, ours) = (SigningDomain::v4(facts.chain_id, facts.rollup), &facts.validators[..OUR_KEYS]);
        let due: BTreeSet<_> = slots.clone().flat_map(|slot| ours.iter().map(move |account| (slot, account.address))).collect();
        let mut missing = Vec::new();
        for peer in self.with_role(CrowdRole::Twice) {
            let received = peer.attestations.iter().map(|bytes| slot_and_attester(&domain, bytes)).collect::<Result<_>>()?;
            missing.extend(due.difference(&received).copied());
        }
        Ok(missing)
    }
}

fn slot_and_attester(domain: &SigningDomain, wrapped: &[u8]) -> Result<(u64, Address)> {
    let (message, _) = ConsensusMessage::decode(GossipTopic::CheckpointAttestation, unwrap_message(wrapped)?)?;
    let ConsensusMessage::Attestation(attestation) = &message else { bail!("the message is not an attestation") };
    Ok((message.slot().get(), recover(&domain.attestation_root(&attestation.terms), &attestation.signature)?))
}
