//! The state that a running sync pass shares with other tasks.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};

use ollin_protocol::units::CheckpointNumber;

/// The target of the sync, and the requests to pause it.
#[derive(Debug, Default)]
pub(crate) struct SyncControl {
    target: AtomicU64,
    pauses: AtomicUsize,
}

impl SyncControl {
    /// Returns the newest checkpoint that L1 is known to have, or 0 before L1 has been asked.
    pub(crate) fn target(&self) -> CheckpointNumber {
        CheckpointNumber::new(self.target.load(Ordering::Relaxed))
    }

    pub(crate) fn set_target(&self, target: CheckpointNumber) {
        self.target.store(target.get(), Ordering::Relaxed);
    }

    pub(crate) fn is_paused(&self) -> bool {
        self.pauses.load(Ordering::Relaxed) > 0
    }
}

/// A guard that keeps the archiver from reading checkpoints until it is dropped. The archiver still follows the L1 head.
#[derive(Debug)]
#[must_use]
pub struct SyncPause(Arc<SyncControl>);

impl SyncPause {
    pub(crate) fn begin(control: &Arc<SyncControl>) -> Self {
        control.pauses.fetch_add(1, Ordering::Relaxed);
        Self(Arc::clone(control))
    }
}

impl Drop for SyncPause {
    fn drop(&mut self) {
        self.0.pauses.fetch_sub(1, Ordering::Relaxed);
    }
}
