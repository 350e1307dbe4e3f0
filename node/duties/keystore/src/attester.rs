//! The public settings of an attester, without its key.

use std::collections::BTreeSet;
use std::sync::Arc;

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
    /// keystore was loaded for a drop-in replica. All attesters with the default publishers share one list.
    pub publishers: Arc<[Address]>,
}

impl AttesterEntry {
    /// Returns the publishers of all `entries`. It visits a shared list once, because thousands of attesters may share a long one.
    pub fn publishers_of<'a>(entries: impl IntoIterator<Item = &'a Self>) -> BTreeSet<Address> {
        let mut visited = BTreeSet::new();
        let lists = entries.into_iter().map(|entry| &entry.publishers).filter(|list| visited.insert(list.as_ptr()));
        lists.flat_map(|list| list.iter().copied()).collect()
    }
}
