//! Stores missed duties on disk, with one JSON line per evaluated slot or range of slots. The data is kept in two rotating files
//! of bounded size.

#![allow(clippy::disallowed_methods, reason = "a store reads its own files")]

#[cfg(test)]
mod fuzz;

use std::collections::VecDeque;
use std::fs::{self, File, OpenOptions};
use std::io::Write;
use std::ops::RangeInclusive;
use std::path::{Path, PathBuf};

use anyhow::Context;
use ollin_protocol::units::{ReplicaId, Slot};
use ollin_schema::view::{MissedDuties, MissedDuty};
use serde::{Deserialize, Serialize};

/// The size in bytes at which the file is rotated. Only the previous file is kept.
const MAX_FILE_BYTES: u64 = 4 << 20;
/// The maximum number of missed-duty records that are kept in memory and shown to operators.
const MAX_RECENT_RECORDS: usize = 1_000;

#[derive(Serialize, Deserialize)]
struct MissedDutyLine {
    since: Slot,
    slot: Slot,
    missed: Vec<MissedDuty>,
}

/// The in-memory summary of missed duties that operators see.
#[derive(Default)]
struct RecentMisses {
    since: Option<Slot>,
    until: Option<Slot>,
    /// The most recent records, oldest first.
    missed: VecDeque<MissedDuty>,
    /// The range of slots that the latest line of the file covered, given as its last slot and the number of its records at the
    /// end of `missed`. A line for the adjacent range is merged into those records. `None` if the latest line covered a single
    /// slot.
    stretch: Option<(Slot, usize)>,
}

impl RecentMisses {
    /// Parses the lines of a file and adds them, skipping invalid lines.
    fn read(&mut self, text: &[u8], path: &Path) {
        for line in String::from_utf8_lossy(text).lines().filter(|line| !line.is_empty()) {
            match serde_json::from_str(line) {
                Ok(line) => self.add_line(line),
                Err(error) => {
                    tracing::warn!(%error, path = %path.display(), "skipping an invalid line in the file of missed duties")
                }
            }
        }
    }

    /// Adds the records of one line of the missed-duties file. If consecutive lines cover adjacent ranges of slots, they are
    /// merged into one record per duty kind and reason.
    fn add_line(&mut self, line: MissedDutyLine) {
        self.since.get_or_insert(line.since);
        self.until = self.until.max(Some(line.slot));
        if line.since == line.slot {
            self.stretch = None;
            self.missed.extend(line.missed);
        } else {
            let goes_on = self.stretch.filter(|(end, _)| end.next() == Some(line.since));
            let mut open = goes_on.map_or(0, |(_, open)| open);
            for duty in line.missed {
                open = fold(&mut self.missed, open, duty);
            }
            self.stretch = Some((line.slot, open));
        }
        while self.missed.len() > MAX_RECENT_RECORDS {
            self.missed.pop_front();
        }
    }

    /// Returns the missed duties, newest first.
    fn view(&self, replica: ReplicaId) -> MissedDuties {
        MissedDuties {
            replica,
            since: self.since,
            until: self.until,
            missed: self.missed.iter().rev().cloned().collect(),
            ..MissedDuties::default()
        }
    }
}

/// Merges the duties missed in a range of slots into one record per duty kind and reason.
pub(super) fn merge_by_reason(missed: impl IntoIterator<Item = MissedDuty>) -> Vec<MissedDuty> {
    let (mut records, mut open) = (VecDeque::new(), 0);
    for duty in missed {
        open = fold(&mut records, open, duty);
    }
    records.into()
}

/// Merges `duty` into a record with the same kind and reason, or appends it as a new record. Only the last `open` records are
/// candidates, because they belong to the current range of slots. Returns the new number of such records.
fn fold(missed: &mut VecDeque<MissedDuty>, open: usize, duty: MissedDuty) -> usize {
    let first = missed.len().saturating_sub(open);
    let mut of_stretch = missed.range_mut(first..);
    let Some(known) = of_stretch.find(|known| (known.kind, known.reason) == (duty.kind, duty.reason)) else {
        missed.push_back(duty);
        return open.saturating_add(1);
    };
    known.until = duty.until;
    known.count = known.count.saturating_add(duty.count);
    known.detail = duty.detail;
    for attester in duty.attesters {
        if !known.attesters.contains(&attester) {
            known.attesters.push(attester);
        }
    }
    open
}

/// One replica's file of missed duties, with an in-memory summary of it.
pub(super) struct MissedDutyFile {
    path: PathBuf,
    file: File,
    bytes: u64,
    file_bytes: u64,
    recent: RecentMisses,
}

impl MissedDutyFile {
    /// Opens the file for appending and loads its existing records. The file is created if it is missing.
    pub(super) fn open(data_directory: &Path) -> anyhow::Result<Self> {
        let path = data_directory.join("missed.jsonl");
        fs::create_dir_all(data_directory).with_context(|| format!("making {}", data_directory.display()))?;
        let file = OpenOptions::new().create(true).append(true).open(&path);
        let mut file = file.with_context(|| format!("the record of missed duties {}", path.display()))?;
        let bytes = file.metadata()?.len();
        let shown = read(&path)?;
        // End any partial line left by a crash, so that the next record starts on its own line.
        file.write_all(b"\n")?;
        Ok(Self { path, file, bytes: bytes.saturating_add(1), file_bytes: MAX_FILE_BYTES, recent: shown })
    }

    /// Returns the last slot that was checked for missed duties, or `None` if the file has no entry yet.
    pub(super) fn until(&self) -> Option<Slot> {
        self.recent.until
    }

    /// Appends the duties missed in `slots`. None of these slots may have been recorded before.
    pub(super) fn record(&mut self, slots: RangeInclusive<Slot>, missed: Vec<MissedDuty>) -> anyhow::Result<()> {
        if self.bytes > self.file_bytes {
            fs::rename(&self.path, rotated_path(&self.path)).context("the record of missed duties")?;
            self.file = OpenOptions::new().create(true).append(true).open(&self.path).context("the record of missed duties")?;
            self.bytes = 0;
        }
        let (since, slot) = slots.into_inner();
        let line = MissedDutyLine { since, slot, missed };
        let text = serde_json::to_string(&line).context("a missed duty as JSON")? + "\n";
        self.file.write_all(text.as_bytes()).context("the record of missed duties")?;
        self.bytes = self.bytes.saturating_add(u64::try_from(text.len()).unwrap_or(u64::MAX));
        self.recent.add_line(line);
        Ok(())
    }

    /// Returns the recent missed duties to show to an operator, newest first.
    pub(super) fn view(&self, replica: ReplicaId) -> MissedDuties {
        self.recent.view(replica)
    }
}

/// Reads the recent missed duties from a replica's data directory, newest first. It writes nothing.
///
/// # Errors
/// If the files cannot be read. A missing file is not an error, because the replica may not have evaluated any slot yet.
pub fn read_missed(data_directory: &Path, replica: ReplicaId) -> anyhow::Result<MissedDuties> {
    Ok(read(&data_directory.join("missed.jsonl"))?.view(replica))
}

/// Reads the rotated file and then the current file. Invalid lines, such as a line cut short by a crash, are skipped.
fn read(path: &Path) -> anyhow::Result<RecentMisses> {
    let mut shown = RecentMisses::default();
    for path in [rotated_path(path), path.to_owned()] {
        if path.exists() {
            shown.read(&fs::read(&path).with_context(|| path.display().to_string())?, &path);
        }
    }
    Ok(shown)
}

fn rotated_path(path: &Path) -> PathBuf {
    path.with_extension("1.jsonl")
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "a test stops where it fails")]
mod tests {
    use ollin_schema::view::{DutyName, MissReason};

    use super::*;

    fn missed(slot: u64) -> MissedDuty {
        MissedDuty {
            slot: Slot::new(slot),
            until: Slot::new(slot),
            count: 1,
            kind: DutyName::CheckpointProposal,
            attesters: vec![alloy_primitives::Address::ZERO],
            reason: MissReason::NoQuorum,
            detail: "no leader".to_owned(),
        }
    }

    fn one(slot: u64) -> RangeInclusive<Slot> {
        Slot::new(slot)..=Slot::new(slot)
    }

    /// Simulates a cluster that is down for a month, or 36,500 slots, and was the proposer in every tenth slot.
    #[test]
    fn a_long_outage_is_merged_into_one_missed_duty_record_even_across_a_restart() {
        let place = tempfile::tempdir().unwrap();
        let mut book = MissedDutyFile::open(place.path()).unwrap();
        book.record(one(99), vec![missed(99)]).unwrap();
        for epoch in 0..1_140 {
            let (first, last) = (100 + epoch * 32, 131 + epoch * 32);
            let ours = (first..=last).filter(|slot| slot % 10 == 0);
            let away = |slot| MissedDuty { reason: MissReason::NotRunning, detail: format!("after {slot}"), ..missed(slot) };
            book.record(Slot::new(first)..=Slot::new(last), merge_by_reason(ours.map(away))).unwrap();
            if epoch == 600 {
                book = MissedDutyFile::open(place.path()).unwrap();
            }
        }
        book.record(one(36_580), vec![missed(36_580)]).unwrap();
        let view = book.view(ReplicaId::new(1));
        let away = MissedDuty {
            until: Slot::new(36_570),
            count: 3_648,
            reason: MissReason::NotRunning,
            detail: "after 36570".to_owned(),
            ..missed(100)
        };
        assert_eq!(view.missed, [missed(36_580), away, missed(99)]);
        assert_eq!((view.since, view.until), (Some(Slot::new(99)), Some(Slot::new(36_580))));
        assert_eq!(read_missed(place.path(), ReplicaId::new(1)).unwrap(), view);
        // A second outage gets its own record, even if no duty was missed between the two.
        book.record(Slot::new(36_600)..=Slot::new(36_631), merge_by_reason([missed(36_610), missed(36_620)])).unwrap();
        let again = MissedDuty { until: Slot::new(36_620), count: 2, ..missed(36_610) };
        assert_eq!(book.view(ReplicaId::new(1)).missed[0], again);
        assert!(fs::metadata(place.path().join("missed.jsonl")).unwrap().len() < 512 << 10);
    }

    #[test]
    fn reopening_the_missed_duty_file_keeps_its_records_and_skips_a_truncated_line() {
        let place = tempfile::tempdir().unwrap();
        let mut book = MissedDutyFile::open(place.path()).unwrap();
        book.record(one(7), vec![]).unwrap();
        book.record(one(8), vec![missed(8)]).unwrap();
        let path = place.path().join("missed.jsonl");
        OpenOptions::new().append(true).open(&path).unwrap().write_all(b"{\"slot\":9,\"mis").unwrap();
        let mut book = MissedDutyFile::open(place.path()).unwrap();
        assert_eq!(book.until(), Some(Slot::new(8)));
        book.record(one(9), vec![missed(9)]).unwrap();
        let view = MissedDutyFile::open(place.path()).unwrap().view(ReplicaId::new(1));
        assert_eq!((view.since, view.until), (Some(Slot::new(7)), Some(Slot::new(9))));
        assert_eq!(view.missed, [missed(9), missed(8)]);
        let before = fs::read(&path).unwrap();
        assert_eq!(read_missed(place.path(), ReplicaId::new(1)).unwrap(), view);
        assert_eq!(fs::read(&path).unwrap(), before, "reading changes nothing");
        assert_eq!(read_missed(&place.path().join("none"), ReplicaId::new(1)).unwrap().until, None);
        assert!(!place.path().join("none").exists());
    }

    #[test]
    fn missed_duty_records_rotate_between_two_files_of_bounded_size() {
        let place = tempfile::tempdir().unwrap();
        let mut book = MissedDutyFile::open(place.path()).unwrap();
        book.file_bytes = 20_000;
        for slot in 0..3_000 {
            book.record(one(slot), vec![missed(slot)]).unwrap();
        }
        let sizes: Vec<u64> = fs::read_dir(place.path()).unwrap().map(|entry| entry.unwrap().metadata().unwrap().len()).collect();
        assert!(sizes.len() == 2 && sizes.iter().all(|size| *size < 20_500), "{sizes:?}");
        assert_eq!(book.view(ReplicaId::new(1)).missed.len(), MAX_RECENT_RECORDS);
        assert_eq!(MissedDutyFile::open(place.path()).unwrap().until(), Some(Slot::new(2_999)));
    }
}
