//! Matches a mined transaction to a recorded attempt by comparing their target, gas limit and fees.
//!
//! Normally an attempt is identified by its hash, which we get by signing it again. That is not allowed once its slot is closed,
//! its attester is frozen or its records are dropped, and a hardware module would give another hash. The nonce may still be
//! spent, and the publisher sends nothing more until it knows which transaction spent it.

use alloy::primitives::Address;
use ollin_consensus::{AttemptContent, RecordedAttempt};
use ollin_l1::SpentNonce;

/// Returns the pending attempt in `open` with the same target, gas limit and fees as the mined transaction `spent`. At most one
/// attempt can match, because each attempt at a nonce doubles the fees.
pub fn match_attempt<'a>(open: &'a [RecordedAttempt], multicall: Address, spent: &SpentNonce) -> Option<&'a RecordedAttempt> {
    open.iter().rev().find(|attempt| {
        let request = &attempt.request;
        let blob_cap = attempt.holds_blobs.then_some(request.fees.max_fee_per_blob_gas);
        let target = match request.content {
            AttemptContent::Bundle { .. } | AttemptContent::Calls(_) => multicall,
            AttemptContent::Cancellation | AttemptContent::PlainCancellation => request.publisher,
        };
        spent.to == Some(target)
            && spent.gas_limit == request.gas_limit
            && spent.max_fee_per_gas == request.fees.max_fee_per_gas
            && spent.max_priority_fee_per_gas == Some(request.fees.max_priority_fee_per_gas)
            && spent.max_fee_per_blob_gas == blob_cap
    })
}

#[cfg(test)]
mod tests {
    use alloy::primitives::B256;
    use ollin_consensus::{AttemptRequest, Fees};
    use ollin_guard::{Duty, DutyKind};
    use ollin_protocol::units::{L1BlockNumber, Slot};

    use super::*;

    const MULTICALL: Address = Address::repeat_byte(7);

    fn attempt(number: u32) -> RecordedAttempt {
        let fee = 10_u128 << number;
        let duty = Duty { attester: Address::repeat_byte(2), slot: Slot::new(9), kind: DutyKind::AttestationsAndSigners };
        let request = AttemptRequest {
            slot: duty.slot,
            publisher: Address::repeat_byte(1),
            nonce: 3,
            content: AttemptContent::Bundle { duty },
            gas_limit: 500,
            fees: Fees { max_priority_fee_per_gas: fee, max_fee_per_gas: 3 * fee, max_fee_per_blob_gas: 5 * fee },
        };
        RecordedAttempt { number, request, holds_blobs: true, root: None }
    }

    fn mined(attempt: &RecordedAttempt) -> SpentNonce {
        let fees = attempt.request.fees;
        SpentNonce {
            transaction: B256::repeat_byte(4),
            block: L1BlockNumber::new(12),
            to: Some(MULTICALL),
            gas_limit: attempt.request.gas_limit,
            max_priority_fee_per_gas: Some(fees.max_priority_fee_per_gas),
            max_fee_per_gas: fees.max_fee_per_gas,
            max_fee_per_blob_gas: attempt.holds_blobs.then_some(fees.max_fee_per_blob_gas),
        }
    }

    #[test]
    fn a_mined_transaction_is_matched_to_its_attempt_by_target_gas_limit_and_fees() {
        let open = [attempt(0), attempt(1), attempt(2)];
        for one in &open {
            assert_eq!(match_attempt(&open, MULTICALL, &mined(one)), Some(one));
        }
    }

    #[test]
    fn a_mined_transaction_matches_a_cancellation_only_if_sent_to_the_publisher() {
        let mut cancelled = attempt(0);
        cancelled.request.content = AttemptContent::Cancellation;
        let spent = mined(&cancelled);
        assert_eq!(match_attempt(&[cancelled], MULTICALL, &spent), None);
        let to_itself = SpentNonce { to: Some(cancelled.request.publisher), ..spent };
        assert_eq!(match_attempt(&[cancelled], MULTICALL, &to_itself), Some(&cancelled));
    }

    #[test]
    fn a_transaction_with_another_target_gas_limit_or_fee_matches_no_attempt() {
        let open = [attempt(0), attempt(1)];
        let ours = mined(&open[1]);
        let fees = open[1].request.fees;
        let others = [
            SpentNonce { to: None, ..ours },
            SpentNonce { to: Some(Address::repeat_byte(8)), ..ours },
            SpentNonce { gas_limit: 501, ..ours },
            SpentNonce { max_fee_per_gas: fees.max_fee_per_gas + 1, ..ours },
            SpentNonce { max_priority_fee_per_gas: None, ..ours },
            SpentNonce { max_priority_fee_per_gas: Some(fees.max_priority_fee_per_gas + 1), ..ours },
            SpentNonce { max_fee_per_blob_gas: None, ..ours },
            SpentNonce { max_fee_per_blob_gas: Some(1), ..ours },
        ];
        for other in others {
            assert_eq!(match_attempt(&open, MULTICALL, &other), None, "{other:?}");
        }
    }
}
