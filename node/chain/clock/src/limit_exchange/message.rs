//! The messages in which replicas exchange their limits.
//!
//! Version 1 lists the time and the age of each limit, and is the only one that release 0.4.0 reads. Every request has that
//! version. Version 2 adds the ids, and answers a request that asks for it.

use std::time::Duration;

use bytes::Bytes;
use ollin_consensus::RecentLimit;
use ollin_link::{Audience, Service};

pub(super) const LIMITS: Service = Service { number: 10, version: 1, audience: Audience::FullMembers, queue: 16 };
const LIMITS_WITH_IDS: Service = Service { version: 2, ..LIMITS };
/// The last entry of a request that asks for a response of version 2. Release 0.4.0 discards it as an expired limit.
const ASKS_FOR_IDS: RecentLimit = RecentLimit { next_block_time: 0, id: None, age: Duration::MAX };

pub(super) struct LimitsRequest {
    /// The sender's recent limits, without their ids.
    pub(super) limits: Vec<RecentLimit>,
    asks_for_ids: bool,
}

impl LimitsRequest {
    pub(super) fn encode(limits: &[RecentLimit]) -> Bytes {
        encode_without_ids(&[limits, &[ASKS_FOR_IDS]].concat())
    }

    pub(super) fn decode(message: &[u8]) -> Option<Self> {
        let mut limits = decode_without_ids(message)?;
        let asks_for_ids = limits.pop_if(|last| *last == ASKS_FOR_IDS).is_some();
        Some(Self { limits, asks_for_ids })
    }

    pub(super) fn encode_response(&self, limits: &[RecentLimit]) -> Bytes {
        if self.asks_for_ids { LIMITS_WITH_IDS.encode(&limits) } else { encode_without_ids(limits) }
    }
}

pub(super) fn decode_response(message: &[u8]) -> Option<Vec<RecentLimit>> {
    LIMITS_WITH_IDS.decode(message).or_else(|| decode_without_ids(message))
}

fn encode_without_ids(limits: &[RecentLimit]) -> Bytes {
    LIMITS.encode(&Vec::from_iter(limits.iter().map(|limit| (limit.next_block_time, limit.age))))
}

fn decode_without_ids(message: &[u8]) -> Option<Vec<RecentLimit>> {
    let limits: Vec<(u64, Duration)> = LIMITS.decode(message)?;
    Some(limits.into_iter().map(|(next_block_time, age)| RecentLimit { next_block_time, id: None, age }).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    const LIMIT: RecentLimit = RecentLimit { next_block_time: 100, id: Some(7), age: Duration::from_secs(5) };
    /// The request, and the response, in which release 0.4.0 sends that limit.
    const OF_EARLIER_RELEASE: [u8; 5] = [1, 1, 100, 5, 0];

    #[test]
    fn a_response_has_ids_only_if_the_request_asks_for_them() {
        let respond_to = |request: &[u8]| LimitsRequest::decode(request).unwrap().encode_response(&[LIMIT]);
        assert_eq!(decode_response(&respond_to(&LimitsRequest::encode(&[]))).unwrap(), [LIMIT]);
        assert_eq!(respond_to(&OF_EARLIER_RELEASE)[..], OF_EARLIER_RELEASE);
        assert_eq!(decode_response(&OF_EARLIER_RELEASE).unwrap(), [RecentLimit { id: None, ..LIMIT }]);
    }
}
