//! Prepares the files of a cluster that signs the L1 transactions of official nodes, or leaves the keys for that out.

use alloy_primitives::utils::format_units;
use anyhow::Result;
use serde_json::Value;

/// The fields of a keystore, and of each of its validators, that hold the accounts which send L1 transactions.
const SENDER_FIELDS: [&str; 2] = ["publisher", "fundingAccount"];
/// The gas limit of the most expensive checkpoint, which is the first of an epoch.
///
/// A ceiling for the limit of 16,777,216, which a node uses if it cannot simulate, would be ten times lower. It would cost
/// checkpoints that the cap allows, and would leave a cancellation no room to outbid the transaction that it replaces.
const CHECKPOINT_GAS: u128 = 1_750_000;
/// The blob gas of a checkpoint with six blobs, times the factor of three speed-ups. A node's speed-ups ignore its blob ceiling.
const CHECKPOINT_BLOB_GAS: u128 = 6 * 131_072 * 8;

/// Returns a keystore file without its publishers and funding accounts. A file that has none is returned unchanged.
pub(crate) fn remove_from(file: Vec<u8>) -> Result<Vec<u8>> {
    let original: Value = serde_json::from_str(ollin_text::decode(&file)?)?;
    let mut keystore = original.clone();
    let remove = |entry: &mut Value| {
        entry.as_object_mut().into_iter().for_each(|fields| fields.retain(|name, _| !SENDER_FIELDS.contains(&name.as_str())));
    };
    remove(&mut keystore);
    keystore.get_mut("validators").and_then(Value::as_array_mut).into_iter().flatten().for_each(remove);
    Ok(if keystore == original { file } else { serde_json::to_vec_pretty(&keystore)? })
}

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
