//! A p2p peer inside the test harness, which receives what nodes gossip and can publish arbitrary messages.

use std::time::Duration;

use anyhow::Result;
use ollin_dev_l1::DevL1Info;
use ollin_p2p::{Inbound, NetworkConfig, NetworkHandle, NodeRecord, P2pNetwork, PeerKey, PublishError};
use ollin_protocol::gossip::GossipTopic;
use tokio_util::sync::{CancellationToken, DropGuard};

use super::{CONNECT_TIMEOUT, version};
use crate::port;
use crate::wait::until;

/// A p2p peer that runs inside the test harness. It forwards no messages, and stops when it is dropped.
#[derive(Debug)]
pub struct HarnessPeer {
    /// The handle for publishing messages and inspecting the connected peers.
    pub handle: NetworkHandle,
    pub inbound: Inbound,
    _running: DropGuard,
}

impl HarnessPeer {
    /// Connects to `nodes` with a new peer key, and waits until all of them are in this peer's gossipsub mesh.
    ///
    /// # Errors
    /// When they do not all join the mesh in time.
    pub async fn join(facts: &DevL1Info, nodes: Vec<NodeRecord>) -> Result<Self> {
        let (count, config) = (nodes.len(), NetworkConfig::on_loopback(port::free(1)?[0], nodes));
        let rollup = (version(facts), Duration::from_secs(facts.slot_duration));
        let (network, handle, inbound) = P2pNetwork::open(&config, &PeerKey::generate(), rollup, &GossipTopic::ALL)?;
        let stop = CancellationToken::new();
        tokio::spawn(network.run(stop.clone()));
        let listener = Self { handle, inbound, _running: stop.drop_guard() };
        let is_meshed = || listener.handle.view().borrow().mesh.get(&GossipTopic::CheckpointAttestation) == Some(&count);
        until("the harness's peer in the mesh", CONNECT_TIMEOUT, || std::future::ready(is_meshed().then_some(()))).await?;
        Ok(listener)
    }

    /// Publishes a message. Returns false if there was no peer to send it to.
    pub async fn publish(&self, topic: GossipTopic, message: &[u8]) -> bool {
        self.handle.publish(topic, message).await != Err(PublishError::NoPeers)
    }
}
