//! Reports the state of the p2p network in the status, in the metrics and on the public port.

use ollin_consensus::ClusterView;
use ollin_gossip::Gossip;
use ollin_protocol::attestations::required_signatures;
use ollin_protocol::gossip::Attestation;
use ollin_protocol::units::Slot;
use ollin_rpc::P2pView;
use ollin_schema::view::{AttestationTally, P2pSection, StatusWarning, WarningCode};

/// A read-only view of this replica's p2p peers and of the attestations that it has collected.
#[derive(Clone)]
pub struct P2pStatusView(pub Gossip);

impl P2pStatusView {
    /// Returns the p2p section of the status, and updates the p2p metrics.
    pub(crate) fn section(&self) -> P2pSection {
        let network = self.0.network().borrow().clone();
        let tally = self.0.board().borrow().latest_tally();
        let attestations = tally.and_then(|(slot, collected)| {
            let committee = self.0.cached_committee(slot)?.committee.len();
            Some(AttestationTally { slot, collected, needed: required_signatures(committee), committee })
        });
        metrics::gauge!("ollin_p2p_peers").set(network.peers.len() as f64);
        metrics::gauge!("ollin_attestations_collected").set(attestations.map_or(0, |tally| tally.collected) as f64);
        metrics::gauge!("ollin_attestations_needed").set(attestations.map_or(0, |tally| tally.needed) as f64);
        for (topic, peers) in &network.mesh {
            metrics::gauge!("ollin_p2p_mesh_peers", "topic" => topic.name()).set(u32::try_from(*peers).unwrap_or(u32::MAX));
        }
        P2pSection {
            in_use: true,
            reason: None,
            peer_id: Some(network.record.peer_id().to_string()),
            address: network.record.tcp_address().map(|address| address.to_string()),
            peers: Some(network.peers.len()),
            mesh: network.mesh.iter().map(|(topic, peers)| (topic.name().to_owned(), *peers)).collect(),
            attestations,
        }
    }

    pub(crate) fn warnings(&self, cluster: &ClusterView) -> Vec<StatusWarning> {
        let mut warnings = Vec::new();
        let mut warn = |code: WarningCode, message: String| warnings.push(StatusWarning { code, message });
        let network = self.0.network().borrow().clone();
        if network.peers.is_empty() {
            let remedy = "check BOOTSTRAP_NODES or P2P_TRUSTED_PEERS, and run `ollin doctor`";
            warn(
                WarningCode::NoPeers,
                format!("this replica has no p2p peer, and receives gossip only through the other replicas: {remedy}"),
            );
        }
        for other in self.0.replicas_with_our_peer_key() {
            let remedy =
                "give one of them another PEER_ID_PRIVATE_KEY, or move its file p2p-private-key to a backup, and restart it";
            warn(
                WarningCode::PeerKeyShared,
                format!(
                    "replicas {} and {other} have the same peer key, so peers treat them as one peer: {remedy}",
                    cluster.replica
                ),
            );
        }
        for peer in &network.refused_by_listed {
            let remedy = "check that an attester of this cluster is staked, or have its operator list the replicas";
            warn(
                WarningCode::PeerRefused,
                format!(
                    "the listed peer {peer} talks only to validators and has refused us, so it is not dialled for an hour: {remedy}"
                ),
            );
        }
        warnings
    }
}

impl P2pView for P2pStatusView {
    fn enr(&self) -> String {
        self.0.network().borrow().record.to_string()
    }

    fn peers(&self) -> Vec<(String, f64)> {
        self.0.network().borrow().peers.iter().map(|peer| (peer.id.to_string(), peer.score)).collect()
    }

    fn attestations(&self, slot: Slot) -> Vec<Attestation> {
        self.0.board().borrow().attestations(slot).map(|(_, attestation)| *attestation).collect()
    }
}
