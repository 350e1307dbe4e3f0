//! The interface for carrying bytes between replicas, with its size limits and timeouts.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::future::BoxFuture;
use ollin_protocol::units::ReplicaId;
use ollin_tcp::RememberedAddress;
use tokio_util::sync::CancellationToken;

use crate::tls::Fingerprint;

/// The maximum size in bytes of a frame other than a snapshot. It leaves room for the largest Raft append, whose batch stops
/// growing at 4 MiB and whose last entry may be a little over 4 MiB.
pub(crate) const MAX_FRAME_BYTES: usize = 16 << 20;
/// The maximum size in bytes of a frame that carries a snapshot. The signing log derives the number of duties that it stores from
/// this size, because a replica that lags could never catch up from a larger snapshot.
pub const MAX_SNAPSHOT_BYTES: usize = 2 << 30;
/// The maximum size in bytes of an envelope that carries a service's request. The response has the higher limit of
/// `MAX_FRAME_BYTES`.
pub const MAX_ENVELOPE_BYTES: usize = 1 << 20;
/// The lowest network throughput that the timeouts allow for, in bytes per second.
const MIN_BYTES_PER_SECOND: usize = 128 << 10;
/// The minimum timeout for sending data to another replica. The timeout of a heartbeat is too short for a slow disk sync at the
/// receiver or for several MiB over a slow network. Heartbeats use a separate connection, so the longer timeout does not delay
/// them.
const MIN_TRANSFER_TIMEOUT: Duration = Duration::from_secs(2);

/// Returns the timeout for sending `bytes` bytes to another replica. It grows with the size, because a transfer that times out on
/// a slow network would only be started again.
pub fn transfer_timeout(bytes: usize) -> Duration {
    let carried = u64::try_from(bytes / MIN_BYTES_PER_SECOND).unwrap_or(u64::MAX);
    MIN_TRANSFER_TIMEOUT.saturating_add(Duration::from_secs(carried))
}

/// A class of traffic between replicas. Each lane has its own connection, so that one class cannot delay another.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Lane {
    /// This lane carries log entries and votes.
    Replication,
    /// This lane carries heartbeats and other small requests.
    Heartbeat,
    /// This lane carries snapshots.
    Snapshot,
    /// This lane carries the envelopes of services other than the signing log.
    Link,
    /// This lane carries official nodes' requests from a follower to the leader.
    Relay,
}

/// The kind of a request's body, which selects its size limit and its handler method.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum WireRoute {
    /// The body is an encoded frame of the signing log.
    Frame,
    /// The body is an encoded frame that carries a snapshot, which has a higher size limit.
    Snapshot,
    /// The request has no body, and asks whether the sender's certificate belongs to a member. [`Handler::testify`] answers it
    /// even for non-members.
    Admission,
    /// The body is a [`crate::ServiceEnvelope`], which [`Handler::deliver`] serves.
    Envelope,
}

/// An encoded request with the member that it is addressed to.
#[derive(Clone, Debug)]
pub struct WireRequest {
    /// The replica number of the receiving member, which must match the name in its certificate.
    pub name: ReplicaId,
    /// The address of the receiving member, as `host:port`.
    pub address: String,
    /// The SHA-256 hash of the member's DER-encoded certificate. The request is sent only to a server that presents this
    /// certificate.
    pub fingerprint: [u8; 32],
    /// The lane whose pooled connection is used, or `None` to open a connection for this request alone.
    pub lane: Option<Lane>,
    /// The kind of the request's body, which selects its size limit and the receiver's handler method.
    pub route: WireRoute,
    pub frame: Bytes,
}

/// A member's response.
pub struct WireResponse {
    pub body: Bytes,
    /// The responder's address, if it was dialled without a new lookup. The member's name may lead to another process by now.
    pub remembered: Option<RememberedAddress>,
}

/// An error from carrying a request to another replica.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum WireError {
    /// No connection could be made, so the request was not sent.
    #[error("cannot be reached: {reason}")]
    Unreachable { reason: String },
    /// The member's host has refused the connection, so the request was not sent. Usually nothing listens at that port.
    #[error("cannot be reached: {reason}")]
    PortClosed { reason: String },
    /// The connection broke or the response was unusable. The request may still have arrived.
    #[error("gave no usable answer: {reason}")]
    Broken { reason: String },
    /// The member has received an envelope, but no service has answered it. The service is not running, is closed to the sender,
    /// has a full queue, or has dropped the request.
    #[error("does not serve that now")]
    NotServed,
}

/// A future that serves incoming requests until it is stopped.
pub type ServeFuture = BoxFuture<'static, ()>;

/// A transport that carries requests between this replica and the others. The caller is responsible for timeouts. It may drop the
/// future from [`Wire::carry`] at any time, and the request may still arrive.
pub trait Wire: Send + Sync + 'static {
    /// Returns the SHA-256 fingerprint of this replica's own certificate.
    fn fingerprint(&self) -> Fingerprint;

    fn carry(&self, outgoing: WireRequest) -> BoxFuture<'_, Result<Bytes, WireError>>;

    /// Carries a request like [`Self::carry`], and also tells whether the responder's address was only remembered.
    fn carry_with_address(&self, outgoing: WireRequest) -> BoxFuture<'_, Result<WireResponse, WireError>> {
        let body = self.carry(outgoing);
        Box::pin(async { Ok(WireResponse { body: body.await?, remembered: None }) })
    }

    /// Waits for a lookup of the host name in `address`, so that the timeout of a later request need not cover a slow name server.
    fn look_up<'a>(&'a self, _address: &'a str) -> BoxFuture<'a, ()> {
        Box::pin(async {})
    }

    /// Binds this replica's listening address and returns a future that serves it until `stop` is cancelled. Each request is
    /// passed to `handler` with the fingerprint of its sender's authenticated certificate.
    fn listen(&self, handler: Arc<dyn Handler>, stop: CancellationToken) -> BoxFuture<'_, io::Result<ServeFuture>>;
}

/// The server side of a `Wire`, which responds to incoming requests. In each method, `sender` is the fingerprint of the peer's
/// authenticated certificate.
pub trait Handler: Send + Sync + 'static {
    /// Checks whether `sender` is a current member. Connections from non-members are closed.
    fn is_member(&self, sender: &Fingerprint) -> bool;

    /// Checks whether the body of a request from `sender` should be read. Only members are admitted.
    fn admits(&self, sender: &Fingerprint) -> bool;

    /// Notifies the handler that a connection from `sender` was closed by either end. A leader keeps its connections open, so if
    /// `sender` is the leader, its process may have exited.
    fn connection_ended(&self, sender: &Fingerprint);

    /// Returns the encoded refusal for a request from a former member, whose body is not read. Returns `None` if `sender` was
    /// never a member.
    fn turn_away(&self, sender: &Fingerprint) -> Option<Bytes>;

    /// Returns this replica's encoded answer to the question whether the certificate `sender` belongs to a member. Non-members
    /// may ask too.
    fn testify(&self, sender: &Fingerprint) -> Bytes;

    /// Serves a frame of the signing log and returns the response, or `None` if the bytes are not a valid frame.
    fn answer<'a>(&'a self, sender: Fingerprint, frame: &'a [u8]) -> BoxFuture<'a, Option<Bytes>>;

    /// Serves a service's envelope and returns the response, or `None` if it is refused.
    fn deliver<'a>(&'a self, sender: &'a Fingerprint, envelope: Bytes) -> BoxFuture<'a, Option<Bytes>>;
}
