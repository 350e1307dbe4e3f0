//! Asks a rollup of any release which addresses are its validators.

use alloy::primitives::Address;
use alloy::sol_types::SolCall;
use ollin_protocol::multicall::MULTICALL3;

use crate::contract::{Call3, IMulticall3};
use crate::error::L1Error;
use crate::reader::decode_returned;
use crate::rollup_basics::RollupBasics;
use crate::staking::abi::IStaking::getAttesterViewCall;

const CALL: &str = "Rollup.getAttesterView";
/// The number of addresses that are looked up in one call. It keeps the call below the gas limit that endpoints set.
const ADDRESSES_PER_CALL: usize = 100;
/// The value of the rollup's `Status.VALIDATING`.
const VALIDATING: u8 = 1;

impl RollupBasics {
    /// Returns those of `addresses` that are in the rollup's validator set now.
    ///
    /// # Errors
    /// [`L1Error`] if L1 cannot be read.
    pub async fn validators_among(&self, addresses: &[Address]) -> Result<Vec<Address>, L1Error> {
        let mut validators = Vec::new();
        for page in addresses.chunks(ADDRESSES_PER_CALL) {
            let call = |attester: &Address| Call3 {
                target: self.rollup().address,
                allowFailure: false,
                callData: getAttesterViewCall { attester: *attester }.abi_encode().into(),
            };
            let calls = page.iter().map(call).collect();
            let results = self.reader.call(CALL, MULTICALL3, IMulticall3::aggregate3Call { calls }).await?;
            for (address, result) in page.iter().zip(results) {
                if decode_returned::<getAttesterViewCall>(CALL, &result.returnData)?.status == VALIDATING {
                    validators.push(*address);
                }
            }
        }
        Ok(validators)
    }
}
