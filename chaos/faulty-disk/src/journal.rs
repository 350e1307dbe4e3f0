//! The format of the journal, the file that records every change to a watched file. A record is a header line, the bytes written
//! (if any) and a newline.
//!
//! The header is `OUTCOME OPERATION PATH NUMBER LENGTH [PATH]`. `OUTCOME` is `ok` or `failed`. Paths have the form
//! `NAME/relative/path`, where `NAME` identifies the watched directory. `NUMBER` is the offset of a write or the new length of a
//! file. `LENGTH` counts the bytes that follow. The last path is the target of a rename.

/// One recorded file operation, such as a write, sync or rename, as it is appended to the journal file.
pub(crate) struct JournalRecord<'a> {
    pub(crate) succeeded: bool,
    pub(crate) operation: &'static str,
    pub(crate) path: &'a str,
    /// The offset of a write or the new length of the file, in bytes.
    pub(crate) number: u64,
    pub(crate) bytes: &'a [u8],
    pub(crate) target: Option<&'a str>,
}

impl JournalRecord<'_> {
    pub(crate) fn encode(&self) -> Vec<u8> {
        let Self { succeeded: done, operation, path, number, bytes, target } = self;
        let outcome = if *done { "ok" } else { "failed" };
        let mut line = format!("{outcome} {operation} {path} {number} {}", bytes.len());
        if let Some(target) = target {
            line.push(' ');
            line.push_str(target);
        }
        line.push('\n');
        let mut encoded = line.into_bytes();
        encoded.extend_from_slice(bytes);
        encoded.push(b'\n');
        encoded
    }
}
