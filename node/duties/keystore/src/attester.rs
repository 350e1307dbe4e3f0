//! The public settings of an attester, without its key.

use alloy_primitives::Address;
use ollin_protocol::field::Fr;

/// An attester's address and settings from the keystore file, without its key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AttesterEntry {
    pub address: Address,
    /// The L1 address that receives rewards. It defaults to the attester's own address.
    pub coinbase: Address,
    /// False if `coinbase` is only the default.
    pub names_coinbase: bool,
    /// The Aztec address that receives fees on L2.
    pub fee_recipient: Fr,
    /// The accounts that may pay for the attester's L1 transactions, in order of preference. The list can be empty only if the
    /// keystore was loaded for a drop-in replica.
    pub publishers: Vec<Address>,
}
