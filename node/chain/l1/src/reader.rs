//! Reads L1 blocks and calls contracts through the endpoint pool.

use alloy::eips::{BlockId, BlockNumberOrTag};
use alloy::network::{Ethereum, TransactionBuilder};
use alloy::primitives::{Address, B256, Bytes, U256};
use alloy::providers::{Provider, RootProvider};
use alloy::rpc::client::RpcClient;
use alloy::rpc::types::TransactionRequest;
use alloy::sol_types::SolCall;
use alloy::transports::TransportResult;
use ollin_protocol::field::Fr;
use ollin_protocol::units::L1BlockNumber;

use crate::error::L1Error;
use crate::pool::EndpointPool;

/// A client that reads blocks and calls contracts through the endpoint pool.
#[derive(Clone, Debug)]
pub(crate) struct ContractReader {
    pub(crate) pool: EndpointPool,
    provider: RootProvider<Ethereum>,
}

impl ContractReader {
    pub(crate) fn new(pool: EndpointPool) -> Self {
        let client = RpcClient::new(pool.clone(), false);
        Self { pool, provider: RootProvider::new(client) }
    }

    pub(crate) fn provider(&self) -> &RootProvider<Ethereum> {
        &self.provider
    }

    pub(crate) async fn chain_id(&self) -> Result<u64, L1Error> {
        name_call_error("eth_chainId", self.provider.get_chain_id().await)
    }

    pub(crate) async fn require_code(&self, what: &'static str, address: Address, chain_id: u64) -> Result<(), L1Error> {
        let code = name_call_error("eth_getCode", self.provider.get_code_at(address).await)?;
        if code.is_empty() { Err(L1Error::NoContract { what, address, chain_id }) } else { Ok(()) }
    }

    /// Returns the first block in `low..=high` whose timestamp is at least `timestamp`, or `high` if there is none. It uses
    /// binary search.
    pub(crate) async fn first_block_from(
        &self,
        timestamp: u64,
        mut low: L1BlockNumber,
        mut high: L1BlockNumber,
    ) -> Result<L1BlockNumber, L1Error> {
        while low < high {
            let middle = L1BlockNumber::new(low.get().midpoint(high.get()));
            match self.block(BlockId::number(middle.get())).await? {
                Some(block) if block.timestamp < timestamp => low = middle.saturating_add(1),
                Some(_) | None => high = middle,
            }
        }
        Ok(low)
    }

    pub(crate) async fn call<C: SolCall>(&self, name: &'static str, to: Address, call: C) -> Result<C::Return, L1Error> {
        self.call_at(name, to, call, BlockNumberOrTag::Latest.into()).await
    }

    pub(crate) async fn call_at<C: SolCall>(
        &self,
        name: &'static str,
        to: Address,
        call: C,
        block: BlockId,
    ) -> Result<C::Return, L1Error> {
        let request = TransactionRequest::default().with_to(to).with_input(Bytes::from(call.abi_encode()));
        decode_returned::<C>(name, &name_call_error(name, self.provider.call(request).block(block).await)?)
    }
}

pub(crate) fn decode_returned<C: SolCall>(name: &'static str, returned: &[u8]) -> Result<C::Return, L1Error> {
    C::abi_decode_returns_validate(returned)
        .map_err(|error| L1Error::Malformed { call: name, reason: format!("{} bytes returned: {error}", returned.len()) })
}

/// Converts a transport result into a result with `L1Error`, naming `call` in the error.
pub(crate) fn name_call_error<T>(call: &'static str, result: TransportResult<T>) -> Result<T, L1Error> {
    result.map_err(|error| L1Error::from_transport(call, error))
}

/// Converts a value returned by `call` to `u64`, and fails if it does not fit.
pub(crate) fn to_u64(call: &'static str, value: U256) -> Result<u64, L1Error> {
    u64::try_from(value).map_err(|_| L1Error::Malformed { call, reason: format!("{value} does not fit 64 bits") })
}

/// Converts a word returned by `call` to a field element, and fails if it is out of range.
pub(crate) fn to_field(call: &'static str, word: B256) -> Result<Fr, L1Error> {
    Fr::from_be_bytes(&word.0).map_err(|_| L1Error::Malformed { call, reason: format!("{word} is not a field element") })
}
