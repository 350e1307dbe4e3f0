//! Builds test transactions without a wallet. On a network that checks no proofs, the output of the private kernel circuit can be
//! filled in by hand.

use std::sync::LazyLock;

use ollin_protocol::field::Fr;
use ollin_protocol::genesis::GenesisSettings;
use ollin_protocol::hash::sha256_pair;
use ollin_protocol::header::{BlockHeader, GasFees};
use ollin_protocol::tx::{
    Expiry, Gas, GasSettings, KernelEnd, KernelOutput, PROTOCOL_CONTRACTS_HASH, Padded, PrivateLog, SideEffects, Tx, TxConstants,
    VK_TREE_ROOT,
};

use crate::anvil::CHAIN_ID;
use crate::profile::FundedAccounts;

/// The gas that a test transaction declares as used. It is what the private kernel circuits would charge for its two notes, three
/// nullifiers and two logs.
const GAS: Gas = Gas { da_gas: 96 + 32 * (2 + 3 + 2 * 17), l2_gas: 440_000 + 2 * 9_200 + 3 * 16_000 + 2 * 2_500 };
/// The maximum gas prices of a test transaction, several times the highest price on a fresh development L1. A test account's
/// balance covers about 2,000 transactions at these prices.
const MAX_FEES: GasFees = GasFees { fee_per_da_gas: 0, fee_per_l2_gas: 10_000_000_000_000 };

/// The genesis block header, which test transactions use as their anchor block. It is the only block that every chain with funded
/// test accounts shares.
static ANCHOR: LazyLock<BlockHeader> = LazyLock::new(|| FundedAccounts::TestAccounts.genesis().header());

/// Builds a transaction shaped like a private transfer and paid by the first test account. Its notes, nullifiers and logs are
/// meaningless values derived from `seed`. Official nodes on the `local` network accept it too.
pub fn test_transaction(rollup_version: u64, seed: u64) -> Tx {
    let mut last = Fr::ZERO;
    let mut next = || {
        last = sha256_pair(Fr::from_u64(seed), last);
        last
    };
    let side_effects = SideEffects {
        note_hashes: filled(2, &mut next),
        nullifiers: filled(3, &mut next),
        private_logs: filled(2, || PrivateLog { fields: std::array::from_fn(|_| next()), emitted_length: 16 }),
        ..SideEffects::default()
    };
    let data = KernelOutput {
        constants: TxConstants {
            anchor: *ANCHOR,
            chain_id: Fr::from_u64(CHAIN_ID),
            rollup_version: Fr::from_u64(rollup_version),
            gas_settings: GasSettings { gas_limits: GAS, max_fees_per_gas: MAX_FEES, ..GasSettings::default() },
            vk_tree_root: VK_TREE_ROOT.try_into().expect("a root is a field element"),
            protocol_contracts_hash: PROTOCOL_CONTRACTS_HASH.try_into().expect("a hash is a field element"),
        },
        gas_used: GAS,
        fee_payer: GenesisSettings::TEST_ACCOUNTS.addresses().next().expect("there are three"),
        expiry: Expiry::new(u32::MAX.into()),
        end: KernelEnd::Rollup(Box::new(side_effects)),
    };
    Tx { hash: data.tx_hash(), data, proof: Padded::default(), contract_class_logs: Vec::new(), calldata: Vec::new() }
}

fn filled<T: Default + PartialEq, const N: usize>(count: usize, item: impl FnMut() -> T) -> Padded<T, N> {
    Padded::new(std::iter::repeat_with(item).take(count).collect()).expect("a transaction has room for 64 of each")
}
