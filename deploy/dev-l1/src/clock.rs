//! Keeps anvil's block timestamps in step with the wall clock, and polls conditions with a timeout.

use std::future::Future;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use tokio::time::Instant;

use crate::error::DevL1Error;
use crate::rpc::ClientRpc;

/// The interval at which `poll_until` checks its condition.
const POLL_INTERVAL: Duration = Duration::from_millis(20);
/// The maximum delay between the start of a wall-clock second and the mining of that second's block.
const MAX_MINING_DELAY: Duration = Duration::from_millis(200);
/// The longest wait for the wall clock to pass the latest block timestamp of a chain state loaded from the cache. That timestamp
/// can be in the future if the system clock was set back.
const CLOCK_SYNC_TIMEOUT: Duration = Duration::from_secs(60);
/// The maximum difference, in seconds, between the L1 head's timestamp and the wall clock while mining runs.
pub(crate) const TOLERANCE_S: u64 = 2;

/// Returns this machine's Unix time in seconds.
pub(crate) fn unix_now_s() -> u64 {
    since_1970().as_secs()
}

/// Returns the time since the Unix epoch. No other function in this crate reads the wall clock.
pub(crate) fn since_1970() -> Duration {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default()
}

/// Polls `look` until it returns a value or an error, or until `limit` has elapsed.
pub(crate) async fn poll_until<T, F, C>(limit: Duration, condition: &str, mut look: F) -> Result<T, DevL1Error>
where
    F: FnMut() -> C,
    C: Future<Output = Result<Option<T>, DevL1Error>>,
{
    let deadline = Instant::now() + limit;
    loop {
        if let Some(found) = look().await? {
            return Ok(found);
        }
        if Instant::now() >= deadline {
            return Err(DevL1Error::Timeout { waited_s: limit.as_secs(), condition: condition.to_owned() });
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

/// Makes anvil mine a block every `interval_s` seconds with wall-clock timestamps, however old its loaded state is.
///
/// If the latest block's timestamp is in the future, this function first waits for the wall clock to reach it. Otherwise the
/// chain would stay ahead forever, because anvil gives each block at least its parent's timestamp plus one. Such a state results
/// from deploying with a fixed timestamp step per block.
pub(crate) async fn start(rpc: &ClientRpc, interval_s: u64) -> Result<(), DevL1Error> {
    rpc.request::<_, bool>("anvil_removeBlockTimestampInterval", ()).await?;
    let head = rpc.head().await?;
    poll_until(CLOCK_SYNC_TIMEOUT, "the wall clock to pass the time of the loaded L1 state", || async {
        Ok((unix_now_s() > head.timestamp).then_some(()))
    })
    .await?;
    // The clock is set early in a second, because anvil counts whole seconds. If a second ended during the request, anvil would
    // lag by that second permanently. Every block is also mined as late in its second as the first block. Either delay makes
    // replicas miss slots that last only a few seconds.
    poll_until(CLOCK_SYNC_TIMEOUT, "the L1 clock to be set within a moment", || async {
        let now = since_1970();
        if now.subsec_nanos() >= MAX_MINING_DELAY.subsec_nanos() {
            return Ok(None);
        }
        rpc.request::<_, u64>("evm_setTime", (now.as_secs(),)).await?;
        rpc.request::<_, ()>("evm_setIntervalMining", (interval_s,)).await?;
        Ok((since_1970() < Duration::from_secs(now.as_secs()) + 2 * MAX_MINING_DELAY).then_some(()))
    })
    .await
}

/// Waits until the L1 head's timestamp is within `TOLERANCE_S` of the wall clock.
pub(crate) async fn wait_until_aligned(rpc: &ClientRpc) -> Result<(), DevL1Error> {
    poll_until(Duration::from_secs(10), "the L1 head to agree with the wall clock", || async {
        let head = rpc.head().await?;
        Ok((head.timestamp.abs_diff(unix_now_s()) <= TOLERANCE_S).then_some(()))
    })
    .await
}
