//! The HTTP layer of the signer port, shared by replicas and companions. It handles TLS, checks the token or secret in the URL
//! path, and enforces the request limits.

use std::net::SocketAddr;
use std::pin::pin;
use std::time::Duration;

use bytes::Bytes;
use futures::future::BoxFuture;
use http_body_util::{BodyExt, Full};
use hyper::body::Incoming;
use hyper::header::{CONNECTION, CONTENT_TYPE, HeaderValue, USER_AGENT};
use hyper::server::conn::http1::Builder;
use hyper::service::service_fn;
use hyper::{Method, Request, Response, StatusCode};
use hyper_util::rt::TokioIo;
use ollin_http::ContentEncoding;
use serde_json::Value;
use tokio::sync::SetOnce;
use tokio::time::timeout;

use super::body::{CallBody, CallScope};
use super::call::SignerCallError;
use crate::activity::PortActivity;
use crate::client_kind::{ClientKind, EXPOSED_SECRET_HEADER};
use crate::listener::{AcceptedConnection, AccessControl, ByteStream};
use crate::login_keys::AllowedKeys;
use crate::secrets::Login;

const BODY_TIMEOUT: Duration = Duration::from_secs(5);
/// The maximum combined size of the request line and the headers.
pub(crate) const MAX_HEADER_BYTES: usize = 16 << 10;
pub(crate) const JSON: &str = "application/json";
pub(crate) const TEXT: &str = "text/plain; charset=utf-8";

/// The handler behind a signer port. A replica's handler signs, and a companion's handler forwards the call to the replicas.
pub(crate) trait SignerBackend: Sync {
    /// The calls that are open to a caller who has only the token, which an official node writes to its log.
    const TOKEN_SCOPE: CallScope;

    /// Handles the body of a JSON-RPC call, and returns the HTTP status and the response body.
    fn answer(&self, caller: &Caller, body: Bytes) -> impl Future<Output = (StatusCode, Bytes)> + Send;

    /// Completes when `response` to the call in `body` may be sent. The future does not borrow the body, so that a large one is
    /// freed before the wait.
    fn delay(&self, _body: &[u8], _response: &[u8]) -> BoxFuture<'_, ()> {
        Box::pin(std::future::ready(()))
    }

    /// Returns the tracker in which refused calls are counted and logged.
    fn activity(&self) -> &PortActivity;

    /// Returns true if the `/upcheck` health check should succeed.
    fn is_up(&self) -> bool;

    /// Returns true if a connection should stay open after a response.
    fn keeps_connections(&self) -> bool;

    /// Completes when a connection from this kind of client should be closed. A call in progress still gets its response.
    fn wants_closed(&self, kind: ClientKind) -> impl Future<Output = ()> + Send;
}

/// The authenticated sender of a request.
pub(crate) struct Caller {
    /// The caller's name in the secrets file, or its network address if no secrets file is configured.
    pub(crate) name: String,
    /// The entry of the secrets file with which the caller authenticated, or `None` if no secrets file is configured.
    pub(crate) login: Option<Login>,
    pub(crate) keys: AllowedKeys,
    pub(crate) kind: ClientKind,
    pub(crate) scope: CallScope,
}

struct HttpConnection<'a, B> {
    peer: SocketAddr,
    access: &'a AccessControl,
    backend: &'a B,
    /// The kind of client and its login, set by the first authenticated request.
    known: SetOnce<(ClientKind, Option<Login>)>,
}

/// Serves an HTTP connection until the client closes it, or the backend requests that it be closed.
pub(crate) async fn serve_http(arrival: AcceptedConnection, access: &AccessControl, backend: &impl SignerBackend) {
    let AcceptedConnection { stream, peer, login_permit: mut guest } = arrival;
    let Some(()) = guest.await_first_byte(&stream).await else { return };
    let stream: Box<dyn ByteStream> = match &access.tls {
        None => Box::new(stream),
        Some(tls) => match guest.run_step(tls.accept(stream)).await {
            Some(Ok(stream)) => Box::new(stream),
            Some(Err(error)) => return tracing::debug!(%peer, %error, "no TLS at the signer port"),
            None => return,
        },
    };
    let connection = HttpConnection { peer, access, backend, known: SetOnce::new() };
    let service = service_fn(|request| async { Ok::<_, !>(connection.respond(request).await) });
    let mut serving = pin!(Builder::new().max_buf_size(MAX_HEADER_BYTES).serve_connection(TokioIo::new(stream), service));
    let known = tokio::select! {
        _ = serving.as_mut() => return,
        known = guest.run_step(connection.known.wait()) => known,
    };
    let Some((kind, login)) = known else { return };
    let place = guest.into_connection_permit(login.as_ref(), access.connections_per_login());
    if place.is_some() {
        tokio::select! {
            _ = serving.as_mut() => return,
            () = backend.wants_closed(*kind) => {}
        }
    } else if access.login_keys.is_some() && login.is_some() {
        // Otherwise one login's unfinished requests could use up the file descriptors of all others.
        return tracing::debug!(%peer, "a login has too many connections to the signer port");
    }
    serving.as_mut().graceful_shutdown();
    if let Err(error) = serving.await {
        tracing::debug!(%peer, %error, "a connection of the signer port has broken");
    }
}

impl<B: SignerBackend> HttpConnection<'_, B> {
    async fn respond(&self, request: Request<Incoming>) -> Response<Full<Bytes>> {
        if is_health_check(&request) {
            let (status, text) =
                if self.backend.is_up() { (StatusCode::OK, "OK") } else { (StatusCode::SERVICE_UNAVAILABLE, "DOWN") };
            return closing(response(status, TEXT, text));
        }
        let Some(caller) = self.caller(&request) else {
            self.backend.activity().record_refusal("login", &format!("a wrong secret at the signer port, from {}", self.peer));
            return refusal(StatusCode::NOT_FOUND);
        };
        // Only the first request of a connection sets the client kind, so the error on later requests is ignored.
        let _ = self.known.set((caller.kind, caller.login.clone()));
        if request.method() != Method::POST {
            return refusal(StatusCode::METHOD_NOT_ALLOWED);
        }
        let encoding = ContentEncoding::of(request.headers());
        let mut body = request.into_body();
        let reading = async { CallBody::read(&mut body, encoding?, caller.scope, caller.login.as_ref().map(Login::name)).await };
        let (status, answer) = match timeout(BODY_TIMEOUT, reading).await {
            Ok(Ok(call)) => {
                let (status, answer) = self.backend.answer(&caller, call.bytes.clone()).await;
                let delay = self.backend.delay(&call.bytes, &answer);
                drop(call);
                delay.await;
                (status, answer)
            }
            Ok(Err(error)) => {
                // Read the rest of the body first. A client that is still sending would otherwise see a connection reset instead
                // of the error.
                drop(timeout(BODY_TIMEOUT, async { while let Some(Ok(_)) = body.frame().await {} }).await);
                (StatusCode::OK, refuse(self.backend.activity(), &caller, &Value::Null, &error))
            }
            Err(_) => return refusal(StatusCode::REQUEST_TIMEOUT),
        };
        let response = response(status, JSON, answer);
        if self.backend.keeps_connections() { response } else { closing(response) }
    }

    fn caller(&self, request: &Request<Incoming>) -> Option<Caller> {
        let path = request.uri().path();
        let kind = ClientKind::from_name(request.headers().get(USER_AGENT).map_or(&[], HeaderValue::as_bytes));
        let Some(secrets) = &self.access.secrets else {
            // Accept any path from a companion. It always sends its node's secret as the path, even to a replica that requires no
            // secret.
            return (path == "/" || kind == ClientKind::Companion).then(|| Caller {
                name: self.peer.to_string(),
                login: None,
                keys: self.access.keys_of(None),
                kind,
                scope: CallScope::MessagesAndTransactions,
            });
        };
        let credential = path.split('/').nth(1)?;
        let by_secret = secrets.login_with(credential).inspect(|login| {
            if kind == ClientKind::Direct || request.headers().contains_key(EXPOSED_SECRET_HEADER) {
                login.mark_exposed();
            }
        });
        let scope = if by_secret.is_some() { CallScope::MessagesAndTransactions } else { B::TOKEN_SCOPE };
        let login = by_secret.or_else(|| secrets.login_with_token(credential))?;
        Some(Caller { name: login.name().to_owned(), keys: self.access.keys_of(Some(&login)), login: Some(login), kind, scope })
    }
}

/// Counts and logs a refused call, and returns the body of its JSON-RPC error.
pub(super) fn refuse(activity: &PortActivity, caller: &Caller, id: &Value, error: &SignerCallError) -> Bytes {
    activity.record_refusal(error.reason(), &format!("a call of {} at the signer port: {error}", caller.name));
    error.body(id, caller.kind)
}

pub(crate) fn response(status: StatusCode, content_type: &'static str, body: impl Into<Bytes>) -> Response<Full<Bytes>> {
    let mut response = Response::new(Full::new(body.into()));
    *response.status_mut() = status;
    response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static(content_type));
    response
}

/// Checks whether this is Web3Signer's health check, `GET /upcheck`, which needs no secret.
///
/// A tool may append `/upcheck` to the signer's URL, so any path prefix is accepted. A secret in the prefix is not checked.
fn is_health_check(request: &Request<Incoming>) -> bool {
    let path = request.uri().path().trim_end_matches('/');
    [Method::GET, Method::HEAD, Method::OPTIONS].contains(request.method()) && path.ends_with("/upcheck")
}

/// Returns an empty response that also closes the connection.
fn refusal(status: StatusCode) -> Response<Full<Bytes>> {
    closing(response(status, TEXT, ""))
}

fn closing(mut response: Response<Full<Bytes>>) -> Response<Full<Bytes>> {
    response.headers_mut().insert(CONNECTION, HeaderValue::from_static("close"));
    response
}
