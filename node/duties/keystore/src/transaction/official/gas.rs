//! Bounds the gas of the calls that an official node makes without a proposer's duty.
//!
//! A node that cannot simulate a call sets a gas limit of 16,777,216. Counted at that limit, a few invalidations would use up the
//! small budget for such calls.

use alloy::sol_types::SolCall;
use alloy_primitives::Address;
use ollin_protocol::multicall::{BundledCall, MULTICALL3, decode_aggregate3, encode_aggregate3};

use super::{NodeTransaction, funding};

/// The maximum size of a recognized invalidation. One for a committee of 48 has about 5 KiB.
const MAX_INVALIDATION_BYTES: usize = 16 << 10;
/// A bound on the gas of an invalidation or a prune, whether it succeeds or reverts. Each uses less than 200,000 gas to execute,
/// and the longest recognized calldata costs at most 655,360.
const INVALIDATION_GAS: u64 = 1_000_000;
/// A bound on the gas of one payment to a publisher. The transaction's own 21,000 gas count as one more payment.
const PAYMENT_GAS: u64 = 60_000;

pub(super) mod abi {
    #![allow(unreachable_pub, reason = "generated")]
    alloy::sol! {
        struct CommitteeAttestations { bytes signatureIndices; bytes signaturesOrAddresses; }
        function invalidateBadAttestation(uint256 number, CommitteeAttestations attestations, address[] committee, uint256 index);
        function invalidateInsufficientAttestations(uint256 number, CommitteeAttestations attestations, address[] committee);
        function prune();
    }
}

/// Returns the most gas that `transaction` can use. That is its gas limit, unless it only pays publishers, or only makes one of
/// `rollups` invalidate or prune. The recipients of a payment must have been checked before.
pub(super) fn most_gas_used(transaction: &NodeTransaction, rollups: &[Address]) -> u64 {
    let NodeTransaction { to, ref calldata, value_wei, gas_limit, .. } = *transaction;
    let bound = match value_wei {
        _ if to != MULTICALL3 => None,
        0 => is_invalidation_or_prune(calldata, rollups).then_some(INVALIDATION_GAS),
        _ => funding::recipients(calldata, value_wei).map(|recipients| PAYMENT_GAS * (recipients.len() as u64 + 1)),
    };
    bound.map_or(gas_limit, |bound| bound.min(gas_limit))
}

fn is_invalidation_or_prune(calldata: &[u8], rollups: &[Address]) -> bool {
    let selectors = [
        abi::invalidateBadAttestationCall::SELECTOR,
        abi::invalidateInsufficientAttestationsCall::SELECTOR,
        abi::pruneCall::SELECTOR,
    ];
    let is_known = |call: &BundledCall| {
        rollups.contains(&call.target) && selectors.iter().any(|selector| call.calldata.starts_with(selector))
    };
    // The call must encode to the same bytes again, so that Multicall3 cannot read it differently.
    calldata.len() <= MAX_INVALIDATION_BYTES
        && decode_aggregate3(calldata)
            .is_ok_and(|calls| matches!(&calls[..], [call] if is_known(call)) && encode_aggregate3(&calls) == calldata)
}
