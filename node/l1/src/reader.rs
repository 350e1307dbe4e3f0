//! Calls of contracts, through the pool.

use alloy::eips::{BlockId, BlockNumberOrTag};
use alloy::network::{Ethereum, TransactionBuilder};
use alloy::primitives::{Address, Bytes};
use alloy::providers::{Provider, RootProvider};
use alloy::rpc::client::RpcClient;
use alloy::rpc::types::TransactionRequest;
use alloy::sol_types::SolCall;
use alloy::transports::TransportResult;

use crate::error::L1Error;
use crate::pool::Pool;

/// Reads contracts through the pool.
#[derive(Clone, Debug)]
pub(crate) struct Reader {
    pub(crate) pool: Pool,
    provider: RootProvider<Ethereum>,
}

impl Reader {
    pub(crate) fn new(pool: Pool) -> Self {
        let client = RpcClient::new(pool.clone(), false);
        Self { pool, provider: RootProvider::new(client) }
    }

    pub(crate) fn provider(&self) -> &RootProvider<Ethereum> {
        &self.provider
    }

    pub(crate) async fn chain_id(&self) -> Result<u64, L1Error> {
        answer("eth_chainId", self.provider.get_chain_id().await)
    }

    pub(crate) async fn require_code(&self, what: &'static str, address: Address, chain_id: u64) -> Result<(), L1Error> {
        let code = answer("eth_getCode", self.provider.get_code_at(address).await)?;
        if code.is_empty() { Err(L1Error::NoContract { what, address, chain_id }) } else { Ok(()) }
    }

    /// Calls a contract at the latest block.
    pub(crate) async fn call<C: SolCall>(&self, name: &'static str, to: Address, call: C) -> Result<C::Return, L1Error> {
        self.call_at(name, to, call, BlockNumberOrTag::Latest.into()).await
    }

    /// Calls a contract at a given block.
    pub(crate) async fn call_at<C: SolCall>(
        &self,
        name: &'static str,
        to: Address,
        call: C,
        block: BlockId,
    ) -> Result<C::Return, L1Error> {
        let request = TransactionRequest::default().with_to(to).with_input(Bytes::from(call.abi_encode()));
        decode_returned::<C>(name, &answer(name, self.provider.call(request).block(block).await)?)
    }
}

pub(crate) fn decode_returned<C: SolCall>(name: &'static str, returned: &[u8]) -> Result<C::Return, L1Error> {
    C::abi_decode_returns_validate(returned)
        .map_err(|error| L1Error::Malformed { call: name, reason: format!("{} bytes returned: {error}", returned.len()) })
}

/// Names the call in a transport's error.
pub(crate) fn answer<T>(call: &'static str, result: TransportResult<T>) -> Result<T, L1Error> {
    result.map_err(|error| L1Error::from_transport(call, error))
}
