//! A TCP stream that fails when it has been idle for too long.

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::TcpStream;
use tokio::time::{Instant, Sleep, sleep};

/// A TCP stream that fails with `TimedOut` if no byte was sent or received for a given time. This frees the response of a client
/// that has stopped reading.
pub(crate) struct IdleLimitedStream {
    inner: TcpStream,
    idle: Pin<Box<Sleep>>,
    idle_timeout: Duration,
}

impl IdleLimitedStream {
    pub(crate) fn new(inner: TcpStream, idle_timeout: Duration) -> Self {
        Self { inner, idle: Box::pin(sleep(idle_timeout)), idle_timeout }
    }

    /// Applies the idle timeout to the result of a poll. A ready result restarts the timer, and a pending result becomes
    /// `TimedOut` once the timer expires.
    fn apply_idle_timeout<T>(&mut self, cx: &mut Context<'_>, polled: Poll<io::Result<T>>) -> Poll<io::Result<T>> {
        match polled {
            Poll::Ready(outcome) => {
                self.idle.as_mut().reset(Instant::now() + self.idle_timeout);
                Poll::Ready(outcome)
            }
            Poll::Pending => self.idle.as_mut().poll(cx).map(|()| Err(io::ErrorKind::TimedOut.into())),
        }
    }
}

impl AsyncRead for IdleLimitedStream {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buffer: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let polled = Pin::new(&mut self.inner).poll_read(cx, buffer);
        self.apply_idle_timeout(cx, polled)
    }
}

impl AsyncWrite for IdleLimitedStream {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        let polled = Pin::new(&mut self.inner).poll_write(cx, bytes);
        self.apply_idle_timeout(cx, polled)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.inner).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.inner).poll_shutdown(cx)
    }
}
