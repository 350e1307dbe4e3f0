//! HTTP helpers that limit the size of response bodies and keep URLs out of error messages.

use std::time::Duration;

use ollin_http::{redact_message, server_message};
use reqwest::header::{HeaderMap, RETRY_AFTER};
use reqwest::{Client, Response, StatusCode};
use serde_json::Value;
use url::Url;

use crate::endpoint_health::LAST_RESORT_BACKOFF;

/// The number of bytes after which the rest of an HTTP error response is not read.
const MAX_ERROR_BODY_BYTES: usize = 16 << 10;

/// An error from an HTTP request. The message never contains the URL, which may hold credentials.
#[derive(Debug, thiserror::Error)]
pub(crate) enum HttpError {
    #[error("no answer within {waited_ms} ms")]
    Timeout { waited_ms: u128 },
    #[error("{reason}")]
    Transport { reason: String },
    #[error("HTTP {status}{}{said}", if said.is_empty() { "" } else { ": " })]
    Status { status: u16, said: String, rest: Option<Duration> },
    #[error("HTTP {status} without a JSON-RPC answer{}{said}", if said.is_empty() { "" } else { ": " })]
    NoJsonRpc { status: u16, said: String },
    #[error("rate limited (JSON-RPC error {code}): {said}")]
    RateLimited { code: i64, said: String, rest: Option<Duration> },
    /// The request was not sent or its response was discarded, because the endpoint has requested a pause or serves another chain.
    #[error("{said}")]
    Skipped { said: String },
    #[error("body of more than {limit} bytes")]
    TooLarge { limit: usize },
}

impl HttpError {
    /// Returns the pause that the endpoint needs. A limit on the rate of requests needs a short pause even if none is named.
    pub(crate) fn pause(&self) -> Option<Duration> {
        match self {
            Self::Status { status: 429, rest, .. } | Self::RateLimited { rest, .. } => rest.or(Some(LAST_RESORT_BACKOFF)),
            Self::Status { rest, .. } => *rest,
            Self::Timeout { .. }
            | Self::Transport { .. }
            | Self::NoJsonRpc { .. }
            | Self::Skipped { .. }
            | Self::TooLarge { .. } => None,
        }
    }

    /// Adds the proxy for `url`, if there is one, to an error that the proxy may have caused.
    fn naming_proxy(self, url: &Url) -> Self {
        let Some(proxy) = ollin_http::proxy_name(url) else { return self };
        let note = format!("[asked through {proxy}; list the host in NO_PROXY to ask it directly]");
        match self {
            Self::Status { status, said, rest } => {
                Self::Status { status, said: format!("{said} {note}").trim().to_owned(), rest }
            }
            Self::Timeout { .. } | Self::Transport { .. } | Self::NoJsonRpc { .. } => {
                Self::Transport { reason: format!("{self} {note}") }
            }
            Self::RateLimited { .. } | Self::Skipped { .. } | Self::TooLarge { .. } => self,
        }
    }
}

impl From<reqwest::Error> for HttpError {
    fn from(error: reqwest::Error) -> Self {
        Self::Transport { reason: describe(&error) }
    }
}

/// Returns the message of the innermost cause of a failed request.
fn describe(error: &reqwest::Error) -> String {
    let mut cause = std::error::Error::source(error);
    while let Some(inner) = cause.and_then(std::error::Error::source) {
        cause = Some(inner);
    }
    cause.map_or_else(|| "HTTP request failed".to_owned(), ToString::to_string)
}

/// Runs an HTTP request to `url` with a timeout of `limit`. If the request goes through a proxy, its error says so.
pub(crate) async fn with_timeout<T>(
    url: &Url,
    limit: Duration,
    exchange: impl Future<Output = Result<T, HttpError>>,
) -> Result<T, HttpError> {
    let answer = tokio::time::timeout(limit, exchange).await;
    answer.unwrap_or(Err(HttpError::Timeout { waited_ms: limit.as_millis() })).map_err(|error| error.naming_proxy(url))
}

/// Reads a response body of at most `limit` bytes. A longer body is an error, whatever length the server declared.
pub(crate) async fn read_body(mut response: Response, limit: usize) -> Result<Vec<u8>, HttpError> {
    let mut body = Vec::new();
    while let Some(chunk) = response.chunk().await? {
        if body.len().saturating_add(chunk.len()) > limit {
            return Err(HttpError::TooLarge { limit });
        }
        body.extend_from_slice(&chunk);
    }
    Ok(body)
}

/// Reads the beginning of an error response, which is enough to find its message.
async fn read_beginning(mut response: Response) -> Vec<u8> {
    let mut body = Vec::new();
    while body.len() < MAX_ERROR_BODY_BYTES
        && let Ok(Some(chunk)) = response.chunk().await
    {
        body.extend_from_slice(&chunk);
    }
    body
}

/// Converts an unsuccessful response into an error that quotes the server's message. `url` and `headers` are those of the
/// request, and any keys in them are removed from the quote.
pub(crate) async fn status_error(response: Response, url: &Url, headers: &HeaderMap) -> HttpError {
    let status = response.status();
    let retry_after = response.headers().get(RETRY_AFTER).and_then(|value| value.to_str().ok()?.parse().ok());
    let body = read_beginning(response).await;
    let message = server_message(&body);
    let body: Value = serde_json::from_slice(&body).unwrap_or_default();
    // HTTP 402 means that the provider's credits are used up until the next day, so use the longest pause.
    let spent = (status == StatusCode::PAYMENT_REQUIRED).then_some(Duration::MAX);
    HttpError::Status {
        status: status.as_u16(),
        said: redact_message(&message, url, headers.values().filter_map(|value| value.to_str().ok())),
        rest: retry_after.map(Duration::from_secs).or(requested_backoff(&body["error"]["data"])).or(spent),
    }
}

/// Returns the backoff that Infura requests in the `data` field of a JSON-RPC error.
pub(crate) fn requested_backoff(data: &Value) -> Option<Duration> {
    data["backoff_seconds"].as_u64().or(data["rate"]["backoff_seconds"].as_u64()).map(Duration::from_secs)
}

/// Fetches `path` relative to `base`, keeping the query string of `base`. Returns the body, or `None` for HTTP 404.
pub(crate) async fn fetch(
    http: &Client,
    base: &Url,
    path: &str,
    headers: &HeaderMap,
    limit: usize,
) -> Result<Option<Vec<u8>>, HttpError> {
    let response = http.get(ollin_http::join(base, path)).headers(headers.clone()).send().await?;
    match response.status() {
        StatusCode::NOT_FOUND => Ok(None),
        status if status.is_success() => read_body(response, limit).await.map(Some),
        _ => Err(status_error(response, base, headers).await),
    }
}

/// Creates the HTTP client for L1 endpoints, beacon nodes and file stores. It does not follow redirects, so requests go only to
/// the configured URLs.
pub(crate) fn http_client() -> Result<reqwest::Client, reqwest::Error> {
    ollin_http::client_with_proxy().redirect(reqwest::redirect::Policy::none()).build()
}
