//! Builds a port's router. A wrong method, an unknown path and a browser's preflight get the official server's answers.

use axum::Router;
use axum::extract::{Request, State};
use axum::handler::Handler;
use axum::http::header::ACCESS_CONTROL_REQUEST_METHOD;
use axum::http::{HeaderMap, Method};
use axum::middleware::{Next, from_fn_with_state};
use axum::response::Response;
use axum::routing::{MethodRouter, get, post};

use super::response;

/// The routes of one port, whose handlers take the state `S`. Each path also matches with a final slash.
pub(super) struct Routes<S>(Router<S>);

impl<S: Clone + Send + Sync + 'static> Routes<S> {
    pub(super) fn new() -> Self {
        Self(Router::new())
    }

    pub(super) fn get<T: 'static>(self, path: &str, handler: impl Handler<T, S>) -> Self {
        self.add(path, get(handler), "HEAD, GET")
    }

    /// Adds a route for load balancers. HAProxy checks with `OPTIONS` unless it is told otherwise, and judges the status code.
    pub(super) fn probe<T: 'static>(self, path: &str, handler: impl Handler<T, S>) -> Self {
        self.add(path, get(handler.clone()).options(handler), "HEAD, GET, OPTIONS")
    }

    pub(super) fn post<T: 'static>(self, path: &str, handler: impl Handler<T, S>) -> Self {
        self.add(path, post(handler), "POST")
    }

    /// Adds the path `/`, which takes calls and also answers a browser.
    pub(super) fn root<C: 'static, V: 'static>(self, call: impl Handler<C, S>, visit: impl Handler<V, S>) -> Self {
        self.add("/", post(call).get(visit), "HEAD, GET, POST")
    }

    fn add(self, path: &str, methods: MethodRouter<S>, allow: &'static str) -> Self {
        let methods = methods.fallback(move |method: Method| async move { response::not_allowed(&method, allow) });
        let router = self.0.route(path, methods.clone());
        Self(if path == "/" { router } else { router.route(&format!("{path}/"), methods) })
    }

    /// Returns the router, which adds the headers `version` to every answer.
    pub(super) fn into_router(self, state: S, version: HeaderMap) -> Router {
        let routes = self.0.fallback(|| async { response::not_found() }).with_state(state);
        // A layer of the routes' own router would run after the routing, which adds `Allow` to the answer for any other method.
        Router::new().fallback_service(routes).layer(from_fn_with_state(version, answer_with_version))
    }
}

async fn answer_with_version(State(version): State<HeaderMap>, request: Request, routes: Next) -> Response {
    let is_preflight = request.method() == Method::OPTIONS && request.headers().contains_key(ACCESS_CONTROL_REQUEST_METHOD);
    let mut response = if is_preflight { response::preflight(request.headers()) } else { routes.run(request).await };
    response.headers_mut().extend(version);
    response
}
