//! The encoding of a service's messages, which is a version byte followed by postcard data.
//!
//! A release must read each version that the previous release sends, or replicas cannot be upgraded one at a time.

use bytes::Bytes;
use serde::Serialize;
use serde::de::DeserializeOwned;

/// A request or a response of a service. Every type that serde can handle is a message of version 1.
pub trait Message: Sized {
    fn to_message(&self) -> Bytes;

    /// Decodes a message. Returns `None` for another version, malformed input or trailing bytes.
    fn from_message(bytes: &[u8]) -> Option<Self>;
}

/// A message that has two versions.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Versioned<First, Second> {
    V1(First),
    V2(Second),
}

/// A message whose type depends on the request that it answers.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Encoded(pub Bytes);

impl<T: Serialize + DeserializeOwned> Message for T {
    fn to_message(&self) -> Bytes {
        Encoded::new(1, self).0
    }

    fn from_message(bytes: &[u8]) -> Option<Self> {
        decode(1, bytes)
    }
}

impl<First: Serialize + DeserializeOwned, Second: Serialize + DeserializeOwned> Message for Versioned<First, Second> {
    fn to_message(&self) -> Bytes {
        match self {
            Self::V1(message) => Encoded::new(1, message).0,
            Self::V2(message) => Encoded::new(2, message).0,
        }
    }

    fn from_message(bytes: &[u8]) -> Option<Self> {
        decode(1, bytes).map(Self::V1).or_else(|| decode(2, bytes).map(Self::V2))
    }
}

impl Message for Encoded {
    fn to_message(&self) -> Bytes {
        self.0.clone()
    }

    fn from_message(bytes: &[u8]) -> Option<Self> {
        Some(Self(Bytes::copy_from_slice(bytes)))
    }
}

impl Encoded {
    pub fn new(version: u8, message: &impl Serialize) -> Self {
        Self(postcard::serialize_with_flavor(message, vec![version]).expect("every sequence has a known length").into())
    }

    pub fn decode<T: DeserializeOwned>(&self, version: u8) -> Option<T> {
        decode(version, &self.0)
    }
}

fn decode<T: DeserializeOwned>(version: u8, bytes: &[u8]) -> Option<T> {
    postcard::from_bytes_exact(bytes.strip_prefix(&[version])?).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_message_begins_with_its_version_and_has_no_further_bytes() {
        assert_eq!([().to_message(), 7_u8.to_message()], [&[1][..], &[1, 7]]);
        assert_eq!(Versioned::<(), u8>::V2(7).to_message(), [2, 7][..]);
        let read = [&[1, 7][..], &[2, 7], &[3, 7], &[1, 7, 0], &[1]].map(Versioned::<u8, u8>::from_message);
        assert_eq!(read, [Some(Versioned::V1(7)), Some(Versioned::V2(7)), None, None, None]);
    }
}
