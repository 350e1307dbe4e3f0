//! Closes a connection when the peer's inbound gossip stream has ended.
//!
//! Gossipsub silently drops that stream after an RPC that it cannot decode, and expects the peer to open a new stream. An
//! official node never does, so the connection would stay open without carrying gossip. Closing it leads to a new connection with
//! a new stream.

use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::task::{Context, Poll, ready};

use futures::task::AtomicWaker;
use futures::{AsyncRead, AsyncWrite};
use libp2p::core::muxing::{StreamMuxer, StreamMuxerBox, StreamMuxerEvent, StreamMuxerExt, SubstreamBox};

/// The prefix that all versions of gossipsub's protocol name share. It identifies a stream as carrying gossip.
const GOSSIP_PROTOCOL: &[u8] = b"/meshsub/";
/// The number of bytes at the start of a stream that are searched for the name of the protocol that the peer proposes.
const OPENING_BYTES: usize = 40;

/// A stream multiplexer that counts a connection's inbound gossip streams, and fails the connection when the last one ends.
pub(crate) struct WatchedMuxer {
    inner: StreamMuxerBox,
    streams: Arc<GossipStreams>,
}

/// A stream of a `WatchedMuxer`. It inspects its first bytes to detect whether it carries gossip.
pub(crate) struct WatchedStream {
    inner: SubstreamBox,
    streams: Arc<GossipStreams>,
    kind: StreamKind,
}

#[derive(Default)]
struct GossipStreams {
    open: AtomicUsize,
    last_has_ended: AtomicBool,
    muxer: AtomicWaker,
}

enum StreamKind {
    /// The peer opened the stream, and its protocol is not yet known. The value holds the bytes read so far.
    Opening(Vec<u8>),
    Gossip,
    Other,
}

impl WatchedMuxer {
    pub(crate) fn new(inner: StreamMuxerBox) -> Self {
        Self { inner, streams: Arc::default() }
    }

    fn watch(&self, inner: SubstreamBox, kind: StreamKind) -> WatchedStream {
        WatchedStream { inner, streams: Arc::clone(&self.streams), kind }
    }
}

impl StreamMuxer for WatchedMuxer {
    type Substream = WatchedStream;
    type Error = io::Error;

    fn poll_inbound(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<WatchedStream>> {
        self.inner.poll_inbound_unpin(context).map_ok(|stream| self.watch(stream, StreamKind::Opening(Vec::new())))
    }

    fn poll_outbound(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<WatchedStream>> {
        self.inner.poll_outbound_unpin(context).map_ok(|stream| self.watch(stream, StreamKind::Other))
    }

    fn poll_close(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.inner.poll_close_unpin(context)
    }

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<StreamMuxerEvent>> {
        self.streams.muxer.register(context.waker());
        if self.streams.last_has_ended.load(Ordering::Acquire) {
            return Poll::Ready(Err(io::Error::other("the peer's gossip stream has ended")));
        }
        self.inner.poll_unpin(context)
    }
}

impl AsyncRead for WatchedStream {
    fn poll_read(mut self: Pin<&mut Self>, context: &mut Context<'_>, buffer: &mut [u8]) -> Poll<io::Result<usize>> {
        let count = ready!(Pin::new(&mut self.inner).poll_read(context, buffer))?;
        if let StreamKind::Opening(opening) = &mut self.kind {
            opening.extend(buffer[..count].iter().take(OPENING_BYTES - opening.len()));
            if opening.windows(GOSSIP_PROTOCOL.len()).any(|window| window == GOSSIP_PROTOCOL) {
                self.streams.open.fetch_add(1, Ordering::AcqRel);
                self.kind = StreamKind::Gossip;
            } else if opening.len() == OPENING_BYTES {
                self.kind = StreamKind::Other;
            }
        }
        Poll::Ready(Ok(count))
    }
}

impl AsyncWrite for WatchedStream {
    fn poll_write(mut self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.inner).poll_write(context, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.inner).poll_flush(context)
    }

    fn poll_close(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.inner).poll_close(context)
    }
}

impl Drop for WatchedStream {
    fn drop(&mut self) {
        if matches!(self.kind, StreamKind::Gossip) && self.streams.open.fetch_sub(1, Ordering::AcqRel) == 1 {
            self.streams.last_has_ended.store(true, Ordering::Release);
            self.streams.muxer.wake();
        }
    }
}
