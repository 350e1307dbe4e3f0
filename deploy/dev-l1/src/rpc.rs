//! A JSON-RPC connection to the Ethereum client of the development L1.

use std::fmt::Debug;
use std::future::IntoFuture;
use std::time::Duration;

use alloy::eips::BlockNumberOrTag;
use alloy::primitives::B256;
use alloy::providers::{Provider, RootProvider};
use alloy::rpc::types::TransactionReceipt;
use alloy::transports::{TransportError, TransportErrorKind};
use serde::Serialize;
use serde::de::DeserializeOwned;
use url::Url;

use crate::clock::poll_until;
use crate::error::DevL1Error;

/// The timeout for a request. The slowest one is the first blob transaction on anvil, which takes seconds, or a minute on a
/// busy machine.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(120);
/// The longest wait for a transaction's receipt. A transaction is mined in the next block unless its fee is too low or mining is
/// paused.
pub(crate) const RECEIPT_TIMEOUT: Duration = Duration::from_secs(20);

/// The fields of an L1 block that this crate uses.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct BlockSummary {
    pub(crate) number: u64,
    pub(crate) timestamp: u64,
    pub(crate) base_fee_wei: u128,
}

/// A JSON-RPC connection to one Ethereum client. It is cheap to clone.
#[derive(Clone, Debug)]
pub(crate) struct ClientRpc {
    provider: RootProvider,
}

impl ClientRpc {
    pub(crate) fn new(url: Url) -> Self {
        // Two rustls crypto providers are linked in, so the HTTP client needs an explicit default. An error means that a default
        // is already installed.
        #[expect(deprecated, reason = "the replicas use this provider too")]
        let _ = rustls::crypto::ring::default_provider().install_default();
        Self { provider: RootProvider::new_http(url) }
    }

    pub(crate) fn provider(&self) -> &RootProvider {
        &self.provider
    }

    pub(crate) async fn request<P, R>(&self, method: &'static str, params: P) -> Result<R, DevL1Error>
    where
        P: Serialize + Clone + Debug + Send + Sync + Unpin,
        R: DeserializeOwned + Debug + Send + Sync + Unpin + 'static,
    {
        with_timeout(method, self.provider.raw_request(method.into(), params)).await
    }

    pub(crate) async fn head(&self) -> Result<BlockSummary, DevL1Error> {
        self.block(BlockNumberOrTag::Latest).await
    }

    /// Waits until a transaction is mined, and returns its receipt.
    pub(crate) async fn receipt(&self, hash: B256) -> Result<TransactionReceipt, DevL1Error> {
        poll_until(RECEIPT_TIMEOUT, "a transaction to be mined", || self.request("eth_getTransactionReceipt", (hash,))).await
    }

    /// Fetches a block. A missing block is an error.
    pub(crate) async fn block(&self, wanted: BlockNumberOrTag) -> Result<BlockSummary, DevL1Error> {
        let method = "eth_getBlockByNumber";
        match with_timeout(method, self.provider.get_block_by_number(wanted)).await? {
            Some(block) => Ok(BlockSummary {
                number: block.header.number,
                timestamp: block.header.timestamp,
                base_fee_wei: block.header.base_fee_per_gas.unwrap_or_default().into(),
            }),
            None => Err(rpc_error(method, TransportErrorKind::custom_str(&format!("there is no block {wanted}")))),
        }
    }
}

/// Awaits a request, and fails if it takes longer than `REQUEST_TIMEOUT`.
async fn with_timeout<T>(
    method: &'static str,
    request: impl IntoFuture<Output = Result<T, TransportError>>,
) -> Result<T, DevL1Error> {
    match tokio::time::timeout(REQUEST_TIMEOUT, request.into_future()).await {
        Ok(answer) => answer.map_err(|source| rpc_error(method, source)),
        Err(_) => Err(rpc_error(method, TransportErrorKind::custom_str("no answer in time"))),
    }
}

fn rpc_error(method: &'static str, source: TransportError) -> DevL1Error {
    DevL1Error::Rpc { method, source: Box::new(source) }
}
