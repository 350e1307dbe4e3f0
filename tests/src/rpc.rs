//! An HTTP client for JSON-RPC calls and plain GET requests, used for the development L1, replicas and official nodes.

use std::time::Duration;

use anyhow::{Context, Result, bail};
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

/// A client for JSON-RPC calls and GET requests to one HTTP endpoint.
#[derive(Clone, Debug)]
pub struct Rpc {
    url: String,
    key: Option<String>,
    client: reqwest::Client,
    timeout: Duration,
}

impl Rpc {
    /// Creates a client for `url`, which must have no path. Each request times out after two seconds.
    ///
    /// # Errors
    /// When no TLS provider was installed.
    pub fn new(url: impl Into<String>) -> Result<Self> {
        let client = reqwest::Client::builder().no_proxy().build().context("HTTP client")?;
        Ok(Self { url: url.into().trim_end_matches('/').to_owned(), key: None, client, timeout: Duration::from_secs(2) })
    }

    /// Makes the client send this admin key in the `x-api-key` header.
    pub fn with_key(self, key: &str) -> Self {
        Self { key: Some(key.to_owned()), ..self }
    }

    /// Returns a client for another URL, with the same key and timeout.
    pub fn at(&self, url: impl Into<String>) -> Self {
        Self { url: url.into().trim_end_matches('/').to_owned(), ..self.clone() }
    }

    /// Returns a client with a five-minute timeout. Use it for slow requests that must succeed, as opposed to probes of whether a
    /// server is up.
    pub fn with_long_timeout(&self) -> Self {
        Self { timeout: Duration::from_secs(300), ..self.clone() }
    }

    pub fn url(&self) -> &str {
        &self.url
    }

    /// Calls the JSON-RPC `method` and deserialises its result.
    ///
    /// # Errors
    /// When the request fails, the server returns an error, or the result does not deserialise as `T`.
    pub async fn call<T: DeserializeOwned>(&self, method: &str, params: Value) -> Result<T> {
        let mut answer = self.call_raw(method, &params).await?;
        if let Some(error) = answer.get("error").filter(|error| !error.is_null()) {
            bail!("{method} at {}: {error}", self.url);
        }
        let result = answer.get_mut("result").map(Value::take).unwrap_or_default();
        serde_json::from_value(result).with_context(|| format!("result of {method} at {}", self.url))
    }

    /// Calls the JSON-RPC `method` and returns the whole response, whether it holds a result or an error.
    ///
    /// # Errors
    /// When the HTTP request fails.
    pub async fn call_raw(&self, method: &str, params: &Value) -> Result<Value> {
        let request = self.client.post(&self.url).json(&json!({"jsonrpc": "2.0", "id": 1, "method": method, "params": params}));
        Ok(self.prepare_request(request).send().await.with_context(|| format!("{method} at {}", self.url))?.json().await?)
    }

    /// Sends a GET request for `path` and deserialises the JSON body.
    ///
    /// # Errors
    /// When the request fails, the status is not 2xx, or the body does not deserialise as `T`.
    pub async fn get<T: DeserializeOwned>(&self, path: &str) -> Result<T> {
        let text = self.text(path).await?;
        serde_json::from_str(&text).with_context(|| format!("GET {path} at {}", self.url))
    }

    /// Sends a GET request for `path`, and returns the HTTP status code with the JSON body.
    ///
    /// # Errors
    /// When the request fails, or the body does not deserialise as `T`.
    pub async fn get_with_code<T: DeserializeOwned>(&self, path: &str) -> Result<(u16, T)> {
        let answer = self.prepare_request(self.client.get(format!("{}{path}", self.url))).send().await?;
        Ok((answer.status().as_u16(), answer.json().await?))
    }

    /// Sends a GET request for `path` and returns the body as text.
    ///
    /// # Errors
    /// When the request fails or the status is not 2xx.
    pub async fn text(&self, path: &str) -> Result<String> {
        let answer = self.prepare_request(self.client.get(format!("{}{path}", self.url))).send().await?;
        Ok(answer.error_for_status()?.text().await?)
    }

    fn prepare_request(&self, request: reqwest::RequestBuilder) -> reqwest::RequestBuilder {
        let request = request.timeout(self.timeout);
        match &self.key {
            Some(key) => request.header("x-api-key", key),
            None => request,
        }
    }
}

/// Formats a number as an Ethereum JSON-RPC quantity, which is a hexadecimal string with a `0x` prefix.
pub fn quantity(number: u64) -> Value {
    Value::String(format!("{number:#x}"))
}
