//! The HTTP servers of the public port and the admin port.

mod admin_port;
pub(crate) mod command;
mod public_port;
pub(crate) mod request;
pub(crate) mod response;
mod routes;

use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::body::Body;
use axum::extract::Request;
use axum::http::StatusCode;
use axum::response::Response;
use tokio::net::TcpListener;
use tokio_util::sync::CancellationToken;
use tower_http::compression::predicate::SizeAbove;
use tower_http::compression::{CompressionLayer, CompressionLevel};

use crate::budget::MemoryReservation;
use crate::envelope::{self, Api, JsonRpcReply, JsonRpcResponse};
use crate::limit::Limits;
use crate::listener;
use crate::port::{AdminViews, ReaderKeys, Views};
use ollin_schema::view::{ClusterStatus, HealthVerdict};
use request::{BodyError, NOT_JSON, read_body_within_budget};
use routes::Routes;

/// The HTML page that shows the live cluster status. It is self-contained, and polls `/cluster/status` on the port that served
/// it.
const CLUSTER_PAGE: &str = include_str!("../cluster_page.html");
/// The response size above which compression is used, as on the official server.
const COMPRESS_ABOVE_BYTES: u64 = 1024;

/// Serves the public port until `shutdown` is cancelled. Requests in progress then get [`Limits::drain_timeout`] to finish.
pub async fn serve_public(listener: TcpListener, views: Views, keys: ReaderKeys, shutdown: CancellationToken) {
    let limits = views.limits;
    serve(listener, public_port::router(views, keys), limits, shutdown).await;
}

/// Serves the admin port until `shutdown` is cancelled.
pub async fn serve_admin(listener: TcpListener, views: AdminViews, shutdown: CancellationToken) {
    let limits = views.views.limits;
    // A connection is idle while its command runs, so the idle timeout must exceed the command timeout.
    let idle_timeout = limits.idle_timeout.max(command::COMMAND_TIMEOUT + Duration::from_secs(20));
    let limits = Limits { idle_timeout, ..limits };
    serve(listener, admin_port::router(views), limits, shutdown).await;
}

async fn serve(listener: TcpListener, router: Router, limits: Limits, shutdown: CancellationToken) {
    // Use the fastest compression level, because compression runs on the same runtime threads as Raft's heartbeats.
    let compression =
        CompressionLayer::new().gzip(true).quality(CompressionLevel::Fastest).compress_when(SizeAbove::new(COMPRESS_ABOVE_BYTES));
    listener::serve(listener, router.layer(compression), limits, shutdown).await;
}

/// Returns the routes that both ports answer in the same way.
fn common_routes<S: Clone + Send + Sync + 'static>(views: &Views) -> Routes<S> {
    let (unready_because, metrics) = (Arc::clone(&views.unready_because), Arc::clone(&views.metrics));
    Routes::new()
        .get("/status", || async { response::text(StatusCode::OK, "OK") })
        .probe("/ready", move || async move { readiness(&unready_because()) })
        .get("/metrics", move || async move { response::metrics(metrics()) })
        .get("/cluster", || async { response::page(CLUSTER_PAGE) })
}

fn attester_list(views: &Views) -> Response {
    response::uncached(response::json(StatusCode::OK, &(views.attester_list)()))
}

/// Answers an uptime monitor with the health in `status`. The code is 503 unless the cluster is healthy.
fn health(status: &ClusterStatus) -> Response {
    let health = &status.health;
    let code = match health.verdict {
        HealthVerdict::Healthy => StatusCode::OK,
        HealthVerdict::Degraded | HealthVerdict::NoQuorum => StatusCode::SERVICE_UNAVAILABLE,
    };
    response::uncached(response::json(code, health))
}

/// Answers a readiness probe. A replica that is not ready responds with status 503 and the reasons' codes.
fn readiness(reasons: &[String]) -> Response {
    match reasons {
        [] => response::text(StatusCode::OK, "OK"),
        reasons => response::text(StatusCode::SERVICE_UNAVAILABLE, format!("not ready: {}", reasons.join(", "))),
    }
}

async fn json_rpc<A: Api>(api: &A, limits: &Limits, mut share: MemoryReservation, request: Request<Body>) -> Response {
    let body = match read_body_within_budget(request, limits, &mut share).await {
        Ok(body) => body,
        Err(refusal) => {
            let (status, code, message) = match refusal {
                BodyError::ContentType => {
                    let reply = JsonRpcReply::Single(JsonRpcResponse::invalid_request(NOT_JSON));
                    return response::rpc(StatusCode::BAD_REQUEST, &reply, share);
                }
                BodyError::Malformed(message) => (StatusCode::BAD_REQUEST, -32700, format!("Parse error: {message}")),
                BodyError::Unread(message) => (StatusCode::INTERNAL_SERVER_ERROR, -32600, message),
            };
            let reply = JsonRpcReply::Single(JsonRpcResponse::unattributed(code, message));
            return response::without_cors(response::rpc(status, &reply, share));
        }
    };
    let reply = envelope::answer(api, body, limits.batch_size, &mut share).await;
    let status = if reply.is_error() { StatusCode::BAD_REQUEST } else { StatusCode::OK };
    response::rpc(status, &reply, share)
}
