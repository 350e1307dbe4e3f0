//! Implements a replica's signer port, which serves Web3Signer's JSON-RPC over HTTP. A node authenticates by using its secret as
//! the URL path.

mod call;
#[cfg(test)]
mod fuzz;
mod http;
mod typed_data;

use std::sync::Arc;

use bytes::Bytes;
use hyper::StatusCode;
use serde_json::{Value, json};

use crate::activity::Activity;
use crate::client_kind::ClientKind;
use crate::desk::{Desk, Message, NotSigned};
use crate::listener::{Access, Arrival};
pub(crate) use call::{ASK_ELSEWHERE, call_id, error_body};
use call::{Call, CallError};
pub(crate) use http::{Backend, Caller, HEAD_BYTES, JSON, TEXT, response, serve_http};
use typed_data::Domains;

/// Serves a connection until the client closes it, or this replica can no longer sign.
pub(crate) async fn serve(arrival: Arrival, access: Arc<Access>, desk: Arc<Desk>) {
    serve_http(arrival, &access, &*desk).await;
}

impl Backend for Desk {
    async fn answer(&self, caller: &Caller, body: Bytes) -> (StatusCode, Bytes) {
        let (id, call) = call::read(&body);
        if let (ClientKind::Companion, Ok(Call::Accounts)) = (caller.kind, &call)
            && let Err(error) = self.require_some_key()
        {
            // A companion probes with this call every second. A failed probe does not affect any duty, so it is not counted as a
            // refusal.
            return (StatusCode::OK, error_body(&id, ASK_ELSEWHERE, &error.to_string()));
        }
        let answer = match async { execute(self, call?).await }.await {
            Ok(result) => json!({"jsonrpc": "2.0", "id": id, "result": result}).to_string().into(),
            Err(error) => http::refuse(&self.activity, caller, &id, &error),
        };
        (StatusCode::OK, answer)
    }

    fn activity(&self) -> &Activity {
        &self.activity
    }

    fn is_up(&self) -> bool {
        self.availability().is_ok() && !self.signers_fail()
    }

    /// Keeps connections open only while this replica is available. Otherwise the node must reconnect, finds the port closed, and
    /// moves to another replica.
    fn keeps_connections(&self) -> bool {
        self.availability().is_ok()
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

async fn execute(desk: &Desk, call: Call) -> Result<Value, CallError> {
    let signature = match call {
        Call::Accounts => return Ok(desk.accounts().iter().map(|address| format!("{address:#x}")).collect()),
        Call::Sign(attester, hash) => desk.sign(attester, Message::Prefixed(hash), None).await?,
        Call::SignTypedData(attester, text) => desk.sign(attester, domains(desk)?.read(&text)?, Some(&text)).await?,
    };
    metrics::counter!("ollin_official_signatures_total").increment(1);
    Ok(signature.to_string().into())
}

fn domains(desk: &Desk) -> Result<Domains, NotSigned> {
    let (family, chain, parts) = (desk.log.require_family()?, desk.chain()?, &desk.parts);
    Ok(Domains { family, chain, slashing_proposer: parts.slashing_proposer, governance_proposer: parts.governance_proposer })
}
