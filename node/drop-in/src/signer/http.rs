//! The HTTP side of a signer port, which replicas and companions share: TLS, the secret in the path, and the limits of a request.

use std::convert::Infallible;
use std::net::SocketAddr;
use std::pin::pin;
use std::time::Duration;

use bytes::Bytes;
use http_body_util::{BodyExt, Full, Limited};
use hyper::body::Incoming;
use hyper::header::{CONNECTION, CONTENT_TYPE, HeaderValue, USER_AGENT};
use hyper::server::conn::http1::Builder;
use hyper::service::service_fn;
use hyper::{Method, Request, Response, StatusCode};
use hyper_util::rt::TokioIo;
use serde_json::Value;
use tokio::sync::SetOnce;
use tokio::time::timeout;

use super::call::{BODY_BYTES, CallError, error_body};
use crate::activity::Activity;
use crate::client_kind::ClientKind;
use crate::listener::{Access, Arrival, Stream};
use crate::secrets::Login;

/// The time that a body may take to arrive.
const BODY_TIMEOUT: Duration = Duration::from_secs(5);
/// The largest size of request line and headers together.
pub(crate) const HEAD_BYTES: usize = 16 << 10;
pub(crate) const JSON: &str = "application/json";
pub(crate) const TEXT: &str = "text/plain; charset=utf-8";

/// The part behind a signer port: a replica signs, and a companion forwards.
pub(crate) trait Backend: Sync {
    /// Answers the body of a call.
    fn answer(&self, caller: &Caller, body: Bytes) -> impl Future<Output = (StatusCode, Bytes)> + Send;

    /// Returns the place where refusals are counted and logged.
    fn activity(&self) -> &Activity;

    /// Tells whether a health check passes.
    fn is_up(&self) -> bool;

    /// Tells whether a connection stays open after its answer.
    fn keeps_connections(&self) -> bool;

    /// Returns when the connection of such a client is to be closed. A call that is under way is answered first.
    fn wants_closed(&self, kind: ClientKind) -> impl Future<Output = ()> + Send;
}

/// The sender of a request that has shown a secret.
pub(crate) struct Caller {
    /// The name in the file of secrets, or the client's address where the ports have no secrets.
    pub(crate) name: String,
    /// `None` where the ports have no secrets.
    pub(crate) login: Option<Login>,
    pub(crate) kind: ClientKind,
}

/// One HTTP connection.
struct Connection<'a, B> {
    peer: SocketAddr,
    access: &'a Access,
    backend: &'a B,
    /// The kind of the client, once a request has shown a secret.
    known: SetOnce<ClientKind>,
}

/// Serves a connection until its client closes it, or the backend wants it closed.
pub(crate) async fn serve_http(arrival: Arrival, access: &Access, backend: &impl Backend) {
    let Arrival { stream, peer, mut guest } = arrival;
    let stream: Box<dyn Stream> = match &access.tls {
        None => Box::new(stream),
        Some(tls) => match guest.during(tls.accept(stream)).await {
            Some(Ok(stream)) => Box::new(stream),
            Some(Err(error)) => return tracing::debug!(%peer, %error, "no TLS at the signer port"),
            None => return,
        },
    };
    let connection = Connection { peer, access, backend, known: SetOnce::new() };
    let service = service_fn(|request| async { Ok::<_, Infallible>(connection.respond(request).await) });
    let mut serving = pin!(Builder::new().max_buf_size(HEAD_BYTES).serve_connection(TokioIo::new(stream), service));
    let known = tokio::select! {
        _ = serving.as_mut() => return,
        known = guest.during(connection.known.wait()) => known,
    };
    let Some(kind) = known else { return };
    let place = guest.seat();
    if place.is_some() {
        tokio::select! {
            _ = serving.as_mut() => return,
            () = backend.wants_closed(*kind) => {}
        }
    }
    serving.as_mut().graceful_shutdown();
    if let Err(error) = serving.await {
        tracing::debug!(%peer, %error, "a connection of the signer port has broken");
    }
}

impl<B: Backend> Connection<'_, B> {
    async fn respond(&self, request: Request<Incoming>) -> Response<Full<Bytes>> {
        if is_health_check(&request) {
            let (status, text) =
                if self.backend.is_up() { (StatusCode::OK, "OK") } else { (StatusCode::SERVICE_UNAVAILABLE, "DOWN") };
            return closing(response(status, TEXT, text));
        }
        let Some(caller) = self.caller(&request) else {
            self.backend.activity().refused("login", &format!("a wrong secret at the signer port, from {}", self.peer));
            return refusal(StatusCode::NOT_FOUND);
        };
        // Only the first request of a connection sets it.
        let _ = self.known.set(caller.kind);
        if request.method() != Method::POST {
            return refusal(StatusCode::METHOD_NOT_ALLOWED);
        }
        let mut body = request.into_body();
        let (status, answer) = match timeout(BODY_TIMEOUT, Limited::new(&mut body, BODY_BYTES).collect()).await {
            Ok(Ok(whole)) => self.backend.answer(&caller, whole.to_bytes()).await,
            Ok(Err(_)) => {
                // A client that is still sending would see a reset, and not the reason.
                drop(timeout(BODY_TIMEOUT, async { while let Some(Ok(_)) = body.frame().await {} }).await);
                (StatusCode::OK, refuse(self.backend.activity(), &caller, &Value::Null, &CallError::TooLarge))
            }
            Err(_) => return refusal(StatusCode::REQUEST_TIMEOUT),
        };
        let response = response(status, JSON, answer);
        if self.backend.keeps_connections() { response } else { closing(response) }
    }

    fn caller(&self, request: &Request<Incoming>) -> Option<Caller> {
        let path = request.uri().path();
        let kind = ClientKind::named(request.headers().get(USER_AGENT).map_or(&[], HeaderValue::as_bytes));
        let Some(secrets) = &self.access.secrets else {
            // A companion always sends its node's secret, also to a replica that asks for none.
            return (path == "/" || kind == ClientKind::Companion).then(|| Caller {
                name: self.peer.to_string(),
                login: None,
                kind,
            });
        };
        let login = secrets.login_with(path.split('/').nth(1)?)?;
        Some(Caller { name: login.name().to_owned(), login: Some(login), kind })
    }
}

/// Reports a refused call, and returns the body of its JSON-RPC error.
pub(super) fn refuse(activity: &Activity, caller: &Caller, id: &Value, error: &CallError) -> Bytes {
    activity.refused(error.reason(), &format!("a call of {} at the signer port: {error}", caller.name));
    error_body(id, error.code(caller.kind), &error.to_string())
}

pub(crate) fn response(status: StatusCode, content_type: &'static str, body: impl Into<Bytes>) -> Response<Full<Bytes>> {
    let mut response = Response::new(Full::new(body.into()));
    *response.status_mut() = status;
    response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static(content_type));
    response
}

/// Recognises Web3Signer's `GET /upcheck`, also when a tool has appended it to the signer's URL. It needs no secret, and checks none.
fn is_health_check(request: &Request<Incoming>) -> bool {
    let path = request.uri().path().trim_end_matches('/');
    [Method::GET, Method::HEAD, Method::OPTIONS].contains(request.method()) && path.ends_with("/upcheck")
}

/// Returns an empty answer after which the connection is closed.
fn refusal(status: StatusCode) -> Response<Full<Bytes>> {
    closing(response(status, TEXT, ""))
}

fn closing(mut response: Response<Full<Bytes>>) -> Response<Full<Bytes>> {
    response.headers_mut().insert(CONNECTION, HeaderValue::from_static("close"));
    response
}
