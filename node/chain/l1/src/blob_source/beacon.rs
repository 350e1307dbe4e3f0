//! Downloads blobs from a beacon node, which keeps them only for a limited time.

use std::collections::BTreeMap;
use std::time::Duration;

use alloy::primitives::B256;
use ollin_protocol::blob::Blob;
use parking_lot::Mutex;
use reqwest::header::{ACCEPT, HeaderValue};
use serde::Deserialize;
use url::Url;

use super::file_store::BlobJson;
use super::{SourceError, parse_blob};
use crate::block::L1Block;
use crate::config::BeaconEndpoint;
use crate::http::{HttpError, fetch, with_timeout};

/// The maximum size in bytes of a response with blobs, enough for 128 blobs in hex.
const BLOBS_LIMIT: usize = 40 << 20;
/// The maximum size in bytes of a response to the genesis request.
const GENESIS_LIMIT: usize = 16 << 10;

/// A beacon node listed in `L1_CONSENSUS_HOST_URLS`.
pub(super) struct BeaconNode<'a> {
    pub(super) http: &'a reqwest::Client,
    pub(super) endpoint: &'a BeaconEndpoint,
    pub(super) timeout: Duration,
}

#[derive(Deserialize)]
struct BlobsResponse {
    data: Vec<String>,
}

#[derive(Deserialize)]
struct SidecarsResponse {
    data: Vec<BlobJson>,
}

#[derive(Deserialize)]
struct BeaconGenesisResponse {
    data: GenesisTime,
}

#[derive(Deserialize)]
struct GenesisTime {
    genesis_time: String,
}

impl BeaconNode<'_> {
    /// Fetches the blobs of a beacon block. It tries the `blobs` route, which filters by hash, and falls back to the older
    /// `blob_sidecars` route, which returns all blobs of the block.
    ///
    /// Source: the beacon API, <https://ethereum.github.io/beacon-APIs>. The package npm @aztec/blob-client 4.1.2 uses only the
    /// older route.
    pub(super) async fn blobs(&self, block: u64, hashes: &[B256]) -> Result<Vec<Blob>, SourceError> {
        let query: Vec<String> = hashes.iter().map(|hash| format!("versioned_hashes={hash}")).collect();
        let newer = self.get(&format!("eth/v1/beacon/blobs/{block}?{}", query.join("&")), BLOBS_LIMIT).await;
        if let Ok(Some(body)) = &newer {
            return parse_blobs(body);
        }
        match (self.get(&format!("eth/v1/beacon/blob_sidecars/{block}"), BLOBS_LIMIT).await, newer) {
            (Ok(Some(body)), _) => parse_sidecars(&body),
            // Lighthouse responds with 400 or 500 when it has too few data columns to rebuild the blobs. Prysm responds with 404.
            (_, Err(error @ HttpError::Status { status: 400 | 500, .. })) => {
                Err(SourceError::NotKept { said: error.to_string() })
            }
            (_, Err(error)) | (Err(error), Ok(_)) => Err(error.into()),
            (Ok(None), Ok(_)) => Err(SourceError::NotKept { said: "the block is not found".to_owned() }),
        }
    }

    /// Returns the beacon slot of an L1 block. The node's genesis time is requested once, and then kept in `genesis_times`.
    pub(super) async fn slot_of(
        &self,
        block: &L1Block,
        slot_duration: u64,
        genesis_times: &Mutex<BTreeMap<Url, u64>>,
    ) -> Result<u64, SourceError> {
        let known = genesis_times.lock().get(&self.endpoint.url).copied();
        let genesis_time = match known {
            Some(known) => known,
            None => {
                let body = self.get("eth/v1/beacon/genesis", GENESIS_LIMIT).await?;
                let time = parse_genesis(&body.ok_or(SourceError::NotFound { what: "the beacon genesis" })?)?;
                genesis_times.lock().insert(self.endpoint.url.clone(), time);
                time
            }
        };
        let since = block.timestamp.checked_sub(genesis_time).ok_or(SourceError::BeaconTime)?;
        since.checked_div(slot_duration).ok_or(SourceError::BeaconTime)
    }

    async fn get(&self, path: &str, limit: usize) -> Result<Option<Vec<u8>>, HttpError> {
        let mut headers = self.endpoint.headers.clone();
        headers.insert(ACCEPT, HeaderValue::from_static("application/json"));
        with_timeout(&self.endpoint.url, self.timeout, fetch(self.http, &self.endpoint.url, path, &headers, limit)).await
    }
}

/// Parses a response of the beacon API's `blobs` route.
pub(crate) fn parse_blobs(body: &[u8]) -> Result<Vec<Blob>, SourceError> {
    let blobs: BlobsResponse = serde_json::from_slice(body)?;
    blobs.data.iter().map(|text| parse_blob(text)).collect()
}

/// Parses a response of the beacon API's `blob_sidecars` route.
pub(crate) fn parse_sidecars(body: &[u8]) -> Result<Vec<Blob>, SourceError> {
    let sidecars: SidecarsResponse = serde_json::from_slice(body)?;
    sidecars.data.iter().map(|sidecar| parse_blob(&sidecar.blob)).collect()
}

/// Parses the beacon chain's genesis time, in Unix seconds, from a response.
pub(crate) fn parse_genesis(body: &[u8]) -> Result<u64, SourceError> {
    let genesis: BeaconGenesisResponse = serde_json::from_slice(body)?;
    genesis.data.genesis_time.parse().map_err(|_| SourceError::BeaconTime)
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use ollin_protocol::blob::BLOB_BYTES;
    use ollin_protocol::units::L1BlockNumber;
    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    use tokio::net::TcpListener;

    use super::*;

    /// Starts a mock beacon node that requires the tests' API key. `respond` maps a request's path to the response body. The HTTP
    /// status is 404 if it returns `None`, and 400 if the body is an error message.
    async fn serve(respond: fn(&str) -> Option<String>) -> Url {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = Url::parse(&format!("http://{}", listener.local_addr().unwrap())).unwrap();
        tokio::spawn(async move {
            while let Ok((mut stream, _)) = listener.accept().await {
                let mut buffer = [0; 4096];
                let read = stream.read(&mut buffer).await.unwrap_or(0);
                let request = String::from_utf8_lossy(&buffer[..read]).into_owned();
                let path = request.split(' ').nth(1).unwrap_or_default();
                let (status, body) =
                    respond(path).map_or((404, String::new()), |body| (if body.contains("message") { 400 } else { 200 }, body));
                let status = if request.contains("x-key: secret") { status } else { 401 };
                let head = format!("HTTP/1.1 {status} X\r\ncontent-length: {}\r\nconnection: close\r\n\r\n", body.len());
                let _ = stream.write_all(format!("{head}{body}").as_bytes()).await;
            }
        });
        url
    }

    async fn blobs_of(url: &Url) -> Result<Vec<Blob>, SourceError> {
        let http = client();
        let node = BeaconNode { http: &http, endpoint: &at(url), timeout: Duration::from_secs(5) };
        node.blobs(7, &[B256::repeat_byte(1), B256::repeat_byte(2)]).await
    }

    fn at(url: &Url) -> BeaconEndpoint {
        BeaconEndpoint {
            url: url.clone(),
            headers: [("x-key".parse().unwrap(), HeaderValue::from_static("secret"))].into_iter().collect(),
        }
    }

    fn client() -> reqwest::Client {
        crate::http::http_client().unwrap()
    }

    fn blob() -> String {
        format!("0x{}", "00".repeat(BLOB_BYTES))
    }

    #[tokio::test]
    async fn blobs_are_requested_from_the_beacon_node_by_versioned_hash() {
        let url = serve(|path| {
            let hashes = format!("versioned_hashes=0x{}&versioned_hashes=0x{}", "01".repeat(32), "02".repeat(32));
            (path == format!("/eth/v1/beacon/blobs/7?{hashes}")).then(|| format!(r#"{{"data":["{}"]}}"#, blob()))
        });
        assert_eq!(blobs_of(&url.await).await.unwrap().len(), 1);
    }

    #[tokio::test]
    async fn blob_fetching_falls_back_to_sidecars_on_an_older_beacon_node() {
        let url = serve(|path| {
            (path == "/eth/v1/beacon/blob_sidecars/7")
                .then(|| format!(r#"{{"data":[{{"index":"0","blob":"{}","kzg_commitment":"0xc0"}}]}}"#, blob()))
        });
        assert_eq!(blobs_of(&url.await).await.unwrap().len(), 1);
    }

    #[tokio::test]
    async fn beacon_requests_keep_the_api_key_in_the_url_query() {
        let url = serve(|path| {
            (path.starts_with("/a/eth/v1/beacon/blobs/7?v") && path.ends_with("&key=K"))
                .then(|| format!(r#"{{"data":["{}"]}}"#, blob()))
        });
        assert_eq!(blobs_of(&url.await.join("a/?key=K").unwrap()).await.unwrap().len(), 1);
    }

    #[tokio::test]
    async fn a_beacon_error_about_missing_data_columns_suggests_the_semi_supernode_flag() {
        let url = serve(|_| Some(r#"{"code":400,"message":"Insufficient data columns for secret"}"#.into()));
        let said = blobs_of(&url.await).await.unwrap_err().to_string();
        assert!(said.starts_with("HTTP 400: Insufficient data columns for ...;") && said.contains("--semi-supernode"), "{said}");
    }

    #[tokio::test]
    async fn missing_blocks_and_malformed_beacon_responses_give_distinct_errors() {
        assert_matches!(blobs_of(&serve(|_| None).await).await, Err(SourceError::NotKept { .. }));
        assert_matches!(blobs_of(&serve(|_| Some("<html>".into())).await).await, Err(SourceError::Json(_)));
        let short = serve(|_| Some(r#"{"data":["0x00"]}"#.into()));
        assert_matches!(blobs_of(&short.await).await, Err(SourceError::Length { .. }));
    }

    #[tokio::test]
    async fn the_beacon_slot_is_computed_from_the_l1_block_timestamp() {
        let url = serve(|_| Some(r#"{"data":{"genesis_time":"1000"}}"#.into())).await;
        let http = client();
        let node = BeaconNode { http: &http, endpoint: &at(&url), timeout: Duration::from_secs(5) };
        let block = |timestamp| L1Block { number: L1BlockNumber::new(1), hash: B256::ZERO, timestamp };
        let times = Mutex::default();
        assert_eq!(node.slot_of(&block(1120), 12, &times).await.unwrap(), 10);
        assert_matches!(node.slot_of(&block(999), 12, &times).await, Err(SourceError::BeaconTime));
        assert_matches!(node.slot_of(&block(1120), 0, &times).await, Err(SourceError::BeaconTime));
        times.lock().insert(url, 1060);
        assert_eq!(node.slot_of(&block(1120), 12, &times).await.unwrap(), 5, "the node is not asked again");
    }
}
