//! Derives the official nodes' ceilings for L1 fees from the replicas' cap on one transaction.

use alloy_primitives::utils::format_units;

/// The gas limit of the most expensive checkpoint, which is the first of an epoch.
///
/// A ceiling for the limit of 16,777,216, which a node uses if it cannot simulate, would be ten times lower. It would cost
/// checkpoints that the cap allows, and would leave a cancellation no room to outbid the transaction that it replaces.
const CHECKPOINT_GAS: u128 = 1_750_000;
/// The blob gas of a checkpoint with six blobs, times the factor of three speed-ups. A node's speed-ups ignore its blob ceiling.
const CHECKPOINT_BLOB_GAS: u128 = 6 * 131_072 * 8;

/// Returns the ceilings for gas and for blob gas, rounded down to two digits. Gas gets four fifths of the cap.
pub(crate) fn fee_ceilings_gwei(transaction_fee_wei: u128) -> [String; 2] {
    let fifth = transaction_fee_wei / 5;
    // A node reads a ceiling of zero as no ceiling.
    [4 * fifth / CHECKPOINT_GAS, fifth / CHECKPOINT_BLOB_GAS].map(|wei| wei.max(1)).map(|wei| {
        let rounded = wei - wei % 10_u128.pow(wei.ilog10().saturating_sub(1));
        format_units(rounded, "gwei").expect("gwei is a known unit").trim_end_matches('0').trim_end_matches('.').to_owned()
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_fee_ceilings_follow_the_cap_and_are_never_zero() {
        assert_eq!(fee_ceilings_gwei(250_000_000_000_000_000), ["110", "7.9"]);
        assert_eq!(fee_ceilings_gwei(1_000_000_000_000_000), ["0.45", "0.031"]);
        assert_eq!(fee_ceilings_gwei(0), ["0.000000001"; 2]);
    }
}
