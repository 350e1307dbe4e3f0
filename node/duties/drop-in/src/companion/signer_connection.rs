//! A connection from the companion to a replica's signer port.

use std::collections::BTreeSet;

use bytes::Bytes;
use http_body_util::{BodyExt, Full, Limited};
use hyper::client::conn::http1::{SendRequest, handshake};
use hyper::header::{CONTENT_TYPE, HOST, USER_AGENT};
use hyper::{Request, StatusCode};
use hyper_util::rt::TokioIo;
use serde_json::Value;
use tokio::task::JoinSet;

use super::answer::AnswerKind;
use super::failure::ForwardFailure;
use super::pool::{ConnectionPool, ReplicaConnection};
use super::replica::{ReplicaClient, ReplicaEndpoint};
use crate::client_kind::{COMPANION_NAME, EXPOSED_SECRET_HEADER};
use crate::listener::ByteStream;
use crate::secrets::Login;
use crate::signer::{ASK_ELSEWHERE, LOCAL_REFUSAL};

/// The maximum size of a replica's response. It is large enough for a list of 20,000 accounts.
const MAX_RESPONSE_BYTES: usize = 1 << 20;

/// An HTTP/1.1 connection to a replica's signer port. Each request authenticates by using the official node's secret as its URL
/// path.
pub(super) struct SignerConnection {
    sender: SendRequest<Full<Bytes>>,
    host: String,
    login: Login,
    /// The task that reads and writes the socket. Dropping the set closes the connection.
    _driver: JoinSet<hyper::Result<()>>,
}

/// A replica's response to a signer call. Only a list of accounts is ever changed before the node gets it.
#[derive(Debug)]
pub(super) struct SignerResponse {
    pub(super) status: StatusCode,
    pub(super) body: Bytes,
    kind: AnswerKind,
}

impl ReplicaConnection for SignerConnection {
    type Answer = SignerResponse;

    const PORT: &'static str = "signer";

    fn pool(replica: &ReplicaClient) -> &ConnectionPool<Self> {
        &replica.signer
    }

    async fn open(endpoint: &ReplicaEndpoint, login: &Login) -> Result<Self, ForwardFailure> {
        let port = endpoint.signer_port.ok_or_else(|| ForwardFailure::misconfigured("OLLIN_REPLICA_SIGNER_PORT is not set"))?;
        let stream = endpoint.connect(port).await?;
        let stream: Box<dyn ByteStream> = match &endpoint.tls {
            Some(tls) => Box::new(tls.connect(endpoint.host.0.clone(), stream).await?),
            None => Box::new(stream),
        };
        let (sender, connection) = handshake(TokioIo::new(stream)).await.map_err(ForwardFailure::broken)?;
        let mut driver = JoinSet::new();
        driver.spawn(connection);
        Ok(Self { sender, host: endpoint.host.with_port(port), login: login.clone(), _driver: driver })
    }

    async fn exchange(&mut self, body: Bytes) -> Result<SignerResponse, ForwardFailure> {
        let request = Request::post(format!("/{}", self.login.secret())).header(HOST, &self.host);
        let mut request = request.header(USER_AGENT, COMPANION_NAME).header(CONTENT_TYPE, "application/json");
        if self.login.is_exposed() {
            request = request.header(EXPOSED_SECRET_HEADER, "true");
        }
        self.sender.ready().await.map_err(ForwardFailure::broken)?;
        let response = self.sender.send_request(request.body(Full::new(body)).map_err(ForwardFailure::broken)?).await;
        let (head, body) = response.map_err(ForwardFailure::broken)?.into_parts();
        let body = Limited::new(body, MAX_RESPONSE_BYTES).collect().await.map_err(ForwardFailure::broken)?.to_bytes();
        if head.status == StatusCode::NOT_FOUND {
            return Err(ForwardFailure::misconfigured(
                "404, because its OLLIN_PORTS_SECRET_FILE does not have this node's secret",
            ));
        }
        if head.status == StatusCode::REQUEST_TIMEOUT {
            return Err(ForwardFailure::broken("408, because the call has reached it too slowly"));
        }
        let response = serde_json::from_slice::<Value>(&body).unwrap_or_default();
        let error = &response["error"];
        if error["code"] == ASK_ELSEWHERE {
            return Err(ForwardFailure::ask_elsewhere(error["message"].as_str().unwrap_or("it cannot sign now")));
        }
        let kind = match () {
            () if response["result"].is_array() => AnswerKind::AccountList,
            () if error["data"] == LOCAL_REFUSAL => AnswerKind::LocalRefusal,
            () => AnswerKind::Final,
        };
        Ok(SignerResponse { status: head.status, body, kind })
    }

    fn kind_of(answer: &SignerResponse) -> AnswerKind {
        answer.kind
    }

    /// Adds the accounts that only other replicas list. A node refuses to start if the list lacks one of its attesters.
    fn combine(answer: SignerResponse, others: Vec<SignerResponse>) -> SignerResponse {
        let parse = |response: &SignerResponse| serde_json::from_slice::<Value>(&response.body).unwrap_or_default();
        if answer.kind != AnswerKind::AccountList {
            return answer;
        }
        let mut combined = parse(&answer);
        let others: Vec<Value> = others.iter().map(parse).collect();
        let lists = [&combined].into_iter().chain(&others).filter_map(|response| response["result"].as_array());
        let mut seen = BTreeSet::new();
        let accounts: Value = lists.flatten().filter_map(Value::as_str).filter(|account| seen.insert(*account)).collect();
        combined["result"] = accounts;
        SignerResponse { body: combined.to_string().into(), ..answer }
    }

    fn is_reusable(&mut self) -> bool {
        !self.sender.is_closed()
    }
}
