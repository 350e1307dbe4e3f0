//! The outlet record: one line for everything that leaves under the cluster's name, written before it leaves.
//!
//! Oracles read it next to the chain, never the signing log; so it says what the keystore did, not what it was allowed to do.

use std::fs::{self, File, OpenOptions};
use std::io::{self, Read, Seek, Write};
use std::os::unix::fs::{MetadataExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::time::Duration;

use alloy_primitives::{Address, B256};
use ollin_consensus::{Accounted, Duty, DutyKind};
use ollin_protocol::signature::Signature;
use ollin_protocol::units::{ReplicaId, SigningRoot, Slot};
use parking_lot::Mutex;
use rustix::time::{ClockId, clock_gettime};
use serde::Serialize;

/// An append-only file of JSON lines. Several processes may share one, and whoever keeps it may move it away: the next line goes into a
/// new one.
#[derive(Debug)]
pub struct OutletRecord {
    path: PathBuf,
    /// Held for one line.
    open: Mutex<Open>,
}

#[derive(Debug)]
struct Open {
    /// Replaced when it was moved away.
    file: File,
    /// Its last line was cut off.
    is_torn: bool,
    /// Why the last line could not be written.
    fault: Option<String>,
}

/// Why nothing may leave: its line could not be written.
#[derive(Debug, thiserror::Error)]
#[error("the outlet record {} cannot be written", path.display())]
pub struct OutletError {
    path: PathBuf,
    #[source]
    source: io::Error,
}

impl OutletRecord {
    /// Opens or makes the file.
    ///
    /// # Errors
    /// [`OutletError`] if the system refuses.
    pub fn open(path: &Path) -> Result<Self, OutletError> {
        let open = || Ok(Open { file: append_to(path)?, is_torn: ends_in_a_line(path)?, fault: None });
        let open = open().map_err(|source| OutletError { path: path.to_owned(), source })?;
        Ok(Self { path: path.to_owned(), open: Mutex::new(open) })
    }

    /// One line in one write: lines of several threads or processes never mix.
    fn append<L: Serialize>(&self, line: &L) -> Result<(), OutletError> {
        let failed = |source| OutletError { path: self.path.clone(), source };
        let bytes = serde_json::to_vec(line).map_err(|error| failed(error.into()))?;
        self.write(&bytes).map_err(failed)
    }

    fn write(&self, line: &[u8]) -> io::Result<()> {
        let mut open = self.open.lock();
        let written = open.write(&self.path, line);
        open.fault = written.as_ref().err().map(ToString::to_string);
        written
    }

    /// Why nothing may leave at present: the last line could not be written, nor an empty one now.
    pub(crate) fn fault(&self) -> Option<String> {
        self.open.lock().fault.clone()
    }

    /// After a line that could not be written, tries an empty one: whoever keeps the file may have made room.
    pub(crate) fn try_again(&self) {
        if self.fault().is_some() {
            // What comes of it is kept.
            let _ = self.write(b"");
        }
    }
}

impl Open {
    fn write(&mut self, path: &Path, line: &[u8]) -> io::Result<()> {
        if !is_at(&self.file, path)? {
            (self.file, self.is_torn) = (append_to(path)?, false);
        }
        // A line that was cut off is ended, and an empty one follows: nothing left under it. Behind a whole line an empty one says nothing.
        let end: &[u8] = if self.is_torn { b"\n\n" } else { b"" };
        let bytes = [end, line, b"\n"].concat();
        let written = self.file.write(&bytes)?;
        self.is_torn = written != bytes.len();
        if self.is_torn { Err(io::ErrorKind::WriteZero.into()) } else { Ok(()) }
    }
}

/// Whether a file ends in the middle of a line.
fn ends_in_a_line(path: &Path) -> io::Result<bool> {
    let mut file = File::open(path)?;
    if file.metadata()?.len() == 0 {
        return Ok(false);
    }
    let mut last = [0];
    file.seek(io::SeekFrom::End(-1))?;
    file.read_exact(&mut last)?;
    Ok(last != *b"\n")
}

fn append_to(path: &Path) -> io::Result<File> {
    OpenOptions::new().append(true).create(true).mode(0o600).open(path)
}

/// Whether `path` still names the open file.
fn is_at(file: &File, path: &Path) -> io::Result<bool> {
    let open = file.metadata()?;
    Ok(fs::metadata(path).is_ok_and(|found| (found.dev(), found.ino()) == (open.dev(), open.ino())))
}

/// Whose outlets they are: the same in every line of a process.
#[derive(Clone, Copy, Debug, Serialize)]
pub(crate) struct OutletContext {
    pub(crate) replica: ReplicaId,
    pub(crate) chain_id: u64,
    pub(crate) rollup: Address,
}

/// The outlets of a process: a record if one is configured.
#[derive(Debug)]
pub(crate) struct Outlets {
    pub(crate) context: OutletContext,
    pub(crate) record: Option<OutletRecord>,
}

/// A signature that leaves the keystore, or is gossiped.
#[derive(Serialize)]
struct SignatureLine<'a> {
    time_ms: u64,
    outlet: &'static str,
    #[serde(flatten)]
    context: OutletContext,
    attester: Address,
    kind: &'static str,
    index: Option<u64>,
    slot: Slot,
    root: &'a SigningRoot,
    signature: String,
}

/// A transaction that is about to be sent.
#[derive(Serialize)]
struct TransactionLine<'a> {
    time_ms: u64,
    outlet: &'static str,
    #[serde(flatten)]
    context: OutletContext,
    publisher: Address,
    nonce: u64,
    attempt: u32,
    slot: Slot,
    transaction: B256,
    root: Option<&'a SigningRoot>,
}

/// The place of a transaction in the log.
pub(crate) struct TransactionPlace<'a> {
    pub(crate) publisher: Address,
    pub(crate) nonce: u64,
    pub(crate) attempt: u32,
    pub(crate) slot: Slot,
    pub(crate) root: Option<&'a SigningRoot>,
}

impl Outlets {
    /// Writes the line of a signature that leaves the keystore.
    pub(crate) fn signature(&self, duty: &Duty, root: &SigningRoot, signature: &Signature) -> Result<(), OutletError> {
        self.signature_at("keystore", duty, root, signature)
    }

    /// Writes the line of a signature that is about to be gossiped.
    pub(crate) fn gossip(&self, accounted: &Accounted) -> Result<(), OutletError> {
        self.signature_at("gossip", accounted.duty(), accounted.root(), &accounted.signature())
    }

    fn signature_at(
        &self,
        outlet: &'static str,
        duty: &Duty,
        root: &SigningRoot,
        signature: &Signature,
    ) -> Result<(), OutletError> {
        let Some(record) = &self.record else { return Ok(()) };
        let (kind, index) = words(&duty.kind);
        record.append(&SignatureLine {
            time_ms: now_ms(),
            outlet,
            context: self.context,
            attester: duty.attester,
            kind,
            index,
            slot: duty.slot,
            root,
            signature: signature.to_string(),
        })
    }

    /// Writes the line of a transaction.
    pub(crate) fn transaction(&self, place: &TransactionPlace<'_>, transaction: B256) -> Result<(), OutletError> {
        let Some(record) = &self.record else { return Ok(()) };
        record.append(&TransactionLine {
            time_ms: now_ms(),
            outlet: "l1",
            context: self.context,
            publisher: place.publisher,
            nonce: place.nonce,
            attempt: place.attempt,
            slot: place.slot,
            transaction,
            root: place.root,
        })
    }
}

fn words(kind: &DutyKind) -> (&'static str, Option<u64>) {
    match kind {
        DutyKind::BlockProposal { index } => ("block_proposal", Some(index.get())),
        DutyKind::CheckpointProposal => ("checkpoint_proposal", None),
        DutyKind::Attestation => ("attestation", None),
        DutyKind::AttestationsAndSigners => ("attestations_and_signers", None),
        DutyKind::GovernanceVote => ("governance_vote", None),
        DutyKind::SlashingVote => ("slashing_vote", None),
    }
}

/// Wall clock in the record only: no decision is made by it. It is the kernel's, asked without libc: a process whose clock is turned
/// (libfaketime) still gives evidence that can be put in order.
fn now_ms() -> u64 {
    let now = clock_gettime(ClockId::Realtime);
    let since = Duration::try_from(now).unwrap_or_default();
    u64::try_from(since.as_millis()).unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_record_that_was_moved_away_goes_on_in_a_new_file() {
        let place = tempfile::tempdir().unwrap();
        let (path, moved) = (place.path().join("outlets.jsonl"), place.path().join("outlets.jsonl.1"));
        let record = OutletRecord::open(&path).unwrap();
        record.append(&1).unwrap();
        fs::rename(&path, &moved).unwrap();
        record.append(&2).unwrap();
        record.append(&3).unwrap();
        assert_eq!(fs::read_to_string(&moved).unwrap(), "1\n");
        assert_eq!(fs::read_to_string(&path).unwrap(), "2\n3\n");
        fs::remove_dir_all(place.path()).unwrap();
        assert!(record.append(&4).is_err(), "nothing leaves without its line");
        record.try_again();
        assert!(record.fault().is_some(), "the replica says so, and another one leads");
        fs::create_dir_all(place.path()).unwrap();
        record.try_again();
        assert_eq!(record.fault(), None);
    }

    #[test]
    fn a_line_that_was_cut_off_is_marked_and_not_continued() {
        let place = tempfile::tempdir().unwrap();
        let path = place.path().join("outlets.jsonl");
        fs::write(&path, "1\n{\"time").unwrap();
        let record = OutletRecord::open(&path).unwrap();
        record.append(&2).unwrap();
        record.append(&3).unwrap();
        assert_eq!(fs::read_to_string(&path).unwrap(), "1\n{\"time\n\n2\n3\n");
    }
}
