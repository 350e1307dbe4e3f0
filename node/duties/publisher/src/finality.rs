//! Determines whether a nonce spent by one of our attempts is final, not yet final, or unspent again after a reorg (rule R22). It
//! is a pure function of one observation of L1.

use ollin_consensus::MinedNonce;
use ollin_protocol::units::L1BlockNumber;

/// One observation of L1's state for a nonce.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct NonceObservation {
    /// The block that contains our transaction, or `None` if no block does.
    pub block: Option<L1BlockNumber>,
    /// The publisher account's transaction count on L1, which is its next unspent nonce.
    pub count: u64,
    /// The latest finalized L1 block.
    pub finalized: L1BlockNumber,
}

/// The status of a nonce that one of our attempts had spent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NonceStatus {
    /// The nonce is spent, but not in a finalized block yet.
    Spent,
    /// The nonce is spent for good. After a reorg, a different transaction may have spent it.
    Final,
    /// The nonce is unspent again, because a reorg removed the transaction.
    Gone,
}

/// Checks whether the receipt of a mined transaction must be fetched again. That is the case if the account's transaction `count`
/// shows its nonce as unspent again, or if its block is finalized.
///
/// Fetching it at other times would poll hundreds of receipts again and again while L1 is not finalizing.
pub fn needs_receipt(mined: &MinedNonce, count: u64, finalized: L1BlockNumber) -> bool {
    count <= mined.nonce || mined.at.l1_block <= finalized
}

/// Returns whether the `mined` nonce is spent, final or unspent again, according to `look`, the latest observation of L1.
pub fn follow(mined: &MinedNonce, look: &NonceObservation) -> NonceStatus {
    let is_spent = look.count > mined.nonce;
    match look.block {
        None if !is_spent => NonceStatus::Gone,
        block if is_spent && block.unwrap_or(mined.at.l1_block) <= look.finalized => NonceStatus::Final,
        Some(_) | None => NonceStatus::Spent,
    }
}

#[cfg(test)]
mod tests {
    use alloy::primitives::B256;
    use ollin_consensus::MinedAt;

    use super::*;

    #[test]
    fn a_mined_nonce_is_final_with_its_l1_block_and_reorged_out_only_if_unspent_again() {
        let block = L1BlockNumber::new;
        let mined = MinedNonce {
            nonce: 3,
            at: MinedAt { tx_hash: B256::ZERO, l1_block: block(7), l1_block_hash: B256::ZERO },
            attempts: Vec::new(),
        };
        let nonce_status = |at: Option<u64>, count, finalized| {
            follow(&mined, &NonceObservation { block: at.map(block), count, finalized: block(finalized) })
        };
        assert_eq!(nonce_status(Some(7), 4, 6), NonceStatus::Spent);
        assert_eq!(nonce_status(Some(7), 4, 7), NonceStatus::Final);
        assert_eq!(nonce_status(Some(9), 4, 8), NonceStatus::Spent, "a reorg has moved it");
        assert_eq!(nonce_status(Some(7), 3, 9), NonceStatus::Spent, "its count lags");
        assert_eq!(nonce_status(None, 4, 6), NonceStatus::Spent, "its receipt lags, or another took its place");
        assert_eq!(nonce_status(None, 4, 7), NonceStatus::Final);
        assert_eq!(nonce_status(None, 3, 9), NonceStatus::Gone);
        let is_asked = |count, finalized| needs_receipt(&mined, count, block(finalized));
        assert!(is_asked(3, 6) && is_asked(4, 7) && !is_asked(4, 6));
    }
}
