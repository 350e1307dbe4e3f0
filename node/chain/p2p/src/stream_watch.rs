//! Closes a connection that no longer carries gossip in both directions.
//!
//! Gossipsub silently drops the inbound stream after an RPC that it cannot decode, and expects the peer to open a new stream. An
//! official node never does, so the connection would stay open without carrying gossip. Closing it leads to a new connection with
//! a new stream.
//!
//! Messages in a peer's send queue expire only when the outbound stream takes them. A peer that refuses that stream, or does not
//! read it, would therefore hold their memory for as long as it is connected.

use std::io;
use std::pin::Pin;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock};
use std::task::{Context, Poll, ready};
use std::time::Duration;

use futures::task::AtomicWaker;
use futures::{AsyncRead, AsyncWrite};
use libp2p::core::muxing::{StreamMuxer, StreamMuxerBox, StreamMuxerEvent, StreamMuxerExt, SubstreamBox};
use tokio::time::{Sleep, sleep};

/// The prefix that all versions of gossipsub's protocol name share. It identifies a stream as carrying gossip.
const GOSSIP_PROTOCOL: &[u8] = b"/meshsub/";
/// The number of bytes at the start of a stream that are searched for the name of the protocol that its opener proposes.
const OPENING_BYTES: usize = 40;
/// The time that a peer has to read one gossip RPC, or the end of the connection. Reading a part does not extend the time.
const WRITE_TIMEOUT: Duration = Duration::from_secs(8);

/// A stream multiplexer that fails the connection when one of its gossip streams reports a `StreamFault`.
pub(crate) struct WatchedMuxer {
    inner: StreamMuxerBox,
    streams: Arc<GossipStreams>,
    closing: WriteTimer,
}

/// A stream of a `WatchedMuxer`. It inspects its first bytes to detect whether it carries gossip.
pub(crate) struct WatchedStream {
    inner: SubstreamBox,
    streams: Arc<GossipStreams>,
    kind: StreamKind,
}

/// The reason why a `WatchedMuxer` has failed its connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum StreamFault {
    #[error("a gossip stream has ended")]
    Ended,
    #[error("the peer does not read its gossip")]
    Unread,
}

#[derive(Default)]
struct GossipStreams {
    open_inbound: AtomicUsize,
    fault: OnceLock<StreamFault>,
    muxer: AtomicWaker,
}

enum StreamKind {
    /// The peer opened the stream, and its protocol is not yet known. The value holds the bytes read so far.
    OpeningInbound(Vec<u8>),
    /// This node opened the stream, and its protocol is not yet known. The value holds the bytes written so far.
    OpeningOutbound(Vec<u8>),
    InboundGossip,
    OutboundGossip(WriteTimer),
    Other,
}

/// A timer of `WRITE_TIMEOUT` that starts when it is first checked.
#[derive(Default)]
struct WriteTimer(Option<Pin<Box<Sleep>>>);

impl WatchedMuxer {
    pub(crate) fn new(inner: StreamMuxerBox) -> Self {
        Self { inner, streams: Arc::default(), closing: WriteTimer::default() }
    }

    fn watch(&self, inner: SubstreamBox, kind: StreamKind) -> WatchedStream {
        WatchedStream { inner, streams: Arc::clone(&self.streams), kind }
    }
}

impl StreamMuxer for WatchedMuxer {
    type Substream = WatchedStream;
    type Error = io::Error;

    fn poll_inbound(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<WatchedStream>> {
        self.inner.poll_inbound_unpin(context).map_ok(|stream| self.watch(stream, StreamKind::OpeningInbound(Vec::new())))
    }

    fn poll_outbound(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<WatchedStream>> {
        self.inner.poll_outbound_unpin(context).map_ok(|stream| self.watch(stream, StreamKind::OpeningOutbound(Vec::new())))
    }

    fn poll_close(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        if self.closing.has_expired(context) {
            return Poll::Ready(Err(io::ErrorKind::TimedOut.into()));
        }
        self.inner.poll_close_unpin(context)
    }

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<StreamMuxerEvent>> {
        self.streams.muxer.register(context.waker());
        if let Some(fault) = self.streams.fault.get() {
            return Poll::Ready(Err(io::Error::other(*fault)));
        }
        self.inner.poll_unpin(context)
    }
}

impl WatchedStream {
    /// Fails the connection if the peer has kept the current gossip RPC waiting for too long.
    fn on_blocked_write(&mut self, context: &mut Context<'_>) {
        if let StreamKind::OutboundGossip(timer) = &mut self.kind
            && timer.has_expired(context)
        {
            self.streams.fail(StreamFault::Unread);
        }
    }
}

impl AsyncRead for WatchedStream {
    fn poll_read(mut self: Pin<&mut Self>, context: &mut Context<'_>, buffer: &mut [u8]) -> Poll<io::Result<usize>> {
        let count = ready!(Pin::new(&mut self.inner).poll_read(context, buffer))?;
        if let StreamKind::OpeningInbound(opening) = &mut self.kind {
            if proposes_gossip(opening, &buffer[..count]) {
                self.streams.open_inbound.fetch_add(1, Ordering::AcqRel);
                self.kind = StreamKind::InboundGossip;
            } else if opening.len() == OPENING_BYTES {
                self.kind = StreamKind::Other;
            }
        }
        Poll::Ready(Ok(count))
    }
}

impl AsyncWrite for WatchedStream {
    fn poll_write(mut self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        let Poll::Ready(count) = Pin::new(&mut self.inner).poll_write(context, bytes)? else {
            self.on_blocked_write(context);
            return Poll::Pending;
        };
        if let StreamKind::OpeningOutbound(opening) = &mut self.kind {
            if proposes_gossip(opening, &bytes[..count]) {
                self.kind = StreamKind::OutboundGossip(WriteTimer::default());
            } else if opening.len() == OPENING_BYTES {
                self.kind = StreamKind::Other;
            }
        }
        Poll::Ready(Ok(count))
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        let flushed = Pin::new(&mut self.inner).poll_flush(context);
        if flushed.is_pending() {
            self.on_blocked_write(context);
        } else if let StreamKind::OutboundGossip(timer) = &mut self.kind {
            // Gossipsub flushes the stream after each complete RPC.
            *timer = WriteTimer::default();
        }
        flushed
    }

    fn poll_close(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.inner).poll_close(context)
    }
}

impl Drop for WatchedStream {
    fn drop(&mut self) {
        let was_last = match self.kind {
            StreamKind::InboundGossip => self.streams.open_inbound.fetch_sub(1, Ordering::AcqRel) == 1,
            StreamKind::OutboundGossip(_) => true,
            StreamKind::OpeningInbound(_) | StreamKind::OpeningOutbound(_) | StreamKind::Other => false,
        };
        if was_last {
            self.streams.fail(StreamFault::Ended);
        }
    }
}

impl StreamFault {
    /// Finds the fault in a connection's error, which libp2p has wrapped in further IO errors.
    pub(crate) fn find_in(error: &io::Error) -> Option<Self> {
        let inner = error.get_ref()?;
        inner.downcast_ref().copied().or_else(|| Self::find_in(inner.downcast_ref()?))
    }
}

impl GossipStreams {
    fn fail(&self, fault: StreamFault) {
        self.fault.get_or_init(|| fault);
        self.muxer.wake();
    }
}

impl WriteTimer {
    fn has_expired(&mut self, context: &mut Context<'_>) -> bool {
        self.0.get_or_insert_with(|| Box::pin(sleep(WRITE_TIMEOUT))).as_mut().poll(context).is_ready()
    }
}

/// Appends `bytes` to the opening of a stream, and checks whether the opening now names gossipsub.
fn proposes_gossip(opening: &mut Vec<u8>, bytes: &[u8]) -> bool {
    opening.extend(bytes.iter().take(OPENING_BYTES - opening.len()));
    opening.windows(GOSSIP_PROTOCOL.len()).any(|window| window == GOSSIP_PROTOCOL)
}
