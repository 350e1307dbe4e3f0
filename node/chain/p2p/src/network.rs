//! The event loop that drives the libp2p swarm.

mod requests;

use std::collections::{HashMap, VecDeque};
use std::io;
use std::net::{Ipv4Addr, SocketAddrV4, TcpListener, UdpSocket};
use std::pin::pin;
use std::sync::Arc;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use futures::StreamExt;
use libp2p::gossipsub;
use libp2p::request_response::OutboundRequestId;
use libp2p::swarm::dial_opts::DialOpts;
use libp2p::swarm::{ConnectionError, SwarmEvent};
use libp2p::{Multiaddr, PeerId, Swarm, multiaddr};
use ollin_protocol::gossip::{GossipTopic, ProtocolVersion};
use ollin_protocol::request::StatusMessage;
use tokio::sync::{mpsc, oneshot, watch};
use tokio::time::MissedTickBehavior;
use tokio_util::sync::CancellationToken;

use crate::behaviour::{self, Behaviour, BehaviourEvent};
use crate::codec::{PeerResponse, RequestProtocol, identify_message};
use crate::config::NetworkConfig;
use crate::discovery::Discovery;
use crate::gossip::{self, Topics};
use crate::handle::{NetworkCommand, NetworkHandle, NetworkView, PublishError, RequestError};
use crate::identity::{NodeRecord, PeerKey};
use crate::inbound::{GossipVerdict, Inbound, Queues};
use crate::inbound_limiter::memory_kib;
use crate::limited_gossip::LimitedGossip;
use crate::peers::{Goodbye, PeerAction, PeerEvent, PeerTable, Penalty};
use crate::quota::Quotas;
use crate::stream_watch::StreamFault;
use crate::unread::UnreadResponses;

/// The interval of the periodic work: dialling, disconnecting unwanted peers and refreshing the `NetworkView`.
const TICK_INTERVAL: Duration = Duration::from_millis(250);
/// The delay between sending a goodbye and closing the connection, so that the goodbye can reach the peer.
const GOODBYE_DELAY: Duration = Duration::from_millis(300);

/// The p2p network's event loop, which owns the swarm and all peer state.
pub struct P2pNetwork {
    swarm: Swarm<Behaviour>,
    peers: PeerTable,
    topics: Topics,
    version: ProtocolVersion,
    discovery: Option<Discovery>,
    commands: mpsc::Receiver<NetworkCommand>,
    handle: NetworkHandle,
    view: watch::Sender<Arc<NetworkView>>,
    own_record: watch::Sender<NodeRecord>,
    identify: Vec<u8>,
    /// The rate limits for incoming requests, by protocol and peer. A `None` peer stands for the limit shared by all peers.
    inbound_quotas: Quotas<(RequestProtocol, Option<PeerId>)>,
    /// The rate limits for outgoing requests, by peer.
    outbound_quotas: Quotas<PeerId>,
    awaited: HashMap<OutboundRequestId, oneshot::Sender<Result<PeerResponse, RequestError>>>,
    unread: UnreadResponses<libp2p::request_response::InboundRequestId>,
    /// The peers that were sent a goodbye, each with the time at which to disconnect it.
    leaving: VecDeque<(Instant, PeerId)>,
}

/// An error that keeps the network from running.
#[derive(Debug, thiserror::Error)]
pub enum NetworkError {
    /// A port cannot be bound.
    #[error("cannot listen on {address} ({transport}): is another process using the port? Set P2P_PORT or P2P_LISTEN_ADDR")]
    Listen {
        address: SocketAddrV4,
        /// The transport of the port that could not be bound, either `TCP` or `UDP`.
        transport: &'static str,
        source: io::Error,
    },
    /// libp2p rejected the configuration.
    #[error("the p2p network cannot be set up: {0}")]
    Setup(String),
    /// The discv5 service could not start or has stopped.
    #[error("peer discovery has failed: {0}")]
    Discovery(String),
}

impl P2pNetwork {
    /// Binds the ports and subscribes to the topics in `subscribed`. It must be called on the Tokio runtime that will run the
    /// network.
    ///
    /// `slot` is the duration of the rollup's slots, which determines how fast gossip scores decay.
    ///
    /// # Errors
    /// [`NetworkError`].
    pub fn open(
        config: &NetworkConfig,
        key: &PeerKey,
        (version, slot): (ProtocolVersion, Duration),
        subscribed: &[GossipTopic],
    ) -> Result<(Self, NetworkHandle, Inbound), NetworkError> {
        let topics = Topics::of(&version);
        let mut gossip = gossip::behaviour(&topics, config.mesh, slot).map_err(NetworkError::Setup)?;
        for topic in subscribed {
            gossip.subscribe(topics.named(*topic)).map_err(|error| NetworkError::Setup(error.to_string()))?;
        }
        config.preferred.iter().for_each(|record| gossip.add_explicit_peer(&record.peer_id()));
        let (queues, inbound, commands) = Queues::new(behaviour::max_connections(config));
        let sender = queues.commands.clone();
        let gossip = LimitedGossip::new(gossip, topics.clone(), queues);
        let mut swarm = behaviour::swarm(key, config, gossip).map_err(|error| NetworkError::Setup(error.to_string()))?;
        listen(&mut swarm, config)?;

        // Using the time as the sequence number makes peers replace the record from an earlier run, which may have had a
        // different address.
        let sequence = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_secs();
        let address = SocketAddrV4::new(config.external_ip.unwrap_or(Ipv4Addr::UNSPECIFIED), config.external_port);
        let record = key.record(&version, address, sequence);
        let view = NetworkView {
            record: record.clone(),
            peers: Vec::new(),
            mesh: [].into(),
            refused_by: Vec::new(),
            refused_by_listed: Vec::new(),
        };
        let view = watch::Sender::new(Arc::new(view));
        let status = watch::Sender::new(StatusMessage { version: version.to_string(), ..StatusMessage::default() });
        let handle = NetworkHandle { commands: sender, view: view.subscribe(), status };
        let mut peers = PeerTable::new(key.peer_id(), config.max_peers, rand::random());
        for record in config.listed.iter().chain(&config.preferred) {
            peers.add_listed(record.peer_id(), record.tcp_address(), Instant::now());
        }
        let network = Self {
            swarm,
            peers,
            topics,
            discovery: Discovery::new(config, key, &record, &version),
            version,
            commands,
            handle: handle.clone(),
            view,
            own_record: watch::Sender::new(record),
            identify: identify_message(&key.keypair().public().encode_protobuf()),
            inbound_quotas: Quotas::new(),
            outbound_quotas: Quotas::new(),
            awaited: HashMap::new(),
            unread: UnreadResponses::new(),
            leaving: VecDeque::new(),
        };
        Ok((network, handle, inbound))
    }

    /// Runs the event loop until `shutdown` is cancelled, and then sends a goodbye to every peer.
    ///
    /// # Errors
    /// [`NetworkError::Discovery`].
    pub async fn run(mut self, shutdown: CancellationToken) -> Result<(), NetworkError> {
        let (commands, view, own_record) = (self.handle.commands.clone(), self.handle.view(), self.own_record.clone());
        let discovery = self.discovery.take();
        let mut discovery = pin!(async move {
            match discovery {
                Some(discovery) => discovery.run(commands, view, own_record).await,
                None => std::future::pending().await,
            }
        });
        let mut tick = tokio::time::interval(TICK_INTERVAL);
        tick.set_missed_tick_behavior(MissedTickBehavior::Skip);
        loop {
            tokio::select! {
                () = shutdown.cancelled() => break,
                error = &mut discovery => return Err(error),
                _ = tick.tick() => self.tick(),
                Some(command) = self.commands.recv() => self.handle_command(command),
                event = self.swarm.select_next_some() => self.on_swarm_event(event),
            }
        }
        let connected: Vec<PeerId> = self.swarm.connected_peers().copied().collect();
        connected.iter().for_each(|peer| self.perform(PeerAction::SayGoodbye(*peer, Goodbye::Shutdown)));
        if !connected.is_empty() {
            drop(tokio::time::timeout(GOODBYE_DELAY, self.swarm.by_ref().count()).await);
        }
        Ok(())
    }

    fn tick(&mut self) {
        let now = Instant::now();
        self.swarm.behaviour_mut().admission.tick(now, memory_kib());
        self.inbound_quotas.prune(now);
        self.outbound_quotas.prune(now);
        self.swarm.behaviour_mut().gossip.prune(now);
        self.unread.prune(now);
        while let Some((_, peer)) = self.leaving.pop_front_if(|(at, _)| *at <= now) {
            self.perform(PeerAction::Disconnect(peer));
        }
        self.handle_peer_event(PeerEvent::Tick);
        self.refresh_view();
    }

    fn handle_command(&mut self, command: NetworkCommand) {
        match command {
            NetworkCommand::Publish { topic, bytes, outcome } => drop(outcome.send(self.publish(topic, bytes))),
            NetworkCommand::ReportVerdict { message, verdict } => {
                let peer = message.peer;
                self.swarm.behaviour_mut().gossip.apply_verdict(message, verdict);
                if let GossipVerdict::Reject(penalty) = verdict {
                    self.handle_peer_event(PeerEvent::Penalized(peer, penalty));
                }
            }
            NetworkCommand::RequestBlockTxs { peer, bytes, answer } => self.request_block_txs(peer, bytes, answer),
            NetworkCommand::Respond { request, response } => self.respond_within_memory(request, response),
            NetworkCommand::PeerEvent(event) => self.handle_peer_event(event),
        }
    }

    fn publish(&mut self, topic: GossipTopic, bytes: Vec<u8>) -> Result<(), PublishError> {
        match self.swarm.behaviour_mut().gossip.gossipsub.publish(self.topics.named(topic).hash(), bytes) {
            Ok(_) => {
                metrics::counter!("ollin_p2p_published_total", "topic" => topic.name()).increment(1);
                Ok(())
            }
            Err(gossipsub::PublishError::Duplicate) => Ok(()),
            Err(gossipsub::PublishError::NoPeersSubscribedToTopic) => Err(PublishError::NoPeers),
            Err(error) => Err(PublishError::Failed(error.to_string())),
        }
    }

    #[allow(clippy::wildcard_enum_match_arm, reason = "libp2p's list of events is open, and the others need no answer")]
    fn on_swarm_event(&mut self, event: SwarmEvent<BehaviourEvent>) {
        match event {
            SwarmEvent::Behaviour(BehaviourEvent::Gossip(event)) => self.handle_peer_event(event),
            SwarmEvent::Behaviour(BehaviourEvent::Server(event)) => self.on_request(event),
            SwarmEvent::Behaviour(BehaviourEvent::Status(event)) => self.on_status(event),
            SwarmEvent::Behaviour(BehaviourEvent::Ping(event)) => self.on_ping(&event),
            SwarmEvent::Behaviour(BehaviourEvent::BlockTxs(event)) => self.on_block_txs(event),
            SwarmEvent::ConnectionEstablished { peer_id, endpoint, .. } => {
                tracing::debug!(peer = %peer_id, "peer connected");
                self.handle_peer_event(PeerEvent::Connected(peer_id, ip_of(endpoint.get_remote_address())));
            }
            SwarmEvent::ConnectionClosed { peer_id, cause, .. } => {
                if let Some(ConnectionError::IO(error)) = &cause
                    && let Some(fault) = StreamFault::find_in(error)
                {
                    self.on_stream_fault(peer_id, fault);
                }
                tracing::debug!(peer = %peer_id, cause = cause.map(|cause| cause.to_string()), "peer disconnected");
                self.handle_peer_event(PeerEvent::Disconnected(peer_id));
                self.refresh_view();
            }
            SwarmEvent::IncomingConnectionError { peer_id: Some(peer), .. } if self.swarm.is_connected(&peer) => {
                self.handle_peer_event(PeerEvent::SecondConnection(peer));
            }
            SwarmEvent::OutgoingConnectionError { peer_id: Some(peer), error, .. } => {
                tracing::debug!(%peer, error = printable(&error.to_string()), "a peer cannot be dialled");
                self.handle_peer_event(PeerEvent::DialFailed(peer));
            }
            _ => {}
        }
    }

    fn on_stream_fault(&mut self, peer: PeerId, fault: StreamFault) {
        match fault {
            // A stream also ends when the peer closes the connection.
            StreamFault::Ended => {}
            StreamFault::Unopened => self.handle_peer_event(PeerEvent::Closing(peer)),
            StreamFault::Unread => {
                metrics::counter!("ollin_p2p_refusals_total", "reason" => "unread_gossip").increment(1);
                self.handle_peer_event(PeerEvent::Closing(peer));
                self.handle_peer_event(PeerEvent::Penalized(peer, Penalty::Mild));
            }
        }
    }

    fn handle_peer_event(&mut self, event: PeerEvent) {
        for action in self.peers.step(Instant::now(), event) {
            self.perform(action);
        }
    }

    fn perform(&mut self, action: PeerAction) {
        match action {
            PeerAction::Dial(peer, address) => {
                // The dial uses a new port. If it reused the listening port, a restarted process would collide with connections
                // left over from the previous process.
                let dial = DialOpts::peer_id(peer).addresses(vec![tcp_multiaddr(address)]).allocate_new_port().build();
                if self.swarm.dial(dial).is_err() {
                    self.handle_peer_event(PeerEvent::DialFailed(peer));
                }
            }
            PeerAction::RequestStatus(peer) => {
                let status = self.handle.status().encode();
                self.swarm.behaviour_mut().status.send_request(&peer, (RequestProtocol::Status, status));
            }
            PeerAction::Ping(peer) => {
                self.swarm.behaviour_mut().ping.send_request(&peer, (RequestProtocol::Ping, b"ping".to_vec()));
            }
            PeerAction::SayGoodbye(peer, reason) => {
                metrics::counter!("ollin_p2p_goodbyes_total", "reason" => reason.name()).increment(1);
                self.swarm.behaviour_mut().goodbye.send_request(&peer, (RequestProtocol::Goodbye, vec![reason as u8]));
                self.leaving.push_back((Instant::now() + GOODBYE_DELAY, peer));
            }
            // Disconnecting fails only if the peer is already disconnected.
            PeerAction::Disconnect(peer) => self.swarm.disconnect_peer_id(peer).unwrap_or_default(),
            PeerAction::SetScore(peer, score) => {
                self.swarm.behaviour_mut().gossip.gossipsub.set_application_score(&peer, score);
            }
        }
    }

    fn refresh_view(&self) {
        let (now, gossip) = (Instant::now(), &self.swarm.behaviour().gossip.gossipsub);
        let mesh = gossip.topics().filter_map(|hash| Some((self.topics.find(hash)?, gossip.mesh_peers(hash).count()))).collect();
        let record = self.own_record.borrow().clone();
        let refused_by = self.peers.refused_by(now);
        let refused_by_listed = refused_by.iter().copied().filter(|peer| self.peers.is_listed(peer)).collect();
        let next = NetworkView { record, peers: self.peers.view(now), mesh, refused_by, refused_by_listed };
        self.view.send_if_modified(|view| {
            let has_changed = **view != next;
            *view = Arc::new(next);
            has_changed
        });
    }
}

fn listen(swarm: &mut Swarm<Behaviour>, config: &NetworkConfig) -> Result<(), NetworkError> {
    let address = config.listen;
    let failed = |transport| move |source| NetworkError::Listen { address, transport, source };
    // Both ports are test-bound here to detect conflicts at startup. Discovery binds its port only later, and libp2p would
    // silently share its port with another process.
    if config.discovery.is_some() {
        UdpSocket::bind(address).map_err(failed("UDP"))?;
    }
    if config.accepts_connections() {
        TcpListener::bind(address).map_err(failed("TCP"))?;
        swarm.listen_on(tcp_multiaddr(address)).map_err(io::Error::other).map_err(failed("TCP"))?;
    }
    Ok(())
}

fn tcp_multiaddr(address: SocketAddrV4) -> Multiaddr {
    Multiaddr::from(*address.ip()).with(multiaddr::Protocol::Tcp(address.port()))
}

/// Returns the IP address of a connection. This node listens and dials only on IPv4.
fn ip_of(address: &Multiaddr) -> Ipv4Addr {
    if let Some(multiaddr::Protocol::Ip4(ip)) = address.iter().next() { ip } else { Ipv4Addr::UNSPECIFIED }
}

/// Reduces text that may come from a peer to at most 100 printable characters, so that it is safe to log.
fn printable(text: &str) -> String {
    text.chars().filter(|character| *character == ' ' || character.is_ascii_graphic()).take(100).collect()
}
