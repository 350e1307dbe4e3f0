//! How the bytes of frames get from one replica to another.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::future::BoxFuture;
use ollin_protocol::units::ReplicaId;
use tokio_util::sync::CancellationToken;

use crate::tls::Fingerprint;

/// Bytes of a frame that is no snapshot. The largest command is a little over 4 MiB; an append takes no further entry after as much.
pub(crate) const MAX_FRAME_BYTES: usize = 16 << 20;
/// Bytes of a frame with a snapshot.
pub(crate) const MAX_SNAPSHOT_BYTES: usize = 256 << 20;
/// Bytes of an envelope with a question in it. An answer may be as long as a frame.
pub const MAX_ENVELOPE_BYTES: usize = 1 << 20;
/// What the thinnest way carries in a second.
const LEAST_BYTES_PER_SECOND: usize = 128 << 10;
/// The least that is allowed for. openraft allows an append a heartbeat interval, which neither a slow sync at the other end nor some MiB
/// over a long way keep; heartbeats go over another connection and are not held up.
const LEAST_TIME: Duration = Duration::from_secs(2);

/// How long so many bytes may be on their way. Given up sooner, they would only be sent again.
pub fn way_time(bytes: usize) -> Duration {
    let carried = u64::try_from(bytes / LEAST_BYTES_PER_SECOND).unwrap_or(u64::MAX);
    LEAST_TIME.saturating_add(Duration::from_secs(carried))
}

/// Calls that may not wait for each other go over connections of their own.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Lane {
    /// Entries and votes.
    Replication,
    /// Signs of life.
    Heartbeat,
    /// Whole states.
    Snapshot,
    /// What is not the log's.
    Link,
    /// What official nodes ask of a follower, on its way to the leader.
    Relay,
}

/// What is sent: a snapshot may be larger than any other frame.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Route {
    /// An encoded frame.
    Frame,
    /// An encoded frame with a snapshot in it.
    Snapshot,
    /// Nothing: the sender asks what its certificate is to the receiver. Answered by [`Handler::testify`], whoever asks.
    Admission,
    /// An [`crate::Envelope`]. Answered by [`Handler::deliver`].
    Envelope,
}

/// An encoded frame on its way to a member.
#[derive(Clone, Debug)]
pub struct Outgoing {
    /// The member's name, which its certificate bears.
    pub name: ReplicaId,
    /// Where it listens, `host:port`.
    pub address: String,
    /// SHA-256 of its certificate's DER: nobody else may be given the frame.
    pub fingerprint: [u8; 32],
    /// The kept connection that it goes over; `None` for a connection of its own.
    pub lane: Option<Lane>,
    /// What it holds.
    pub route: Route,
    /// The frame.
    pub frame: Bytes,
}

/// Why a request has no answer.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum WireError {
    /// There is no connection, and none could be made: the frame did not leave.
    #[error("cannot be reached: {reason}")]
    Unreachable {
        /// Why.
        reason: String,
    },
    /// The connection broke, or the answer is no frame: the frame may have arrived.
    #[error("gave no usable answer: {reason}")]
    Broken {
        /// Why.
        reason: String,
    },
}

/// Serves arriving frames until it is stopped.
pub type Serving = BoxFuture<'static, ()>;

/// Carries frames between this replica and the others. The caller sets deadlines: a future of [`Wire::carry`] may be dropped at
/// any time, and its frame may arrive all the same.
pub trait Wire: Send + Sync + 'static {
    /// SHA-256 of this replica's own certificate.
    fn fingerprint(&self) -> Fingerprint;

    /// Carries a frame to a member, and its answer back.
    fn carry(&self, outgoing: Outgoing) -> BoxFuture<'_, Result<Bytes, WireError>>;

    /// Takes the address at which this replica listens. Once the returned future is polled, arriving frames are given to `handler`,
    /// each with the fingerprint that its sender has proven to own; until `stop`.
    fn listen(&self, handler: Arc<dyn Handler>, stop: CancellationToken) -> BoxFuture<'_, io::Result<Serving>>;
}

/// Answers what arrives. `sender` is the certificate that the other end has proven to own.
pub trait Handler: Send + Sync + 'static {
    /// Whether a connection may stay.
    fn is_member(&self, sender: &Fingerprint) -> bool;

    /// Whether anything that `sender` sends need be read: only a member's.
    fn admits(&self, sender: &Fingerprint) -> bool;

    /// A connection has ended, by whatever side. A leader keeps its connections: when one ends, its process may have.
    fn connection_ended(&self, sender: &Fingerprint);

    /// The answer to a sender that is not admitted because it is no member any more; `None` for any other stranger.
    fn turn_away(&self, sender: &Fingerprint) -> Option<Bytes>;

    /// What the certificate is to this replica, encoded.
    fn testify(&self, sender: &Fingerprint) -> Bytes;

    /// Answers a frame of the log. `None` if it is no frame.
    fn answer<'a>(&'a self, sender: Fingerprint, frame: &'a [u8]) -> BoxFuture<'a, Option<Bytes>>;

    /// Answers an envelope. `None` if it is refused.
    fn deliver<'a>(&'a self, sender: &'a Fingerprint, envelope: Bytes) -> BoxFuture<'a, Option<Bytes>>;
}
