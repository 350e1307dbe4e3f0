//! The HTTP servers of the public port and the admin port.

pub(crate) mod command;
pub(crate) mod request;
pub(crate) mod response;

use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::body::Body;
use axum::extract::{Request, State};
use axum::http::{HeaderMap, StatusCode};
use axum::response::Response;
use serde_json::json;
use tokio::net::TcpListener;
use tokio::sync::mpsc;
use tokio_util::sync::CancellationToken;
use tower_http::compression::predicate::SizeAbove;
use tower_http::compression::{CompressionLayer, CompressionLevel};

use crate::admin_api::AdminApi;
use crate::budget::{MemoryBudget, MemoryReservation};
use crate::envelope::{self, Api, JsonRpcReply, JsonRpcResponse};
use crate::limit::Limits;
use crate::listener;
use crate::node_api::NodeApi;
use crate::port::{AdminViews, ReaderKeys, Views};
use ollin_schema::AdminCommand;
use ollin_schema::view::{ClusterStatus, HealthVerdict};
use request::{BodyError, HttpRoute, NOT_JSON, read_body_within_budget};

/// The HTML page that shows the live cluster status. It is self-contained, and polls `/cluster/status` on the port that served
/// it.
const CLUSTER_PAGE: &str = include_str!("../cluster_page.html");
/// The response size above which compression is used, as on the official server.
const COMPRESS_ABOVE_BYTES: u16 = 1024;
/// The maximum body size of a `/duties` request, which may contain a whole interchange file as a JSON string.
const MAX_DUTIES_BYTES: usize = 96 << 20;

/// Serves the public port until `shutdown` is cancelled. Requests in progress then get [`Limits::drain_timeout`] to finish.
pub async fn serve_public(listener: TcpListener, views: Views, keys: ReaderKeys, shutdown: CancellationToken) {
    let limits = views.limits;
    let served = Arc::new(PortState { version: views.headers(), budget: MemoryBudget::default(), views: (views, keys) });
    serve(listener, Router::new().fallback(public).with_state(served), limits, shutdown).await;
}

/// Serves the admin port until `shutdown` is cancelled.
pub async fn serve_admin(listener: TcpListener, views: AdminViews, shutdown: CancellationToken) {
    let limits = views.views.limits;
    // A connection is idle while its command runs, so the idle timeout must exceed the command timeout.
    let idle_timeout = limits.idle_timeout.max(command::COMMAND_TIMEOUT + Duration::from_secs(20));
    let limits = Limits { idle_timeout, ..limits };
    let served = Arc::new(PortState { version: views.views.headers(), budget: MemoryBudget::default(), views });
    serve(listener, Router::new().fallback(admin).with_state(served), limits, shutdown).await;
}

/// The state shared by a port's request handlers: the precomputed version headers, the memory budget and the data sources.
struct PortState<V> {
    version: HeaderMap,
    budget: MemoryBudget,
    views: V,
}

async fn serve(listener: TcpListener, router: Router, limits: Limits, shutdown: CancellationToken) {
    // Use the fastest compression level, because compression runs on the same runtime threads as Raft's heartbeats.
    let compression =
        CompressionLayer::new().gzip(true).quality(CompressionLevel::Fastest).compress_when(SizeAbove::new(COMPRESS_ABOVE_BYTES));
    listener::serve(listener, router.layer(compression), limits, shutdown).await;
}

type PublicViews = (Views, ReaderKeys);

async fn public(State(served): State<Arc<PortState<PublicViews>>>, request: Request) -> Response {
    let (views, keys) = &served.views;
    let has_metrics_key = keys.metrics.is_some_and(|key| key.admits_request(request.headers()));
    let has_admin_key = keys.admin.is_some_and(|key| key.admits_request(request.headers()));
    let mut response = match HttpRoute::of(&request, HttpRoute::PUBLIC) {
        Ok(HttpRoute::JsonRpc) => json_rpc(&NodeApi(views), &views.limits, served.budget.new_reservation(), request).await,
        Ok(HttpRoute::Status) => response::text(StatusCode::OK, "OK"),
        Ok(HttpRoute::Ready) => readiness(views),
        Ok(HttpRoute::Metrics) => response::metrics((views.metrics)()),
        Ok(HttpRoute::AttesterMetrics) => match keys.metrics {
            Some(_) if has_metrics_key => response::metrics((views.attester_metrics)()),
            Some(_) => {
                response::text(StatusCode::UNAUTHORIZED, "Unauthorized: send the key of OLLIN_METRICS_KEY_HASH as a bearer token")
            }
            None => {
                response::text(StatusCode::NOT_FOUND, "Not Found: this port serves the route if OLLIN_METRICS_KEY_HASH is set")
            }
        },
        Ok(HttpRoute::ClusterStatus) if has_admin_key => {
            response::uncached(response::json(StatusCode::OK, &*views.cluster.borrow()))
        }
        Ok(HttpRoute::ClusterStatus) if has_metrics_key => {
            response::uncached(response::json(StatusCode::OK, &views.cluster.borrow().for_monitoring()))
        }
        Ok(HttpRoute::ClusterStatus) => response::json(StatusCode::OK, &views.cluster.borrow().summary()),
        Ok(HttpRoute::ClusterHealth) if has_admin_key => health(&views.cluster.borrow()),
        Ok(HttpRoute::ClusterHealth) => health(&views.cluster.borrow().summary()),
        Ok(HttpRoute::ClusterAttesters) if has_metrics_key || has_admin_key => attester_list(views),
        Ok(HttpRoute::ClusterAttesters) => {
            response::text(StatusCode::UNAUTHORIZED, "Unauthorized: send the metrics key as x-api-key")
        }
        Ok(HttpRoute::ClusterPage) => response::page(CLUSTER_PAGE),
        Ok(
            HttpRoute::ClusterCreate
            | HttpRoute::ClusterLeadership
            | HttpRoute::Duties
            | HttpRoute::NodeDrain
            | HttpRoute::ClusterMembers
            | HttpRoute::ClusterUpgrade,
        ) => response::text(StatusCode::NOT_FOUND, "Not Found"),
        Err(answered) => *answered,
    };
    response.headers_mut().extend(served.version.clone());
    response
}

async fn admin(State(served): State<Arc<PortState<AdminViews>>>, request: Request) -> Response {
    let AdminViews { views, key, commands, .. } = &served.views;
    if !HttpRoute::is_exempt_from_key(&request) && !key.admits(request.headers()) {
        // Commands send such a request first, to learn whether the port needs the key.
        let has_no_key = ["x-api-key", "authorization"].iter().all(|header| !request.headers().contains_key(*header));
        if !(has_no_key && request.method() == "HEAD") {
            tracing::warn!("admin request without a valid key refused");
        }
        return response::unauthorized();
    }
    let mut response = match HttpRoute::of(&request, HttpRoute::ADMIN) {
        Ok(HttpRoute::JsonRpc) => {
            json_rpc(&AdminApi(&served.views), &views.limits, served.budget.new_reservation(), request).await
        }
        Ok(HttpRoute::Status) => response::text(StatusCode::OK, "OK"),
        Ok(HttpRoute::Ready) => readiness(views),
        Ok(HttpRoute::Metrics) => response::metrics((views.metrics)()),
        Ok(HttpRoute::AttesterMetrics) => response::metrics((views.attester_metrics)()),
        Ok(HttpRoute::ClusterStatus) => response::json(StatusCode::OK, &*views.cluster.borrow()),
        Ok(HttpRoute::ClusterHealth) => health(&views.cluster.borrow()),
        Ok(HttpRoute::ClusterPage) => response::page(CLUSTER_PAGE),
        Ok(HttpRoute::ClusterAttesters) => attester_list(views),
        Ok(HttpRoute::ClusterCreate) => create_cluster(commands, &views.limits, request).await,
        Ok(HttpRoute::Duties) => answer_duties(commands, &views.limits, request).await,
        Ok(HttpRoute::ClusterLeadership) => change_leadership(commands, &views.limits, request).await,
        Ok(HttpRoute::NodeDrain) => drain_node(commands, &views.limits, request).await,
        Ok(HttpRoute::ClusterUpgrade) => upgrade(commands).await,
        Ok(HttpRoute::ClusterMembers) => change_members(commands, &views.limits, request).await,
        Err(answered) => *answered,
    };
    response.headers_mut().extend(served.version.clone());
    response
}

fn attester_list(views: &Views) -> Response {
    response::uncached(response::json(StatusCode::OK, &(views.attester_list)()))
}

/// Answers an uptime monitor with the health in `status`. The code is 503 unless the cluster is healthy.
fn health(status: &ClusterStatus) -> Response {
    let health = status.health();
    let code = match health.verdict {
        HealthVerdict::Healthy => StatusCode::OK,
        HealthVerdict::Degraded | HealthVerdict::NoQuorum => StatusCode::SERVICE_UNAVAILABLE,
    };
    response::uncached(response::json(code, &health))
}

/// Answers a readiness probe. A replica that is not ready responds with status 503 and the reasons' codes.
fn readiness(views: &Views) -> Response {
    match (views.unready_because)().as_slice() {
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

async fn create_cluster(commands: &mpsc::Sender<AdminCommand>, limits: &Limits, request: Request<Body>) -> Response {
    let order = match command::read(request, limits, Some(json!({})), "a request to create a cluster").await {
        Ok(order) => order,
        Err(refused) => return *refused,
    };
    let look = "look at /cluster/status before asking again";
    command::execute(commands, |reply| AdminCommand::CreateCluster { order, reply }, look).await
}

async fn change_leadership(commands: &mpsc::Sender<AdminCommand>, limits: &Limits, request: Request<Body>) -> Response {
    let what = "a leadership request (use `ollin cluster transfer` or `drain`)";
    let order = match command::read(request, limits, None, what).await {
        Ok(order) => order,
        Err(refused) => return *refused,
    };
    let look = "look at `ollin status` before asking again";
    command::execute(commands, |reply| AdminCommand::Leadership { order, reply }, look).await
}

async fn change_members(commands: &mpsc::Sender<AdminCommand>, limits: &Limits, request: Request<Body>) -> Response {
    let change = match command::read(request, limits, None, "a change of the members").await {
        Ok(change) => change,
        Err(refused) => return *refused,
    };
    let look = "look at the members before asking again";
    command::execute(commands, |reply| AdminCommand::ChangeMembers { change, reply }, look).await
}

async fn drain_node(commands: &mpsc::Sender<AdminCommand>, limits: &Limits, request: Request<Body>) -> Response {
    let request = match command::read(request, limits, None, "a request to drain a node (use `ollin node drain`)").await {
        Ok(request) => request,
        Err(refused) => return *refused,
    };
    command::execute(commands, |reply| AdminCommand::DrainNode { request, reply }, "it is safe to retry").await
}

async fn upgrade(commands: &mpsc::Sender<AdminCommand>) -> Response {
    command::execute(commands, |reply| AdminCommand::Upgrade { reply }, "it is safe to retry").await
}

async fn answer_duties(commands: &mpsc::Sender<AdminCommand>, limits: &Limits, request: Request<Body>) -> Response {
    let limits = Limits { body_bytes: MAX_DUTIES_BYTES, ..*limits };
    let request = match command::read(request, &limits, None, "a request about duties").await {
        Ok(request) => request,
        Err(refused) => return *refused,
    };
    let look = "list the duties before asking again";
    command::execute(commands, |reply| AdminCommand::Duties { request, reply }, look).await
}
