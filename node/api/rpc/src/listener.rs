//! Accepts and serves the connections of an HTTP port, within the limit on open connections.
//!
//! A connection is protected only while the server works on a complete request of it. Any other connection may be closed to
//! make room for a new one, so clients that are silent or slow cannot lock out a health probe.

use std::net::IpAddr;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use axum::Router;
use axum::body::Bytes;
use hyper::Request;
use hyper::body::{Body, Frame, Incoming, SizeHint};
use hyper::server::conn::http1::Builder;
use hyper::service::service_fn;
use hyper_util::rt::{TokioIo, TokioTimer};
use ollin_tcp::{WaitingConnection, WaitingConnections};
use parking_lot::Mutex;
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;
use tower::ServiceExt;

use crate::idle_stream::IdleLimitedStream;
use crate::limit::Limits;

/// The delay after a failed `accept`, and between two attempts to make room while every connection has a request in progress.
const ACCEPT_BACKOFF: Duration = Duration::from_millis(200);

/// Serves `router` until `shutdown` is cancelled. Requests in progress then get [`Limits::drain_timeout`] to finish.
pub(crate) async fn serve(listener: TcpListener, router: Router, limits: Limits, shutdown: CancellationToken) {
    let (waiting, mut connections) = (WaitingConnections::default(), JoinSet::new());
    let accepting = async {
        loop {
            let accepted = listener.accept().await.inspect_err(|error| tracing::debug!(%error, "accept failed"));
            let Ok((stream, client)) = accepted else {
                sleep(ACCEPT_BACKOFF).await;
                continue;
            };
            while connections.try_join_next().is_some() {}
            while connections.len() >= limits.connections {
                waiting.evict_one();
                drop(timeout(ACCEPT_BACKOFF, connections.join_next()).await);
            }
            let eviction = EvictionState::new(waiting.clone(), client.ip());
            connections.spawn(serve_connection(stream, eviction, (router.clone(), limits), shutdown.clone()));
        }
    };
    shutdown.run_until_cancelled(accepting).await;
    drop(listener);
    drop(timeout(limits.drain_timeout, connections.join_all()).await);
}

/// Serves one connection. Only HTTP/1 is served, because each of an HTTP/2 connection's many streams could keep a response in
/// memory indefinitely.
async fn serve_connection(
    stream: TcpStream,
    eviction: Arc<EvictionState>,
    (router, limits): (Router, Limits),
    shutdown: CancellationToken,
) {
    let service = service_fn(|request: Request<Incoming>| {
        let (router, eviction) = (router.clone(), Arc::clone(&eviction));
        async move {
            if request.body().is_end_stream() {
                eviction.protect();
            }
            let response = router.oneshot(request.map(|inner| RequestBody { inner, eviction: Arc::clone(&eviction) })).await;
            eviction.wait_for_client();
            response
        }
    });
    let stream = TokioIo::new(IdleLimitedStream::new(stream, limits.idle_timeout));
    let mut builder = Builder::new();
    builder.timer(TokioTimer::new()).header_read_timeout(limits.idle_timeout);
    let mut serving = pin!(builder.serve_connection(stream, service));
    tokio::select! {
        biased;
        _ = serving.as_mut() => return,
        () = eviction.evicted.cancelled() => return,
        () = shutdown.cancelled() => serving.as_mut().graceful_shutdown(),
    }
    // An error only means that the client has gone.
    drop(serving.await);
}

/// Whether one connection may be closed to make room for another, and the signal that closes it.
struct EvictionState {
    list: WaitingConnections,
    client: IpAddr,
    evicted: CancellationToken,
    /// The connection's entry in `list`, or `None` while the server works on a request. The request's body and its handler both
    /// change it, so it is behind a lock.
    entry: Mutex<Option<WaitingConnection>>,
}

impl EvictionState {
    fn new(list: WaitingConnections, client: IpAddr) -> Arc<Self> {
        let eviction = Self { list, client, evicted: CancellationToken::new(), entry: Mutex::default() };
        eviction.wait_for_client();
        Arc::new(eviction)
    }

    /// Protects the connection from eviction.
    fn protect(&self) {
        self.entry.lock().take();
    }

    /// Allows the connection to be evicted, as the newest of the waiting connections.
    fn wait_for_client(&self) {
        *self.entry.lock() = Some(self.list.add(self.client, self.evicted.clone()));
    }
}

/// A request's body that protects its connection from eviction once it has arrived completely.
struct RequestBody {
    inner: Incoming,
    eviction: Arc<EvictionState>,
}

impl Body for RequestBody {
    type Data = Bytes;
    type Error = hyper::Error;

    fn poll_frame(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Result<Frame<Bytes>, hyper::Error>>> {
        let frame = ready!(Pin::new(&mut self.inner).poll_frame(cx));
        if frame.is_none() {
            self.eviction.protect();
        }
        Poll::Ready(frame)
    }

    fn size_hint(&self) -> SizeHint {
        self.inner.size_hint()
    }
}
