//! Simulates a bundle before it is sent to L1.
//!
//! Simulations carry no blobs, so the rollup's blob check is turned off with a state override. The bundle allows its inner calls
//! to fail. The outcome of `propose` is therefore read from the inner results, never from the outer call.

use alloy::eips::BlockNumberOrTag;
use alloy::network::TransactionBuilder;
use alloy::primitives::{Address, B256, Bytes, U64};
use alloy::providers::Provider;
use alloy::rpc::types::simulate::{SimBlock, SimulatePayload};
use alloy::rpc::types::state::{StateOverride, StateOverridesBuilder};
use alloy::rpc::types::{BlockOverrides, TransactionRequest};
use alloy::sol_types::SolValue;
use alloy::sol_types::abi::decode_params;
use alloy::sol_types::abi::token::{DynSeqToken, PackedSeqToken, WordToken};
use alloy::transports::RpcError;
use ollin_protocol::multicall::{BundledCall, encode_aggregate3};
use serde::Deserialize;

use crate::client::L1;
use crate::contract::propose_position;
use crate::error::L1Error;
use crate::reader::name_call_error;
use crate::revert::RevertReason;

/// The maximum gas of one transaction (EIP-7825). After Ethereum's fork Amsterdam, only gas for new state may go beyond it.
pub const TRANSACTION_GAS_LIMIT: u64 = 16_777_216;
/// The rollup's storage slot that holds its `checkBlob` flag. Simulations carry no blobs, so they override the flag with zero.
const CHECK_BLOB_SLOT: u8 = 4;
/// The error codes for an unsupported method, from the JSON-RPC specification and from EIP-1474.
const METHOD_MISSING_CODES: [i64; 2] = [-32601, -32004];
/// The error code of `eth_simulateV1` for a block that is not later than its parent.
const TIMESTAMP_OUT_OF_ORDER: i64 = -38021;

/// The RPC method with which a bundle was simulated.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SimulationMethod {
    /// The simulation used `eth_simulateV1`, which measures gas.
    Simulate,
    /// The simulation used `eth_call` because the endpoint lacks `eth_simulateV1`. Gas is not measured, so the maximum for a
    /// transaction is reported.
    Call,
}

/// The result of a simulation in which `propose` succeeded.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SimulatedPropose {
    /// The gas that the whole Multicall3 transaction used, before refunds. It excludes the rollup's check of the blobs, which
    /// simulations skip.
    pub gas: u64,
    /// The simulation method, which determines whether `gas` was measured.
    pub method: SimulationMethod,
}

/// The result of simulating a Multicall3 transaction whose inner calls may each fail.
#[derive(Clone, Debug)]
pub struct SimulatedCalls {
    /// The gas that the whole transaction used, as in [`SimulatedPropose::gas`].
    pub gas: u64,
    /// The result of each inner call, in order.
    pub results: Vec<Result<(), RevertReason>>,
}

/// An error from simulating a bundle. The bundle should not be sent now.
#[derive(Debug, thiserror::Error)]
pub enum SimulationError {
    /// The rollup would reject the checkpoint.
    #[error("propose would be refused: {revert}")]
    Refused { revert: RevertReason },
    /// The calldata is not a Multicall3 bundle with a `propose` call to our rollup.
    #[error("the calldata is not a bundle with a propose call to the rollup {rollup}")]
    NoPropose { rollup: Address },
    /// The simulation could not be run.
    #[error(transparent)]
    L1(#[from] L1Error),
}

/// One simulated block in an `eth_simulateV1` response, reduced to the results of its calls.
#[derive(Debug, Deserialize)]
pub(crate) struct BlockResult {
    pub(crate) calls: Vec<OuterCall>,
}

#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct OuterCall {
    return_data: Bytes,
    gas_used: U64,
    #[serde(default)]
    max_used_gas: Option<U64>,
    status: U64,
    #[serde(default)]
    error: Option<OuterError>,
}

#[derive(Debug, Deserialize)]
struct OuterError {
    #[serde(default)]
    data: Option<Bytes>,
    #[serde(default)]
    message: String,
}

impl L1 {
    /// Simulates a Multicall3 bundle that contains a `propose` call. The simulated block has the time `timestamp`, or one second
    /// after the latest block if that is later.
    ///
    /// # Errors
    /// [`SimulationError::Refused`] with the decoded reason if the rollup would not take the checkpoint.
    ///
    /// Source: npm @aztec/sequencer-client 4.1.2, `src/publisher/sequencer-publisher.ts`.
    pub async fn simulate_bundle(
        &self,
        from: Address,
        multicall_data: &[u8],
        timestamp: u64,
    ) -> Result<SimulatedPropose, SimulationError> {
        let rollup = self.contracts().rollup;
        let position = propose_position(multicall_data, rollup).ok_or(SimulationError::NoPropose { rollup })?;
        let (returned, simulated) = self.simulate_multicall(from, multicall_data, timestamp).await?;
        require_inner_success(&returned, position)?;
        Ok(simulated)
    }

    /// Simulates a Multicall3 transaction with these `calls`, at the same time as [`Self::simulate_bundle`] does, and reports the
    /// result of each call.
    ///
    /// # Errors
    /// [`SimulationError`] if the simulation cannot be run, or if the transaction fails as a whole.
    pub async fn simulate_calls(
        &self,
        from: Address,
        calls: &[BundledCall],
        timestamp: u64,
    ) -> Result<SimulatedCalls, SimulationError> {
        let (returned, simulated) = self.simulate_multicall(from, &encode_aggregate3(calls), timestamp).await?;
        let results = (0..calls.len()).map(|position| match require_inner_success(&returned, position) {
            Err(SimulationError::Refused { revert }) => Ok(Err(revert)),
            checked => checked.map(Ok),
        });
        Ok(SimulatedCalls { gas: simulated.gas, results: results.collect::<Result<_, _>>()? })
    }

    /// Simulates a call of Multicall3, and returns its return data and its gas.
    async fn simulate_multicall(
        &self,
        from: Address,
        multicall_data: &[u8],
        timestamp: u64,
    ) -> Result<(Bytes, SimulatedPropose), SimulationError> {
        match self.simulate_after_head(from, multicall_data, timestamp).await {
            // A block has arrived between the request for the head and the simulation.
            Err(SimulationError::L1(L1Error::Rpc { code: TIMESTAMP_OUT_OF_ORDER, .. })) => {
                self.simulate_after_head(from, multicall_data, timestamp).await
            }
            simulated => simulated,
        }
    }

    async fn simulate_after_head(
        &self,
        from: Address,
        multicall_data: &[u8],
        timestamp: u64,
    ) -> Result<(Bytes, SimulatedPropose), SimulationError> {
        let rollup = self.contracts().rollup;
        let head = self.head().await?;
        let block_overrides = BlockOverrides {
            time: Some(timestamp.max(head.timestamp.saturating_add(1))),
            gas_limit: Some(TRANSACTION_GAS_LIMIT.saturating_mul(2)),
            ..BlockOverrides::default()
        };
        let check_blob = (B256::with_last_byte(CHECK_BLOB_SLOT), B256::ZERO);
        let state_overrides = StateOverridesBuilder::default().with_state_diff(rollup, [check_blob]).build();
        let request = TransactionRequest::default()
            .with_from(from)
            .with_to(self.contracts().multicall)
            .with_input(Bytes::copy_from_slice(multicall_data))
            .with_gas_limit(TRANSACTION_GAS_LIMIT);
        match self.simulate(&request, &block_overrides, &state_overrides).await? {
            Some(call) => read_simulated_call(call),
            None => {
                let call = self.provider().call(request).overrides(state_overrides).with_block_overrides(block_overrides);
                let simulated = SimulatedPropose { gas: TRANSACTION_GAS_LIMIT, method: SimulationMethod::Call };
                Ok((name_call_error("Multicall3.aggregate3", call.await)?, simulated))
            }
        }
    }

    /// Runs `request` with `eth_simulateV1`. Returns `None` if the endpoint lacks that method.
    async fn simulate(
        &self,
        request: &TransactionRequest,
        block_overrides: &BlockOverrides,
        state_overrides: &StateOverride,
    ) -> Result<Option<OuterCall>, L1Error> {
        const CALL: &str = "eth_simulateV1";
        let block = SimBlock::default()
            .with_block_overrides(block_overrides.clone())
            .with_state_overrides(state_overrides.clone())
            .call(request.clone());
        let payload = SimulatePayload::default().extend(block);
        let answer = self.provider().raw_request(CALL.into(), (payload, BlockNumberOrTag::Latest)).await;
        let blocks: Vec<BlockResult> = match answer {
            Ok(blocks) => blocks,
            Err(RpcError::ErrorResp(payload)) if METHOD_MISSING_CODES.contains(&payload.code) => return Ok(None),
            Err(error) => return Err(L1Error::from_transport(CALL, error)),
        };
        let call = blocks.into_iter().flat_map(|block| block.calls).next();
        call.map(Some).ok_or(L1Error::Malformed { call: CALL, reason: "no call in its answer".to_owned() })
    }
}

/// Returns the return data and the gas used by a simulated bundle. Fails if the outer call itself failed.
pub(crate) fn read_simulated_call(call: OuterCall) -> Result<(Bytes, SimulatedPropose), SimulationError> {
    if call.status.is_zero() {
        let (data, message) = call.error.map(|error| (error.data.unwrap_or_default(), error.message)).unwrap_or_default();
        let data = if data.is_empty() { call.return_data } else { data };
        return Err(if data.is_empty() {
            L1Error::Malformed { call: "eth_simulateV1", reason: format!("the bundle fails as a whole: {message}") }.into()
        } else {
            SimulationError::Refused { revert: RevertReason::decode(&data) }
        });
    }
    let gas = call.max_used_gas.unwrap_or_default().max(call.gas_used).to::<u64>();
    Ok((call.return_data, SimulatedPropose { gas, method: SimulationMethod::Simulate }))
}

/// Checks that the call at index `position` succeeded, given the return data of a Multicall3 bundle.
pub(crate) fn require_inner_success(returned: &[u8], position: usize) -> Result<(), SimulationError> {
    const CALL: &str = "Multicall3.aggregate3";
    let malformed = |reason: String| L1Error::Malformed { call: CALL, reason };
    // Decode without copying, and read only the requested result. In a hostile response, many results may point at the same large
    // byte string.
    let (results,): (DynSeqToken<(WordToken, PackedSeqToken<'_>)>,) =
        decode_params(returned).map_err(|error| malformed(error.to_string()))?;
    let Some((success, data)) = results.0.get(position) else {
        return Err(malformed("fewer results than calls".to_owned()).into());
    };
    match bool::abi_decode_validate(success.0.as_slice()) {
        Ok(true) => Ok(()),
        Ok(false) => Err(SimulationError::Refused { revert: RevertReason::decode(data.0) }),
        Err(error) => Err(malformed(error.to_string()).into()),
    }
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use super::*;
    use crate::contract::CallResult;

    fn results(success: bool, data: &[u8]) -> Vec<u8> {
        vec![CallResult { success, returnData: Bytes::copy_from_slice(data) }].abi_encode()
    }

    #[test]
    fn simulation_fails_if_propose_reverts_inside_a_successful_bundle() {
        assert!(require_inner_success(&results(true, &[]), 0).is_ok());
        let refusal = require_inner_success(&results(false, &[0x33, 0x87, 0x36, 0xad]), 0).unwrap_err();
        assert_eq!(refusal.to_string(), "propose would be refused: Rollup__InvalidCoinbase()");
        assert_matches!(require_inner_success(&results(true, &[]), 1), Err(SimulationError::L1(_)), "no result for the propose");
        assert_matches!(require_inner_success(&[], 0), Err(SimulationError::L1(_)));
    }

    #[test]
    fn a_simulated_call_reports_gas_used_before_refunds_or_its_revert_reason() {
        let call = |text: &str| read_simulated_call(serde_json::from_str(text).unwrap());
        let (_, simulated) =
            call(r#"{"returnData":"0x","gasUsed":"0x10","maxUsedGas":"0x20","status":"0x1","logs":[]}"#).unwrap();
        assert_eq!(simulated.gas, 32);
        let error = call(
            r#"{"returnData":"0x","gasUsed":"0x10","status":"0x0","error":{"code":3,"message":"execution reverted","data":"0x338736ad"}}"#,
        );
        assert_eq!(error.unwrap_err().to_string(), "propose would be refused: Rollup__InvalidCoinbase()");
    }
}
