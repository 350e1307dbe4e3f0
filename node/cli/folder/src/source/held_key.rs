//! Lists what keystores hold, so that two sets of them can be compared for a key that would be lost.

use std::collections::BTreeSet;

use alloy_primitives::Address;
use ollin_keystore::document::{Account, KeystoreTable};

/// An entry in a folder of keystores.
#[derive(PartialEq, Eq, PartialOrd, Ord, derive_more::Display)]
pub(super) enum HeldKey {
    /// An account, wherever its key is.
    #[display("the key of {_0}")]
    Listed(Address),
    /// An account whose key is in a keystore, or in a file that a keystore names.
    #[display("the key of {_0}")]
    Secret(Address),
    /// An attester's BLS key, with its text unless it is encrypted or derived.
    #[display("the BLS key of {_0}")]
    Bls(Address, Option<String>),
    /// The hash of a file that is no keystore, such as an encrypted key.
    #[display("the file with SHA-256 {_0:.8}")]
    File(String),
}

impl HeldKey {
    /// Returns the accounts and the keys of `table`.
    pub(super) fn all_of(table: &KeystoreTable) -> BTreeSet<Self> {
        let top_level = table.files.values().flat_map(|file| [&file.default_publishers, &file.slashers, &file.provers]).flatten();
        let mut held = BTreeSet::new();
        for key in
            table.attesters().map(|(attester, _)| attester).chain(table.publishers()).chain(table.funders()).chain(top_level)
        {
            held.insert(Self::Listed(key.address));
            if !matches!(key.account.eth(), Account::Address(_) | Account::Remote { .. }) {
                held.insert(Self::Secret(key.address));
            }
            if let Account::WithBls { bls: Some(bls), .. } = &key.account {
                let text = if let Account::PrivateKey(text) = &**bls { Some(text.to_lowercase()) } else { None };
                held.insert(Self::Bls(key.address, text));
            }
        }
        held
    }
}
