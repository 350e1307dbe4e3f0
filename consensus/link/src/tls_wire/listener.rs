//! Accepts TLS connections from other replicas and passes their requests to the `Handler`. Only members' request bodies are read.

use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use bytes::Bytes;
use http_body_util::{BodyExt, Full, Limited};
use hyper::body::{Body, Incoming};
use hyper::server::conn::http2::Builder;
use hyper::service::service_fn;
use hyper::{Method, StatusCode};
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use ollin_tcp::{WaitingConnection, WaitingConnections, open_files};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::Semaphore;
use tokio::task::JoinSet;
use tokio::time::timeout;
use tokio_rustls::TlsAcceptor;
use tokio_rustls::server::TlsStream;
use tokio_util::sync::CancellationToken;

use super::{HANDSHAKE_TIMEOUT, WINDOW_BYTES};
use crate::tls::{Fingerprint, fingerprint};
use crate::wire::{Handler, MAX_ENVELOPE_BYTES, MAX_FRAME_BYTES, MAX_SNAPSHOT_BYTES, WireRoute, transfer_timeout};

/// The minimum timeout for reading a request body. A large body gets a longer timeout, based on its size.
const MIN_READ_TIMEOUT: Duration = Duration::from_secs(30);
/// The maximum number of authenticated connections. It allows five lanes for each of many members, plus spare capacity for
/// reconnects.
const MAX_CONNECTIONS: usize = 128;
/// The interval at which the listener checks that the peer of each connection is still a member. Connections of non-members are
/// closed, so that they do not use up the connection limit.
const MEMBERSHIP_CHECK_INTERVAL: Duration = Duration::from_secs(5);

/// Accepts connections until `stop` is cancelled, then closes them all.
pub(super) async fn serve(listener: TcpListener, acceptor: TlsAcceptor, handler: Arc<dyn Handler>, stop: CancellationToken) {
    let permits = Arc::new(Semaphore::new(MAX_CONNECTIONS));
    // Unfinished handshakes have a limit of their own, so that clients without a certificate cannot lock members out.
    let (handshakes, max_handshakes) = (WaitingConnections::default(), open_files::connections_per_listener());
    let mut connections = JoinSet::new();
    loop {
        tokio::select! {
            () = stop.cancelled() => break,
            Some(_) = connections.join_next() => {}
            accepted = listener.accept() => match accepted {
                Ok((stream, address)) => {
                    let waiting = handshakes.admit(address.ip(), max_handshakes);
                    let (acceptor, handler, permits) = (acceptor.clone(), handler.clone(), Arc::clone(&permits));
                    connections.spawn(async move {
                        let Some(tls) = shake_hands(stream, acceptor, waiting).await else { return };
                        match permits.try_acquire() {
                            Ok(_place) => serve_connection(tls, handler).await,
                            Err(_) => tracing::warn!("too many connections of replicas: one is dropped"),
                        }
                    });
                }
                Err(error) => {
                    tracing::warn!(%error, "cannot accept a connection");
                    tokio::time::sleep(Duration::from_millis(50)).await;
                }
            }
        }
    }
    connections.shutdown().await;
}

async fn shake_hands(stream: TcpStream, acceptor: TlsAcceptor, waiting: WaitingConnection) -> Option<TlsStream<TcpStream>> {
    stream.set_nodelay(true).ok()?;
    let shaken = tokio::select! {
        () = waiting.evicted() => None,
        shaken = timeout(HANDSHAKE_TIMEOUT, acceptor.accept(stream)) => shaken.ok().and_then(Result::ok),
    };
    if shaken.is_none() {
        tracing::debug!("a connection was refused: no TLS with a certificate of this cluster's CA");
    }
    shaken
}

async fn serve_connection(tls: TlsStream<TcpStream>, handler: Arc<dyn Handler>) {
    let Some(certificate) = tls.get_ref().1.peer_certificates().and_then(|chain| chain.first()) else {
        return;
    };
    let sender = fingerprint(certificate);
    let has_carried_frames = AtomicBool::new(false);
    let service = service_fn(|request: hyper::Request<Incoming>| {
        has_carried_frames.fetch_or(request.uri().path() != "/link", Ordering::Relaxed);
        let handler = handler.clone();
        async move { Ok::<_, !>(answer(handler.as_ref(), sender, request).await) }
    });
    let mut builder = Builder::new(TokioExecutor::new());
    builder
        .timer(TokioTimer::new())
        .initial_stream_window_size(WINDOW_BYTES)
        .initial_connection_window_size(WINDOW_BYTES)
        .keep_alive_interval(Duration::from_secs(5))
        .max_concurrent_streams(64);
    let mut serving = pin!(builder.serve_connection(TokioIo::new(tls), service));
    let ended = loop {
        match timeout(MEMBERSHIP_CHECK_INTERVAL, serving.as_mut()).await {
            Ok(ended) => break ended,
            Err(_) if handler.is_member(&sender) => {}
            Err(_) => break Ok(()),
        }
    };
    if let Err(error) = ended {
        tracing::debug!(%error, "connection of a replica ended");
    }
    // A service may open a connection for a single request, so its end says nothing about the sender's process.
    if has_carried_frames.load(Ordering::Relaxed) {
        handler.connection_ended(&sender);
    }
}

async fn answer(handler: &dyn Handler, sender: Fingerprint, request: hyper::Request<Incoming>) -> hyper::Response<Full<Bytes>> {
    let (route, limit) = match (request.method(), request.uri().path()) {
        (&Method::POST, "/frame") => (WireRoute::Frame, MAX_FRAME_BYTES),
        (&Method::POST, "/snapshot") => (WireRoute::Snapshot, MAX_SNAPSHOT_BYTES),
        (&Method::POST, "/link") => (WireRoute::Envelope, MAX_ENVELOPE_BYTES),
        // Non-members may use this route, so the request body is never read.
        (&Method::POST, "/admission") => return hyper::Response::new(Full::new(handler.testify(&sender))),
        _ => return status(StatusCode::NOT_FOUND),
    };
    // Check membership before reading the body, so that a certificate signed by the CA is not enough to make this replica
    // allocate memory.
    if !handler.admits(&sender) {
        return handler
            .turn_away(&sender)
            .filter(|_| route != WireRoute::Envelope)
            .map_or_else(|| status(StatusCode::FORBIDDEN), |frame| hyper::Response::new(Full::new(frame)));
    }
    let announced = request.body().size_hint().upper().and_then(|bytes| usize::try_from(bytes).ok());
    let read = MIN_READ_TIMEOUT.max(transfer_timeout(announced.unwrap_or(limit).min(limit)));
    let Ok(Ok(body)) = timeout(read, Limited::new(request.into_body(), limit).collect()).await else {
        return status(StatusCode::PAYLOAD_TOO_LARGE);
    };
    let body = body.to_bytes();
    let answer =
        if route == WireRoute::Envelope { handler.deliver(&sender, body).await } else { handler.answer(sender, &body).await };
    match answer {
        Some(frame) => hyper::Response::new(Full::new(frame)),
        None => status(StatusCode::BAD_REQUEST),
    }
}

fn status(code: StatusCode) -> hyper::Response<Full<Bytes>> {
    let mut response = hyper::Response::new(Full::default());
    *response.status_mut() = code;
    response
}
