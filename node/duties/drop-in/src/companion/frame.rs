//! Finds the boundaries of requests and responses in a stream of PostgreSQL frames. The contents of a request are never parsed.

use crate::database::{MAX_FRAME_BYTES, SqlError};

/// The size of a frame's header: one byte for the type and four for the length.
const FRAME_HEADER_BYTES: usize = 5;
/// The maximum size of a replica's response to one SQL statement. Responses to an official node are below 2 KiB. Only the
/// monitoring query that counts each node's duties can return more.
const MAX_RESPONSE_BYTES: usize = 1 << 20;

/// The result of scanning the bytes received from a node for a complete request.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum RequestScan {
    /// The bytes do not yet contain a complete request.
    Partial,
    /// The given number of leading bytes form a complete request: all frames up to `Sync`, or one simple `Query`. A replica's
    /// response to it ends with one `ReadyForQuery`.
    Whole(usize),
    /// The node sent `Terminate` to close the connection.
    Terminate,
}

/// A summary of a complete response found in the bytes received from a replica.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct ResponseEnd {
    pub(super) bytes: usize,
    /// The first error in the response, if any.
    pub(super) error: Option<ErrorFrame>,
    /// True if the response ends with a fatal error, after which the replica closes the connection.
    pub(super) is_fatal: bool,
    /// The SQLSTATE of the last `NoticeResponse` in the response, if any.
    pub(super) notice_code: Option<String>,
}

/// The fields of an `ErrorResponse` or a `NoticeResponse` that the companion reads.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct ErrorFrame {
    /// The SQLSTATE error code.
    pub(super) code: String,
    pub(super) message: String,
    is_fatal: bool,
}

/// One PostgreSQL frame: its type byte, and the body that follows the length field.
pub(super) struct PgFrame<'a> {
    pub(super) kind: u8,
    pub(super) body: &'a [u8],
}

impl<'a> PgFrame<'a> {
    /// Returns the frame that starts at `offset`, or `None` if it is still incomplete. Fails if the frame would end beyond the
    /// first `limit` bytes.
    pub(super) fn at(bytes: &'a [u8], offset: usize, limit: usize) -> Result<Option<Self>, SqlError> {
        let Some(([kind, length @ ..], rest)) = bytes[offset..].split_first_chunk::<FRAME_HEADER_BYTES>() else {
            return Ok(None);
        };
        let length = usize::try_from(u32::from_be_bytes(*length)).unwrap_or(usize::MAX);
        let body_bytes = length.checked_sub(4).ok_or(SqlError::NO_FRAME)?;
        let end = (offset + FRAME_HEADER_BYTES).saturating_add(body_bytes);
        if end > limit {
            return Err(SqlError::Frame { bytes: end, limit });
        }
        Ok(rest.get(..body_bytes).map(|body| Self { kind: *kind, body }))
    }

    /// Returns the size of the frame in bytes, including its header.
    pub(super) const fn size(&self) -> usize {
        FRAME_HEADER_BYTES + self.body.len()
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

/// Finds the end of the first request in the bytes received from a node.
pub(super) fn find_request(bytes: &[u8]) -> Result<RequestScan, SqlError> {
    let mut end = 0;
    while let Some(frame) = PgFrame::at(bytes, end, MAX_FRAME_BYTES)? {
        end += frame.size();
        match frame.kind {
            b'S' => return Ok(RequestScan::Whole(end)),
            // Accept `Query` only as the first frame. After an error a replica skips every frame up to `Sync`, so it might never
            // respond to a later `Query`.
            b'Q' if end == frame.size() => return Ok(RequestScan::Whole(end)),
            b'X' => return Ok(RequestScan::Terminate),
            // These are the frame types Parse, Bind, Describe, Execute, Close and Flush.
            b'P' | b'B' | b'D' | b'E' | b'C' | b'H' => {}
            _ => return Err(SqlError::NO_QUERY),
        }
    }
    Ok(RequestScan::Partial)
}

/// Finds the end of the first response in the bytes received from a replica. A response ends with `ReadyForQuery` or a fatal
/// error.
pub(super) fn find_response(bytes: &[u8]) -> Result<Option<ResponseEnd>, SqlError> {
    let (mut end, mut first_error, mut notice_code) = (0, None, None);
    while let Some(frame) = PgFrame::at(bytes, end, MAX_RESPONSE_BYTES)? {
        end += frame.size();
        let error = (frame.kind == b'E').then(|| ErrorFrame::read(frame.body));
        let is_fatal = error.as_ref().is_some_and(|error| error.is_fatal);
        notice_code = (frame.kind == b'N').then(|| ErrorFrame::read(frame.body).code).or(notice_code);
        first_error = first_error.or(error);
        if is_fatal || frame.kind == b'Z' {
            return Ok(Some(ResponseEnd { bytes: end, error: first_error, is_fatal, notice_code }));
        }
    }
    Ok(None)
}
