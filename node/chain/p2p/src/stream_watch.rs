//! Closes a connection that no longer carries gossip in both directions.
//!
//! Gossipsub silently drops the inbound stream after an RPC that it cannot decode, and expects the peer to open a new stream. An
//! official node never does, so the connection would stay open without carrying gossip. Closing it leads to a new connection with
//! a new stream.
//!
//! The outbound gossip stream accepts every RPC at once, and passes it to a `GossipSender`. The sender bounds the bytes that wait
//! for the peer, and reports a peer that has stopped reading. The peer's own gossip is read only once that stream is
//! negotiated. A peer could otherwise subscribe, delay the negotiation, and so fill gossipsub's queue, which has no limit in bytes.

mod send_queue;
mod sender;

use std::io;
use std::pin::Pin;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};
use std::task::{Context, Poll, ready};
use std::time::{Duration, Instant};

use futures::io::{ReadHalf, WriteHalf};
use futures::task::AtomicWaker;
use futures::{AsyncRead, AsyncReadExt, AsyncWrite};
use libp2p::core::muxing::{StreamMuxer, StreamMuxerBox, StreamMuxerEvent, StreamMuxerExt, SubstreamBox};
use sender::GossipSender;
use tokio::time::{Sleep, sleep};

/// The start of the negotiation message that proposes or confirms any version of gossipsub: its length, and the name's prefix.
const GOSSIP_PROTOCOL: &[u8] = b"\x0f/meshsub/";
/// The number of bytes at the start of an outbound stream that are searched for the proposed protocol.
const OPENING_BYTES: usize = 40;
/// The time that a peer has to open its gossip stream. An official node opens none while it still has a stream on an earlier
/// connection, which can happen after this node's host has crashed.
const OPEN_TIMEOUT: Duration = Duration::from_secs(15);
/// The time that a peer has to read the end of the connection.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(8);

type StreamSender = GossipSender<WriteHalf<SubstreamBox>>;

/// A stream multiplexer that fails the connection when one of its gossip streams reports a `StreamFault`.
pub(crate) struct WatchedMuxer {
    inner: StreamMuxerBox,
    streams: Arc<GossipStreams>,
    opening: Pin<Box<Sleep>>,
    closing: Option<Pin<Box<Sleep>>>,
}

/// A stream of a `WatchedMuxer`. It inspects its first bytes to detect whether it carries gossip.
pub(crate) struct WatchedStream {
    reader: ReadHalf<SubstreamBox>,
    /// The writing half, or `None` once a `GossipSender` owns it.
    writer: Option<WriteHalf<SubstreamBox>>,
    /// The RPC that gossipsub has written and not yet flushed.
    unflushed: Vec<u8>,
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
    #[error("the peer has opened no gossip stream")]
    Unopened,
}

#[derive(Default)]
struct GossipStreams {
    open_inbound: AtomicUsize,
    /// The sender that the outbound stream fills and the multiplexer polls. Both run in the connection's task, so neither waits
    /// for the lock.
    sender: Mutex<Option<StreamSender>>,
    fault: OnceLock<StreamFault>,
    muxer: AtomicWaker,
    is_outbound_negotiated: AtomicBool,
    inbound_reader: AtomicWaker,
}

enum StreamKind {
    /// The peer opened the stream, and this node has not confirmed gossipsub on it.
    Inbound,
    /// This node opened the stream, and its protocol is not yet known. The value holds the bytes written so far.
    OpeningOutbound(Vec<u8>),
    InboundGossip,
    OutboundGossip,
    Other,
}

impl WatchedMuxer {
    pub(crate) fn new(inner: StreamMuxerBox) -> Self {
        Self { inner, streams: Arc::default(), opening: Box::pin(sleep(OPEN_TIMEOUT)), closing: None }
    }
}

impl StreamMuxer for WatchedMuxer {
    type Substream = WatchedStream;
    type Error = io::Error;

    fn poll_inbound(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<WatchedStream>> {
        self.inner.poll_inbound_unpin(context).map_ok(|stream| self.streams.watch(stream, StreamKind::Inbound))
    }

    fn poll_outbound(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<WatchedStream>> {
        self.inner
            .poll_outbound_unpin(context)
            .map_ok(|stream| self.streams.watch(stream, StreamKind::OpeningOutbound(Vec::new())))
    }

    fn poll_close(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        if self.closing.get_or_insert_with(|| Box::pin(sleep(CLOSE_TIMEOUT))).as_mut().poll(context).is_ready() {
            return Poll::Ready(Err(io::ErrorKind::TimedOut.into()));
        }
        self.inner.poll_close_unpin(context)
    }

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<StreamMuxerEvent>> {
        self.streams.muxer.register(context.waker());
        self.streams.send(context);
        if self.streams.open_inbound.load(Ordering::Acquire) == 0 && self.opening.as_mut().poll(context).is_ready() {
            self.streams.fail(StreamFault::Unopened);
        }
        if let Some(fault) = self.streams.fault.get() {
            return Poll::Ready(Err(io::Error::other(*fault)));
        }
        self.inner.poll_unpin(context)
    }
}

impl AsyncRead for WatchedStream {
    fn poll_read(mut self: Pin<&mut Self>, context: &mut Context<'_>, buffer: &mut [u8]) -> Poll<io::Result<usize>> {
        if matches!(self.kind, StreamKind::InboundGossip) && !self.streams.is_outbound_negotiated.load(Ordering::Acquire) {
            self.streams.inbound_reader.register(context.waker());
            return Poll::Pending;
        }
        Pin::new(&mut self.reader).poll_read(context, buffer)
    }
}

impl AsyncWrite for WatchedStream {
    fn poll_write(mut self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        let Some(writer) = &mut self.writer else {
            self.unflushed.extend_from_slice(bytes);
            return Poll::Ready(Ok(bytes.len()));
        };
        let count = ready!(Pin::new(writer).poll_write(context, bytes))?;
        if matches!(self.kind, StreamKind::Inbound) && bytes.starts_with(GOSSIP_PROTOCOL) {
            self.streams.open_inbound.fetch_add(1, Ordering::AcqRel);
            self.kind = StreamKind::InboundGossip;
        } else if let StreamKind::OpeningOutbound(opening) = &mut self.kind {
            if proposes_gossip(opening, &bytes[..count]) {
                self.kind = StreamKind::OutboundGossip;
                let sender = self.writer.take().map(GossipSender::new);
                *self.streams.sender() = sender;
            } else if opening.len() == OPENING_BYTES {
                self.kind = StreamKind::Other;
            }
        }
        Poll::Ready(Ok(count))
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        if let Some(writer) = &mut self.writer {
            return Pin::new(writer).poll_flush(context);
        }
        // Gossipsub flushes the stream after each complete RPC.
        let rpc = std::mem::take(&mut self.unflushed);
        if !rpc.is_empty() && !rpc.starts_with(GOSSIP_PROTOCOL) {
            self.streams.is_outbound_negotiated.store(true, Ordering::Release);
            self.streams.inbound_reader.wake();
        }
        if let Some(sender) = &mut *self.streams.sender() {
            sender.push(rpc, Instant::now());
        }
        self.streams.send(context);
        Poll::Ready(Ok(()))
    }

    fn poll_close(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.writer.as_mut().map_or(Poll::Ready(Ok(())), |writer| Pin::new(writer).poll_close(context))
    }
}

impl Drop for WatchedStream {
    fn drop(&mut self) {
        let was_last = match self.kind {
            StreamKind::InboundGossip => self.streams.open_inbound.fetch_sub(1, Ordering::AcqRel) == 1,
            StreamKind::OutboundGossip => true,
            StreamKind::Inbound | StreamKind::OpeningOutbound(_) | StreamKind::Other => false,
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
    fn watch(self: &Arc<Self>, stream: SubstreamBox, kind: StreamKind) -> WatchedStream {
        let (reader, writer) = stream.split();
        WatchedStream { reader, writer: Some(writer), unflushed: Vec::new(), streams: Arc::clone(self), kind }
    }

    fn sender(&self) -> MutexGuard<'_, Option<StreamSender>> {
        self.sender.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Writes waiting gossip to the peer, and fails the connection if that is no longer possible.
    fn send(&self, context: &mut Context<'_>) {
        if let Some(Err(fault)) = self.sender().as_mut().map(|sender| sender.send(context, Instant::now())) {
            self.fail(fault);
        }
    }

    fn fail(&self, fault: StreamFault) {
        self.fault.get_or_init(|| fault);
        self.muxer.wake();
    }
}

/// Appends `bytes` to the opening of a stream, and checks whether the opening now names gossipsub.
fn proposes_gossip(opening: &mut Vec<u8>, bytes: &[u8]) -> bool {
    opening.extend(bytes.iter().take(OPENING_BYTES - opening.len()));
    opening.windows(GOSSIP_PROTOCOL.len()).any(|window| window == GOSSIP_PROTOCOL)
}

#[cfg(test)]
mod tests {
    use futures::io::Cursor;
    use futures::{AsyncWriteExt, FutureExt};

    use super::*;

    #[tokio::test]
    async fn a_peer_cannot_subscribe_before_it_has_accepted_the_outbound_stream() {
        let streams = Arc::new(GossipStreams::default());
        let [mut inbound, mut outbound] = [StreamKind::Inbound, StreamKind::OpeningOutbound(Vec::new())]
            .map(|kind| streams.watch(SubstreamBox::new(Cursor::new(vec![0; 99])), kind));
        inbound.write_all(b"\x0f/meshsub/1.1.0\n").await.unwrap();
        for written in ["\x13/multistream/1.0.0\n\x0f/meshsub/1.2.0\n", "\x0f/meshsub/1.1.0\n", "the first RPC"] {
            assert!(inbound.read(&mut [0]).now_or_never().is_none());
            outbound.write_all(written.as_bytes()).await.unwrap();
            outbound.flush().await.unwrap();
        }
        assert!(inbound.read(&mut [0]).now_or_never().is_some());
    }
}
