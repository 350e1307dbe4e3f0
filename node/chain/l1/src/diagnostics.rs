//! Diagnostic requests to a single execution endpoint or beacon node. They need no rollup, and never fail over to another
//! endpoint.

mod delegation;

use std::ops::RangeInclusive;
use std::time::Duration;

use alloy::primitives::{Address, B256, U64};
use alloy::providers::Provider;
use ollin_http::redact;
use ollin_protocol::schedule::Schedule;
use serde::Deserialize;
use serde::de::{DeserializeOwned, IgnoredAny};
use serde_json::{Value, json};
use url::Url;

use crate::blob_source::SourceFailure;
use crate::config::BeaconEndpoint;
use crate::error::L1Error;
use crate::http::{fetch, http_client, with_timeout};
pub use crate::log_scan::ScanStep;
use crate::pool::EndpointPool;
use crate::reader::{ContractReader, name_call_error};
use crate::rollup_basics::schedule;
use crate::trace::trace_requests;
pub use delegation::{DepositEvent, DepositScan, DepositStage};

/// The maximum size in bytes of a beacon node's response to a status request.
const MAX_BEACON_RESPONSE_BYTES: usize = 16 << 10;

/// A client for checking a single execution endpoint, without failover.
#[derive(Debug)]
pub struct ExecutionEndpoint {
    /// The endpoint's scheme, host and port.
    pub name: String,
    reader: ContractReader,
}

impl ExecutionEndpoint {
    /// Creates a client for the endpoint at `url`, with `timeout` for each request.
    ///
    /// # Errors
    /// [`L1Error::Setup`] if the HTTP client cannot be created.
    pub fn new(url: &Url, timeout: Duration) -> Result<Self, L1Error> {
        let http = http_client().map_err(|error| L1Error::Setup { reason: error.to_string() })?;
        Ok(Self { name: redact(url), reader: ContractReader::new(EndpointPool::new(vec![url.clone()], http, timeout, None)) })
    }

    /// Returns the id of the chain that the endpoint serves.
    ///
    /// # Errors
    /// [`L1Error`] if the request fails.
    pub async fn chain_id(&self) -> Result<u64, L1Error> {
        self.reader.chain_id().await
    }

    /// Reads the schedule of a rollup of any release, which no registry needs to list.
    ///
    /// # Errors
    /// [`L1Error`] if a request fails, or the address is not that of a rollup.
    pub async fn rollup_schedule(&self, rollup: Address, ethereum_slot_duration: u64) -> Result<Schedule, L1Error> {
        schedule(&self.reader, rollup, ethereum_slot_duration).await
    }

    /// Checks whether the endpoint reports that it is syncing. Returns `false` if it does not support the request, as with some
    /// providers.
    pub async fn is_syncing(&self) -> bool {
        self.request::<Value>("eth_syncing", json!([])).await.is_ok_and(|progress| progress.is_object())
    }

    /// Returns the number and the Unix timestamp of the endpoint's newest block.
    ///
    /// # Errors
    /// [`L1Error`] if the request fails.
    pub async fn head(&self) -> Result<(u64, u64), L1Error> {
        #[derive(Deserialize)]
        struct Head {
            number: U64,
            timestamp: U64,
        }
        let head: Head = self.request("eth_getBlockByNumber", json!(["latest", false])).await?;
        Ok((head.number.to(), head.timestamp.to()))
    }

    /// Requests a contract's logs for `blocks` in a single request, and returns how many the endpoint sent.
    ///
    /// # Errors
    /// [`L1Error`] if the request fails.
    pub async fn count_logs(&self, contract: Address, blocks: RangeInclusive<u64>) -> Result<usize, L1Error> {
        let filter = json!({"address": contract, "fromBlock": U64::from(*blocks.start()), "toBlock": U64::from(*blocks.end())});
        Ok(self.request::<Vec<IgnoredAny>>("eth_getLogs", json!([filter])).await?.len())
    }

    /// Returns the first RPC method with which the endpoint can trace `transaction`, if any.
    pub async fn trace_method(&self, transaction: B256) -> Option<&'static str> {
        for (method, parameters) in trace_requests(transaction) {
            if self.request::<Value>(method, parameters).await.is_ok_and(|trace| !trace.is_null()) {
                return Some(method);
            }
        }
        None
    }

    async fn request<T: DeserializeOwned>(&self, call: &'static str, parameters: Value) -> Result<T, L1Error> {
        let said: Value = name_call_error(call, self.reader.provider().raw_request(call.into(), parameters).await)?;
        serde_json::from_value(said)
            .map_err(|_| L1Error::Malformed { call, reason: "the result has an unexpected format".to_owned() })
    }
}

/// The status that a beacon node reports about itself.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BeaconStatus {
    /// The beacon node's scheme, host and port.
    pub name: String,
    /// True if the node has reached the chain's head and its execution client has verified that block.
    pub is_synced: bool,
    /// The chain id of the node's deposit contract, or `None` if the provider does not report it.
    pub chain_id: Option<u64>,
}

impl BeaconStatus {
    /// Requests the status of a beacon node. Source: the beacon API, <https://ethereum.github.io/beacon-APIs>.
    ///
    /// # Errors
    /// [`SourceFailure`] if the endpoint does not respond like a beacon node.
    pub async fn fetch(endpoint: &BeaconEndpoint, timeout: Duration) -> Result<Self, SourceFailure> {
        let failure = |reason: String| SourceFailure { source: redact(&endpoint.url), reason };
        let http = http_client().map_err(|error| failure(error.to_string()))?;
        let get = async |path| {
            let body = with_timeout(
                &endpoint.url,
                timeout,
                fetch(&http, &endpoint.url, path, &endpoint.headers, MAX_BEACON_RESPONSE_BYTES),
            )
            .await;
            body.map(|body| serde_json::from_slice::<Value>(&body.unwrap_or_default()).unwrap_or_default())
        };
        let sync = get("eth/v1/node/syncing").await.map_err(|error| failure(error.to_string()))?;
        if !sync["data"]["is_syncing"].is_boolean() {
            return Err(failure("no beacon API at /eth/v1/node/syncing".to_owned()));
        }
        let deposits = get("eth/v1/config/deposit_contract").await.unwrap_or_default();
        Ok(Self {
            name: redact(&endpoint.url),
            is_synced: ["is_syncing", "is_optimistic", "el_offline"].iter().all(|flag| sync["data"][flag] != true),
            chain_id: deposits["data"]["chain_id"].as_str().and_then(|id| id.parse().ok()),
        })
    }
}
