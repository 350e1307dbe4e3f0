//! Bounds the gas of the calls that an official node makes without a proposer's duty. The bounds hold before and after
//! Ethereum's fork Amsterdam, whose prices are in ethereum/execution-specs, `forks/amsterdam/vm/gas.py`.
//!
//! A node that cannot simulate a call sets a gas limit of 16,777,216. Counted at that limit, a few invalidations would use up the
//! small budget for such calls.

use alloy::sol_types::SolCall;
use alloy_primitives::Address;
use ollin_protocol::multicall::{BundledCall, MULTICALL3, decode_aggregate3, encode_aggregate3};

use super::{NodeTransaction, funding};

/// The maximum size of a recognized invalidation. One for a committee of 48 has about 5 KiB.
const MAX_INVALIDATION_BYTES: usize = 12 << 10;
/// A bound on the gas of an invalidation or a prune, whether it succeeds or reverts. Each uses less than 400,000 gas to execute.
/// The longest recognized calldata adds 196,608, or sets a floor of 801,432 at 64 gas for each byte.
const INVALIDATION_GAS: u64 = 1_000_000;
/// A bound on the gas of one payment. The first payment to a publisher creates its account, which takes 183,600.
const PAYMENT_GAS: u64 = 210_000;
/// A bound on the gas that a transaction with payments needs besides.
const FUNDING_BASE_GAS: u64 = 60_000;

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
        _ => funding::recipients(calldata, value_wei).map(|recipients| FUNDING_BASE_GAS + PAYMENT_GAS * recipients.len() as u64),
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

#[cfg(test)]
mod tests {
    use super::super::spending::tests::{FALLBACK_GAS, payment};
    use super::*;

    #[test]
    fn the_bounds_cover_the_floor_for_calldata_and_the_new_account_of_amsterdam() {
        let (call_gas, floor_gas_per_byte) = (15_000, 64);
        assert!(call_gas + floor_gas_per_byte * MAX_INVALIDATION_BYTES as u64 <= INVALIDATION_GAS);
        let (value_gas, inner_call_gas, new_account_gas) = (6_000, 14_300, 183_600);
        assert!(most_gas_used(&payment(FALLBACK_GAS, 0, 1), &[]) > call_gas + value_gas + inner_call_gas + new_account_gas);
    }
}
