//! Serves blobs as an HTTP file store, in the layout that the official blob client reads.
//!
//! A blob's path is `<base>/blobs/<0x versioned hash>.data`. The client sends HEAD and then GET, and retries a 404 after 1, 1 and 3
//! seconds. At startup the client requires `<base>/.healthcheck` to exist. `<base>` identifies the chain and the rollup. This server
//! has only one rollup, so it accepts any base.
//!
//! Source: npm @aztec/blob-client 4.1.2, `src/filestore/filestore_blob_client.ts`, `src/filestore/healthcheck.ts`.

use std::io;
use std::sync::Arc;

use alloy::primitives::{B256, Bytes};
use axum::Router;
use axum::extract::{Path, State};
use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use axum::routing::get;

use crate::blob_folder::BlobFolder;
use crate::error::DevL1Error;
use crate::listener::Listener;
use crate::rpc::ClientRpc;

/// The source of the blob files.
#[derive(Clone, Debug)]
pub(crate) struct BlobServer {
    pub(crate) folder: Arc<BlobFolder>,
    /// The anvil that is asked for a blob which the folder lacks. It is `None` on a running client, whose relay fills the folder.
    pub(crate) anvil: Option<ClientRpc>,
}

impl BlobServer {
    /// Serves blobs until the task is aborted. Returns only if the server fails.
    pub(crate) async fn serve(self, listener: Listener) -> DevL1Error {
        listener.serve(Router::new().route("/{*path}", get(handle_request)).with_state(self)).await
    }

    async fn file(&self, hash: B256) -> io::Result<Option<Vec<u8>>> {
        let kept = self.folder.read(hash).await?;
        let (None, Some(anvil)) = (&kept, &self.anvil) else { return Ok(kept) };
        let blob: Option<Bytes> = anvil.request("anvil_getBlobByHash", (hash,)).await.map_err(io::Error::other)?;
        let Some(blob) = blob else { return Ok(None) };
        self.folder.keep(blob.into()).await?;
        self.folder.read(hash).await
    }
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

async fn handle_request(State(server): State<BlobServer>, Path(path): Path<String>) -> Response {
    let hash = match BlobResource::parse(&path) {
        Some(BlobResource::Healthcheck) => return "ok".into_response(),
        Some(BlobResource::Blob(hash)) => hash,
        None => return StatusCode::NOT_FOUND.into_response(),
    };
    match server.file(hash).await {
        Ok(Some(content)) => content.into_response(),
        Ok(None) => StatusCode::NOT_FOUND.into_response(),
        Err(error) => {
            tracing::warn!(%hash, %error, "cannot serve a blob");
            StatusCode::BAD_GATEWAY.into_response()
        }
    }
}

#[cfg(test)]
mod tests {
    use alloy::primitives::b256;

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
}
