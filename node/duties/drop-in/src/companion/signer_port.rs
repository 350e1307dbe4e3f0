//! The companion's signer port, to which the node connects.

use std::sync::Arc;

use bytes::Bytes;
use futures::future::BoxFuture;
use hyper::StatusCode;
use serde_json::Value;
use tokio::time::sleep;

use super::CompanionState;
use super::signer_connection::SignerConnection;
use crate::activity::PortActivity;
use crate::client_kind::ClientKind;
use crate::listener::AcceptedConnection;
use crate::signer::{self, ASK_ELSEWHERE, CallScope, Caller, SignerBackend};

/// Serves a connection until the node closes it.
pub(super) async fn serve(arrival: AcceptedConnection, shared: Arc<CompanionState>) {
    signer::serve_http(arrival, &shared.access, &*shared).await;
}

impl SignerBackend for CompanionState {
    /// The token suffices here, because only the node's host reaches this port. The companion adds the secret.
    const TOKEN_SCOPE: CallScope = CallScope::MessagesAndTransactions;

    async fn answer(&self, caller: &Caller, body: Bytes) -> (StatusCode, Bytes) {
        let Some(login) = &caller.login else { return (StatusCode::NOT_FOUND, Bytes::new()) };
        self.last_use.touch();
        let body = with_empty_blobs(&body).unwrap_or(body);
        match self.forwarder.forward::<SignerConnection>(login, body.clone()).await {
            Ok(answer) => (answer.status, answer.body),
            Err(unanswered) => {
                self.activity
                    .record_refusal("unanswered", &format!("a call of {} at the signer port: {unanswered}", caller.name));
                (StatusCode::OK, signer::error_body(&signer::call_id(&body), ASK_ELSEWHERE, &unanswered.to_string()))
            }
        }
    }

    fn delay(&self, body: &[u8], response: &[u8]) -> BoxFuture<'_, ()> {
        let delay = self.signed_nonces.record(body, response);
        Box::pin(async move {
            if !delay.is_zero() {
                self.stop.run_until_cancelled(sleep(delay)).await;
            }
        })
    }

    fn activity(&self) -> &PortActivity {
        &self.activity
    }

    fn is_up(&self) -> bool {
        self.forwarder.has_healthy_replica()
    }

    fn keeps_connections(&self) -> bool {
        !self.stop.is_cancelled()
    }

    /// Never completes, so that the companion never closes an idle connection from the official node. The node could send its
    /// next call just as the connection closes, and would not retry that call.
    async fn wants_closed(&self, _: ClientKind) {
        std::future::pending().await
    }
}

/// Returns a transaction's call with each blob emptied, or `None` for any other call. The signature covers only the blobs' hashes,
/// and replicas of every release only count the blobs.
pub(super) fn with_empty_blobs(body: &[u8]) -> Option<Bytes> {
    let mut call = serde_json::from_slice::<Value>(body).ok().filter(|call| call["method"] == "eth_signTransaction")?;
    call.pointer_mut("/params/0/blobs")?
        .as_array_mut()?
        .iter_mut()
        .filter(|blob| blob.is_string())
        .for_each(|blob| *blob = "0x".into());
    Some(call.to_string().into())
}
