//! Deploys stub contracts on L1 that implement a few getters and revert on every other call. If a replica starts against such a
//! stub, that proves it needs no other function.

use alloy::primitives::{Address, Bytes, U256, hex, keccak256};
use anyhow::Result;
use serde_json::{Value, json};

use super::fixture::AdoptionFixture;
use crate::rpc::Rpc;
use crate::test_chain::STEP_TIMEOUT;
use crate::wait::until;

/// The size in bytes of the EVM code for one getter.
const GETTER_BYTES: usize = 56;

/// Installs a stub contract at `address`. Each entry of `getters` is a function signature and the 32-byte value that the function
/// returns.
pub(crate) async fn deploy(l1: &Rpc, address: Address, getters: &[(&str, U256)]) -> Result<()> {
    let mut code = String::from("0x");
    for (count, (signature, word)) in (1..).zip(getters) {
        let (selector, next) = (hex::encode(calldata(signature, &[])), count * GETTER_BYTES - 1);
        // Jump to the next getter unless the selector matches:
        // PUSH0 CALLDATALOAD PUSH1 224 SHR PUSH4 selector EQ ISZERO PUSH2 next JUMPI
        code += &format!("5f3560e01c63{selector}141561{next:04x}57");
        // Return the getter's value, and mark where the next getter begins:
        // PUSH32 word PUSH0 MSTORE PUSH1 32 PUSH0 RETURN JUMPDEST
        code += &format!("7f{word:064x}5f5260205ff35b");
    }
    // Revert if no selector has matched: PUSH0 PUSH0 REVERT
    l1.call::<Value>("anvil_setCode", json!([address, code + "5f5ffd"])).await.map(drop)
}

/// Installs a stub rollup with only four getters at `address`. Its slots are as long as those of the test's real rollup.
pub(super) async fn deploy_rollup(stage: &AdoptionFixture<'_>, address: Address, genesis_time: u64) -> Result<()> {
    let getters = [
        ("getVersion()", 6),
        ("getGenesisTime()", genesis_time),
        ("getSlotDuration()", stage.site.l1_info().slot_duration),
        ("getEpochDuration()", 32),
    ];
    deploy(&stage.l1, address, &getters.map(|(signature, number)| (signature, U256::from(number)))).await
}

/// Adds `rollup` to the development L1's registry by impersonating the registry's owner. This makes it the network's current
/// ("canonical") rollup.
pub(crate) async fn make_canonical(l1: &Rpc, registry: Address, rollup: Address) -> Result<()> {
    let ask = async |getter| {
        l1.call("eth_call", json!([{"to": registry, "data": calldata(getter, &[])}, "latest"])).await.map(Address::from_word)
    };
    let owner = ask("owner()").await?;
    let add = json!({"from": owner, "to": registry, "data": calldata("addRollup(address)", rollup.into_word().as_slice())});
    for (method, parameters) in [
        ("anvil_setBalance", json!([owner, U256::from(u64::MAX)])),
        ("anvil_impersonateAccount", json!([owner])),
        ("eth_sendTransaction", json!([add])),
    ] {
        l1.call::<Value>(method, parameters).await?;
    }
    until("the next rollup", STEP_TIMEOUT, || async {
        ask("getCanonicalRollup()").await.ok().filter(|canonical| *canonical == rollup)
    })
    .await?;
    Ok(())
}

/// Returns the calldata for the function with this `signature`: its selector, followed by `arguments`.
pub(super) fn calldata(signature: &str, arguments: &[u8]) -> Bytes {
    [&keccak256(signature)[..4], arguments].concat().into()
}
