//! Writes the queued gossip RPCs to one peer, and detects a peer that has stopped reading.

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::{Duration, Instant};

use futures::AsyncWrite;
use tokio::time::{Sleep, sleep};

use super::StreamFault;
use super::send_queue::{QueuedRpc, SHARED_ROOM, SendQueue};

/// The time in which a peer must read `MIN_PROGRESS_BYTES`, or all that waits for it. This crate's tests use a shorter time.
const STALL_TIMEOUT: Duration = Duration::from_secs(if cfg!(test) { 3 } else { 15 });
/// The number of bytes that count as progress. Reading single bytes does not keep a connection open.
const MIN_PROGRESS_BYTES: usize = 16 << 10;
/// The size up to which an RPC needs no room in the queue if its peer has read all earlier RPCs. It covers the largest transaction.
const MAX_UNQUEUED_BYTES: usize = 640 << 10;

/// The writing end of an outbound gossip stream. A slow peer misses messages, but keeps its connection.
pub(super) struct GossipSender<W> {
    stream: W,
    queue: SendQueue,
    /// The RPC that is being written, and the number of its bytes that are written.
    current: Option<(QueuedRpc, usize)>,
    /// The time by which a blocked stream must have made progress.
    deadline: Option<Instant>,
    /// The number of bytes written since the deadline was set.
    progress_bytes: usize,
    /// The timer that wakes the connection's task at the deadline.
    timer: Pin<Box<Sleep>>,
}

impl<W: AsyncWrite + Unpin> GossipSender<W> {
    pub(super) fn new(stream: W) -> Self {
        let (queue, timer) = (SendQueue::new(&SHARED_ROOM), Box::pin(sleep(STALL_TIMEOUT)));
        Self { stream, queue, current: None, deadline: None, progress_bytes: 0, timer }
    }

    /// Queues an RPC, or discards it if the peer has no room.
    pub(super) fn push(&mut self, rpc: Vec<u8>, now: Instant) {
        if self.current.is_none() && rpc.len() <= MAX_UNQUEUED_BYTES {
            self.current = Some((QueuedRpc::new(rpc, now), 0));
        } else if !rpc.is_empty() && !self.queue.push(rpc, now) {
            count_unsent(1);
        }
    }

    /// Writes as much as the stream accepts. The task is woken when this function must be called again.
    pub(super) fn send(&mut self, context: &mut Context<'_>, now: Instant) -> Result<(), StreamFault> {
        count_unsent(self.queue.expire(now));
        if let Poll::Ready(written) = self.poll_write_all(context) {
            self.deadline = None;
            return written.map_err(|_| StreamFault::Ended);
        }
        if self.current.as_ref().is_some_and(|(rpc, _)| rpc.has_held_shared_room_too_long(now)) {
            return Err(StreamFault::Unread);
        }
        if self.deadline.is_none() || self.progress_bytes >= MIN_PROGRESS_BYTES {
            (self.deadline, self.progress_bytes) = (Some(now + STALL_TIMEOUT), 0);
            self.timer.as_mut().reset((now + STALL_TIMEOUT).into());
        }
        let is_late = self.deadline.is_some_and(|deadline| now >= deadline) || self.timer.as_mut().poll(context).is_ready();
        if is_late { Err(StreamFault::Unread) } else { Ok(()) }
    }

    fn poll_write_all(&mut self, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        loop {
            if self.current.as_ref().is_none_or(|(rpc, written)| *written == rpc.bytes.len()) {
                self.current = self.queue.pop().map(|rpc| (rpc, 0));
            }
            let Some((rpc, written)) = &mut self.current else { return Pin::new(&mut self.stream).poll_flush(context) };
            let count = ready!(Pin::new(&mut self.stream).poll_write(context, &rpc.bytes[*written..]))?;
            if count == 0 {
                return Poll::Ready(Err(io::ErrorKind::WriteZero.into()));
            }
            *written += count;
            self.progress_bytes = self.progress_bytes.saturating_add(count);
        }
    }
}

fn count_unsent(rpcs: u64) {
    if rpcs > 0 {
        metrics::counter!("ollin_p2p_refusals_total", "reason" => "slow_peer").increment(rpcs);
    }
}

#[cfg(test)]
mod tests {
    use std::task::Waker;

    use super::*;
    use crate::stream_watch::send_queue::SHARED_ROOM_TIMEOUT;

    /// A stream that accepts this many more bytes.
    struct Window(usize);

    impl AsyncWrite for Window {
        fn poll_write(mut self: Pin<&mut Self>, _: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
            let count = bytes.len().min(self.0);
            self.0 -= count;
            if count == 0 { Poll::Pending } else { Poll::Ready(Ok(count)) }
        }

        fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
            Poll::Ready(Ok(()))
        }

        fn poll_close(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
            self.poll_flush(context)
        }
    }

    /// Sends a proposal of 4 MiB each second for five minutes. Returns the time at which the reader is disconnected, if it is.
    fn disconnected_after(read_bytes_per_second: usize) -> Option<Duration> {
        let (mut sender, start) = (GossipSender::new(Window(0)), Instant::now());
        let proposal = [&b"\x01\x12"[..], &vec![0; 4 << 20], b"/aztec/block_proposal/1"].concat();
        (0..300).map(Duration::from_secs).find(|elapsed| {
            sender.stream.0 = read_bytes_per_second;
            sender.push(proposal.clone(), start + *elapsed);
            sender.send(&mut Context::from_waker(Waker::noop()), start + *elapsed).is_err()
        })
    }

    #[tokio::test]
    async fn a_slow_reader_of_large_proposals_stays_and_a_reader_of_a_few_bytes_is_disconnected() {
        assert_eq!([40 << 10, 400 << 10].map(disconnected_after), [None; 2]);
        assert_eq!([8 << 10, 16 << 10].map(disconnected_after), [Some(SHARED_ROOM_TIMEOUT); 2]);
        assert_eq!([0, 1, 1_000].map(disconnected_after), [Some(STALL_TIMEOUT); 3]);
    }

    #[tokio::test]
    async fn a_peer_that_has_read_everything_needs_no_shared_room_for_the_next_rpc() {
        let (mut sender, now) = (GossipSender::new(Window(1 << 20)), Instant::now());
        for _ in 0..2 {
            // This RPC has no message, so it never gets shared room.
            sender.push(vec![0; 512 << 10], now);
            sender.send(&mut Context::from_waker(Waker::noop()), now).unwrap();
        }
        assert_eq!(sender.stream.0, 0);
    }
}
