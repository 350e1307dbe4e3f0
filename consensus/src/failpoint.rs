//! Failpoints, which are named places where a test build blocks on demand so that a scenario can kill or pause a replica exactly
//! there.
//!
//! Without the cargo feature `failpoints`, every call compiles to nothing. With it, files in the directory `$OLLIN_FAILPOINTS`
//! control each failpoint:
//!
//! - `NAME.arm` arms the failpoint. A replica that reaches it renames the file to `NAME.hit` and blocks until `NAME.go` exists.
//! - If `NAME.arm` contains a block index, the failpoint triggers only for that block.
//! - `NAME.slow` contains a delay in milliseconds, which is added on every pass. It applies only to failpoints that are not tied
//!   to a slot.

#![allow(clippy::disallowed_methods, reason = "only tests write the files of failpoints")]

use ollin_protocol::units::{BlockIndex, Slot};

/// Marks the failpoint `point` in the work for `slot`. Does nothing, because the `failpoints` feature is off.
#[cfg(not(feature = "failpoints"))]
pub async fn reach(_point: &'static str, _slot: Slot) {}

/// Marks the failpoint `point` in the work for `slot`. If a scenario has armed the failpoint, waits until the scenario releases
/// it.
#[cfg(feature = "failpoints")]
pub async fn reach(point: &'static str, slot: Slot) {
    let Some(go) = armed::hit(point, slot) else { return };
    while !go.exists() {
        tokio::time::sleep(armed::POLL_INTERVAL).await;
    }
    tracing::warn!(point, %slot, "failpoint released");
}

/// Marks the failpoint `point` in the work for one block of `slot`. Does nothing, because the `failpoints` feature is off.
#[cfg(not(feature = "failpoints"))]
pub async fn reach_in(_point: &'static str, _slot: Slot, _block: BlockIndex) {}

/// Marks the failpoint `point` in the work for one block of `slot`. If a scenario has armed the failpoint for this block or for
/// any block, waits until the scenario releases it.
#[cfg(feature = "failpoints")]
pub async fn reach_in(point: &'static str, slot: Slot, block: BlockIndex) {
    if armed::block(point).is_none_or(|wanted| wanted == block.get()) {
        reach(point, slot).await;
    }
}

/// Marks the failpoint `point` in synchronous code that is not tied to a slot. Does nothing, because the `failpoints` feature is
/// off.
#[cfg(not(feature = "failpoints"))]
pub fn hold(_point: &'static str) {}

/// Marks the failpoint `point` in synchronous code that is not tied to a slot. Blocks the calling thread if a scenario has armed
/// or slowed the failpoint.
#[cfg(feature = "failpoints")]
pub fn hold(point: &'static str) {
    if let Some(each) = armed::slow(point) {
        std::thread::sleep(each);
    }
    let Some(go) = armed::hit(point, Slot::new(0)) else { return };
    while !go.exists() {
        std::thread::sleep(armed::POLL_INTERVAL);
    }
    tracing::warn!(point, "failpoint released");
}

#[cfg(feature = "failpoints")]
mod armed {
    use std::path::PathBuf;
    use std::time::{Duration, SystemTime, UNIX_EPOCH};

    use ollin_protocol::units::Slot;

    pub(super) const POLL_INTERVAL: Duration = Duration::from_millis(5);

    /// Returns the block index that the failpoint is armed for, if it is armed for a single block.
    pub(super) fn block(point: &'static str) -> Option<u64> {
        let directory = std::env::var_os("OLLIN_FAILPOINTS").map(PathBuf::from)?;
        std::fs::read_to_string(directory.join(format!("{point}.arm"))).ok()?.trim().parse().ok()
    }

    /// Returns the delay that the failpoint adds each time it is reached, if a scenario has set one.
    pub(super) fn slow(point: &'static str) -> Option<Duration> {
        let directory = std::env::var_os("OLLIN_FAILPOINTS").map(PathBuf::from)?;
        let each = std::fs::read_to_string(directory.join(format!("{point}.slow"))).ok()?;
        each.trim().parse().map(Duration::from_millis).ok()
    }

    /// Marks the failpoint as hit if it is armed, and returns the path of the file whose creation releases it.
    pub(super) fn hit(point: &'static str, slot: Slot) -> Option<PathBuf> {
        let directory = std::env::var_os("OLLIN_FAILPOINTS").map(PathBuf::from)?;
        let armed = directory.join(format!("{point}.arm"));
        if !armed.exists() {
            return None;
        }
        let time_ms = SystemTime::now().duration_since(UNIX_EPOCH).map(|since| since.as_millis()).unwrap_or_default();
        let line = format!("{{\"point\":\"{point}\",\"slot\":{slot},\"time_ms\":{time_ms}}}\n");
        // The content is written before the rename, so that a scenario never reads an incomplete `.hit` file.
        std::fs::write(&armed, line).ok()?;
        std::fs::rename(&armed, directory.join(format!("{point}.hit"))).ok()?;
        tracing::warn!(point, %slot, "failpoint reached");
        Some(directory.join(format!("{point}.go")))
    }
}
