//! Parses an operator's command from an HTTP request, passes it to the `ollin` binary, and responds with its outcome.

use axum::body::Body;
use axum::extract::Request;
use axum::http::StatusCode;
use axum::response::Response;
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;
use tokio::sync::{mpsc, oneshot};
use tokio::time::{Duration, timeout};

use super::request::{BodyError, NOT_JSON, is_blank, is_json, read_body};
use super::response;
use crate::limit::Limits;
use ollin_schema::{AdminCommand, CommandRefused, CommandReply, RefusalCode};

/// The timeout for an admin command. It is long enough for commands that wait for a suitable moment in a slot.
pub(super) const COMMAND_TIMEOUT: Duration = Duration::from_secs(180);

/// Parses the command in a request's body.
///
/// `empty` is the default, if any, for a request without a body. `what` describes the expected command in the error for a
/// malformed body.
pub(super) async fn read<T: DeserializeOwned>(
    request: Request<Body>,
    limits: &Limits,
    empty: Option<Value>,
    what: &str,
) -> Result<T, Box<Response>> {
    let body = if empty.is_some() && !is_json(request.headers()) {
        // A request for the default needs no content type, but the default must never replace options that were sent.
        if is_blank(request.into_body(), limits).await { Ok(None) } else { Err(BodyError::ContentType) }
    } else {
        read_body(request, limits).await
    };
    let order = match body {
        Ok(body) => match body.or(empty) {
            Some(body) => serde_json::from_value(body).map_err(|error| error.to_string()),
            None => Err("the body is empty, and a JSON object is expected".to_owned()),
        },
        Err(BodyError::ContentType) => Err(NOT_JSON.to_owned()),
        Err(BodyError::Malformed(message) | BodyError::Unread(message)) => Err(message),
    };
    order.map_err(|message| Box::new(refuse(StatusCode::BAD_REQUEST, RefusalCode::Malformed, &format!("not {what}: {message}"))))
}

/// Sends a command to the `ollin` binary and waits for its outcome. If the outcome stays unknown, the error includes `look`,
/// which is advice on what to check before retrying.
pub(super) async fn execute<T: Serialize>(
    commands: &mpsc::Sender<AdminCommand>,
    command: impl FnOnce(CommandReply<T>) -> AdminCommand,
    look: &str,
) -> Response {
    match outcome(commands, command, look).await {
        Ok(done) => response::json(StatusCode::OK, &done),
        Err((status, refused)) => response::json(status, &refused),
    }
}

/// Executes a command like `execute`, but returns its result, or its refusal with the matching HTTP status.
pub(crate) async fn outcome<T>(
    commands: &mpsc::Sender<AdminCommand>,
    command: impl FnOnce(CommandReply<T>) -> AdminCommand,
    look: &str,
) -> Result<T, (StatusCode, CommandRefused)> {
    let (reply, outcome) = oneshot::channel();
    if let Err(error) = commands.try_send(command(reply)) {
        let (code, message) = match error {
            mpsc::error::TrySendError::Full(_) => (RefusalCode::Busy, "another admin command is in progress: try again"),
            mpsc::error::TrySendError::Closed(_) => (RefusalCode::Stopping, "this replica is stopping: ask another one"),
        };
        return Err((StatusCode::SERVICE_UNAVAILABLE, CommandRefused::new(code, message)));
    }
    match timeout(COMMAND_TIMEOUT, outcome).await {
        Ok(Ok(outcome)) => outcome.map_err(|refused| (StatusCode::CONFLICT, refused)),
        Ok(Err(_)) | Err(_) => Err((
            StatusCode::GATEWAY_TIMEOUT,
            CommandRefused::new(RefusalCode::Unknown, format!("the outcome is not known: {look}")),
        )),
    }
}

fn refuse(status: StatusCode, code: RefusalCode, message: &str) -> Response {
    response::json(status, &CommandRefused::new(code, message))
}
