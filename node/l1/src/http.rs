//! HTTP exchanges: bodies of bounded size, errors that show no URL.

use std::time::Duration;

use reqwest::header::{HeaderMap, RETRY_AFTER};
use reqwest::{Client, Response, StatusCode};
use serde_json::Value;
use url::Url;

use crate::redaction::clean;

/// Largest body of a refusal that is read.
const REFUSAL_LIMIT: usize = 16 << 10;

/// Why an HTTP peer gave no usable answer. Its text holds no URL: that may carry credentials.
#[derive(Debug, thiserror::Error)]
pub(crate) enum HttpError {
    #[error("no answer within {waited_ms} ms")]
    Timeout { waited_ms: u128 },
    #[error("{reason}")]
    Transport { reason: String },
    #[error("HTTP {status}{}{said}", if said.is_empty() { "" } else { ": " })]
    Status { status: u16, said: String, rest: Option<Duration> },
    #[error("HTTP {status} without a JSON-RPC answer")]
    NoJsonRpc { status: u16 },
    #[error("rate limited (JSON-RPC error {code}): {said}")]
    RateLimited { code: i64, said: String, rest: Option<Duration> },
    #[error("{said}")]
    Resting { said: String },
    #[error("body of more than {limit} bytes")]
    TooLarge { limit: usize },
}

impl From<reqwest::Error> for HttpError {
    fn from(error: reqwest::Error) -> Self {
        Self::Transport { reason: describe(&error) }
    }
}

/// The innermost cause of a failed exchange.
fn describe(error: &reqwest::Error) -> String {
    let mut cause = std::error::Error::source(error);
    while let Some(inner) = cause.and_then(std::error::Error::source) {
        cause = Some(inner);
    }
    cause.map_or_else(|| "HTTP request failed".to_owned(), ToString::to_string)
}

/// Runs an exchange for at most `limit`.
pub(crate) async fn within<T>(limit: Duration, exchange: impl Future<Output = Result<T, HttpError>>) -> Result<T, HttpError> {
    let answer = tokio::time::timeout(limit, exchange).await;
    answer.unwrap_or(Err(HttpError::Timeout { waited_ms: limit.as_millis() }))
}

/// Reads a body of at most `limit` bytes. A peer that sends more is cut off, whatever length it announced.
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

/// An answer that is no success, with the server's own words. `headers` are those that it was sent.
pub(crate) async fn refusal(response: Response, url: &Url, headers: &HeaderMap) -> HttpError {
    let status = response.status();
    let retry_after = response.headers().get(RETRY_AFTER).and_then(|value| value.to_str().ok()?.parse().ok());
    let body: Value = serde_json::from_slice(&read_body(response, REFUSAL_LIMIT).await.unwrap_or_default()).unwrap_or_default();
    let message = body["error"]["message"].as_str().or(body["message"].as_str()).unwrap_or_default();
    // Credits that are spent come back with the next day.
    let spent = (status == StatusCode::PAYMENT_REQUIRED).then_some(Duration::MAX);
    HttpError::Status {
        status: status.as_u16(),
        said: clean(message, url, headers.values().filter_map(|value| value.to_str().ok())),
        rest: retry_after.map(Duration::from_secs).or(back_off(&body["error"]["data"])).or(spent),
    }
}

/// The pause that Infura names in the `data` of an error.
pub(crate) fn back_off(data: &Value) -> Option<Duration> {
    data["backoff_seconds"].as_u64().or(data["rate"]["backoff_seconds"].as_u64()).map(Duration::from_secs)
}

/// The body at `path` below `base`, whose query is kept; `None` on 404.
pub(crate) async fn fetch(
    http: &Client,
    base: &Url,
    path: &str,
    headers: &HeaderMap,
    limit: usize,
) -> Result<Option<Vec<u8>>, HttpError> {
    let (path, query) = path.split_once('?').map_or((path, None), |(path, query)| (path, Some(query)));
    let query = query.into_iter().chain(base.query()).collect::<Vec<_>>().join("&");
    let mut url = base.clone();
    url.set_path(&format!("{}/{path}", base.path().trim_end_matches('/')));
    url.set_query(Some(query.as_str()).filter(|query| !query.is_empty()));
    let response = http.get(url).headers(headers.clone()).send().await?;
    match response.status() {
        StatusCode::NOT_FOUND => Ok(None),
        status if status.is_success() => read_body(response, limit).await.map(Some),
        _ => Err(refusal(response, base, headers).await),
    }
}

/// The HTTP client of endpoints, beacon nodes and file stores. Redirects are not followed: an endpoint is what was configured.
pub(crate) fn http_client() -> Result<reqwest::Client, reqwest::Error> {
    // Another part of the process may have installed a provider: either will do.
    let _ = rustls::crypto::ring::default_provider().install_default();
    reqwest::Client::builder().redirect(reqwest::redirect::Policy::none()).connect_timeout(Duration::from_secs(5)).build()
}
