//! The signer port: a Web3Signer's JSON-RPC over HTTP, with a node's secret as the path.

mod call;
#[cfg(test)]
mod fuzz;
mod typed_data;

use std::convert::Infallible;
use std::net::SocketAddr;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use http_body_util::{BodyExt, Full, Limited};
use hyper::body::Incoming;
use hyper::header::{CONNECTION, CONTENT_TYPE, HeaderValue};
use hyper::server::conn::http1::Builder;
use hyper::service::service_fn;
use hyper::{Method, Request, Response, StatusCode};
use hyper_util::rt::TokioIo;
use serde_json::{Value, json};
use tokio::sync::Notify;
use tokio::time::timeout;

use crate::desk::{Desk, Message, NotSigned};
use crate::listener::{Access, Arrival, Stream};
use call::{BODY_BYTES, Call, CallError};
use typed_data::Domains;

/// How long a body may take to arrive.
const READ: Duration = Duration::from_secs(5);
/// Of request line and headers.
const HEAD_BYTES: usize = 16 << 10;

/// One connection.
struct Connection {
    peer: SocketAddr,
    access: Arc<Access>,
    desk: Arc<Desk>,
    /// A request has shown a secret.
    known: Notify,
}

/// Serves a connection until its client closes it, or nothing can be signed here.
pub(crate) async fn serve(arrival: Arrival, access: Arc<Access>, desk: Arc<Desk>) {
    let Arrival { stream, peer, mut guest } = arrival;
    let stream: Box<dyn Stream> = match &access.tls {
        None => Box::new(stream),
        Some(tls) => match guest.during(tls.accept(stream)).await {
            Some(Ok(stream)) => Box::new(stream),
            Some(Err(error)) => return tracing::debug!(%peer, %error, "no TLS at the signer port"),
            None => return,
        },
    };
    let connection = Connection { peer, access, desk, known: Notify::new() };
    let service = service_fn(|request| async { Ok::<_, Infallible>(connection.respond(request).await) });
    let mut serving = pin!(Builder::new().max_buf_size(HEAD_BYTES).serve_connection(TokioIo::new(stream), service));
    let place = tokio::select! {
        _ = serving.as_mut() => return,
        known = guest.during(connection.known.notified()) => if known.is_some() { guest.seat() } else { return },
    };
    if place.is_some() {
        tokio::select! {
            _ = serving.as_mut() => return,
            // A kept connection would carry the node's next call here, and a node does not ask twice.
            () = connection.desk.cannot_sign.notified() => {}
        }
    }
    // A call that is under way is answered.
    serving.as_mut().graceful_shutdown();
    if let Err(error) = serving.await {
        tracing::debug!(%peer, %error, "a connection of the signer port has broken");
    }
}

impl Connection {
    async fn respond(&self, request: Request<Incoming>) -> Response<Full<Bytes>> {
        let Some(caller) = self.caller(request.uri().path()) else {
            self.desk.activity.refused("login", &format!("a wrong secret at the signer port, from {}", self.peer));
            return closing(status(StatusCode::NOT_FOUND));
        };
        self.known.notify_one();
        if request.method() != Method::POST {
            return closing(status(StatusCode::METHOD_NOT_ALLOWED));
        }
        let mut body = request.into_body();
        let (id, call) = match timeout(READ, Limited::new(&mut body, BODY_BYTES).collect()).await {
            Ok(Ok(whole)) => call::read(&whole.to_bytes()),
            Ok(Err(_)) => {
                // A client that is still sending would see a reset, and not the reason.
                drop(timeout(READ, async { while let Some(Ok(_)) = body.frame().await {} }).await);
                (Value::Null, Err(CallError::TooLarge))
            }
            Err(_) => return closing(status(StatusCode::REQUEST_TIMEOUT)),
        };
        let answer = match async { self.answer(call?).await }.await {
            Ok(result) => json!({"jsonrpc": "2.0", "id": id, "result": result}),
            Err(error) => {
                self.desk.activity.refused(error.reason(), &format!("a call of {caller} at the signer port: {error}"));
                json!({"jsonrpc": "2.0", "id": id, "error": {"code": error.code(), "message": error.to_string()}})
            }
        };
        let mut response = Response::new(Full::from(answer.to_string()));
        response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static("application/json"));
        // So that the next call finds the port closed, and another replica.
        if self.desk.availability().is_ok() { response } else { closing(response) }
    }

    fn caller(&self, path: &str) -> Option<String> {
        match &self.access.secrets {
            Some(secrets) => secrets.name_of(path.split('/').nth(1)?),
            None => (path == "/").then(|| self.peer.to_string()),
        }
    }

    async fn answer(&self, call: Call) -> Result<Value, CallError> {
        let desk = &self.desk;
        let signature = match call {
            Call::Accounts => return Ok(desk.accounts().iter().map(|address| format!("{address:#x}")).collect()),
            Call::Sign(attester, hash) => desk.sign(attester, Message::Prefixed(hash), None).await?,
            Call::SignTypedData(attester, text) => desk.sign(attester, self.domains()?.read(&text)?, Some(&text)).await?,
        };
        metrics::counter!("ollin_official_signatures_total").increment(1);
        Ok(signature.to_string().into())
    }

    fn domains(&self) -> Result<Domains, NotSigned> {
        let (family, chain, parts) = (self.desk.log.require_family()?, self.desk.chain()?, &self.desk.parts);
        Ok(Domains { family, chain, slashing_proposer: parts.slashing_proposer, governance_proposer: parts.governance_proposer })
    }
}

fn status(code: StatusCode) -> Response<Full<Bytes>> {
    let mut response = Response::default();
    *response.status_mut() = code;
    response
}

fn closing(mut response: Response<Full<Bytes>>) -> Response<Full<Bytes>> {
    response.headers_mut().insert(CONNECTION, HeaderValue::from_static("close"));
    response
}
