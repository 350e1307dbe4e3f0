//! A simulated anchor, which survives a process restart but not a reboot of the simulated machine.

use std::io;
use std::sync::Arc;

use ollin_planted::{Fault, planted};
use parking_lot::Mutex;

use crate::primitives::incarnation::RaftId;
use crate::recovery::{Anchor, AnchorRecord, BootRecord, DurableState, RecentLimits};

/// The anchor of one simulated machine. Clones share the same record.
#[derive(Clone, Debug, Default)]
pub struct MemoryAnchor {
    kept: Arc<Mutex<Kept>>,
}

#[derive(Clone, Debug, Default)]
struct Kept {
    /// The number of times the simulated machine has rebooted.
    boot: u64,
    /// The anchor record, with the machine's reboot count and the Raft id under which it was written. Unlike real memory, it is
    /// not erased by a simulated reboot, so only its outdated reboot count marks it as invalid.
    record: Option<(u64, RaftId, AnchorRecord)>,
    limits: Option<RecentLimits>,
    boot_record: Option<BootRecord>,
}

impl MemoryAnchor {
    /// Simulates a reboot, which invalidates the current record and erases the files beside it.
    pub fn reboot(&self) {
        let mut kept = self.kept.lock();
        kept.boot += 1;
        kept.limits = None;
        kept.boot_record = None;
    }

    /// Returns a copy that shares nothing with this anchor, as in a snapshot of the machine's memory.
    pub fn snapshot(&self) -> Self {
        Self { kept: Arc::new(Mutex::new(self.kept.lock().clone())) }
    }

    /// Returns the durable state in the anchor, or `None` if there is no record from the current boot.
    pub fn durable_state(&self) -> Option<DurableState> {
        let kept = self.kept.lock();
        kept.record.as_ref().filter(|(boot, _, _)| *boot == kept.boot).map(|(_, _, word)| word.durable_state)
    }
}

impl Anchor for MemoryAnchor {
    fn read(&self, raft_id: RaftId) -> Option<AnchorRecord> {
        let kept = self.kept.lock();
        let believed = |boot| boot == kept.boot || planted(Fault::AnchorOfEarlierBoot);
        let found = kept.record.as_ref().filter(|(boot, written_by, _)| believed(*boot) && *written_by == raft_id);
        found.map(|(_, _, word)| word.clone())
    }

    fn write(&self, raft_id: RaftId, word: &AnchorRecord) -> io::Result<()> {
        let mut kept = self.kept.lock();
        kept.record = Some((kept.boot, raft_id, word.clone()));
        Ok(())
    }

    fn remove(&self) -> io::Result<()> {
        self.kept.lock().record = None;
        Ok(())
    }

    fn read_limits(&self) -> Option<RecentLimits> {
        self.kept.lock().limits.clone()
    }

    fn write_limits(&self, limits: &RecentLimits) -> io::Result<()> {
        self.kept.lock().limits = Some(limits.clone());
        Ok(())
    }

    fn read_boot_record(&self) -> Option<BootRecord> {
        self.kept.lock().boot_record
    }

    fn write_boot_record(&self, record: &BootRecord) -> io::Result<()> {
        self.kept.lock().boot_record = Some(*record);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_simulated_anchor_survives_a_process_restart_but_not_a_reboot() {
        let anchor = MemoryAnchor::default();
        assert_eq!(anchor.read(RaftId::new(1)), None);
        anchor.write(RaftId::new(1), &AnchorRecord::default()).unwrap();
        let of_the_next_process = anchor.clone();
        assert_eq!(of_the_next_process.durable_state(), Some(DurableState::default()));
        assert_eq!(of_the_next_process.read(RaftId::new(1)), Some(AnchorRecord::default()));
        assert_eq!(of_the_next_process.read(RaftId::new(2)), None, "another Raft id's");
        anchor.reboot();
        assert_eq!(anchor.durable_state(), None);
        assert_eq!(anchor.read(RaftId::new(1)), None, "of an earlier boot");
        anchor.write(RaftId::new(1), &AnchorRecord::default()).unwrap();
        anchor.remove().unwrap();
        assert_eq!(anchor.read(RaftId::new(1)), None);
    }
}
