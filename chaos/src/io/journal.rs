//! Parses the journal of file operations that the `ollin-faulty-disk` library writes. That crate's `journal.rs` defines the
//! format.

#[path = "../../faulty-disk/src/kind.rs"]
mod kind;

use std::fmt;

/// One file operation of a replica, as recorded by the preloaded `ollin-faulty-disk` library.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FileChange {
    /// True if the call succeeded. A failed write may still have written some data, which is then in `bytes`.
    pub succeeded: bool,
    pub operation: Operation,
    /// The file's path, in the form `NAME/relative/path`. `NAME` is the short name of the recorded directory that contains the
    /// file, such as `data`.
    pub path: String,
    /// Offset of a write, or new length of a file, in bytes.
    pub number: u64,
    pub bytes: Vec<u8>,
    /// The new path, if the operation is a rename.
    pub target: Option<String>,
}

/// A kind of system call that changes files.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Operation {
    Create,
    Write,
    Truncate,
    /// The call reserves disk space for later writes.
    Allocate,
    /// The call is an `fsync` or `fdatasync` of a file or directory.
    Sync,
    Rename,
    Unlink,
    Mkdir,
}

/// The purpose of one of a replica's files, such as the write-ahead log. It is derived from the file name.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct FileKind(&'static str);

/// An error from parsing a malformed entry in the journal of file operations.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error("change {number} of the journal cannot be read: {line:?}")]
pub struct JournalParseError {
    number: usize,
    line: String,
}

impl Operation {
    const ALL: [(Self, &'static str); 8] = [
        (Self::Create, "create"),
        (Self::Write, "write"),
        (Self::Truncate, "truncate"),
        (Self::Allocate, "allocate"),
        (Self::Sync, "sync"),
        (Self::Rename, "rename"),
        (Self::Unlink, "unlink"),
        (Self::Mkdir, "mkdir"),
    ];
}

impl fmt::Display for Operation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let name = Self::ALL.iter().find(|(operation, _)| operation == self).map_or("", |(_, name)| name);
        f.pad(name)
    }
}

impl FileKind {
    pub fn of(path: &str) -> Self {
        Self(kind::kind(path))
    }

    /// Returns the name of this kind of file, such as `wal`.
    pub const fn name(self) -> &'static str {
        self.0
    }
}

impl fmt::Display for FileKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.0)
    }
}

/// Parses a journal of file operations. A last entry that was cut off when the process was killed is ignored.
///
/// # Errors
/// Returns a [`JournalParseError`] if an entry is malformed.
pub fn parse(mut text: &[u8]) -> Result<Vec<FileChange>, JournalParseError> {
    let mut changes = Vec::new();
    while let Some(end) = text.iter().position(|byte| *byte == b'\n') {
        let line = String::from_utf8_lossy(&text[..end]).into_owned();
        let bad = |line: String| JournalParseError { number: changes.len(), line };
        let (mut change, length) = parse_line(&line).ok_or_else(|| bad(line.clone()))?;
        let rest = &text[end + 1..];
        let (Some(bytes), Some(ending)) = (rest.get(..length), rest.get(length)) else { break };
        if *ending != b'\n' {
            return Err(bad(line));
        }
        change.bytes = bytes.to_vec();
        changes.push(change);
        text = &rest[length + 1..];
    }
    Ok(changes)
}

fn parse_line(line: &str) -> Option<(FileChange, usize)> {
    let mut parts = line.split(' ');
    let done = match parts.next()? {
        "ok" => true,
        "failed" => false,
        _ => return None,
    };
    let name = parts.next()?;
    let operation = Operation::ALL.iter().find(|(_, known)| *known == name)?.0;
    let path = parts.next()?.to_owned();
    let number = parts.next()?.parse().ok()?;
    let length = parts.next()?.parse().ok()?;
    let target = parts.next().map(str::to_owned);
    let change = FileChange { succeeded: done, operation, path, number, bytes: Vec::new(), target };
    parts.next().is_none().then_some((change, length))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn journal_parsing_ignores_a_truncated_last_record_and_rejects_malformed_records() {
        let text = b"ok write data/1/4.log 7 3\na\nc\nfailed rename a 0 0 b\n\nok write x 0 9\ncut";
        let changes = parse(text).unwrap();
        assert_eq!(changes.len(), 2);
        let write = &changes[0];
        assert_eq!((write.operation, write.number, write.bytes.as_slice()), (Operation::Write, 7, b"a\nc".as_slice()));
        assert_eq!((changes[1].succeeded, changes[1].target.as_deref()), (false, Some("b")));
        for bad in ["ok", "maybe write a 0 0", "ok scribble a 0 0", "ok write a x 0", "ok write a 0 0 b c"] {
            assert!(parse(format!("{bad}\n\n").as_bytes()).is_err(), "{bad}");
        }
    }
}
