//! The routes of the public port. What they show depends on the reader's key.

use std::sync::Arc;

use axum::Router;
use axum::extract::{Request, State};
use axum::http::{HeaderMap, StatusCode};
use axum::response::Response;

use super::routes::Routes;
use super::{attester_list, common_routes, health, json_rpc, response};
use crate::admin_key::KeyHash;
use crate::budget::MemoryBudget;
use crate::node_api::NodeApi;
use crate::port::{ReaderKeys, Views};

struct PublicPort {
    views: Views,
    keys: ReaderKeys,
    budget: MemoryBudget,
}

pub(super) fn router(views: Views, keys: ReaderKeys) -> Router {
    let routes: Routes<Arc<PublicPort>> = common_routes(&views)
        .root(node_call, || async { response::redirect("cluster") })
        .get("/metrics/attesters", attester_metrics)
        .get("/cluster/status", status)
        .probe("/cluster/health", cluster_health)
        .get("/cluster/attesters", attesters);
    let version = views.headers();
    routes.into_router(Arc::new(PublicPort { views, keys, budget: MemoryBudget::default() }), version)
}

fn has_key(headers: &HeaderMap, key: Option<KeyHash>) -> bool {
    key.is_some_and(|key| key.admits_request(headers))
}

async fn node_call(State(port): State<Arc<PublicPort>>, request: Request) -> Response {
    json_rpc(&NodeApi(&port.views), &port.views.limits, port.budget.new_reservation(), request).await
}

async fn attester_metrics(State(port): State<Arc<PublicPort>>, headers: HeaderMap) -> Response {
    if has_key(&headers, port.keys.metrics) {
        response::metrics((port.views.attester_metrics)())
    } else if port.keys.metrics.is_some() {
        response::text(StatusCode::UNAUTHORIZED, "Unauthorized: send the key of OLLIN_METRICS_KEY_HASH as a bearer token")
    } else {
        response::text(StatusCode::NOT_FOUND, "Not Found: this port serves the route if OLLIN_METRICS_KEY_HASH is set")
    }
}

async fn status(State(port): State<Arc<PublicPort>>, headers: HeaderMap) -> Response {
    let status = port.views.cluster.borrow();
    if has_key(&headers, port.keys.admin) {
        response::uncached(response::json(StatusCode::OK, &*status))
    } else if has_key(&headers, port.keys.metrics) {
        response::uncached(response::json(StatusCode::OK, &status.for_monitoring()))
    } else {
        response::json(StatusCode::OK, &status.summary())
    }
}

async fn cluster_health(State(port): State<Arc<PublicPort>>, headers: HeaderMap) -> Response {
    let status = port.views.cluster.borrow();
    if has_key(&headers, port.keys.admin) { health(&status) } else { health(&status.summary()) }
}

async fn attesters(State(port): State<Arc<PublicPort>>, headers: HeaderMap) -> Response {
    if has_key(&headers, port.keys.metrics) || has_key(&headers, port.keys.admin) {
        attester_list(&port.views)
    } else {
        response::text(StatusCode::UNAUTHORIZED, "Unauthorized: send the metrics key as x-api-key")
    }
}
