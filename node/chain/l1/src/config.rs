//! The settings that select the L1 endpoints and the rollup.

use std::time::Duration;

use alloy::primitives::Address;
use reqwest::header::HeaderMap;
use url::Url;

/// The URL and credentials of a beacon node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BeaconEndpoint {
    /// The base URL. API paths are appended to its path, and its query string is kept.
    pub url: Url,
    /// Extra HTTP headers, which carry the API key if the URL does not.
    pub headers: HeaderMap,
}

/// The settings of the L1 client. The caller has already merged, parsed and validated them.
#[derive(Clone, Debug)]
pub struct L1ClientConfig {
    /// The JSON-RPC endpoints of L1, in order of preference (`ETHEREUM_HOSTS`). There must be at least one.
    pub rpc_urls: Vec<Url>,
    /// Additional JSON-RPC endpoints that are used only for transaction traces (`ETHEREUM_DEBUG_HOSTS`).
    pub trace_urls: Vec<Url>,
    /// Beacon API endpoints, for blobs (`L1_CONSENSUS_HOST_URLS`).
    pub consensus_urls: Vec<BeaconEndpoint>,
    /// Read-only blob file stores over HTTP (`BLOB_FILE_STORE_URLS`).
    pub blob_file_store_urls: Vec<Url>,
    /// The address of the registry contract, which lists the rollups (`REGISTRY_CONTRACT_ADDRESS`).
    pub registry: Address,
    /// The version of the rollup to use from the registry (`ROLLUP_VERSION`), or `None` for the registry's current (canonical)
    /// rollup.
    pub rollup_version: Option<u64>,
    /// The chain id that the operator expects (`L1_CHAIN_ID`).
    pub expected_chain_id: Option<u64>,
    /// The number of seconds between L1 blocks (`ETHEREUM_SLOT_DURATION`). It has to be configured, because the contracts do not
    /// store it.
    pub ethereum_slot_duration: u64,
    /// The timeout for one request to one endpoint, after which the next endpoint is tried.
    pub request_timeout: Duration,
}
