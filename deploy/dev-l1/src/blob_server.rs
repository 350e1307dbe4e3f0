//! Serves anvil's blobs as an HTTP file store, in the format that the official blob client reads.
//!
//! A blob's path is `<base>/blobs/<0x versioned hash>.data`. Its content is the JSON text `{"blob": "0x..", "kzg_commitment":
//! "0x.."}`, compressed with raw Snappy. The client sends HEAD and then GET, and retries a 404 after 1, 1 and 3 seconds. At
//! startup the client requires `<base>/.healthcheck` to exist. `<base>` identifies the chain and the rollup. This server has only
//! one rollup, so it accepts any base.
//!
//! Source: npm @aztec/blob-client 4.1.2, `src/filestore/filestore_blob_client.ts`, `src/filestore/healthcheck.ts`,
//! `src/encoding/index.ts`; npm @aztec/blob-lib 4.1.2, `src/blob.ts` (`toJSON`).

use std::collections::VecDeque;
use std::net::SocketAddr;
use std::sync::Arc;

use alloy::primitives::{B256, Bytes, hex};
use axum::Router;
use axum::extract::{Path, State};
use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use axum::routing::get;
use tokio::net::TcpListener;
use tokio::sync::Mutex;
use url::Url;

use crate::error::DevL1Error;
use crate::rpc::ClientRpc;

/// The size setting of the KZG library's precomputation table. It is 0, because the table costs memory and only speeds up proofs
/// for data availability sampling (cell proofs), which the blob server never computes.
const KZG_PRECOMPUTE: u64 = 0;

/// The maximum number of blob files in the cache. Caching pays off because every node requests each file, and official nodes
/// request it twice.
const MAX_CACHED_FILES: usize = 128;

/// A cache of the latest blob files by versioned hash, newest first. The lock is held for a single lookup or update.
type BlobFileCache = Arc<Mutex<VecDeque<(B256, Vec<u8>)>>>;

/// The HTTP blob server, with its port bound but not yet serving.
#[derive(Debug)]
pub(crate) struct BlobServer {
    listener: TcpListener,
    url: Url,
}

impl BlobServer {
    /// Binds the server to `address`. Port 0 selects any free port.
    pub(crate) async fn bind(address: SocketAddr) -> Result<Self, DevL1Error> {
        let bind_error = |source| DevL1Error::bind(address, "the blob server", source);
        let listener = TcpListener::bind(address).await.map_err(bind_error)?;
        let port = listener.local_addr().map_err(bind_error)?.port();
        // Parsing cannot fail, because only the port number varies.
        let url = Url::parse(&format!("http://127.0.0.1:{port}")).map_err(|_| DevL1Error::Constant { what: "blob address" })?;
        Ok(Self { listener, url })
    }

    pub(crate) fn url(&self) -> &Url {
        &self.url
    }

    /// Serves blobs until the task is aborted. Returns only if the server fails.
    pub(crate) async fn serve(self, rpc: ClientRpc) -> DevL1Error {
        let router = Router::new().route("/{*path}", get(handle_request)).with_state((rpc, BlobFileCache::default()));
        let ended = axum::serve(self.listener, router).await;
        let source = ended.err().unwrap_or_else(|| std::io::Error::other("it ended"));
        DevL1Error::Spawn { program: "the blob server".to_owned(), source }
    }
}

/// Loads the KZG trusted setup ahead of time. Loading takes seconds, which is longer than a client waits for its first blob.
pub(crate) async fn warm_up() -> Result<(), DevL1Error> {
    let loaded = tokio::task::spawn_blocking(|| c_kzg::ethereum_kzg_settings(KZG_PRECOMPUTE)).await;
    loaded.map(|_| ()).map_err(|panic| DevL1Error::Spawn { program: "the blob server".to_owned(), source: panic.into() })
}

/// The resource that a request path refers to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum BlobResource {
    Healthcheck,
    Blob(B256),
}

impl BlobResource {
    fn parse(path: &str) -> Option<Self> {
        let mut parts = path.trim_matches('/').rsplit('/');
        let file = parts.next()?;
        if file == ".healthcheck" {
            return Some(Self::Healthcheck);
        }
        let hash = file.strip_suffix(".data")?.strip_prefix("0x")?;
        if parts.next() != Some("blobs") || hash.len() != 64 {
            return None;
        }
        hash.parse().ok().map(Self::Blob)
    }
}

async fn handle_request(State((rpc, files)): State<(ClientRpc, BlobFileCache)>, Path(path): Path<String>) -> Response {
    let hash = match BlobResource::parse(&path) {
        Some(BlobResource::Healthcheck) => return "ok".into_response(),
        Some(BlobResource::Blob(hash)) => hash,
        None => return StatusCode::NOT_FOUND.into_response(),
    };
    if let Some((_, content)) = files.lock().await.iter().find(|(known, _)| *known == hash) {
        return content.clone().into_response();
    }
    match rpc.request::<_, Option<Bytes>>("anvil_getBlobByHash", (hash,)).await {
        Ok(Some(blob)) => file_response(&files, hash, blob).await,
        Ok(None) => StatusCode::NOT_FOUND.into_response(),
        Err(error) => {
            tracing::warn!(%hash, %error, "cannot serve a blob");
            StatusCode::BAD_GATEWAY.into_response()
        }
    }
}

async fn file_response(files: &BlobFileCache, hash: B256, blob: Bytes) -> Response {
    // Computing the commitment takes tens of milliseconds, so it runs on a blocking thread.
    match tokio::task::spawn_blocking(move || file_content(&blob)).await {
        Ok(Some(content)) => {
            let mut files = files.lock().await;
            files.truncate(MAX_CACHED_FILES - 1);
            files.push_front((hash, content.clone()));
            content.into_response()
        }
        Ok(None) | Err(_) => StatusCode::INTERNAL_SERVER_ERROR.into_response(),
    }
}

/// Encodes a blob and its KZG commitment as the Snappy-compressed JSON that the official blob client reads. Returns `None` if the
/// blob has the wrong length or a field element that is too large.
fn file_content(blob: &[u8]) -> Option<Vec<u8>> {
    let checked = c_kzg::Blob::from_bytes(blob).ok()?;
    let commitment = c_kzg::ethereum_kzg_settings(KZG_PRECOMPUTE).blob_to_kzg_commitment(&checked).ok()?;
    let json = format!(
        r#"{{"blob":"{}","kzg_commitment":"{}"}}"#,
        hex::encode_prefixed(blob),
        hex::encode_prefixed(commitment.to_bytes().as_slice())
    );
    snap::raw::Encoder::new().compress_vec(json.as_bytes()).ok()
}

#[cfg(test)]
mod tests {
    use alloy::primitives::b256;
    use serde_json::Value;

    use super::*;

    #[test]
    fn the_blob_server_accepts_only_well_formed_blob_and_healthcheck_paths() {
        let hash = b256!("010657f37554c781402a22917dee2f75def7ab966d7b770905398eba3c444014");
        let blob = format!("aztec-31337-1-0xab/blobs/{hash}.data");
        assert_eq!(BlobResource::parse(&blob), Some(BlobResource::Blob(hash)));
        assert_eq!(BlobResource::parse(&format!("blobs/{hash}.data")), Some(BlobResource::Blob(hash)));
        assert_eq!(BlobResource::parse("aztec-31337-1-0xab/.healthcheck"), Some(BlobResource::Healthcheck));
        for wrong in ["", "/", "blobs/0x01.data", "x/0x/blobs", &format!("{hash}.data"), &format!("blobs/{hash}")] {
            assert_eq!(BlobResource::parse(wrong), None, "{wrong}");
        }
        assert_eq!(BlobResource::parse(&format!("blobs/0x0x{}.data", &hash.to_string()[4..])), None);
    }

    #[test]
    fn a_blob_file_holds_the_blob_and_its_commitment_and_invalid_blobs_yield_no_file() {
        let content = file_content(&vec![0; c_kzg::BYTES_PER_BLOB]).unwrap();
        let json = snap::raw::Decoder::new().decompress_vec(&content).unwrap();
        let json: Value = serde_json::from_slice(&json).unwrap();
        // The commitment to the zero polynomial is the point at infinity.
        assert_eq!(json["kzg_commitment"], format!("0xc0{}", "00".repeat(47)));
        assert_eq!(json["blob"].as_str().unwrap().len(), 2 + 2 * c_kzg::BYTES_PER_BLOB);

        assert_eq!(file_content(&[0; 5]), None);
        assert_eq!(file_content(&vec![0xff; c_kzg::BYTES_PER_BLOB]), None);
    }
}
