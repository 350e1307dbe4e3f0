//! The messages in which replicas exchange their limits.
//!
//! A request has version 1, and lists the time and the age of each limit. A response has version 2, which adds the ids.

use std::time::Duration;

use bytes::Bytes;
use ollin_consensus::RecentLimit;
use ollin_link::{Audience, Service};

pub(super) const LIMITS: Service = Service { number: 10, version: 1, audience: Audience::FullMembers, queue: 16 };
const LIMITS_WITH_IDS: Service = Service { version: 2, ..LIMITS };
/// The last entry of every request of release 0.9.0. It is no limit.
const ASKS_FOR_IDS: (u64, Duration) = (0, Duration::MAX);

pub(super) fn encode_request(limits: &[RecentLimit]) -> Bytes {
    LIMITS.encode(&Vec::from_iter(limits.iter().map(|limit| (limit.next_block_time, limit.age))))
}

/// Returns the sender's recent limits, without their ids.
pub(super) fn decode_request(message: &[u8]) -> Option<Vec<RecentLimit>> {
    let mut limits: Vec<(u64, Duration)> = LIMITS.decode(message)?;
    limits.pop_if(|last| *last == ASKS_FOR_IDS);
    Some(limits.into_iter().map(|(next_block_time, age)| RecentLimit { next_block_time, id: None, age }).collect())
}

pub(super) fn encode_response(limits: &[RecentLimit]) -> Bytes {
    LIMITS_WITH_IDS.encode(&limits)
}

pub(super) fn decode_response(message: &[u8]) -> Option<Vec<RecentLimit>> {
    LIMITS_WITH_IDS.decode(message)
}

#[cfg(test)]
mod tests {
    use super::*;

    const LIMIT: RecentLimit = RecentLimit { next_block_time: 100, id: Some(7), age: Duration::from_secs(5) };
    const REQUEST: &[u8] = b"\x01\x01\x64\x05\x00";
    const REQUEST_OF_0_9_0: &[u8] = b"\x01\x02\x64\x05\x00\x00\xff\xff\xff\xff\xff\xff\xff\xff\xff\x01\xff\x93\xeb\xdc\x03";
    const RESPONSE: &[u8] = b"\x02\x01\x64\x01\x07\x05\x00";

    #[test]
    fn the_messages_keep_their_bytes_and_those_of_the_previous_release_are_read() {
        assert_eq!([encode_request(&[LIMIT]), encode_response(&[LIMIT])], [REQUEST, RESPONSE]);
        assert_eq!(decode_request(REQUEST).unwrap(), [RecentLimit { id: None, ..LIMIT }]);
        assert_eq!(decode_request(REQUEST_OF_0_9_0), decode_request(REQUEST));
        assert_eq!(decode_response(RESPONSE).unwrap(), [LIMIT]);
    }
}
