//! Computes the genesis state, which precedes the first block and depends on the set of pre-funded accounts.

use std::collections::BTreeMap;

use crate::field::Fr;
use crate::hash::poseidon2_hash_with_separator;
use crate::header::{BlockHeader, PartialState, StateReference, TreeSnapshot};
use crate::tree::{
    ARCHIVE_HEIGHT, Frontier, GENESIS_LEAVES, IndexedLeaf, MESSAGE_TREE_HEIGHT, NOTE_HASH_TREE_HEIGHT, NULLIFIER_TREE_HEIGHT,
    PUBLIC_DATA_TREE_HEIGHT,
};

/// The hash domain separator for the storage slot of a map entry. Source: npm @aztec/constants 4.1.2, `PUBLIC_STORAGE_MAP_SLOT`.
const PUBLIC_STORAGE_MAP_SLOT: u32 = 4_015_149_901;

/// The hash domain separator for a key of the public data tree. Source: npm @aztec/constants 4.1.2, `PUBLIC_LEAF_SLOT`.
const PUBLIC_LEAF_SLOT: u32 = 1_247_650_290;

/// The address of the contract for fee juice, the asset in which L2 fees are paid. Source: npm @aztec/constants 4.1.2.
const FEE_JUICE_ADDRESS: u64 = 5;

/// The storage slot of the balance map in the fee juice contract. Source: npm @aztec/constants 4.1.2.
const FEE_JUICE_BALANCES_SLOT: u64 = 1;

/// The initial fee balance of each account that is funded at genesis, 10^22.
const FUNDED_BALANCE: u128 = 10_000_000_000_000_000_000_000;

/// The height of the subtree that holds the 128 initial leaves of the nullifier tree or the public data tree.
const GENESIS_SUBTREE_HEIGHT: u8 = 7;

/// The accounts that are funded at genesis if the `TEST_ACCOUNTS` setting is on. Source: npm @aztec/accounts 4.1.2,
/// `src/testing`.
const TEST_ACCOUNTS: [&str; 3] = [
    "0x0a60414ee907527880b7a53d4dacdeb9ef768bb98d9d8d1e7200725c13763331",
    "0x00cedf87a800bd88274762d77ffd93e97bc881d1fc99570d62ba97953597914d",
    "0x1dd551228da3a56b5da5f5d73728e08d8114f59897c27136f1bcdd4c05028905",
];

/// The fee payment contract that is funded at genesis if the `SPONSORED_FPC` setting is on. Source: npm @aztec/aztec 4.1.2.
const SPONSORED_FPC: &str = "0x09a4df73aa47f82531a038d1d51abfc85b27665c4b7ca751e2d4fa9f19caffb2";

/// The official node's settings that choose which accounts are funded at genesis. All nodes of a network must use the same
/// values.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct GenesisSettings {
    /// True if the three test accounts are funded (the `TEST_ACCOUNTS` setting).
    pub test_accounts: bool,
    /// True if the sponsored fee payment contract is funded (the `SPONSORED_FPC` setting).
    pub sponsored_fpc: bool,
    /// Additional addresses to fund (the `PREFUND_ADDRESSES` setting).
    pub prefund_addresses: Vec<Fr>,
}

/// The state before the first block, computed from the funded accounts.
///
/// The rollup contract stores the genesis archive root as `archiveAt(0)`. A different root there means that the rollup has a
/// different genesis state.
///
/// Source: npm @aztec/world-state 4.1.2 (`src/testing.ts` and the native world state).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Genesis {
    nullifiers: Vec<IndexedLeaf>,
    public_data: Vec<IndexedLeaf>,
    state: StateReference,
    block_hash: Fr,
    archive: TreeSnapshot,
}

/// An error from computing the genesis state for a set of funded accounts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum GenesisError {
    /// An address is listed twice. The official public data tree accepts each key only once.
    #[error("{0} is funded twice at genesis")]
    FundedTwice(Fr),
    /// More than 127 accounts are funded. The public data tree starts with 128 leaves, and the first is reserved for key 0.
    #[error("{0} accounts are funded at genesis, but at most 127 are allowed")]
    TooMany(usize),
}

impl GenesisSettings {
    /// The settings that fund only the three test accounts.
    pub const TEST_ACCOUNTS: Self = Self { test_accounts: true, sponsored_fpc: false, prefund_addresses: Vec::new() };

    /// Returns all addresses that these settings fund.
    pub fn addresses(&self) -> impl Iterator<Item = Fr> {
        let known = |address: &str| address.parse().expect("the addresses above are canonical");
        let test_accounts = TEST_ACCOUNTS.into_iter().filter(|_| self.test_accounts);
        let sponsored = [SPONSORED_FPC].into_iter().filter(|_| self.sponsored_fpc);
        test_accounts.chain(sponsored).map(known).chain(self.prefund_addresses.iter().copied())
    }
}

impl Genesis {
    /// Computes the genesis state of a network with these settings.
    ///
    /// # Errors
    /// [`GenesisError`] if an address is funded twice, or more than 127 addresses are funded.
    pub fn new(settings: &GenesisSettings) -> Result<Self, GenesisError> {
        let mut balances = BTreeMap::new();
        for address in settings.addresses() {
            if balances.insert(fee_juice_balance_slot(address), Fr::from_u128(FUNDED_BALANCE)).is_some() {
                return Err(GenesisError::FundedTwice(address));
            }
        }
        if balances.len() >= GENESIS_LEAVES {
            Err(GenesisError::TooMany(balances.len()))
        } else {
            Ok(Self::from_public_data(&balances))
        }
    }

    /// Finds the genesis state whose archive root is `root`, and the settings that produce it. Tries `given` first, and then
    /// every combination of `test_accounts` and `sponsored_fpc`, with and without the `prefund_addresses` of `given`. The root
    /// commits to every leaf, so a matching guess is correct.
    pub fn find_by_root(root: Fr, given: &GenesisSettings) -> Option<(Self, GenesisSettings)> {
        let guesses =
            [given.prefund_addresses.as_slice(), &[]].into_iter().flat_map(|addresses| {
                [(false, false), (true, false), (true, true), (false, true)].map(|(test_accounts, sponsored_fpc)| {
                    GenesisSettings { test_accounts, sponsored_fpc, prefund_addresses: addresses.to_vec() }
                })
            });
        let mut candidates = std::iter::once(given.clone()).chain(guesses);
        candidates
            .find_map(|settings| Some((Self::new(&settings).ok().filter(|genesis| genesis.archive.root == root)?, settings)))
    }

    /// Builds the genesis state whose public data tree holds `prefilled`. The tree is filled up to 128 leaves with padding keys
    /// 0, 1, 2 and so on, so `prefilled` must have fewer than 128 entries, and keys above those.
    fn from_public_data(prefilled: &BTreeMap<Fr, Fr>) -> Self {
        let padding = |count: usize| (0..).map(Fr::from_u64).take(count);
        let nullifiers: Vec<_> = padding(GENESIS_LEAVES).map(|key| (key, None)).collect();
        let padded = padding(GENESIS_LEAVES - prefilled.len()).map(|slot| (slot, Some(Fr::ZERO)));
        let public_data: Vec<_> = padded.chain(prefilled.iter().map(|(slot, value)| (*slot, Some(*value)))).collect();
        let (nullifiers, public_data) = (IndexedLeaf::linked_list(&nullifiers), IndexedLeaf::linked_list(&public_data));
        let state = StateReference {
            l1_to_l2_message: Frontier::new(MESSAGE_TREE_HEIGHT).snapshot(),
            partial: PartialState {
                note_hash: Frontier::new(NOTE_HASH_TREE_HEIGHT).snapshot(),
                nullifier: snapshot(NULLIFIER_TREE_HEIGHT, &nullifiers),
                public_data: snapshot(PUBLIC_DATA_TREE_HEIGHT, &public_data),
            },
        };
        let block_hash = BlockHeader { state, ..BlockHeader::default() }.hash();
        let mut archive = Frontier::new(ARCHIVE_HEIGHT);
        archive.append(block_hash).expect("an empty archive takes a leaf");
        Self { nullifiers, public_data, state, block_hash, archive: archive.snapshot() }
    }

    /// Returns the 128 initial leaves of the nullifier tree, in index order.
    pub fn nullifiers(&self) -> &[IndexedLeaf] {
        &self.nullifiers
    }

    /// Returns the 128 initial leaves of the public data tree, in index order. The padding leaves come first, followed by the
    /// funded balances.
    pub fn public_data(&self) -> &[IndexedLeaf] {
        &self.public_data
    }

    /// Returns the roots and sizes of the L1-to-L2 message, note hash, nullifier and public data trees at genesis.
    pub const fn state(&self) -> &StateReference {
        &self.state
    }

    /// Returns the header of block 0, in which everything except the state trees is zero.
    pub fn header(&self) -> BlockHeader {
        BlockHeader { state: self.state, ..BlockHeader::default() }
    }

    /// Returns the hash of block 0, which is the first leaf of the archive tree.
    pub const fn block_hash(&self) -> Fr {
        self.block_hash
    }

    /// Returns the root and size of the archive tree that holds only block 0.
    pub const fn archive(&self) -> TreeSnapshot {
        self.archive
    }
}

impl Default for Genesis {
    /// Returns the genesis state without funded accounts, as used by public networks.
    fn default() -> Self {
        Self::from_public_data(&BTreeMap::new())
    }
}

/// Returns the key in the public data tree for an account's balance of fee juice, the asset in which L2 fees are paid.
///
/// Source: npm @aztec/protocol-contracts 4.1.2, `src/fee-juice`; npm @aztec/stdlib 4.1.2, `src/hash`.
pub fn fee_juice_balance_slot(owner: Fr) -> Fr {
    let storage_slot = poseidon2_hash_with_separator(&[Fr::from_u64(FEE_JUICE_BALANCES_SLOT), owner], PUBLIC_STORAGE_MAP_SLOT);
    public_data_slot(Fr::from_u64(FEE_JUICE_ADDRESS), storage_slot)
}

/// Returns the key in the public data tree for a contract's storage slot.
pub fn public_data_slot(contract: Fr, storage_slot: Fr) -> Fr {
    poseidon2_hash_with_separator(&[contract, storage_slot], PUBLIC_LEAF_SLOT)
}

fn snapshot(height: u8, leaves: &[IndexedLeaf]) -> TreeSnapshot {
    let nodes: Vec<Fr> = leaves.iter().map(IndexedLeaf::hash).collect();
    let mut tree = Frontier::new(height);
    tree.append_padded_subtree(GENESIS_SUBTREE_HEIGHT, &nodes).expect("128 leaves fill a subtree of height 7");
    tree.snapshot()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn genesis_flags_can_be_inferred_from_the_archive_root_but_prefunded_addresses_cannot() {
        let funded = GenesisSettings { prefund_addresses: vec![Fr::from_u64(7)], ..GenesisSettings::TEST_ACCOUNTS };
        let found = |deployed: &GenesisSettings, given: &GenesisSettings| {
            Genesis::find_by_root(Genesis::new(deployed).unwrap().archive().root, given).map(|(_, settings)| settings)
        };
        let none = GenesisSettings::default();
        assert_eq!(found(&GenesisSettings::TEST_ACCOUNTS, &none), Some(GenesisSettings::TEST_ACCOUNTS));
        assert_eq!(found(&none, &funded), Some(none.clone()));
        assert_eq!(found(&funded, &funded), Some(funded.clone()));
        assert_eq!(found(&funded, &none), None);
    }

    #[test]
    fn genesis_rejects_duplicate_or_too_many_prefunded_addresses() {
        let known: Fr = SPONSORED_FPC.parse().unwrap();
        let twice = GenesisSettings { sponsored_fpc: true, prefund_addresses: vec![known], ..GenesisSettings::default() };
        assert_eq!(Genesis::new(&twice), Err(GenesisError::FundedTwice(known)));
        let many =
            |count| GenesisSettings { prefund_addresses: (0..count).map(Fr::from_u64).collect(), ..GenesisSettings::default() };
        assert_eq!(Genesis::new(&many(128)), Err(GenesisError::TooMany(128)));
        assert_eq!(Genesis::new(&many(127)).unwrap().public_data()[0].key, Fr::ZERO);
    }
}
