//! The messages in which replicas exchange their limits.
//!
//! A request has version 1, and lists the time and the age of each limit. A response has version 2, which adds the ids.

use std::time::Duration;

use ollin_consensus::RecentLimit;
use ollin_link::{Service, ServiceId, Versioned};

pub(super) const LIMITS: Service<LimitAges, LimitList> = Service::new(ServiceId::Limits);
/// The last entry of every request of release 0.9.0. It is no limit.
const ASKS_FOR_IDS: (u64, Duration) = (0, Duration::MAX);

pub(super) type LimitAges = Vec<(u64, Duration)>;
pub(super) type LimitList = Versioned<(), Vec<RecentLimit>>;

pub(super) fn request_of(limits: &[RecentLimit]) -> LimitAges {
    limits.iter().map(|limit| (limit.next_block_time, limit.age)).collect()
}

/// Returns the sender's recent limits, without their ids.
pub(super) fn limits_in(mut request: LimitAges) -> Vec<RecentLimit> {
    request.pop_if(|last| *last == ASKS_FOR_IDS);
    request.into_iter().map(|(next_block_time, age)| RecentLimit { next_block_time, id: None, age }).collect()
}

#[cfg(test)]
mod tests {
    use ollin_link::Message;

    use super::*;

    const LIMIT: RecentLimit = RecentLimit { next_block_time: 100, id: Some(7), age: Duration::from_secs(5) };
    const REQUEST: &[u8] = b"\x01\x01\x64\x05\x00";
    const REQUEST_OF_0_9_0: &[u8] = b"\x01\x02\x64\x05\x00\x00\xff\xff\xff\xff\xff\xff\xff\xff\xff\x01\xff\x93\xeb\xdc\x03";
    const RESPONSE: &[u8] = b"\x02\x01\x64\x01\x07\x05\x00";

    #[test]
    fn the_messages_keep_their_bytes_and_those_of_the_previous_release_are_read() {
        assert_eq!([request_of(&[LIMIT]).to_message(), LimitList::V2(vec![LIMIT]).to_message()], [REQUEST, RESPONSE]);
        for request in [REQUEST, REQUEST_OF_0_9_0] {
            assert_eq!(limits_in(LimitAges::from_message(request).unwrap()), [RecentLimit { id: None, ..LIMIT }]);
        }
    }
}
