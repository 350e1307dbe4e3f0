//! Encodes and decodes calls to Multicall3's `aggregate3`, which sends all calls of a slot's bundle in one L1 transaction.

use alloy_primitives::{Address, address};
use alloy_sol_types::abi::decode_params;
use alloy_sol_types::abi::token::{DynSeqToken, PackedSeqToken, WordToken};
use alloy_sol_types::{SolCall, SolValue};

/// The address of the Multicall3 contract, which is the same on every chain.
///
/// Source: npm @aztec/ethereum 4.1.2, `src/contracts/multicall.ts`.
pub const MULTICALL3: Address = address!("cA11bde05977b3631167028862bE2a173976CA11");

mod abi {
    #![allow(unreachable_pub, reason = "generated")]
    alloy_sol_types::sol! {
        struct Call3 { address target; bool allowFailure; bytes callData; }
        function aggregate3(Call3[] calls);
    }
}

pub const AGGREGATE3_SELECTOR: [u8; 4] = abi::aggregate3Call::SELECTOR;

/// One contract call inside a Multicall3 `aggregate3` call. Ollin sends every call with `allowFailure`, so that one call's revert
/// does not undo the others.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BundledCall {
    pub target: Address,
    /// True if the remaining calls still run when this call reverts.
    pub allow_failure: bool,
    /// The function selector followed by the encoded arguments.
    pub calldata: Vec<u8>,
}

/// An error from decoding the calldata of `aggregate3`.
#[derive(Debug, thiserror::Error)]
pub enum MulticallError {
    /// The calldata does not start with the selector of `aggregate3`.
    #[error("not a call of aggregate3")]
    Selector,
    /// The arguments are not valid ABI encoding.
    #[error("calldata of aggregate3: {0}")]
    Abi(#[from] alloy_sol_types::Error),
    /// The inner calls are together longer than the whole calldata, so they must overlap. No honest encoder produces this.
    #[error("the inner calls overlap: they total {calls} bytes in {calldata} bytes of calldata")]
    Overlapping { calls: usize, calldata: usize },
}

/// Encodes `calls` as the calldata of `aggregate3`, starting with the function selector.
pub fn encode_aggregate3(calls: &[BundledCall]) -> Vec<u8> {
    let calls = calls.iter().map(|call| abi::Call3 {
        target: call.target,
        allowFailure: call.allow_failure,
        callData: call.calldata.clone().into(),
    });
    abi::aggregate3Call { calls: calls.collect() }.abi_encode()
}

/// Decodes the inner calls from the calldata of `aggregate3`, which must start with the function selector.
///
/// # Errors
/// [`MulticallError`].
pub fn decode_aggregate3(calldata: &[u8]) -> Result<Vec<BundledCall>, MulticallError> {
    let body = calldata.strip_prefix(&AGGREGATE3_SELECTOR).ok_or(MulticallError::Selector)?;
    let (tokens,): (DynSeqToken<(WordToken, WordToken, PackedSeqToken<'_>)>,) = decode_params(body)?;
    // The total length is checked before anything is copied, because many entries may point at the same long byte string.
    let total = tokens.0.iter().fold(0usize, |sum, (_, _, bytes)| sum.saturating_add(bytes.0.len()));
    if total > calldata.len() {
        return Err(MulticallError::Overlapping { calls: total, calldata: calldata.len() });
    }
    let call = |(target, allow_failure, bytes): &(WordToken, WordToken, PackedSeqToken<'_>)| {
        Ok(BundledCall {
            target: Address::abi_decode(target.0.as_slice())?,
            allow_failure: bool::abi_decode(allow_failure.0.as_slice())?,
            calldata: bytes.0.to_vec(),
        })
    };
    tokens.0.iter().map(call).collect()
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use proptest::prelude::*;

    use super::*;

    #[test]
    fn aggregate3_calldata_with_overlapping_entries_is_rejected() {
        let calls = vec![BundledCall { target: MULTICALL3, allow_failure: true, calldata: vec![7; 320] }; 3];
        let mut encoded = encode_aggregate3(&calls);
        // The offsets of the three entries follow the selector and the array header. The test makes all three point at the first
        // entry.
        let first: Vec<u8> = encoded[4 + 64..4 + 96].to_vec();
        for entry in 1..3 {
            encoded[4 + 64 + 32 * entry..4 + 96 + 32 * entry].copy_from_slice(&first);
        }
        encoded.truncate(4 + 64 + 96 + 128 + 320);
        assert_matches!(decode_aggregate3(&encoded), Err(MulticallError::Overlapping { calls: 960, .. }));
    }

    #[test]
    fn aggregate3_decoding_rejects_a_wrong_or_missing_selector() {
        assert_matches!(decode_aggregate3(&[0; 68]), Err(MulticallError::Selector));
        assert_matches!(decode_aggregate3(&[]), Err(MulticallError::Selector));
    }

    proptest! {
        #[test]
        fn aggregate3_calls_round_trip_and_truncated_calldata_is_rejected(bodies in prop::collection::vec(prop::collection::vec(any::<u8>(), 0..80), 1..4)) {
            let calls: Vec<_> = bodies
                .into_iter()
                .map(|calldata| BundledCall { target: MULTICALL3, allow_failure: true, calldata })
                .collect();
            let encoded = encode_aggregate3(&calls);
            prop_assert_eq!(decode_aggregate3(&encoded).unwrap(), calls);
            for cut in 0..encoded.len() - 31 {
                prop_assert!(decode_aggregate3(&encoded[..cut]).is_err());
            }
        }

        #[test]
        fn decoding_random_aggregate3_calldata_never_panics(noise in prop::collection::vec(any::<u8>(), 0..300)) {
            let _ = decode_aggregate3(&[AGGREGATE3_SELECTOR.as_slice(), &noise].concat());
        }
    }
}
