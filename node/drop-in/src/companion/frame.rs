//! Finding where a request and its answer end in a stream of PostgreSQL's frames. The contents of a request are never read.

use crate::database::{FRAME_BYTES, SqlError};

/// The size of a frame's type and length.
const HEAD_BYTES: usize = 5;
/// The size of the largest answer. A node's answers are below 2 KiB; only the manual's query for duties by node can be large.
const ANSWER_BYTES: usize = 1 << 20;

/// The bytes that a node has sent so far.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Request {
    /// More bytes are needed.
    Partial,
    /// The first so many bytes are the frames up to `Sync`, or one simple `Query`. A replica answers them with one `ReadyForQuery`.
    Whole(usize),
    /// The node closes the connection.
    Terminate,
}

/// The end of a replica's answer.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct AnswerEnd {
    /// The size of the answer.
    pub(super) bytes: usize,
    /// The answer's first error, if it has one.
    pub(super) error: Option<ErrorFrame>,
    /// Whether the answer ends with a fatal error, after which the replica closes the connection.
    pub(super) is_fatal: bool,
}

/// The fields of an `ErrorResponse` that the companion reads.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct ErrorFrame {
    /// The SQLSTATE.
    pub(super) code: String,
    pub(super) message: String,
    is_fatal: bool,
}

/// One frame: its type, and its bytes after the length.
pub(super) struct Frame<'a> {
    pub(super) kind: u8,
    pub(super) body: &'a [u8],
}

impl<'a> Frame<'a> {
    /// Returns the frame that starts at `offset`, or `None` if it is not whole yet. It must end within the first `limit` bytes.
    pub(super) fn at(bytes: &'a [u8], offset: usize, limit: usize) -> Result<Option<Self>, SqlError> {
        let Some(([kind, length @ ..], rest)) = bytes[offset..].split_first_chunk::<HEAD_BYTES>() else { return Ok(None) };
        let length = usize::try_from(u32::from_be_bytes(*length)).unwrap_or(usize::MAX);
        let body_bytes = length.checked_sub(4).ok_or(SqlError::NO_FRAME)?;
        let end = (offset + HEAD_BYTES).saturating_add(body_bytes);
        if end > limit {
            return Err(SqlError::Frame { bytes: end, limit });
        }
        Ok(rest.get(..body_bytes).map(|body| Self { kind: *kind, body }))
    }

    /// Returns its size with type and length.
    pub(super) const fn size(&self) -> usize {
        HEAD_BYTES + self.body.len()
    }
}

impl ErrorFrame {
    pub(super) fn read(body: &[u8]) -> Self {
        let field = |kind: u8| {
            let value = body.split(|byte| *byte == 0).find_map(|field| field.strip_prefix(&[kind]));
            String::from_utf8_lossy(value.unwrap_or_default()).into_owned()
        };
        Self { code: field(b'C'), message: field(b'M'), is_fatal: field(b'S') == "FATAL" }
    }
}

/// Finds the end of the first request in the bytes of a node.
pub(super) fn find_request(bytes: &[u8]) -> Result<Request, SqlError> {
    let mut end = 0;
    while let Some(frame) = Frame::at(bytes, end, FRAME_BYTES)? {
        end += frame.size();
        match frame.kind {
            b'S' => return Ok(Request::Whole(end)),
            // After an error a replica skips every frame up to `Sync`, so it would never answer a `Query` that follows other frames.
            b'Q' if end == frame.size() => return Ok(Request::Whole(end)),
            b'X' => return Ok(Request::Terminate),
            // Parse, Bind, Describe, Execute, Close and Flush.
            b'P' | b'B' | b'D' | b'E' | b'C' | b'H' => {}
            _ => return Err(SqlError::NO_QUERY),
        }
    }
    Ok(Request::Partial)
}

/// Finds the end of the first answer in the bytes of a replica: a `ReadyForQuery`, or a fatal error.
pub(super) fn find_answer(bytes: &[u8]) -> Result<Option<AnswerEnd>, SqlError> {
    let (mut end, mut first_error) = (0, None);
    while let Some(frame) = Frame::at(bytes, end, ANSWER_BYTES)? {
        end += frame.size();
        let error = (frame.kind == b'E').then(|| ErrorFrame::read(frame.body));
        let is_fatal = error.as_ref().is_some_and(|error| error.is_fatal);
        first_error = first_error.or(error);
        if is_fatal || frame.kind == b'Z' {
            return Ok(Some(AnswerEnd { bytes: end, error: first_error, is_fatal }));
        }
    }
    Ok(None)
}
