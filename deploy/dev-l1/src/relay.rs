//! Passes JSON-RPC requests on to a running client, and keeps the blobs of the transactions among them.
//!
//! No standard method of an execution client returns the blobs of a mined transaction, and a development client has no beacon node.

use std::sync::Arc;
use std::time::Duration;

use alloy::consensus::{EthereumTxEnvelope, TxEip4844WithSidecar};
use alloy::eips::eip2718::Decodable2718;
use alloy::eips::eip7594::BlobTransactionSidecarVariant;
use axum::Router;
use axum::body::Bytes;
use axum::extract::{DefaultBodyLimit, State};
use axum::http::StatusCode;
use axum::http::header::CONTENT_TYPE;
use axum::response::{IntoResponse, Response};
use serde_json::Value;
use url::Url;

use crate::blob_folder::BlobFolder;
use crate::error::DevL1Error;
use crate::listener::Listener;

/// The maximum size of a request. A transaction with six blobs takes 1.7 MB.
const MAX_REQUEST_BYTES: usize = 16 << 20;
const FORWARD_TIMEOUT: Duration = Duration::from_secs(120);

/// A transaction as it is sent to a pool, with either form of blob proofs.
type SentTransaction = EthereumTxEnvelope<TxEip4844WithSidecar<BlobTransactionSidecarVariant>>;

/// The L1 RPC of a development L1 on a running client.
#[derive(Clone, Debug)]
pub(crate) struct Relay {
    client: Url,
    http: reqwest::Client,
    blobs: Arc<BlobFolder>,
}

impl Relay {
    pub(crate) fn new(client: Url, blobs: Arc<BlobFolder>) -> Result<Self, DevL1Error> {
        let http = reqwest::Client::builder().no_proxy().timeout(FORWARD_TIMEOUT).build();
        let http =
            http.map_err(|error| DevL1Error::Spawn { program: "the L1 RPC".to_owned(), source: std::io::Error::other(error) })?;
        Ok(Self { client, http, blobs })
    }

    /// Serves requests until the task is aborted, also while the client is down. Returns only if the server fails.
    pub(crate) async fn serve(self, listener: Listener) -> DevL1Error {
        listener
            .serve(Router::new().fallback(handle_request).layer(DefaultBodyLimit::max(MAX_REQUEST_BYTES)).with_state(self))
            .await
    }

    async fn forward(&self, request: Bytes) -> reqwest::Result<Response> {
        let answer = self.http.post(self.client.clone()).header(CONTENT_TYPE, "application/json").body(request).send().await?;
        Ok((answer.status(), [(CONTENT_TYPE, "application/json")], answer.bytes().await?).into_response())
    }
}

async fn handle_request(State(relay): State<Relay>, request: Bytes) -> Response {
    // The blobs are kept first, because the client may mine the transaction although its answer is lost.
    for blob in sent_blobs(&request) {
        if let Err(error) = relay.blobs.keep(blob).await {
            return (StatusCode::INTERNAL_SERVER_ERROR, format!("cannot keep a blob: {error}")).into_response();
        }
    }
    relay.forward(request).await.unwrap_or_else(|_| (StatusCode::BAD_GATEWAY, "the client does not answer").into_response())
}

/// Returns the blobs of the transactions that a request or a batch sends. Whatever is malformed is left for the client to refuse.
fn sent_blobs(request: &[u8]) -> Vec<Vec<u8>> {
    let request: Value = serde_json::from_slice(request).unwrap_or_default();
    let calls = request.as_array().map_or(std::slice::from_ref(&request), Vec::as_slice);
    let sends = calls.iter().filter(|call| call["method"] == "eth_sendRawTransaction");
    sends.filter_map(|call| blobs_of(call["params"][0].as_str()?)).flatten().collect()
}

fn blobs_of(raw: &str) -> Option<Vec<Vec<u8>>> {
    let transaction = SentTransaction::decode_2718_exact(&alloy::hex::decode(raw).ok()?).ok()?;
    Some(transaction.as_eip4844()?.tx().sidecar.blobs().iter().map(|blob| blob.to_vec()).collect())
}

#[cfg(test)]
mod tests {
    use alloy::consensus::{BlobTransactionSidecar, SignableTransaction, TxEip1559, TxEip4844};
    use alloy::eips::eip2718::Encodable2718;
    use alloy::eips::eip4844::{Blob, Bytes48};
    use alloy::eips::eip7594::{BlobTransactionSidecarEip7594, CELLS_PER_EXT_BLOB};
    use alloy::hex::encode_prefixed;
    use alloy::primitives::Signature;
    use serde_json::json;

    use super::*;

    fn send(raw: &[u8]) -> Value {
        json!({"method": "eth_sendRawTransaction", "params": [encode_prefixed(raw)]})
    }

    fn send_blobs(sidecar: BlobTransactionSidecarVariant) -> Value {
        let transaction = TxEip4844WithSidecar { tx: TxEip4844::default(), sidecar };
        send(&transaction.into_signed(Signature::test_signature()).encoded_2718())
    }

    #[test]
    fn blobs_are_found_with_both_forms_of_proofs_and_in_batches() {
        let point = vec![Bytes48::ZERO];
        let old = send_blobs(BlobTransactionSidecar::new(vec![Blob::repeat_byte(1)], point.clone(), point.clone()).into());
        let cells = vec![Bytes48::ZERO; CELLS_PER_EXT_BLOB];
        let new = send_blobs(BlobTransactionSidecarEip7594::new(vec![Blob::repeat_byte(2)], point, cells).into());
        let plain = send(&TxEip1559::default().into_signed(Signature::test_signature()).encoded_2718());
        let first_bytes =
            |request: Value| sent_blobs(request.to_string().as_bytes()).iter().map(|blob| blob[0]).collect::<Vec<_>>();
        assert_eq!(first_bytes(old.clone()), [1]);
        assert_eq!(first_bytes(json!([plain, new, send(&[3, 0]), {"method": "eth_chainId"}, 7, old])), [2, 1]);
        assert!(sent_blobs(b"no JSON").is_empty());
    }
}
