//! Sends one JSON-RPC request to one endpoint, and normalizes the providers' different forms of refusal.

use std::time::Duration;

use alloy::rpc::json_rpc::{ErrorPayload, Id, RequestPacket, Response, ResponsePacket, ResponsePayload, SerializedRequest};
use ollin_http::{redact_message, server_message};
use reqwest::StatusCode;
use serde_json::Value;
use url::Url;

use crate::http::{HttpError, read_body, requested_backoff, status_error};
use crate::pool::SEND_METHOD;

/// The maximum size of a JSON-RPC response, in bytes.
const MAX_RESPONSE_BYTES: usize = 64 << 20;
/// The pause before a request that has failed is repeated.
const RETRY_BACKOFF: Duration = Duration::from_millis(100);
/// The JSON-RPC error code for a contract revert.
const REVERTED: i64 = 3;
/// The JSON-RPC error code for "limit exceeded" (EIP-1474). It usually means a rate limit.
const LIMIT_EXCEEDED: i64 = -32005;
/// The JSON-RPC error code for a fault inside the server.
const INTERNAL_ERROR: i64 = -32603;
/// The JSON-RPC error code with which Geth says that it lacks a block or a state.
const UNAVAILABLE: i64 = -32000;
const LOGS_METHOD: &str = "eth_getLogs";
/// The methods for which Infura and Besu use "limit exceeded" to mean a limit on blocks, results or gas instead of a rate limit.
const WITH_OWN_LIMITS: [&str; 2] = [LOGS_METHOD, SEND_METHOD];

pub(crate) struct Exchange<'a> {
    pub(crate) client: &'a reqwest::Client,
    pub(crate) url: &'a Url,
    pub(crate) packet: &'a RequestPacket,
    /// True if the endpoint has answered the previous request, or has only requested a pause.
    pub(crate) is_working: bool,
}

impl Exchange<'_> {
    /// Sends the request, and repeats it up to `retries` times while the server or the connection fails.
    pub(crate) async fn with_retries(&self, retries: u32) -> Result<ResponsePacket, HttpError> {
        for _ in 0..retries {
            let answer = self.send().await;
            // A JSON-RPC error for a range of logs makes the caller ask again anyway, for half of the range.
            if !is_transient(&answer) || answer.is_ok() && self.asks_for_log_range() {
                return answer;
            }
            tokio::time::sleep(RETRY_BACKOFF).await;
        }
        self.send().await
    }

    async fn send(&self) -> Result<ResponsePacket, HttpError> {
        match self.receive().await {
            // As a JSON-RPC error, the refusal makes the caller halve the range, and the endpoint does not count as down.
            Err(error) if self.is_working && may_refuse_range(&error) && self.asks_for_log_range() => {
                let payload = ErrorPayload { code: LIMIT_EXCEEDED, message: error.to_string().into(), data: None };
                let id = self.packet.requests().first().map_or(Id::None, |request| request.id().clone());
                Ok(ResponsePacket::Single(Response { id, payload: ResponsePayload::Failure(payload) }))
            }
            answer => answer,
        }
    }

    async fn receive(&self) -> Result<ResponsePacket, HttpError> {
        let Self { client, url, packet, .. } = *self;
        packet.method_names().for_each(count_request);
        let response = client.post(url.clone()).json(packet).headers(packet.headers()).send().await?;
        let status = response.status();
        if is_endpoint_failure(status) {
            return Err(status_error(response, url, &packet.headers()).await);
        }
        let body = read_body(response, MAX_RESPONSE_BYTES).await?;
        // A JSON-RPC error may arrive with HTTP status 400, so parse the body whatever the status is.
        let mut answer: ResponsePacket = serde_json::from_slice(&body).map_err(|_| HttpError::NoJsonRpc {
            status: status.as_u16(),
            said: redact_message(&server_message(&body), url, []),
        })?;
        // Some providers put the error for a single request into a list.
        if let (RequestPacket::Single(_), ResponsePacket::Batch(list)) = (packet, &mut answer)
            && let Some(error) = list.pop_if(|last| last.is_error())
        {
            answer = ResponsePacket::Single(error);
        }
        if let ResponsePacket::Single(Response { payload: ResponsePayload::Failure(error), .. }) = &mut answer {
            error.message = redact_message(&error.message, url, []).into();
            let rest = error.data.as_ref().and_then(|data| requested_backoff(&serde_json::from_str(data.get()).ok()?));
            if rest.is_some() || self.is_rate_limit(error) {
                return Err(HttpError::RateLimited { code: error.code, said: error.message.to_string(), rest });
            }
        }
        match &mut answer {
            ResponsePacket::Single(response) => self.refuse_null(response),
            ResponsePacket::Batch(responses) => responses.iter_mut().for_each(|response| self.refuse_null(response)),
        }
        Ok(answer)
    }

    /// Turns the result `null` into an error unless it is a valid answer, so that the next endpoint is asked. Besu and ethrex give
    /// that result for a block that they lack.
    fn refuse_null(&self, response: &mut Response) {
        let is_null = response.payload.as_success().is_some_and(|result| result.get() == "null");
        let request = self.packet.requests().iter().find(|request| *request.id() == response.id);
        if let Some(request) = request.filter(|request| is_null && !may_find_nothing(request)) {
            let message = format!("the result of {} is null, so the endpoint may lack that block", request.method()).into();
            response.payload = ResponsePayload::Failure(ErrorPayload { code: UNAVAILABLE, message, data: None });
        }
    }

    /// Recognises a limit on the rate of requests. For logs the provider's words are enough, because any other error narrows the
    /// range and so causes more requests.
    fn is_rate_limit(&self, error: &ErrorPayload) -> bool {
        let message = error.message.to_lowercase();
        let says_so = ["rate limit", "too many requests"].iter().any(|words| message.contains(words));
        match error.code {
            429 => true,
            LIMIT_EXCEEDED => says_so || !self.calls(&WITH_OWN_LIMITS),
            _ => says_so && self.calls(&[LOGS_METHOD]),
        }
    }

    /// Checks whether the request asks for the logs of more than one block.
    fn asks_for_log_range(&self) -> bool {
        let request = self.packet.as_single().filter(|request| request.method() == LOGS_METHOD);
        let filter = request.and_then(|request| serde_json::from_str::<[Value; 1]>(request.params()?.get()).ok());
        filter.is_some_and(|[filter]| filter["fromBlock"] != filter["toBlock"])
    }

    fn calls(&self, methods: &[&str]) -> bool {
        self.packet.method_names().any(|method| methods.contains(&method))
    }
}

/// Counts a request to an endpoint. Each retry counts, because providers bill it.
pub(crate) fn count_request(method: &str) {
    metrics::counter!("ollin_l1_requests_total", "method" => method.to_owned()).increment(1);
}

/// Checks whether a request looks up a block, a transaction, a receipt or a blob that may not exist.
fn may_find_nothing(request: &SerializedRequest) -> bool {
    match request.method() {
        // A block with a tag such as `latest` or `finalized` always exists.
        "eth_getBlockByNumber" => request.params().is_some_and(|params| params.get().starts_with(r#"["0x"#)),
        "eth_getBlockByHash"
        | "eth_getTransactionByHash"
        | "eth_getTransactionByBlockHashAndIndex"
        | "eth_getTransactionReceipt" => true,
        "anvil_getBlobByHash" => true,
        _ => false,
    }
}

/// Checks whether a failure may be a random one, which the same request would not meet again.
fn is_transient(answer: &Result<ResponsePacket, HttpError>) -> bool {
    match answer {
        Ok(answer) => !is_final(answer) && answer.as_error().is_some_and(|error| error.code == INTERNAL_ERROR),
        Err(error) => matches!(error, HttpError::Transport { .. } | HttpError::Status { status: 500.., rest: None, .. }),
    }
}

/// Checks whether an endpoint that otherwise works may refuse a query for logs with this error because the range is too wide.
const fn may_refuse_range(error: &HttpError) -> bool {
    matches!(
        error,
        HttpError::Status { status: 403, rest: None, .. }
            | HttpError::NoJsonRpc { status: 400 | 413, .. }
            | HttpError::TooLarge { .. }
    )
}

/// Checks whether a response is final, so that no other endpoint needs to be tried. A result and a contract revert are both
/// final.
pub(crate) fn is_final(answer: &ResponsePacket) -> bool {
    answer.as_error().is_none_or(|error| error.code == REVERTED || error.as_revert_data().is_some())
}

/// Checks whether an HTTP status indicates a problem with the endpoint or with our account there, as opposed to a problem with
/// the request.
fn is_endpoint_failure(status: StatusCode) -> bool {
    let ours = [
        StatusCode::UNAUTHORIZED,
        StatusCode::PAYMENT_REQUIRED,
        StatusCode::FORBIDDEN,
        StatusCode::PROXY_AUTHENTICATION_REQUIRED,
        StatusCode::REQUEST_TIMEOUT,
        StatusCode::TOO_MANY_REQUESTS,
    ];
    status.is_server_error() || status.is_redirection() || ours.contains(&status)
}
