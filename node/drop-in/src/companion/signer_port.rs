//! The companion's signer port, to which the node connects.

use std::sync::Arc;

use bytes::Bytes;
use hyper::StatusCode;

use super::Shared;
use super::signer_connection::SignerConnection;
use crate::activity::Activity;
use crate::client_kind::ClientKind;
use crate::listener::Arrival;
use crate::signer::{self, ASK_ELSEWHERE, Backend, Caller};

/// Serves a connection until the node closes it.
pub(super) async fn serve(arrival: Arrival, shared: Arc<Shared>) {
    signer::serve_http(arrival, &shared.access, &*shared).await;
}

impl Backend for Shared {
    async fn answer(&self, caller: &Caller, body: Bytes) -> (StatusCode, Bytes) {
        let Some(login) = &caller.login else { return (StatusCode::NOT_FOUND, Bytes::new()) };
        self.last_use.touch();
        match self.forwarder.forward::<SignerConnection>(login, body.clone()).await {
            Ok(answer) => (answer.status, answer.body),
            Err(unanswered) => {
                self.activity.refused("unanswered", &format!("a call of {} at the signer port: {unanswered}", caller.name));
                (StatusCode::OK, signer::error_body(&signer::call_id(&body), ASK_ELSEWHERE, &unanswered.to_string()))
            }
        }
    }

    fn activity(&self) -> &Activity {
        &self.activity
    }

    fn is_up(&self) -> bool {
        self.forwarder.is_served()
    }

    fn keeps_connections(&self) -> bool {
        !self.stop.is_cancelled()
    }

    /// Never completes, so an idle connection is not closed. The node could send its next call just as the connection closes, and
    /// would not retry it.
    async fn wants_closed(&self, _: ClientKind) {
        std::future::pending().await
    }
}
