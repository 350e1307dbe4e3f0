//! Finds peers with discv5.

use std::net::IpAddr;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use discv5::{ConfigBuilder, Discv5, Enr, ListenConfig, RateLimiterBuilder};
use enr::NodeId;
use ollin_protocol::gossip::ProtocolVersion;
use tokio::sync::{mpsc, watch};

use crate::config::{DiscoveryConfig, NetworkConfig};
use crate::handle::{NetworkCommand, NetworkView};
use crate::identity::{NodeRecord, PeerKey, is_aztec};
use crate::network::NetworkError;
use crate::peers::PeerEvent;

/// The maximum interval between two searches while this node has no peers.
const NO_PEERS_SEARCH_INTERVAL: Duration = Duration::from_secs(2);
/// The timeout for a discv5 request. Source: npm @aztec/p2p 4.1.2, `src/services/discv5/discV5_service.ts`.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(2);
const REQUESTS_PER_ADDRESS: u64 = 10;
const TOTAL_REQUESTS_PER_SECOND: u64 = 200;
/// The duration of the ban on an address that exceeds its rate limit. It is short because anyone can forge the sender of a UDP
/// packet. discv5 lifts expired bans only every five minutes, so a ban can last that long.
const BAN_DURATION: Duration = Duration::from_secs(10);
/// The number of nodes that must report the same external address for this node before it goes into this node's record.
const VOTES_FOR_ADDRESS: usize = 3;

/// The discv5 service that searches for peers.
pub(crate) struct Discovery {
    discv5: Discv5,
    config: DiscoveryConfig,
    version: ProtocolVersion,
    /// The bootnodes and the operator's preferred peers. Each is added to the routing table before a search if it is missing
    /// there.
    seeds: Vec<NodeRecord>,
    max_peers: usize,
}

impl Discovery {
    /// Configures discv5 without starting it. Returns `None` if discovery is disabled.
    pub(crate) fn new(network: &NetworkConfig, key: &PeerKey, own: &NodeRecord, version: &ProtocolVersion) -> Option<Self> {
        let config = network.discovery.clone()?;
        let mut builder = ConfigBuilder::new(ListenConfig::from_ip(IpAddr::V4(*network.listen.ip()), network.listen.port()));
        builder.request_timeout(REQUEST_TIMEOUT).table_filter(is_aztec).enr_peer_update_min(VOTES_FOR_ADDRESS);
        if network.external_ip.is_some() || !network.learns_ip {
            builder.disable_enr_update();
        }
        if config.limits_subnets {
            let second = Duration::from_secs(1);
            let limits = RateLimiterBuilder::new()
                .total_n_every(TOTAL_REQUESTS_PER_SECOND, second)
                .ip_n_every(REQUESTS_PER_ADDRESS, second);
            builder.ip_limit().enable_packet_filter().filter_rate_limiter(limits.build().ok()).ban_duration(Some(BAN_DURATION));
        }
        let discv5 = Discv5::new(own.enr.clone(), key.record_key(), builder.build()).expect("the record is signed by this key");
        let bootnodes = config.bootnodes.iter().filter(|bootnode| !config.checks_bootnodes || bootnode.is_on_network(version));
        let seeds = bootnodes.chain(&network.preferred).cloned().collect();
        Some(Self { discv5, config, version: version.clone(), seeds, max_peers: network.max_peers })
    }

    /// Searches for peers until discv5 fails. Reports each dialable node, and each change of this node's own record, to the
    /// network's event loop.
    pub(crate) async fn run(
        mut self,
        commands: mpsc::Sender<NetworkCommand>,
        view: watch::Receiver<Arc<NetworkView>>,
        own: watch::Sender<NodeRecord>,
    ) -> NetworkError {
        let started = async { self.discv5.start().await.and(self.discv5.event_stream().await) };
        let mut events = match started.await {
            Ok(events) => events,
            Err(error) => return NetworkError::Discovery(error.to_string()),
        };
        let mut search = pin!(self.search(&commands, &view));
        loop {
            let event = tokio::select! {
                event = events.recv() => event,
                () = &mut search => None,
            };
            match event {
                None => return NetworkError::Discovery("it has stopped".to_owned()),
                Some(discv5::Event::Discovered(enr) | discv5::Event::SessionEstablished(enr, _)) => self.offer(enr, &commands),
                Some(discv5::Event::SocketUpdated(address)) => {
                    tracing::info!(%address, "other nodes agree on this replica's external address");
                    if let Ok(record) = self.discv5.local_enr().try_into() {
                        own.send_replace(record);
                    }
                }
                Some(_) => {}
            }
        }
    }

    async fn search(&self, commands: &mpsc::Sender<NetworkCommand>, view: &watch::Receiver<Arc<NetworkView>>) {
        loop {
            let peers = view.borrow().peers.len();
            if peers < self.max_peers {
                // Missing seeds are added again before each search, because the routing table drops a bootnode that was down for
                // a while.
                for seed in self.seeds.iter().filter(|seed| self.discv5.find_enr(&seed.enr.node_id()).is_none()) {
                    if let Err(reason) = self.discv5.add_enr(seed.enr.clone()) {
                        tracing::debug!(peer = %seed.peer_id(), reason, "a node is not added to the routing table");
                    }
                }
                let found = self.discv5.find_node(NodeId::random()).await.unwrap_or_default();
                let bootnodes = self.config.bootnodes.iter().map(|bootnode| bootnode.enr.clone());
                found.into_iter().chain(bootnodes).for_each(|enr| self.offer(enr, commands));
            }
            tokio::time::sleep(if peers == 0 {
                self.config.interval.min(NO_PEERS_SEARCH_INTERVAL)
            } else {
                self.config.interval
            })
            .await;
        }
    }

    /// Reports a discovered node to the event loop as a dial candidate, if it is on the same network and has a TCP address.
    fn offer(&self, enr: Enr, commands: &mpsc::Sender<NetworkCommand>) {
        let Ok(record) = NodeRecord::try_from(enr) else { return };
        let is_bootnode = self.config.bootnodes.iter().any(|bootnode| bootnode.peer_id() == record.peer_id());
        if is_bootnode && !self.config.dials_bootnodes {
            return;
        }
        if !record.is_on_network(&self.version) {
            self.discv5.remove_node(&record.enr.node_id());
        } else if let Some(address) = record.tcp_address() {
            // If the command queue is full, the candidate is dropped, and a later search finds it again.
            drop(commands.try_send(NetworkCommand::PeerEvent(PeerEvent::Discovered(record.peer_id(), address))));
        }
    }
}
