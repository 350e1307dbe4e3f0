//! An HTTP endpoint of L1, with its status and the rule by which it counts as lagging.

use ollin_http::redact;
use ollin_protocol::units::L1BlockNumber;
use parking_lot::Mutex;
use url::Url;

use crate::endpoint_health::{EndpointHealth, EndpointState};
use crate::log_limits::LogLimits;

/// The number of blocks by which an endpoint's head may trail the best head before the endpoint counts as lagging.
pub(crate) const MAX_LAG_BLOCKS: u64 = 4;
/// The lag, as (blocks, seconds), at which an endpoint counts as lagging even though it is within `MAX_LAG_BLOCKS` of the best
/// head. The endpoint must trail by both amounts, so this applies only to chains with slow blocks. One block of lag is tolerated,
/// because blocks reach endpoints at different times. Two are not, because a new L2 slot can begin within two blocks.
const SLOW_CHAIN_LAG_THRESHOLD: (u64, u64) = (2, 20);

/// The time of the newest block that one endpoint has reported.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct HeadTime {
    /// The block's timestamp in Unix seconds, or `None` if the endpoint has never answered or serves another chain.
    pub timestamp: Option<u64>,
    /// True if the endpoint has failed since it reported the block.
    pub is_down: bool,
}

/// The status of an endpoint, as the status page shows it. It contains no credentials.
#[derive(Clone, Debug, PartialEq, Eq, serde::Serialize)]
pub struct EndpointStatus {
    /// The endpoint's scheme, host and port. The user, path and query are left out.
    pub url_redacted: String,
    /// True if the endpoint responds, serves the expected chain, and is neither behind the other endpoints nor in the future.
    pub healthy: bool,
    /// The reason why the endpoint is unhealthy, or else its most recent failure.
    pub last_error: Option<String>,
    /// The endpoint's newest block number at the last probe.
    pub head: Option<L1BlockNumber>,
}

/// The newest block that one endpoint has reported.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct EndpointHead {
    pub(crate) number: u64,
    pub(crate) timestamp: u64,
}

/// Returns the number of blocks by which `head` trails `best`, if that is enough to count as lagging.
///
/// `slot_duration` is the rollup's slot length in seconds. An endpoint that trails by more than a slot always counts as lagging,
/// because proposers have already moved on from the state that it shows.
pub(crate) fn lag(head: EndpointHead, best: EndpointHead, slot_duration: Option<u64>) -> Option<u64> {
    let blocks = best.number.saturating_sub(head.number);
    let seconds = best.timestamp.saturating_sub(head.timestamp);
    let slot_behind = slot_duration.is_some_and(|slot| seconds > slot);
    let is_slow = blocks >= SLOW_CHAIN_LAG_THRESHOLD.0 && seconds >= SLOW_CHAIN_LAG_THRESHOLD.1;
    (blocks > MAX_LAG_BLOCKS || is_slow || (slot_behind && blocks > 0)).then_some(blocks)
}

/// An L1 endpoint with its URL, its health and its limits on log queries. Each lock is held only for a field access, never across
/// an await.
#[derive(Debug)]
pub(crate) struct PoolEndpoint {
    pub(crate) url: Url,
    pub(crate) redacted: String,
    pub(crate) health: Mutex<EndpointHealth>,
    pub(crate) logs: Mutex<LogLimits>,
}

impl PoolEndpoint {
    pub(crate) fn new(url: Url) -> Self {
        let redacted = redact(&url);
        Self { url, redacted, health: Mutex::default(), logs: Mutex::default() }
    }

    pub(crate) fn status(&self, best: Option<EndpointHead>, slot_duration: Option<u64>) -> EndpointStatus {
        let health = self.health.lock();
        let behind = health.head().zip(best).and_then(|(head, best)| lag(head, best, slot_duration));
        EndpointStatus {
            url_redacted: self.redacted.clone(),
            healthy: health.is_usable() && behind.is_none(),
            last_error: match (health.state(), behind) {
                (state, _) if health.is_ahead && state != EndpointState::OtherChain => {
                    Some("its blocks are more than a slot ahead of the clock and the other endpoints".to_owned())
                }
                (EndpointState::Up, Some(blocks)) => Some(format!("{blocks} blocks behind the best endpoint")),
                _ => health.last_error(),
            },
            head: health.head().map(|head| L1BlockNumber::new(head.number)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_endpoint_counts_as_lagging_if_its_head_is_too_many_blocks_or_seconds_behind() {
        let best = EndpointHead { number: 100, timestamp: 1_000 };
        let at = |number, timestamp| EndpointHead { number, timestamp };
        assert_eq!(lag(at(96, 996), best, Some(6)), None);
        assert_eq!(lag(at(95, 995), best, Some(6)), Some(5));
        assert_eq!(lag(at(99, 988), best, Some(72)), None);
        assert_eq!(lag(at(98, 976), best, Some(72)), Some(2), "two of Ethereum's");
        assert_eq!(lag(at(99, 988), best, Some(6)), Some(1), "one block, but twelve seconds old");
        assert_eq!(lag(at(100, 1_000), best, None), None);
        assert_eq!(lag(at(101, 1_012), best, Some(6)), None, "ahead of the best is no lag");
    }
}
