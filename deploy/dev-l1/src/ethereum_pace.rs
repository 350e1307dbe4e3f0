//! Mines L1 blocks at Ethereum's pace, for the profile `real`.
//!
//! On Ethereum, block timestamps are exactly 12 s apart, and every slot of the rollup begins with a block. anvil's own timer
//! drifts on a busy machine, so this module mines each block itself.

use std::sync::Arc;
use std::time::Duration;

use alloy::primitives::Address;
use tokio::sync::Mutex;

use crate::clock::{since_1970, unix_now_s};
use crate::control::Mining;
use crate::error::DevL1Error;
use crate::profile::RollupProfile;
use crate::rpc::ClientRpc;
use crate::seed::set_genesis_time;

/// The epoch in which the chain starts. It is the first one that has a committee, because the validator set lags by two epochs.
const FIRST_EPOCH: u64 = 3;
/// The number of slots from the start of the chain to the end of its first epoch. Even a short run therefore sees a new
/// committee.
const SLOTS_TO_EPOCH_END: u64 = 4;

/// Moves the rollup's genesis so that a slot shortly before the end of an epoch begins now, and mines that slot's first block.
/// anvil then mines only on request.
pub(crate) async fn start(rpc: &ClientRpc, rollup: Address, profile: RollupProfile) -> Result<(), DevL1Error> {
    rpc.request::<_, ()>("evm_setAutomine", (false,)).await?;
    rpc.request::<_, bool>("anvil_removeBlockTimestampInterval", ()).await?;
    let now_s = unix_now_s();
    let slot = (FIRST_EPOCH + 1) * profile.epoch_duration_slots() - SLOTS_TO_EPOCH_END;
    let genesis_s = now_s.saturating_sub(slot * profile.slot_duration_s());
    set_genesis_time(rpc, rollup, genesis_s).await?;
    mine(rpc, now_s).await
}

/// Mines a block at every multiple of `interval_s` after `genesis_s`, unless mining is paused. Returns only on an error.
pub(crate) async fn run(rpc: ClientRpc, genesis_s: u64, interval_s: u64, mining: Arc<Mutex<Mining>>) -> DevL1Error {
    loop {
        let due_s = genesis_s + (unix_now_s().saturating_sub(genesis_s) / interval_s + 1) * interval_s;
        tokio::time::sleep(Duration::from_secs(due_s).saturating_sub(since_1970())).await;
        let mining = mining.lock().await;
        if *mining == Mining::Running
            && let Err(error) = mine(&rpc, due_s).await
        {
            return error;
        }
    }
}

/// Mines a block with this timestamp, unless the chain has reached that time already.
async fn mine(rpc: &ClientRpc, timestamp_s: u64) -> Result<(), DevL1Error> {
    if rpc.head().await?.timestamp >= timestamp_s {
        return Ok(());
    }
    rpc.request::<_, ()>("evm_setNextBlockTimestamp", (timestamp_s,)).await?;
    rpc.request::<_, serde_json::Value>("evm_mine", ()).await.map(drop)
}
