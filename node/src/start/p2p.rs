//! Starts the p2p network and the gossip on top of it.

use std::sync::Arc;
use std::time::Duration;

use anyhow::Context;
use ollin_archiver::ArchiverHandle;
use ollin_config::P2pConfig;
use ollin_gossip::{Gossip, GossipParts};
use ollin_keystore::Keystore;
use ollin_l1::L1;
use ollin_mempool::Mempool;
use ollin_p2p::{NetworkConfig, P2pNetwork, PeerKey};
use ollin_protocol::gossip::{GossipTopic, ProtocolVersion};
use tokio::runtime::Handle;
use tokio::sync::watch;

use super::engines::Engines;

/// The settings, key and runtime that a replica needs to join the p2p network. They are prepared before L1 is reached.
pub(super) struct P2pResources {
    config: NetworkConfig,
    key: PeerKey,
    /// The separate runtime on which the network runs and gossip messages are validated.
    runtime: Handle,
    /// The number of connected peers, which counts towards the replica's fitness to lead.
    peers: watch::Sender<usize>,
}

impl P2pResources {
    /// Takes the peer key from the settings or from its file, and creates the file if there is none.
    pub(super) fn prepare(config: &P2pConfig, runtime: Handle) -> anyhow::Result<Self> {
        let key = config.key.clone().map_or_else(|| PeerKey::load_or_create(&config.key_path), Ok)?;
        Ok(Self { config: config.network.clone(), key, runtime, peers: watch::Sender::new(0) })
    }

    pub(super) fn peers(&self) -> watch::Receiver<usize> {
        self.peers.subscribe()
    }
}

impl Engines<'_> {
    /// Binds the p2p ports, and starts the network and the gossip on their own runtime.
    pub(super) fn join_network(
        &mut self,
        p2p: &P2pResources,
        (l1, archiver): (&L1, &ArchiverHandle),
        keystore: Arc<Keystore>,
        mempool: Mempool,
    ) -> anyhow::Result<Gossip> {
        let Self { config, log, ref mut tasks, shutdown } = *self;
        let version = ProtocolVersion::new(l1.constants().chain_id, l1.contracts().rollup, l1.constants().rollup_version);
        let topics: Vec<GossipTopic> =
            GossipTopic::ALL.into_iter().filter(|topic| *topic != GossipTopic::Tx || config.pool.is_open).collect();
        let (network, handle, inbound) = {
            let _inside = p2p.runtime.enter();
            P2pNetwork::open(&p2p.config, &p2p.key, (version, Duration::from_secs(l1.schedule().slot_duration)), &topics)
                .context("the p2p network")?
        };
        tracing::info!(peer_id = %p2p.key.peer_id(), enr = %handle.view().borrow().record, "joining the p2p network");
        let (mut view, peers) = (handle.view(), p2p.peers.clone());
        let count_peers = async move {
            while view.changed().await.is_ok() {
                let count = view.borrow_and_update().peers.len();
                if (peers.send_replace(count) == 0) != (count == 0) {
                    tracing::info!(
                        peers = count,
                        "{}",
                        if count == 0 { "the last peer is gone" } else { "connected to the p2p network" }
                    );
                }
            }
        };
        let parts =
            GossipParts { network: handle, log: log.clone(), keystore, l1: l1.clone(), archiver: archiver.clone(), mempool };
        let (gossip, work) = Gossip::new(parts, inbound);
        let (running, working) = (network.run(shutdown.clone()), work.run(shutdown.clone()));
        tasks.spawn_on(async move { ("p2p network", tokio::join!(running, count_peers).0.map_err(Into::into)) }, &p2p.runtime);
        tasks.spawn_on(async move { ("gossip", super::task::ok(working).await) }, &p2p.runtime);
        Ok(gossip)
    }
}
