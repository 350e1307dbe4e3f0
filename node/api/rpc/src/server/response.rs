//! Builds HTTP responses with the same headers as the official server.

use axum::body::Body;
use axum::http::header::{
    ACCESS_CONTROL_ALLOW_HEADERS, ACCESS_CONTROL_ALLOW_METHODS, ACCESS_CONTROL_ALLOW_ORIGIN, ACCESS_CONTROL_REQUEST_HEADERS,
    ALLOW, CACHE_CONTROL, CONTENT_TYPE, LOCATION, ORIGIN, VARY,
};
use axum::http::{HeaderMap, HeaderName, HeaderValue, Method, StatusCode};
use axum::response::Response;
use serde::Serialize;

use crate::budget::MemoryReservation;
use crate::envelope::{JsonRpcReply, JsonRpcResponse};

const JSON: &str = "application/json; charset=utf-8";
const TEXT: &str = "text/plain; charset=utf-8";
const HTML: &str = "text/html; charset=utf-8";
const PROMETHEUS: &str = "text/plain; version=0.0.4; charset=utf-8";

/// The HTTP methods that the official router recognises. On a known path, any other method gets `501 Not Implemented`.
const KNOWN_METHODS: [Method; 7] =
    [Method::HEAD, Method::OPTIONS, Method::GET, Method::PUT, Method::PATCH, Method::POST, Method::DELETE];

pub(super) fn text(status: StatusCode, text: impl Into<Body>) -> Response {
    with_cors(plain(status, TEXT, text.into()))
}

/// Builds an HTML response. It has no CORS headers, because the page is meant for this origin only.
pub(super) fn page(html: &'static str) -> Response {
    plain(StatusCode::OK, HTML, Body::from(html))
}

/// Sends a browser to `path`. A relative one also works behind a reverse proxy that adds a prefix.
pub(super) fn redirect(path: &'static str) -> Response {
    let mut response = text(StatusCode::FOUND, "Found");
    set(&mut response, LOCATION, HeaderValue::from_static(path));
    response
}

/// Builds a response with metrics in Prometheus' text format.
pub(super) fn metrics(text: String) -> Response {
    plain(StatusCode::OK, PROMETHEUS, Body::from(text))
}

pub(crate) fn json<T: Serialize>(status: StatusCode, document: &T) -> Response {
    match serde_json::to_vec(document) {
        Ok(bytes) => with_cors(plain(status, JSON, Body::from(bytes))),
        Err(error) => {
            tracing::error!(%error, "a view cannot be written as JSON");
            text(StatusCode::INTERNAL_SERVER_ERROR, "Internal Server Error")
        }
    }
}

/// Builds the HTTP response for a JSON-RPC reply.
pub(super) fn rpc(status: StatusCode, reply: &JsonRpcReply, share: MemoryReservation) -> Response {
    match reply.encode() {
        Ok(bytes) => with_cors(plain(status, JSON, Body::from(share.hold(bytes)))),
        Err(error) => {
            let fault = JsonRpcResponse::unattributed(-32700, format!("Unable to serialize response: {error}"));
            json(StatusCode::INTERNAL_SERVER_ERROR, &fault)
        }
    }
}

pub(super) fn not_found() -> Response {
    text(StatusCode::NOT_FOUND, "Not Found")
}

/// Builds the response for a known path that does not support the request's method.
pub(super) fn not_allowed(method: &Method, allow: &'static str) -> Response {
    let mut response = if method == Method::OPTIONS {
        without_cors(text(StatusCode::OK, ""))
    } else if KNOWN_METHODS.contains(method) {
        text(StatusCode::METHOD_NOT_ALLOWED, "Method Not Allowed")
    } else {
        text(StatusCode::NOT_IMPLEMENTED, "Not Implemented")
    };
    set(&mut response, ALLOW, HeaderValue::from_static(allow));
    response
}

/// Builds the response to a browser's CORS preflight request.
pub(super) fn preflight(headers: &HeaderMap) -> Response {
    let mut response = with_cors(plain(StatusCode::NO_CONTENT, TEXT, Body::empty()));
    response.headers_mut().remove(CONTENT_TYPE);
    set(&mut response, ACCESS_CONTROL_ALLOW_METHODS, HeaderValue::from_static("GET,HEAD,PUT,POST,DELETE,PATCH"));
    if let Some(asked) = headers.get(ACCESS_CONTROL_REQUEST_HEADERS) {
        set(&mut response, ACCESS_CONTROL_ALLOW_HEADERS, asked.clone());
    }
    response
}

/// Builds the response for a missing or wrong admin key. As on the official server, it has neither CORS nor version headers.
pub(super) fn unauthorized() -> Response {
    let fault = JsonRpcResponse::unattributed(-32000, "Unauthorized: invalid or missing API key");
    without_cors(json(StatusCode::UNAUTHORIZED, &fault))
}

/// Removes the CORS header from a response. The official server rejects a bad body before it applies CORS, so such errors lack
/// the header.
pub(super) fn without_cors(mut response: Response) -> Response {
    response.headers_mut().remove(ACCESS_CONTROL_ALLOW_ORIGIN);
    response
}

/// Keeps a reverse proxy from storing a response that needed a key, or that a monitor must get afresh.
pub(super) fn uncached(mut response: Response) -> Response {
    set(&mut response, CACHE_CONTROL, HeaderValue::from_static("no-store"));
    response
}

fn with_cors(mut response: Response) -> Response {
    set(&mut response, ACCESS_CONTROL_ALLOW_ORIGIN, HeaderValue::from_static("*"));
    response.headers_mut().append(VARY, HeaderValue::from(ORIGIN));
    response
}

fn plain(status: StatusCode, content_type: &'static str, body: Body) -> Response {
    let mut response = Response::new(body);
    *response.status_mut() = status;
    set(&mut response, CONTENT_TYPE, HeaderValue::from_static(content_type));
    response
}

fn set(response: &mut Response, name: HeaderName, value: HeaderValue) {
    response.headers_mut().insert(name, value);
}
