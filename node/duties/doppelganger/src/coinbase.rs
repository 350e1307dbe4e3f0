//! Finds the address that gets a checkpoint's reward in the calldata that proposed it.

use alloy_primitives::{Address, U256};
use ollin_protocol::units::Slot;

/// Returns the `coinbase` of the checkpoint for `slot`, which starts at the Unix time `start`.
///
/// The headers of 4.1.2, 5 and 6 differ, but all have the slot, its start and the coinbase in three consecutive words. The result is
/// `None` if the calldata has no such header, or several that disagree.
pub(crate) fn find(calldata: &[u8], slot: Slot, start: u64) -> Option<Address> {
    let prefix = [&U256::from(slot.get()).to_be_bytes::<32>()[..], &U256::from(start).to_be_bytes::<32>(), &[0; 12]].concat();
    // A forwarding contract may pack its arguments, so the header need not be aligned to a word.
    let mut found = calldata.windows(96).filter_map(|words| words.strip_prefix(&prefix[..])).map(Address::from_slice);
    let first = found.next()?;
    found.all(|other| other == first).then_some(first)
}

#[cfg(test)]
mod tests {
    use alloy_primitives::{Bytes, address};
    use serde_json::Value;

    use super::*;

    #[test]
    fn the_coinbase_is_found_in_real_transactions_of_version_5_unless_two_headers_disagree() {
        let fixture: Value = serde_json::from_str(include_str!("../fixtures/checkpoints-v5.json")).unwrap();
        for checkpoint in fixture["checkpoints"].as_array().unwrap() {
            let input: Bytes = checkpoint["input"].as_str().unwrap().parse().unwrap();
            let slot = Slot::new(checkpoint["slot"].as_u64().unwrap());
            let start = U256::from_be_slice(&input[4 + 8 * 32..4 + 9 * 32]).to();
            assert_eq!(find(&input, slot, start), Some(address!("f39fd6e51aad88f6f4ce6ab8827279cfffb92266")));
            assert_eq!(find(&input, slot, start + 1), None);
            let mut twice = input.repeat(2);
            twice[4 + 10 * 32 - 1] ^= 1;
            assert_eq!(find(&twice, slot, start), None);
        }
    }
}
