//! Reads the bodies of HTTP requests within the size and time limits.

use axum::body::Body;
use axum::extract::Request;
use axum::http::HeaderMap;
use axum::http::header::CONTENT_TYPE;
use http_body_util::BodyExt;
use ollin_http::{ContentEncoding, DecodeError};
use serde_json::Value;
use tokio::time::timeout;

use crate::budget::MemoryReservation;
use crate::limit::Limits;

/// The content types that the official server's body parser treats as JSON.
///
/// Source: npm koa-bodyparser 4.4, `index.js`.
const JSON_TYPES: [&str; 5] = [
    "application/json",
    "application/json-patch+json",
    "application/vnd.api+json",
    "application/csp-report",
    "application/scim+json",
];

/// The fault and the remedy for a request without one of the `JSON_TYPES`. Such a request must stay refused, because any web page
/// can make a browser send it.
pub(super) const NOT_JSON: &str = "the request's content type is not JSON: with curl, add -H 'Content-Type: application/json'";
/// The maximum size of a body that counts as blank.
const MAX_BLANK_BYTES: usize = 64;

/// An error from reading or parsing a request body.
#[derive(Debug)]
pub(crate) enum BodyError {
    /// The content type is missing or is not JSON, so the body was not read.
    ContentType,
    /// The body is not JSON, or is JSON but neither an object nor an array.
    Malformed(String),
    /// The body is too large, arrived too slowly, has an unsupported encoding, or is truncated.
    Unread(String),
}

impl From<DecodeError> for BodyError {
    fn from(error: DecodeError) -> Self {
        match error {
            DecodeError::Corrupt(_) => Self::Malformed(error.to_string()),
            DecodeError::Unsupported(_) | DecodeError::TooLarge => Self::Unread(error.to_string()),
        }
    }
}

/// Reads and parses a JSON request body. Returns `None` if the body is empty.
pub(crate) async fn read_body(request: Request<Body>, limits: &Limits) -> Result<Option<Value>, BodyError> {
    decode(&read_text(request, limits).await?)
}

/// Reads and parses a JSON request body like `read_body`, but fails if the port's memory budget cannot hold the parsed value.
pub(crate) async fn read_body_within_budget(
    request: Request<Body>,
    limits: &Limits,
    share: &mut MemoryReservation,
) -> Result<Option<Value>, BodyError> {
    let text = read_text(request, limits).await?;
    if share.try_reserve_for_json(&text) {
        decode(&text)
    } else {
        Err(BodyError::Unread("too many large requests at once".into()))
    }
}

/// Checks whether a body is empty or `{}`, apart from whitespace.
pub(super) async fn is_blank(body: Body, limits: &Limits) -> bool {
    let Ok(Ok(mut bytes)) = timeout(limits.body_timeout, collect(body, MAX_BLANK_BYTES)).await else { return false };
    bytes.retain(|byte| !byte.is_ascii_whitespace());
    bytes.is_empty() || bytes == b"{}"
}

async fn read_text(request: Request<Body>, limits: &Limits) -> Result<String, BodyError> {
    if !is_json(request.headers()) {
        return Err(BodyError::ContentType);
    }
    let encoding = ContentEncoding::of(request.headers())?;
    let collected = timeout(limits.body_timeout, collect(request.into_body(), limits.body_bytes)).await;
    let bytes = collected.unwrap_or_else(|_| Err(BodyError::Unread("request body timed out".into())))?;
    let bytes = encoding.decode(bytes, limits.body_bytes)?;
    // Bytes that are not UTF-8 become U+FFFD, as in JavaScript.
    Ok(String::from_utf8_lossy(&bytes).into_owned())
}

/// Reads a body of at most `limit` bytes.
///
/// If the body is larger, up to about `limit` further bytes are read and discarded, so that the error reaches a client that is
/// still sending.
async fn collect(mut body: Body, limit: usize) -> Result<Vec<u8>, BodyError> {
    let mut bytes = Vec::new();
    let mut surplus = 0_usize;
    while let Some(frame) = body.frame().await {
        let frame = frame.map_err(|error| BodyError::Unread(error.to_string()))?;
        let Some(chunk) = frame.data_ref() else { continue };
        if surplus == 0 && bytes.len().saturating_add(chunk.len()) <= limit {
            bytes.extend_from_slice(chunk);
            continue;
        }
        surplus = surplus.saturating_add(chunk.len());
        if surplus > limit {
            break;
        }
    }
    if surplus == 0 { Ok(bytes) } else { Err(BodyError::Unread("request entity too large".into())) }
}

pub(crate) fn decode(text: &str) -> Result<Option<Value>, BodyError> {
    if text.is_empty() {
        return Ok(None);
    }
    // Like the official body parser, check the first character before parsing, and accept only an object or an array.
    if !text.trim_start_matches([' ', '\t', '\n', '\r']).starts_with(['{', '[']) {
        return Err(BodyError::Malformed("invalid JSON, only supports object and array".into()));
    }
    serde_json::from_str(text).map(Some).map_err(|error| BodyError::Malformed(error.to_string()))
}

pub(super) fn is_json(headers: &HeaderMap) -> bool {
    let content_type = headers.get(CONTENT_TYPE).and_then(|value| value.to_str().ok()).unwrap_or_default();
    let essence = content_type.split(';').next().unwrap_or_default().trim().to_ascii_lowercase();
    JSON_TYPES.contains(&essence.as_str())
}
