//! Handles request-response traffic in the event loop. It responds to simple requests, queues the others for a consumer, and
//! sends this node's requests.

use std::time::Instant;

use libp2p::PeerId;
use libp2p::request_response::{self, Message, OutboundFailure, ResponseChannel};
use ollin_protocol::request::StatusMessage;
use tokio::sync::oneshot;

use super::{P2pNetwork, printable};
use crate::codec::{PeerResponse, RequestProtocol};
use crate::handle::RequestError;
use crate::inbound::PeerRequest;
use crate::peers::{Handshake, PeerEvent, Penalty};

/// The maximum number of requests per second that this node sends to one peer. An official node penalizes more than ten, and the
/// margin allows for requests arriving in bursts.
const MAX_REQUESTS_PER_SECOND: u32 = 8;

type RequestEvent = request_response::Event<(RequestProtocol, Vec<u8>), PeerResponse>;

impl P2pNetwork {
    pub(super) fn on_request(&mut self, event: RequestEvent) {
        let (peer, id, (protocol, bytes), channel) = match event {
            RequestEvent::Message { peer, message: Message::Request { request_id, request, channel }, .. } => {
                (peer, request_id, request, channel)
            }
            RequestEvent::ResponseSent { request_id, .. } | RequestEvent::InboundFailure { request_id, .. } => {
                return self.unread.remove(&request_id);
            }
            RequestEvent::Message { .. } | RequestEvent::OutboundFailure { .. } => return,
        };
        if !self.has_quota(peer, protocol) {
            // The peer is not penalized, because official nodes retry a request immediately after an empty response.
            metrics::counter!("ollin_p2p_refusals_total", "reason" => "request_quota").increment(1);
            return self.respond(channel, PeerResponse::RateLimited);
        }
        if protocol == RequestProtocol::Auth {
            self.handle_peer_event(PeerEvent::Challenged(peer));
        }
        match protocol {
            RequestProtocol::Identify => self.respond(channel, PeerResponse::Success(self.identify.clone())),
            RequestProtocol::Ping => self.respond(channel, PeerResponse::Success(b"pong".to_vec())),
            RequestProtocol::Status => self.respond(channel, PeerResponse::Success(self.handle.status().encode())),
            RequestProtocol::Goodbye => self.handle_peer_event(PeerEvent::SaidGoodbye(peer)),
            RequestProtocol::Auth if !self.peers.is_listed(&peer) => {
                // The challenge is not signed, because the signature would reveal to an unknown peer which attester runs at this
                // IP address.
                tracing::info!(%peer, "not authenticating to a node that accepts only validators: list it in P2P_TRUSTED_PEERS to join it");
                self.respond(channel, PeerResponse::Success(Vec::new()));
            }
            RequestProtocol::Auth | RequestProtocol::Tx | RequestProtocol::BlockTxs => {
                let requests = &self.swarm.behaviour().gossip.queues.requests;
                if let Err(refused) = requests.try_send(PeerRequest { peer, protocol, bytes, id, channel }) {
                    metrics::counter!("ollin_p2p_refusals_total", "reason" => "queue_full").increment(1);
                    self.respond(refused.into_inner().channel, PeerResponse::RateLimited);
                }
            }
        }
    }

    /// Sends a potentially large response to a peer's request. To bound memory use, it sends `RateLimited` instead if peers have
    /// left too many bytes of earlier responses unread.
    pub(super) fn respond_within_memory(&mut self, request: PeerRequest, response: PeerResponse) {
        if let PeerResponse::Success(body) = &response {
            if !self.unread.has_capacity(request.peer, self.peers.is_listed(&request.peer)) {
                metrics::counter!("ollin_p2p_refusals_total", "reason" => "unread_answers").increment(1);
                return self.respond(request.channel, PeerResponse::RateLimited);
            }
            self.unread.insert(request.id, request.peer, body.len(), Instant::now());
        }
        self.respond(request.channel, response);
    }

    fn respond(&mut self, channel: ResponseChannel<PeerResponse>, response: PeerResponse) {
        // Sending fails only if the peer has stopped waiting for the response.
        drop(self.swarm.behaviour_mut().server.send_response(channel, response));
    }

    pub(super) fn on_status(&mut self, event: RequestEvent) {
        let (peer, outcome) = match event {
            RequestEvent::Message { peer, message: Message::Response { response, .. }, .. } => {
                (peer, self.check_status(peer, response))
            }
            RequestEvent::OutboundFailure { peer, .. } => (peer, Handshake::Failed),
            RequestEvent::Message { .. } | RequestEvent::InboundFailure { .. } | RequestEvent::ResponseSent { .. } => return,
        };
        self.handle_peer_event(PeerEvent::Handshake(peer, outcome));
        self.refresh_view();
    }

    /// Handles the outcome of a ping from this node. Even a refusal of the request shows that the connection works.
    pub(super) fn on_ping(&mut self, event: &RequestEvent) {
        if let RequestEvent::Message { peer, .. }
        | RequestEvent::OutboundFailure {
            peer, error: OutboundFailure::UnsupportedProtocols | OutboundFailure::Io(_), ..
        } = event
        {
            self.handle_peer_event(PeerEvent::AnsweredPing(*peer));
        }
    }

    pub(super) fn request_block_txs(
        &mut self,
        peer: PeerId,
        bytes: Vec<u8>,
        answer: oneshot::Sender<Result<PeerResponse, RequestError>>,
    ) {
        if !self.swarm.is_connected(&peer) {
            return drop(answer.send(Err(RequestError::NoAnswer)));
        }
        if !self.outbound_quotas.take(peer, MAX_REQUESTS_PER_SECOND, Instant::now()) {
            return drop(answer.send(Err(RequestError::Throttled)));
        }
        let request = self.swarm.behaviour_mut().block_txs.send_request(&peer, (RequestProtocol::BlockTxs, bytes));
        self.awaited.insert(request, answer);
    }

    pub(super) fn on_block_txs(&mut self, event: RequestEvent) {
        let (request, outcome) = match event {
            RequestEvent::Message { message: Message::Response { request_id, response }, .. } => (request_id, Ok(response)),
            RequestEvent::OutboundFailure { peer, request_id, error, .. } => {
                if matches!(error, OutboundFailure::Timeout | OutboundFailure::Io(_)) {
                    self.handle_peer_event(PeerEvent::Penalized(peer, Penalty::Mild));
                }
                (request_id, Err(RequestError::NoAnswer))
            }
            RequestEvent::Message { .. } | RequestEvent::InboundFailure { .. } | RequestEvent::ResponseSent { .. } => return,
        };
        if let Some(answer) = self.awaited.remove(&request) {
            drop(answer.send(outcome));
        }
    }

    fn has_quota(&mut self, peer: PeerId, protocol: RequestProtocol) -> bool {
        let (now, (per_peer, in_all)) = (Instant::now(), protocol.quota());
        self.inbound_quotas.take((protocol, Some(peer)), per_peer, now)
            && in_all.is_none_or(|in_all| self.inbound_quotas.take((protocol, None), in_all, now))
    }

    fn check_status(&self, peer: PeerId, response: PeerResponse) -> Handshake {
        let status = match response {
            PeerResponse::Success(bytes) => StatusMessage::decode(&bytes),
            // A busy official node rate-limits handshakes, so this counts as a pass. If the node is on another network, it
            // disconnects after requesting this node's status.
            PeerResponse::RateLimited => return Handshake::Passed,
            PeerResponse::BadRequest | PeerResponse::NotFound | PeerResponse::Failed => return Handshake::Failed,
        };
        match status {
            Ok(status) if status.version == self.version.as_str() => Handshake::Passed,
            Ok(status) => {
                metrics::counter!("ollin_p2p_refusals_total", "reason" => "other_network").increment(1);
                if self.peers.is_listed(&peer) {
                    let (theirs, ours) = (printable(&status.version), self.version.as_str());
                    tracing::warn!(%peer, theirs, ours, "a listed peer is on another network: check its rollup and its release");
                }
                Handshake::OtherNetwork
            }
            Err(_) => Handshake::Failed,
        }
    }
}
