//! The file format of the audit trail, and an offline check that needs only the files.
//!
//! The trail is stored as a sequence of segments, each a file of JSON lines. A segment's first line is a [`Header`] with the
//! chain's head before the first record. Every other line holds a record and the chain's hash after it. Old segments are deleted
//! as whole files, and the head in the next header then stands in for the deleted records. If a segment starts beyond the end of
//! the previous segment, the trail has a gap. This happens when the replica received a snapshot instead of the log entries.

mod check;
#[cfg(test)]
mod tests;

use serde::{Deserialize, Serialize};

use super::{AuditHead, AuditRecord};

pub use check::{AuditCheck, AuditFault, AuditGap, AuditSummary};

/// The value of the `format` field in a segment's header.
pub const FORMAT: &str = "ollin-audit";
/// The version of the audit file format. No other version is written or read.
pub const VERSION: u64 = 1;

/// The first line of a segment, which is one file of the audit trail.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Header {
    format: String,
    version: u64,
    pub cluster: String,
    /// The number of the replica that wrote the segment.
    pub replica: u64,
    /// The record count and hash of the audit trail before this segment's first record.
    pub base: AuditHead,
}

/// A line of an audit file after the header. It holds a record and the chain's hash after that record.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct RecordLine {
    record: AuditRecord,
    hash: String,
}

impl Header {
    pub fn new(cluster: String, replica: u64, base: AuditHead) -> Self {
        Self { format: FORMAT.to_owned(), version: VERSION, cluster, replica, base }
    }

    /// Encodes the header as a line of JSON, including the final newline.
    pub fn to_line(&self) -> String {
        line(self)
    }

    /// Parses the first line of an audit file.
    ///
    /// # Errors
    /// [`AuditFault`] if the text is not a header, or has another format or version. The error includes no line number.
    pub fn parse(text: &str) -> Result<Self, AuditFault> {
        #[derive(Deserialize)]
        struct Head {
            format: String,
            version: u64,
        }
        let shape = |source| AuditFault::Header { source };
        let head: Head = serde_json::from_str(text).map_err(shape)?;
        if head.format != FORMAT {
            return Err(AuditFault::Format { found: head.format });
        }
        if head.version != VERSION {
            return Err(AuditFault::Version { found: head.version });
        }
        serde_json::from_str(text).map_err(shape)
    }
}

/// Encodes a record as a line of JSON, including the final newline. `head` is the head of the audit trail after this record.
pub fn record_line(record: &AuditRecord, head: &AuditHead) -> String {
    line(&RecordLine { record: record.clone(), hash: hex::encode(head.hash) })
}

/// Validates an audit file and returns the trail's head after its last complete line, with the length in bytes up to that point.
/// A last line without a newline, which a killed writer can leave behind, is ignored.
///
/// # Errors
/// [`AuditFault`] if the file fails any check of [`AuditCheck::add_segment`].
pub fn find_segment_end(text: &str) -> Result<(AuditHead, usize), AuditFault> {
    let mut check = AuditCheck::default();
    let whole = text.rfind('\n').map_or(0, |end| end + 1);
    check.add_segment(&text[..whole])?;
    Ok((check.summary().head, whole))
}

fn line(value: &impl Serialize) -> String {
    serde_json::to_string(value).expect("numbers, texts and lists are JSON") + "\n"
}
