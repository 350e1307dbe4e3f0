//! A TCP listener that limits the number of open connections and closes idle ones.

use std::future::Future;
use std::io;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::{Instant, Sleep, sleep, sleep_until};

use crate::limit::Limits;

/// The delay after a failed `accept`. The usual cause is a lack of file descriptors, and one may be free at the next attempt.
const ACCEPT_BACKOFF: Duration = Duration::from_millis(200);

/// A TCP listener that accepts a connection only while the number of open connections is below the limit.
pub(crate) struct BoundedListener {
    inner: TcpListener,
    connection_permits: Arc<Semaphore>,
    idle_timeout: Duration,
}

impl BoundedListener {
    pub(crate) fn new(inner: TcpListener, limits: &Limits) -> Self {
        Self { inner, connection_permits: Arc::new(Semaphore::new(limits.connections)), idle_timeout: limits.idle_timeout }
    }
}

impl axum::serve::Listener for BoundedListener {
    type Io = BoundedStream;
    type Addr = SocketAddr;

    async fn accept(&mut self) -> (BoundedStream, SocketAddr) {
        loop {
            let Ok(place) = Arc::clone(&self.connection_permits).acquire_owned().await else {
                // This branch is unreachable, because the semaphore is never closed. If it were, the listener would stop
                // accepting connections.
                std::future::pending::<()>().await;
                continue;
            };
            match self.inner.accept().await {
                Ok((inner, address)) => return (BoundedStream::new(inner, place, self.idle_timeout), address),
                Err(error) => {
                    tracing::debug!(%error, "accept failed");
                    sleep(ACCEPT_BACKOFF).await;
                }
            }
        }
    }

    fn local_addr(&self) -> io::Result<SocketAddr> {
        self.inner.local_addr()
    }
}

/// The first bytes of the HTTP/2 connection preface. No HTTP/1 request starts with them.
const HTTP_2: &[u8] = b"PRI";

/// A TCP stream that counts towards the connection limit, and fails with `TimedOut` when it has been idle for too long.
///
/// The stream also rejects HTTP/2, because each of an HTTP/2 connection's many streams could keep a response in memory
/// indefinitely.
pub(crate) struct BoundedStream {
    inner: TcpStream,
    /// The number of the connection's first bytes that have matched the HTTP/2 preface so far, or `None` once a byte has
    /// differed.
    like_http_2: Option<usize>,
    idle: Pin<Box<Sleep>>,
    idle_timeout: Duration,
    _place: OwnedSemaphorePermit,
}

impl BoundedStream {
    fn new(inner: TcpStream, place: OwnedSemaphorePermit, idle_timeout: Duration) -> Self {
        Self {
            inner,
            like_http_2: Some(0),
            idle: Box::pin(sleep_until(Instant::now() + idle_timeout)),
            idle_timeout,
            _place: place,
        }
    }

    /// Inspects the first bytes of the connection, and fails if they start the HTTP/2 preface.
    fn require_http_1(&mut self, read: &[u8]) -> io::Result<()> {
        for byte in read {
            let Some(seen) = self.like_http_2 else { break };
            self.like_http_2 = (HTTP_2.get(seen) == Some(byte)).then_some(seen + 1);
            if self.like_http_2 == Some(HTTP_2.len()) {
                return Err(io::Error::new(io::ErrorKind::InvalidData, "HTTP/2 is not served"));
            }
        }
        Ok(())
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

impl AsyncRead for BoundedStream {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buffer: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let before = buffer.filled().len();
        let polled = Pin::new(&mut self.inner).poll_read(cx, buffer);
        let polled = polled.map(|read| read.and_then(|()| self.require_http_1(&buffer.filled()[before..])));
        self.apply_idle_timeout(cx, polled)
    }
}

impl AsyncWrite for BoundedStream {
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
