//! Serves release 0.9.0, which sends version 1 of three services (fitness reports, operator requests and drafts) inside frames.
//!
//! This release only answers such frames, and sends all its own requests in envelopes. The signing log does not interpret the bytes.

use std::fmt;

use bytes::Bytes;
use ollin_link::ServiceId;
use serde::de::{SeqAccess, Visitor};
use serde::ser::SerializeTuple;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

pub(super) const REPORTS: u8 = ServiceId::HealthReports as u8;
pub(super) const ASKS: u8 = ServiceId::LeaderChanges as u8;
pub(super) const DRAFTS: u8 = ServiceId::Drafts as u8;
const VERSION: u8 = 1;

/// A fitness report, operator request or draft that is embedded directly in a frame, as release 0.9.0 sends it. It
/// has neither a version byte nor a length prefix, and extends to the end of the frame.
#[derive(Debug)]
pub(crate) struct InlineMessage(Vec<u8>);

impl InlineMessage {
    /// Strips the version byte from a service message. Returns `None` unless the version is 1.
    pub(super) fn of(message: &[u8]) -> Option<Self> {
        message.strip_prefix(&[VERSION]).map(|body| Self(body.to_vec()))
    }

    pub(super) fn message(&self) -> Bytes {
        [&[VERSION], &self.0[..]].concat().into()
    }
}

impl Serialize for InlineMessage {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut bytes = serializer.serialize_tuple(self.0.len())?;
        self.0.iter().try_for_each(|byte| bytes.serialize_element(byte))?;
        bytes.end()
    }
}

impl<'de> Deserialize<'de> for InlineMessage {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_tuple(usize::MAX, RemainingBytesVisitor)
    }
}

struct RemainingBytesVisitor;

impl<'de> Visitor<'de> for RemainingBytesVisitor {
    type Value = InlineMessage;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("the rest of a frame")
    }

    /// Reads all remaining bytes. Reading a byte fails only at the end of the frame, so an error ends the sequence.
    fn visit_seq<A: SeqAccess<'de>>(self, mut bytes: A) -> Result<InlineMessage, A::Error> {
        Ok(InlineMessage(std::iter::from_fn(|| bytes.next_element::<u8>().ok().flatten()).collect()))
    }
}

#[cfg(test)]
mod tests {
    use super::super::frame::{FrameRequest, FrameResponse};
    use super::*;
    use crate::primitives::checksummed::{from_bytes, to_bytes};

    #[test]
    fn inline_messages_keep_the_bytes_of_the_previous_release() {
        let inline = || InlineMessage::of(&[VERSION, 0, 200]).unwrap();
        let asked = [FrameRequest::Report, FrameRequest::Ask, FrameRequest::Draft].map(|request| to_bytes(&request(inline())));
        assert_eq!(asked, [[7, 0, 200], [8, 0, 200], [16, 0, 200]]);
        let answered =
            [FrameResponse::Report, FrameResponse::Answer, FrameResponse::Ready].map(|response| to_bytes(&response(inline())));
        assert_eq!(answered, [[7, 0, 200], [8, 0, 200], [15, 0, 200]]);
        let Ok(FrameRequest::Draft(read)) = from_bytes(&asked[2]) else { panic!("no draft") };
        assert_eq!(read.message(), [VERSION, 0, 200][..]);
        assert!(InlineMessage::of(&[VERSION + 1, 0]).is_none());
    }
}
