//! Makes a rollup's slot numbers, committees and proposers follow from a seed, by writing to the rollup's storage.
//!
//! The contract draws them from the epoch, the slot and a stored list of randao values. Without a seed, the slot depends on the age
//! of the cached deployment, and the list on anvil's randomness.
//!
//! Source: npm @aztec/l1-artifacts 4.1.2, `TimeLib.sol`, `ValidatorSelectionLib.sol`.

use alloy::primitives::{Address, B256, U256, keccak256};

use crate::clock::unix_now_s;
use crate::error::DevL1Error;
use crate::profile::RollupProfile;
use crate::rpc::ClientRpc;

/// Lets the first rollup begin in the slot of a fresh deployment, with the committees of `seed`.
pub(crate) async fn fix_first_rollup(
    rpc: &ClientRpc,
    rollup: Address,
    profile: RollupProfile,
    seed: u64,
) -> Result<(), DevL1Error> {
    set_genesis_time(rpc, rollup, unix_now_s().saturating_sub(profile.backdate_s())).await?;
    fix_randao(rpc, rollup, seed).await
}

/// Returns the genesis time of a further rollup that was deployed at `deployed_s`. It is the latest time up to then that lies
/// `offset_s` seconds and a whole number of the rollup's slots after the first rollup's genesis.
pub(crate) fn further_genesis_time(first_genesis_s: u64, deployed_s: u64, slot_duration_s: u64, offset_s: u64) -> u64 {
    let earliest_s = first_genesis_s + offset_s % slot_duration_s;
    deployed_s - deployed_s.saturating_sub(earliest_s) % slot_duration_s
}

/// Moves the beginning of slot 0, which is the lower half of a storage word.
pub(crate) async fn set_genesis_time(rpc: &ClientRpc, rollup: Address, genesis_s: u64) -> Result<(), DevL1Error> {
    let position = keccak256("aztec.time.storage").into();
    let word: U256 = rpc.request("eth_getStorageAt", (rollup, position, "latest")).await?;
    store(rpc, rollup, position, ((word >> 128) << 128) | U256::from(genesis_s)).await
}

/// Makes `seed` the randao value of every epoch.
///
/// Each entry of the contract's list has a value above a 32-bit time. The first entry holds from the time 0. The second has the
/// last possible time, and the contract appends only entries that are later than its last one.
pub(crate) async fn fix_randao(rpc: &ClientRpc, rollup: Address, seed: u64) -> Result<(), DevL1Error> {
    let length = U256::from_be_bytes(keccak256("aztec.validator_selection.storage").0) + U256::ONE;
    let first_entry = U256::from_be_bytes(keccak256(B256::from(length)).0);
    let value = U256::from(seed) << 32;
    store(rpc, rollup, first_entry, value).await?;
    store(rpc, rollup, first_entry + U256::ONE, value | U256::from(u32::MAX)).await?;
    store(rpc, rollup, length, U256::from(2)).await
}

async fn store(rpc: &ClientRpc, contract: Address, position: U256, word: U256) -> Result<(), DevL1Error> {
    rpc.request::<_, bool>("anvil_setStorageAt", (contract, position, B256::from(word))).await.map(drop)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_further_rollup_is_in_its_first_slot_and_has_its_offset_whenever_it_is_deployed() {
        for deployed_s in 5_000..5_020 {
            for offset_s in [0, 1, 5, 6, u64::MAX] {
                let genesis_s = further_genesis_time(1_001, deployed_s, 6, offset_s);
                assert!((genesis_s..genesis_s + 6).contains(&deployed_s));
                assert_eq!((genesis_s - 1_001) % 6, offset_s % 6);
            }
        }
    }
}
