//! How long the ports wait for a leader. Both times follow Raft's timers, so that they outlast an election.

use std::time::Duration;

const SHORTEST: Duration = Duration::from_secs(3);
/// The longest wait of a request. The manual gives nodes a `query_timeout` of 4 s, and a companion closes a connection after as long.
/// The rest of the 4 s is for the way to the replica and back.
const LONGEST_REQUEST: Duration = Duration::from_millis(3750);

/// The waits of one replica.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Waits {
    /// The limit for all waits of one request together.
    pub(crate) request: Duration,
    /// The time without a leader after which the replica closes its ports, so that nodes ask another one.
    pub(crate) leader: Duration,
}

impl Waits {
    /// Leaves room for two elections, since the first one may end in a split vote. `election` is the longest time to the first.
    pub(crate) fn for_election_time(election: Duration) -> Self {
        let leader = election.saturating_mul(2).max(SHORTEST);
        Self { request: leader.min(LONGEST_REQUEST), leader }
    }
}

#[cfg(test)]
mod tests {
    use ollin_consensus::Timers;

    use super::*;

    #[test]
    fn the_waits_grow_with_the_timers_and_a_request_ends_before_the_nodes_timeout() {
        let slowest = Timers { election_timeout_max: Duration::from_secs(60), ..Timers::MULTI_REGION };
        let waits_ms = [Timers::ONE_REGION, Timers::MULTI_REGION, slowest].map(|timers| {
            let waits = Waits::for_election_time(timers.longest_time_to_election());
            [waits.request.as_millis(), waits.leader.as_millis()]
        });
        assert_eq!(waits_ms, [[3000, 3000], [3750, 5200], [3750, 240_000]]);
    }
}
