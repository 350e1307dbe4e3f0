//! Implements a replica's signer port, which serves Web3Signer's JSON-RPC over HTTP. A node authenticates by using its signer
//! token, or its secret, as the URL path.

mod body;
mod call;
#[cfg(test)]
mod fuzz;
mod http;
mod message;
mod publishing;
mod transaction;
mod typed_data;

use std::sync::Arc;

use bytes::Bytes;
use hyper::StatusCode;
use serde_json::{Value, json};

use crate::activity::PortActivity;
use crate::client_kind::ClientKind;
use crate::listener::{AcceptedConnection, AccessControl};
use crate::signing_service::SigningService;
pub(crate) use body::CallScope;
pub(crate) use call::{ASK_ELSEWHERE, LOCAL_REFUSAL, call_id, error_body, sender_and_nonce};
use call::{SignerCall, SignerCallError};
pub(crate) use http::{Caller, JSON, MAX_HEADER_BYTES, SignerBackend, TEXT, response, serve_http};

/// Serves a connection until the client closes it, or this replica can no longer sign.
pub(crate) async fn serve(arrival: AcceptedConnection, access: Arc<AccessControl>, service: Arc<SigningService>) {
    serve_http(arrival, &access, &*service).await;
}

impl SignerBackend for SigningService {
    const TOKEN_SCOPE: CallScope = CallScope::Messages;

    async fn answer(&self, caller: &Caller, body: Bytes) -> (StatusCode, Bytes) {
        let (id, call) = call::read(&body);
        if let (ClientKind::Companion, Ok(SignerCall::Accounts | SignerCall::Probe)) = (caller.kind, &call)
            && let Err(error) = self.require_some_key(&caller.keys)
        {
            // A companion probes with this call every second. A failed probe does not affect any duty, so it is not counted as a
            // refusal.
            return (StatusCode::OK, error_body(&id, ASK_ELSEWHERE, &error.to_string()));
        }
        let answer = match async { execute(self, caller, call?).await }.await {
            Ok(result) => json!({"jsonrpc": "2.0", "id": id, "result": result}).to_string().into(),
            Err(error) => {
                if error.is_about_transaction() {
                    publishing::record_refusal(self, caller, &error);
                }
                http::refuse(&self.activity, caller, &id, &error)
            }
        };
        (StatusCode::OK, answer)
    }

    fn activity(&self) -> &PortActivity {
        &self.activity
    }

    fn is_up(&self) -> bool {
        self.claims.availability().is_ok() && !self.signers_fail()
    }

    /// Returns true only while this replica is available. Closing the connection makes the official node reconnect, find the port
    /// closed, and move to another replica.
    fn keeps_connections(&self) -> bool {
        self.claims.availability().is_ok()
    }

    async fn wants_closed(&self, kind: ClientKind) {
        tokio::select! {
            // If the connection stayed open, the node would send its next call here, and it does not retry a failed call.
            () = self.cannot_sign.notified() => {}
            // A companion never closes its connections itself, so they would delay this replica's shutdown.
            () = self.stop.cancelled(), if kind == ClientKind::Companion => {}
        }
    }
}

async fn execute(service: &SigningService, caller: &Caller, call: SignerCall) -> Result<Value, SignerCallError> {
    let signature = match call {
        SignerCall::Probe => return Ok(json!([])),
        SignerCall::Accounts => {
            caller.keys.require_listed()?;
            let accounts = service.accounts().into_iter().chain(publishing::senders(service));
            return Ok(accounts.filter(|address| caller.keys.contains(address)).map(|address| format!("{address:#x}")).collect());
        }
        SignerCall::SignTransaction(transaction) => {
            return Ok(publishing::sign(service, caller, &transaction).await?.to_string().into());
        }
        SignerCall::Sign(attester, hash) => {
            caller.keys.require(attester)?;
            message::sign_hash(service, caller, attester, hash).await?
        }
        SignerCall::SignTypedData(attester, text) => {
            caller.keys.require(attester)?;
            message::sign_typed_data(service, caller, attester, &text).await?
        }
    };
    metrics::counter!("ollin_official_signatures_total").increment(1);
    Ok(signature.to_string().into())
}
