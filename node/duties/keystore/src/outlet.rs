//! The outlet record, a file with one line for each duty signature or L1 transaction. The line is written before the bytes leave
//! the replica.
//!
//! Test oracles check this file and the chain, and never read the signing log. The file therefore records what the keystore
//! actually did, and not what it was permitted to do.

use std::fs::{self, File, OpenOptions};
use std::io::{self, Read, Seek, Write};
use std::os::unix::fs::{MetadataExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::time::Duration;

use alloy_primitives::{Address, B256};
use ollin_consensus::{AccountedSignature, Duty, Grant};
use ollin_protocol::signature::Signature;
use ollin_protocol::units::{BlockIndex, DutyName, ReplicaId, SigningRoot, Slot};
use parking_lot::Mutex;
use rustix::time::{ClockId, clock_gettime};
use serde::Serialize;

/// An append-only file with one JSON line for each duty signature or transaction that leaves the replica. Several processes may
/// share the file. If it is moved away, as in log rotation, the next write creates a new file.
#[derive(Debug)]
pub struct OutletRecord {
    path: PathBuf,
    /// The open file and its state. The lock is held while one line is written.
    open: Mutex<OutletFile>,
}

#[derive(Debug)]
struct OutletFile {
    /// The file handle, which is reopened if the file was moved away.
    file: File,
    /// True if the file ends with a partially written line.
    is_torn: bool,
    /// The error message of the latest write, or `None` if that write succeeded.
    fault: Option<String>,
}

/// An error from opening or writing the outlet record. The signature or transaction that was to be recorded must not be sent.
#[derive(Debug, thiserror::Error)]
#[error("the outlet record {} cannot be written", path.display())]
pub struct OutletError {
    path: PathBuf,
    #[source]
    source: io::Error,
}

impl OutletRecord {
    /// Opens the file for appending, and creates it if needed.
    ///
    /// # Errors
    /// [`OutletError`] if the file cannot be opened or read.
    pub fn open(path: &Path) -> Result<Self, OutletError> {
        let open = || Ok(OutletFile { file: append_to(path)?, is_torn: ends_with_partial_line(path)?, fault: None });
        let open = open().map_err(|source| OutletError { path: path.to_owned(), source })?;
        Ok(Self { path: path.to_owned(), open: Mutex::new(open) })
    }

    /// Appends one JSON line with a single write call, so that lines from different threads or processes never interleave.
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

    /// Returns the error message of the latest write if it failed, which means that signing is currently blocked. A successful
    /// `retry_if_failed` clears the error.
    pub(crate) fn fault(&self) -> Option<String> {
        self.open.lock().fault.clone()
    }

    /// Writes an empty line if the latest write failed, to detect that the file is writable again. The operator may have freed
    /// disk space in the meantime.
    pub(crate) fn retry_if_failed(&self) {
        if self.fault().is_some() {
            // The result can be ignored here, because `write` stores it for `fault` to report.
            let _ = self.write(b"");
        }
    }
}

impl OutletFile {
    fn write(&mut self, path: &Path, line: &[u8]) -> io::Result<()> {
        if !is_at(&self.file, path)? {
            (self.file, self.is_torn) = (append_to(path)?, false);
        }
        // Terminate a partial line and add an empty line after it. This marks the partial line as a failed write, for which
        // nothing was sent. An empty line after a complete line has no meaning.
        let end: &[u8] = if self.is_torn { b"\n\n" } else { b"" };
        let bytes = [end, line, b"\n"].concat();
        let written = self.file.write(&bytes)?;
        self.is_torn = written != bytes.len();
        if self.is_torn { Err(io::ErrorKind::WriteZero.into()) } else { Ok(()) }
    }
}

/// Checks whether the file ends with a partial line, that is, without a final newline.
fn ends_with_partial_line(path: &Path) -> io::Result<bool> {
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

/// Checks whether `path` still refers to the open file.
fn is_at(file: &File, path: &Path) -> io::Result<bool> {
    let open = file.metadata()?;
    Ok(fs::metadata(path).is_ok_and(|found| (found.dev(), found.ino()) == (open.dev(), open.ino())))
}

/// The replica, chain and rollup that a line of the outlet record names. The rollup is the cluster's first, unless the line is for
/// a grant of a later rollup.
#[derive(Clone, Copy, Debug, Serialize)]
pub(crate) struct OutletContext {
    pub(crate) replica: ReplicaId,
    pub(crate) chain_id: u64,
    pub(crate) rollup: Address,
}

/// The writer of this process's lines in the outlet record. It does nothing if no record is configured.
#[derive(Debug)]
pub(crate) struct OutletWriter {
    pub(crate) context: OutletContext,
    pub(crate) record: Option<OutletRecord>,
}

/// A line of the outlet record for a signature that the keystore returns or that is gossiped.
#[derive(Serialize)]
struct SignatureLine<'a> {
    time_ms: u64,
    outlet: &'static str,
    #[serde(flatten)]
    context: OutletContext,
    attester: Address,
    kind: DutyName,
    index: Option<BlockIndex>,
    slot: Slot,
    root: &'a SigningRoot,
    signature: String,
}

/// A line of the outlet record for an L1 transaction that is about to be sent.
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
    #[serde(skip_serializing_if = "Option::is_none")]
    content: Option<SigningRoot>,
}

/// A line of the outlet record for an L1 transaction that is about to be returned to an official node.
#[derive(Serialize)]
struct NodeTransactionLine {
    time_ms: u64,
    outlet: &'static str,
    replica: ReplicaId,
    chain_id: u64,
    sender: Address,
    nonce: u64,
    transaction: B256,
}

/// The fields that identify a transaction's recorded attempt in the signing log.
pub(crate) struct AttemptIdentity<'a> {
    pub(crate) publisher: Address,
    pub(crate) nonce: u64,
    pub(crate) attempt: u32,
    pub(crate) slot: Slot,
    pub(crate) root: Option<&'a SigningRoot>,
    /// The hash of the unsigned transaction, if a hardware module signs it. Unlike the transaction's hash, it is the same on every
    /// replica.
    pub(crate) content: Option<SigningRoot>,
}

impl OutletWriter {
    /// Writes a line for a signature that the keystore is about to return.
    pub(crate) fn signature(&self, grant: &Grant, signature: &Signature) -> Result<(), OutletError> {
        self.signature_at("keystore", (grant.rollup(), grant.duty()), grant.root(), signature)
    }

    /// Writes a line for a signature that is about to be gossiped.
    pub(crate) fn gossip(&self, accounted: &AccountedSignature) -> Result<(), OutletError> {
        self.signature_at("gossip", (self.context.rollup, accounted.duty()), accounted.root(), &accounted.signature())
    }

    fn signature_at(
        &self,
        outlet: &'static str,
        (rollup, duty): (Address, &Duty),
        root: &SigningRoot,
        signature: &Signature,
    ) -> Result<(), OutletError> {
        let Some(record) = &self.record else { return Ok(()) };
        record.append(&SignatureLine {
            time_ms: now_ms(),
            outlet,
            context: OutletContext { rollup, ..self.context },
            attester: duty.attester,
            kind: duty.kind.name(),
            index: duty.kind.block_index(),
            slot: duty.slot,
            root,
            signature: signature.to_string(),
        })
    }

    /// Writes a line for an official node's signed L1 transaction.
    pub(crate) fn node_transaction(&self, sender: Address, nonce: u64, transaction: B256) -> Result<(), OutletError> {
        let Some(record) = &self.record else { return Ok(()) };
        let OutletContext { replica, chain_id, .. } = self.context;
        record.append(&NodeTransactionLine {
            time_ms: now_ms(),
            outlet: "node_transaction",
            replica,
            chain_id,
            sender,
            nonce,
            transaction,
        })
    }

    /// Writes a line for a signed L1 transaction.
    pub(crate) fn transaction(&self, place: &AttemptIdentity<'_>, transaction: B256) -> Result<(), OutletError> {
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
            content: place.content,
        })
    }
}

/// Returns the Unix time in milliseconds, which is used only to timestamp lines. It reads the kernel's clock without libc, so
/// that lines can still be ordered when libfaketime shifts a process's clock.
fn now_ms() -> u64 {
    let now = clock_gettime(ClockId::Realtime);
    let since = Duration::try_from(now).unwrap_or_default();
    u64::try_from(since.as_millis()).unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_outlet_record_reopens_after_rotation_and_recovers_from_a_failed_write() {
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
        record.retry_if_failed();
        assert!(record.fault().is_some(), "the replica says so, and another one leads");
        fs::create_dir_all(place.path()).unwrap();
        record.retry_if_failed();
        assert_eq!(record.fault(), None);
    }

    #[test]
    fn a_truncated_outlet_record_line_is_followed_by_a_blank_line_on_reopening() {
        let place = tempfile::tempdir().unwrap();
        let path = place.path().join("outlets.jsonl");
        fs::write(&path, "1\n{\"time").unwrap();
        let record = OutletRecord::open(&path).unwrap();
        record.append(&2).unwrap();
        record.append(&3).unwrap();
        assert_eq!(fs::read_to_string(&path).unwrap(), "1\n{\"time\n\n2\n3\n");
    }
}
