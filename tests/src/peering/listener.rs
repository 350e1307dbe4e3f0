//! A peer of the harness itself, which hears what nodes gossip and can publish anything.

use std::time::Duration;

use anyhow::Result;
use ollin_dev_l1::Description;
use ollin_p2p::{Handle, Inbound, Network, NetworkConfig, NodeRecord, PeerKey, PublishError};
use ollin_protocol::gossip::Topic;
use tokio_util::sync::{CancellationToken, DropGuard};

use super::{CONNECTED, version};
use crate::port;
use crate::wait::until;

/// A running peer. It forwards nothing, and stops when it is dropped.
#[derive(Debug)]
pub struct Listener {
    /// The means to publish, and the view of its peers.
    pub handle: Handle,
    /// The messages that it hears.
    pub inbound: Inbound,
    _running: DropGuard,
}

impl Listener {
    /// Dials `nodes` under a new peer key, and waits until all of them are in its mesh.
    ///
    /// # Errors
    /// When they are not in time.
    pub async fn join(facts: &Description, nodes: Vec<NodeRecord>) -> Result<Self> {
        let (count, config) = (nodes.len(), NetworkConfig::on_loopback(port::free(1)?[0], nodes));
        let rollup = (version(facts), Duration::from_secs(facts.slot_duration));
        let (network, handle, inbound) = Network::open(&config, &PeerKey::generate(), rollup, &Topic::ALL)?;
        let stop = CancellationToken::new();
        tokio::spawn(network.run(stop.clone()));
        let listener = Self { handle, inbound, _running: stop.drop_guard() };
        let is_meshed = || listener.handle.view().borrow().mesh.get(&Topic::CheckpointAttestation) == Some(&count);
        until("the harness's peer in the mesh", CONNECTED, || std::future::ready(is_meshed().then_some(()))).await?;
        Ok(listener)
    }

    /// Publishes a message, and tells whether a peer was there to send it to.
    pub async fn publish(&self, topic: Topic, message: &[u8]) -> bool {
        self.handle.publish(topic, message).await != Err(PublishError::NoPeers)
    }
}
