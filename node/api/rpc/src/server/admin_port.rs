//! The routes of the admin port, all but one of which need the admin key.

use std::sync::Arc;

use axum::Router;
use axum::extract::{Request, State};
use axum::http::{Method, StatusCode};
use axum::middleware::{Next, from_fn_with_state};
use axum::response::Response;
use ollin_schema::AdminCommand;
use serde_json::json;

use super::routes::Routes;
use super::{attester_list, command, common_routes, health, json_rpc, response};
use crate::admin_api::AdminApi;
use crate::budget::MemoryBudget;
use crate::limit::Limits;
use crate::port::AdminViews;

/// The maximum body size of a `/duties` request, which may contain a whole interchange file as a JSON string.
const MAX_DUTIES_BYTES: usize = 96 << 20;

struct AdminPort {
    admin: AdminViews,
    budget: MemoryBudget,
}

type Port = State<Arc<AdminPort>>;

pub(super) fn router(admin: AdminViews) -> Router {
    let routes: Routes<Arc<AdminPort>> = common_routes(&admin.views)
        .post("/", admin_call)
        .get("/metrics/attesters", |State(port): Port| async move { response::metrics((port.admin.views.attester_metrics)()) })
        .get("/cluster/status", status)
        .probe("/cluster/health", cluster_health)
        .get("/cluster/attesters", |State(port): Port| async move { attester_list(&port.admin.views) })
        .post("/cluster/create", create_cluster)
        .post("/cluster/leadership", change_leadership)
        .post("/cluster/members", change_members)
        .post("/cluster/upgrade", upgrade)
        .post("/duties", answer_duties)
        .post("/nodes/drain", drain_node);
    let version = admin.views.headers();
    let port = Arc::new(AdminPort { admin, budget: MemoryBudget::default() });
    routes.into_router(Arc::clone(&port), version).layer(from_fn_with_state(port, require_key))
}

async fn require_key(State(port): Port, request: Request, routes: Next) -> Response {
    let is_exempt = request.method() == Method::GET && request.uri().path() == "/status";
    if is_exempt || port.admin.key.admits(request.headers()) {
        return routes.run(request).await;
    }
    // Commands send such a request first, to learn whether the port needs the key.
    let has_no_key = ["x-api-key", "authorization"].iter().all(|header| !request.headers().contains_key(*header));
    if !(has_no_key && request.method() == Method::HEAD) {
        tracing::warn!("admin request without a valid key refused");
    }
    response::unauthorized()
}

async fn admin_call(State(port): Port, request: Request) -> Response {
    json_rpc(&AdminApi(&port.admin), &port.admin.views.limits, port.budget.new_reservation(), request).await
}

async fn status(State(port): Port) -> Response {
    response::json(StatusCode::OK, &*port.admin.views.cluster.borrow())
}

async fn cluster_health(State(port): Port) -> Response {
    health(&port.admin.views.cluster.borrow())
}

async fn create_cluster(State(port): Port, request: Request) -> Response {
    let order = match command::read(request, &port.admin.views.limits, Some(json!({})), "a request to create a cluster").await {
        Ok(order) => order,
        Err(refused) => return *refused,
    };
    let look = "look at /cluster/status before asking again";
    command::execute(&port.admin.commands, |reply| AdminCommand::CreateCluster { order, reply }, look).await
}

async fn change_leadership(State(port): Port, request: Request) -> Response {
    let what = "a leadership request (use `ollin cluster transfer` or `drain`)";
    let order = match command::read(request, &port.admin.views.limits, None, what).await {
        Ok(order) => order,
        Err(refused) => return *refused,
    };
    let look = "look at `ollin status` before asking again";
    command::execute(&port.admin.commands, |reply| AdminCommand::Leadership { order, reply }, look).await
}

async fn change_members(State(port): Port, request: Request) -> Response {
    let change = match command::read(request, &port.admin.views.limits, None, "a change of the members").await {
        Ok(change) => change,
        Err(refused) => return *refused,
    };
    let look = "look at the members before asking again";
    command::execute(&port.admin.commands, |reply| AdminCommand::ChangeMembers { change, reply }, look).await
}

async fn drain_node(State(port): Port, request: Request) -> Response {
    let request = match command::read(
        request,
        &port.admin.views.limits,
        None,
        "a request to drain a node (use `ollin node drain`)",
    )
    .await
    {
        Ok(request) => request,
        Err(refused) => return *refused,
    };
    command::execute(&port.admin.commands, |reply| AdminCommand::DrainNode { request, reply }, "it is safe to retry").await
}

async fn upgrade(State(port): Port) -> Response {
    command::execute(&port.admin.commands, |reply| AdminCommand::Upgrade { reply }, "it is safe to retry").await
}

async fn answer_duties(State(port): Port, request: Request) -> Response {
    let limits = Limits { body_bytes: MAX_DUTIES_BYTES, ..port.admin.views.limits };
    let request = match command::read(request, &limits, None, "a request about duties").await {
        Ok(request) => request,
        Err(refused) => return *refused,
    };
    let look = "list the duties before asking again";
    command::execute(&port.admin.commands, |reply| AdminCommand::Duties { request, reply }, look).await
}
