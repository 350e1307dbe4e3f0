//! Serves the companion's `/status`, `/check` and `/metrics` endpoints.

use std::sync::Arc;

use bytes::Bytes;
use futures::future::join_all;
use http_body_util::Full;
use hyper::body::Incoming;
use hyper::server::conn::http1::Builder;
use hyper::service::service_fn;
use hyper::{Method, Request, Response, StatusCode};
use hyper_util::rt::TokioIo;
use serde_json::{Value, json};

use super::CompanionState;
use super::failure::ForwardFailure;
use super::forwarder::Forwarder;
use super::path_check::PortFailures;
use super::replica::ReplicaClient;
use crate::listener::AcceptedConnection;
use crate::secrets::Login;
use crate::signer::{JSON, MAX_HEADER_BYTES, TEXT, response};

/// Serves one HTTP request. The whole exchange must finish within the time that a client of the database port or the
/// signer port gets for logging in.
pub(super) async fn serve(arrival: AcceptedConnection, shared: Arc<CompanionState>) {
    let AcceptedConnection { stream, peer, login_permit: mut guest } = arrival;
    let Some(()) = guest.await_first_byte(&stream).await else { return };
    let service = service_fn(|request| async { Ok::<_, !>(respond(request, &shared).await) });
    let serving = Builder::new().keep_alive(false).max_buf_size(MAX_HEADER_BYTES).serve_connection(TokioIo::new(stream), service);
    if let Some(Err(error)) = guest.run_step(serving).await {
        tracing::debug!(%peer, %error, "a connection of the status port has broken");
    }
}

async fn respond(request: Request<Incoming>, shared: &CompanionState) -> Response<Full<Bytes>> {
    match (request.method(), request.uri().path()) {
        (&Method::GET | &Method::HEAD, "/status") => status(shared),
        (&Method::GET | &Method::HEAD, "/metrics") => response(StatusCode::OK, TEXT, (shared.render_metrics)()),
        (&Method::GET, "/check") => check(shared).await,
        (_, "/status" | "/check" | "/metrics") => response(StatusCode::METHOD_NOT_ALLOWED, TEXT, "use GET\n"),
        _ => response(StatusCode::NOT_FOUND, TEXT, "this port of a companion serves /status, /check and /metrics\n"),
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

/// Tries new connections to both ports of every replica.
async fn check(shared: &CompanionState) -> Response<Full<Bytes>> {
    let _turn = shared.check_turn.acquire().await;
    let logins = shared.secrets().logins();
    let rows = join_all(shared.forwarder.replicas().iter().map(|replica| check_replica(replica, &logins))).await;
    response(StatusCode::OK, JSON, format!("{:#}\n", json!({ "replicas": rows })))
}

/// Reports the best of the node's logins. While a secret is being replaced, a replica may know only one.
async fn check_replica(replica: &ReplicaClient, logins: &[Login]) -> Value {
    let tries = join_all(logins.iter().map(|login| replica.try_ports(login))).await;
    let best = tries.into_iter().min_by_key(|failures| failures.database.iter().chain(&failures.signer).count());
    let revoked = Some(ForwardFailure::misconfigured("this companion's OLLIN_PORTS_SECRET_FILE names no node"));
    let PortFailures { database, signer } = best.unwrap_or(PortFailures { database: revoked, signer: None });
    json!({
        "host": replica.endpoint.host.to_string(),
        "reached": database.is_none() && signer.is_none(),
        "database_error": database.map(|failure| failure.to_string()),
        "signer_error": signer.map(|failure| failure.to_string()),
    })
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
