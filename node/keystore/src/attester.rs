//! An attester without its key.

use alloy_primitives::Address;
use ollin_protocol::field::Fr;

/// What an attester's file says beside its key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AttesterEntry {
    /// Its identity.
    pub address: Address,
    /// L1 recipient of rewards; its own address where the file names none.
    pub coinbase: Address,
    /// L2 recipient of fees.
    pub fee_recipient: Fr,
    /// Accounts that may pay for its L1 transactions, in order of preference; never empty.
    pub publishers: Vec<Address>,
}
