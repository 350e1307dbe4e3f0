//! Contracts that answer a few getters and revert at every other call: whoever starts on one has asked for nothing else.

use alloy::primitives::{Address, Bytes, U256, hex, keccak256};
use anyhow::Result;
use serde_json::{Value, json};

use super::stage::Stage;
use crate::rpc::Rpc;

/// Bytes of the code for one getter.
const GETTER_BYTES: usize = 56;

/// Puts a contract at `address` that answers each signature with its word.
pub(super) async fn deploy(l1: &Rpc, address: Address, getters: &[(&str, U256)]) -> Result<()> {
    let mut code = String::from("0x");
    for (count, (signature, word)) in (1..).zip(getters) {
        let (selector, next) = (hex::encode(call(signature, &[])), count * GETTER_BYTES - 1);
        // PUSH0 CALLDATALOAD PUSH1 224 SHR PUSH4 selector EQ ISZERO PUSH2 next JUMPI
        code += &format!("5f3560e01c63{selector}141561{next:04x}57");
        // PUSH32 word PUSH0 MSTORE PUSH1 32 PUSH0 RETURN JUMPDEST
        code += &format!("7f{word:064x}5f5260205ff35b");
    }
    // PUSH0 PUSH0 REVERT
    l1.call::<Value>("anvil_setCode", json!([address, code + "5f5ffd"])).await.map(drop)
}

/// Puts a rollup of four getters at `address`, with slots as long as the site's.
pub(super) async fn deploy_rollup(stage: &Stage<'_>, address: Address, genesis_time: u64) -> Result<()> {
    let getters = [
        ("getVersion()", 6),
        ("getGenesisTime()", genesis_time),
        ("getSlotDuration()", stage.site.facts().slot_duration),
        ("getEpochDuration()", 32),
    ];
    deploy(&stage.l1, address, &getters.map(|(signature, number)| (signature, U256::from(number)))).await
}

/// The data of a call.
pub(super) fn call(signature: &str, arguments: &[u8]) -> Bytes {
    [&keccak256(signature)[..4], arguments].concat().into()
}
