//! Recognizes a failed attempt of the node to replace an L1 transaction, so that the companion can delay the error.
//!
//! An official node stores its raised fees before it asks for the signature. After an error it waits one second, and raises them
//! again. Within a minute, its cancellation would offer an absurd tip, or a blob fee that no cap allows. The node has no timeout
//! for this call, so a delay keeps its raises at their ordinary pace.
//!
//! Source: npm @aztec/ethereum 4.1.2, `monitorTransaction` in `src/l1_tx_utils/l1_tx_utils.ts`.

use std::collections::BTreeMap;
use std::time::Duration;

use alloy_primitives::Address;
use parking_lot::Mutex;
use serde_json::Value;

use crate::signer;

/// The time that an official node waits between two speed-ups by default.
const FAILED_REPLACEMENT_DELAY: Duration = Duration::from_secs(12);

/// The highest nonce that was signed for each account. Only accounts in the replicas' keystores get an entry. The lock is held
/// for one lookup or update.
#[derive(Default)]
pub(super) struct SignedNonces(Mutex<BTreeMap<Address, u64>>);

impl SignedNonces {
    /// Records a signer call with its response, and returns the time by which that response must be delayed.
    pub(super) fn record(&self, call: &[u8], response: &[u8]) -> Duration {
        let Some((account, nonce)) = signer::sender_and_nonce(call) else { return Duration::ZERO };
        let is_signed = serde_json::from_slice::<Value>(response).is_ok_and(|response| response["result"].is_string());
        let mut nonces = self.0.lock();
        match nonces.get(&account).is_some_and(|highest| nonce <= *highest) {
            true if !is_signed => return FAILED_REPLACEMENT_DELAY,
            false if is_signed => drop(nonces.insert(account, nonce)),
            true | false => {}
        }
        Duration::ZERO
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn only_an_error_for_a_nonce_that_was_signed_before_is_delayed() {
        let (nonces, signed, refused) = (SignedNonces::default(), br#"{"result":"0x02"}"#, br#"{"error":{"code":-32000}}"#);
        let is_delayed = |account: u8, nonce: &str, response: &[u8]| {
            let from = Address::repeat_byte(account);
            let fields = json!({"from": from, "to": from, "nonce": nonce, "gas": "0x1", "maxFeePerGas": "0x1", "maxPriorityFeePerGas": "0x1"});
            let call = json!({"id": 1, "method": "eth_signTransaction", "params": [fields]});
            !nonces.record(call.to_string().as_bytes(), response).is_zero()
        };
        assert!(!is_delayed(1, "0x5", refused) && !is_delayed(1, "0x5", refused));
        assert!(!is_delayed(1, "0x5", signed) && !is_delayed(1, "0x6", signed) && !is_delayed(1, "0x5", signed));
        assert!(is_delayed(1, "0x5", refused) && is_delayed(1, "0x6", refused) && is_delayed(1, "0x6", b""));
        assert!(!is_delayed(1, "0x7", refused) && !is_delayed(2, "0x5", refused));
        assert_eq!(nonces.record(br#"{"method":"eth_accounts"}"#, refused), Duration::ZERO);
    }
}
