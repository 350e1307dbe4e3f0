//! Implements the JSON-RPC 2.0 envelope as the official server does, including batches and the exact error objects.
//!
//! Source: npm @aztec/foundation 4.1.2, `src/json-rpc/server/safe_json_rpc_server.ts`. Every case below was observed on that
//! server.

use serde::Serialize;
use serde_json::value::RawValue;
use serde_json::{Map, Value};

use crate::budget::MemoryReservation;
use crate::call::{MAX_RESULT_BYTES, MethodError, MethodResult, Params};

/// A set of JSON-RPC methods that can be looked up by name and called.
pub(crate) trait Api {
    /// The identifier of a method that `find` has resolved.
    type Method: Copy;

    /// Looks up a method by namespace and name. If it returns `None`, the client gets `Method not found`.
    fn find(&self, namespace: &str, name: &str) -> Option<Self::Method>;

    async fn call(&self, method: Self::Method, params: Params) -> MethodResult;
}

#[derive(Debug, Serialize)]
pub(crate) struct JsonRpcResponse {
    jsonrpc: Value,
    #[serde(skip_serializing_if = "Option::is_none")]
    id: Option<Value>,
    #[serde(skip_serializing_if = "Option::is_none")]
    result: Option<Box<RawValue>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    error: Option<JsonRpcErrorObject>,
}

/// The `error` member of a JSON-RPC response.
#[derive(Debug, Serialize)]
struct JsonRpcErrorObject {
    code: i32,
    message: String,
}

/// The response to one HTTP request body. The variant determines the HTTP status code.
#[derive(Debug)]
pub(crate) enum JsonRpcReply {
    /// The reply is a single response object. The HTTP status is 200, or 400 if the response is an error.
    Single(JsonRpcResponse),
    /// The reply holds the responses to a batch. The HTTP status is always 200.
    Batch(Vec<JsonRpcResponse>),
}

impl JsonRpcReply {
    pub(crate) fn is_error(&self) -> bool {
        match self {
            Self::Single(answer) => answer.error.is_some(),
            Self::Batch(_) => false,
        }
    }

    /// Serialises the reply as the HTTP response body.
    pub(crate) fn encode(&self) -> Result<Vec<u8>, serde_json::Error> {
        match self {
            Self::Single(answer) => serde_json::to_vec(answer),
            Self::Batch(answers) => serde_json::to_vec(answers),
        }
    }
}

impl JsonRpcResponse {
    fn version() -> Value {
        Value::from("2.0")
    }

    /// Creates an error response with a null `id`, for an error that cannot be attributed to a particular call.
    pub(crate) fn unattributed(code: i32, message: impl Into<String>) -> Self {
        Self::failed(Self::version(), Some(Value::Null), code, message)
    }

    /// Creates the official server's response to a request without a method, and adds `cause` to its message.
    pub(crate) fn invalid_request(cause: &str) -> Self {
        Self::failed(Self::version(), None, -32600, format!("Invalid request: {cause}"))
    }

    fn failed(jsonrpc: Value, id: Option<Value>, code: i32, message: impl Into<String>) -> Self {
        Self { jsonrpc, id, result: None, error: Some(JsonRpcErrorObject { code, message: message.into() }) }
    }
}

/// Executes the call or the batch in a decoded request body. `body` is `None` if it was empty, which the official server
/// treats as `{}`.
pub(crate) async fn answer<A: Api>(
    api: &A,
    body: Option<Value>,
    batch_size: usize,
    share: &mut MemoryReservation,
) -> JsonRpcReply {
    match body {
        None => JsonRpcReply::Single(answer_one(api, Value::Object(Map::new()), share).await),
        Some(Value::Array(requests)) if requests.len() > batch_size => JsonRpcReply::Single(JsonRpcResponse::unattributed(
            -32600,
            format!("Batch request exceeds maximum allowed size of {batch_size}"),
        )),
        Some(Value::Array(requests)) if requests.is_empty() => {
            JsonRpcReply::Single(JsonRpcResponse::unattributed(-32600, "Invalid Request"))
        }
        Some(Value::Array(requests)) => JsonRpcReply::Batch(answer_all(api, requests, share).await),
        Some(request) => JsonRpcReply::Single(answer_one(api, request, share).await),
    }
}

async fn answer_all<A: Api>(api: &A, requests: Vec<Value>, share: &mut MemoryReservation) -> Vec<JsonRpcResponse> {
    let (mut answers, mut bytes) = (Vec::new(), 0);
    for request in requests {
        let answer = if bytes > MAX_RESULT_BYTES {
            JsonRpcResponse::failed(
                JsonRpcResponse::version(),
                request.get("id").cloned(),
                MethodError::TooLarge.code(),
                MethodError::TooLarge.to_string(),
            )
        } else {
            answer_one(api, request, share).await
        };
        bytes += answer.result.as_ref().map_or(0, |result| result.get().len());
        answers.push(answer);
    }
    answers
}

async fn answer_one<A: Api>(api: &A, request: Value, share: &mut MemoryReservation) -> JsonRpcResponse {
    let mut members = match request {
        Value::Object(members) => members,
        // The official server treats a nested array as an object without a method.
        Value::Array(_) => Map::new(),
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => {
            return JsonRpcResponse::unattributed(-32600, "Invalid Request");
        }
    };
    let (id, params) = (members.remove("id"), members.remove("params"));
    let Some(method) = members.get("method").and_then(Value::as_str).filter(|name| !name.is_empty()) else {
        return JsonRpcResponse::failed(JsonRpcResponse::version(), id, -32600, "Invalid request");
    };
    let jsonrpc = members.get("jsonrpc").cloned().unwrap_or_else(JsonRpcResponse::version);
    // The official server uses only the first two parts of the name, so `node_getVersion_x` calls `node_getVersion`.
    let mut parts = method.split('_');
    let (namespace, name) = (parts.next().unwrap_or_default(), parts.next().unwrap_or_default());
    let Some(found) = api.find(namespace, name) else {
        return JsonRpcResponse::failed(jsonrpc, id, -32601, format!("Method not found: {method}"));
    };
    let params = match params {
        None => Params::default(),
        Some(Value::Array(params)) => Params(params),
        Some(other) => {
            return JsonRpcResponse::failed(
                jsonrpc,
                id,
                -32702,
                format!("Params to {name} is not an array: {}", in_javascript(&other)),
            );
        }
    };
    let outcome = match api.call(found, params).await {
        Ok(Some(result)) if !share.try_reserve(result.get().len()) => Err(MethodError::Unavailable),
        outcome => outcome,
    };
    match outcome {
        Ok(result) => JsonRpcResponse { jsonrpc, id, result, error: None },
        Err(error) => JsonRpcResponse::failed(jsonrpc, id, error.code(), error.to_string()),
    }
}

/// Formats a JSON value as JavaScript converts it to a string, so that error messages match those of the official server.
fn in_javascript(value: &Value) -> String {
    match value {
        Value::String(text) => text.clone(),
        Value::Object(_) => "[object Object]".into(),
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::Array(_) => value.to_string(),
    }
}
