//! Lists what keystores hold, so that two sets of them can be compared for a key that would be lost.

use std::collections::BTreeSet;
use std::fmt;

use alloy_primitives::Address;
use ollin_keystore::document::{Account, KeystoreTable};

/// An entry in a folder of keystores.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum HeldKey {
    /// An account, wherever its key is.
    Listed(Address),
    /// An account whose key is in a keystore, or in a file that a keystore names.
    Secret(Address),
    /// An attester's BLS key, with its text unless it is encrypted or derived.
    Bls(Address, Option<String>),
    /// The hash of a file that is no keystore, such as an encrypted key.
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

impl fmt::Display for HeldKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Listed(address) | Self::Secret(address) => write!(f, "the key of {address}"),
            Self::Bls(address, _) => write!(f, "the BLS key of {address}"),
            Self::File(hash) => write!(f, "the file with SHA-256 {hash:.8}"),
        }
    }
}
