//! Makes many contract calls in few requests, through Multicall3.

use alloy::eips::BlockId;
use alloy::primitives::Address;
use alloy::sol_types::SolCall;
use ollin_protocol::multicall::MULTICALL3;

use crate::contract::{Call3, IMulticall3};
use crate::error::L1Error;
use crate::reader::{ContractReader, decode_returned};

/// The number of calls in one request. It keeps the request below the gas limit that endpoints set.
const CALLS_PER_REQUEST: usize = 100;

impl ContractReader {
    /// Makes each of `calls` to the contract `to`, and returns their results in order. It fails if any call reverts.
    pub(crate) async fn call_each<C: SolCall>(
        &self,
        to: Address,
        calls: &[C],
        block: BlockId,
    ) -> Result<Vec<C::Return>, L1Error> {
        let mut returned = Vec::new();
        for page in calls.chunks(CALLS_PER_REQUEST) {
            let calls =
                page.iter().map(|call| Call3 { target: to, allowFailure: false, callData: call.abi_encode().into() }).collect();
            let results = self.call_at(C::SIGNATURE, MULTICALL3, IMulticall3::aggregate3Call { calls }, block).await?;
            if results.len() != page.len() {
                let reason = format!("{} results for {} calls", results.len(), page.len());
                return Err(L1Error::Malformed { call: C::SIGNATURE, reason });
            }
            for result in results {
                returned.push(decode_returned::<C>(C::SIGNATURE, &result.returnData)?);
            }
        }
        Ok(returned)
    }
}
