//! Serves the companion's `/status` and `/metrics` endpoints.

use std::convert::Infallible;
use std::sync::Arc;

use bytes::Bytes;
use http_body_util::Full;
use hyper::body::Incoming;
use hyper::server::conn::http1::Builder;
use hyper::service::service_fn;
use hyper::{Method, Request, Response, StatusCode};
use hyper_util::rt::TokioIo;
use serde_json::{Value, json};

use super::CompanionState;
use super::forwarder::Forwarder;
use super::replica::ReplicaClient;
use crate::listener::AcceptedConnection;
use crate::signer::{JSON, MAX_HEADER_BYTES, TEXT, response};

/// Serves one HTTP request for `/status` or `/metrics`. The whole exchange must finish within the time that a client of the
/// database port or the signer port gets for logging in.
pub(super) async fn serve(arrival: AcceptedConnection, shared: Arc<CompanionState>) {
    let AcceptedConnection { stream, peer, login_permit: mut guest } = arrival;
    let service = service_fn(|request| std::future::ready(Ok::<_, Infallible>(respond(&request, &shared))));
    let serving = Builder::new().keep_alive(false).max_buf_size(MAX_HEADER_BYTES).serve_connection(TokioIo::new(stream), service);
    if let Some(Err(error)) = guest.run_step(serving).await {
        tracing::debug!(%peer, %error, "a connection of the status port has broken");
    }
}

fn respond(request: &Request<Incoming>, shared: &CompanionState) -> Response<Full<Bytes>> {
    match (request.method(), request.uri().path()) {
        (&Method::GET | &Method::HEAD, "/status") => status(shared),
        (&Method::GET | &Method::HEAD, "/metrics") => response(StatusCode::OK, TEXT, (shared.render_metrics)()),
        (_, "/status" | "/metrics") => response(StatusCode::METHOD_NOT_ALLOWED, TEXT, "use GET\n"),
        _ => response(StatusCode::NOT_FOUND, TEXT, "this port of a companion serves /status and /metrics\n"),
    }
}

fn status(shared: &CompanionState) -> Response<Full<Bytes>> {
    let (replicas, serves) = (shared.forwarder.replicas(), shared.forwarder.has_healthy_replica());
    let preferred = Forwarder::order(&replicas).first().map(|index| replicas[*index].endpoint.host.to_string());
    let replicas: Vec<Value> = replicas.iter().map(|replica| describe(replica)).collect();
    let status = json!({
        "serves": serves,
        "database": shared.database_name,
        "preferred": preferred,
        "replicas": replicas,
        "dns_warning": ollin_tcp::NameCache::system().warning(),
    });
    response(if serves { StatusCode::OK } else { StatusCode::SERVICE_UNAVAILABLE }, JSON, format!("{status:#}\n"))
}

fn describe(replica: &ReplicaClient) -> Value {
    let rating = replica.rating.lock().clone();
    let last_error =
        replica.last_error.lock().clone().map(|(message, at)| json!({"message": message, "ago_ms": at.elapsed().as_millis()}));
    json!({
        "host": replica.endpoint.host.to_string(),
        "serves": rating.serves() == Some(true),
        "round_trip_ms": rating.distance().map(|distance| distance.as_millis()),
        "last_error": last_error,
        "path_error": *replica.path_error.lock(),
    })
}
