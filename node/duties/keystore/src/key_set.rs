//! The keys that one reading of the keystore's files has yielded.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use alloy_primitives::Address;

use crate::attester::AttesterEntry;
use crate::signer::{SenderKey, Signer};

/// The keys from one reading of the keystore's files. A reload replaces the whole set, so no request sees a mix of two readings.
#[derive(Debug, Default)]
pub(crate) struct KeySet {
    pub(crate) attesters: BTreeMap<Address, (AttesterEntry, Signer)>,
    pub(crate) publishers: BTreeMap<Address, SenderKey>,
    pub(crate) funders: BTreeMap<Address, Funder>,
}

/// A `fundingAccount` of the keystore, from which official nodes send ether to their publishers.
#[derive(Debug)]
pub(crate) struct Funder {
    pub(crate) key: SenderKey,
    /// The publishers that this account may pay. Accounts that may pay the same ones share the set.
    pub(crate) publishers: Arc<BTreeSet<Address>>,
}

impl KeySet {
    /// Allows the account of `key` to pay `publishers`, in addition to those that it may pay already.
    pub(crate) fn add_funder(&mut self, key: SenderKey, publishers: &Arc<BTreeSet<Address>>) {
        let funder = self.funders.entry(key.address()).or_insert_with(|| Funder { key, publishers: Arc::clone(publishers) });
        if !Arc::ptr_eq(&funder.publishers, publishers) {
            Arc::make_mut(&mut funder.publishers).extend(publishers.iter());
        }
    }
}
