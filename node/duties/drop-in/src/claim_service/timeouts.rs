//! Computes how long the database port and the signer port wait for a leader. The timeouts are derived from Raft's timers, so
//! that they outlast an election.

use std::time::Duration;

const MIN_LEADER_TIMEOUT: Duration = Duration::from_secs(3);
/// The longest time that an official node's request may wait at this replica.
///
/// It is just below the 4 s after which a companion, or a node configured as the manual advises, times out. The difference is
/// left for the network round trip.
const MAX_REQUEST_TIMEOUT: Duration = Duration::from_millis(3750);

/// The timeouts of one replica's database and signer ports.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct PortTimeouts {
    /// The maximum total time that an official node's request may wait at this replica.
    pub(crate) request: Duration,
    /// The time without a leader after which the replica closes its ports, so that nodes use another replica.
    pub(crate) leader: Duration,
}

impl PortTimeouts {
    /// Computes timeouts that allow for two elections, since the first may end in a split vote. `election` is the longest time
    /// until the first election starts.
    pub(crate) fn for_election_time(election: Duration) -> Self {
        let leader = election.saturating_mul(2).max(MIN_LEADER_TIMEOUT);
        Self { request: leader.min(MAX_REQUEST_TIMEOUT), leader }
    }
}

#[cfg(test)]
mod tests {
    use ollin_consensus::RaftTimers;

    use super::*;

    #[test]
    fn port_timeouts_grow_with_the_election_time_but_the_request_timeout_is_capped() {
        let slowest = RaftTimers { election_timeout_max: Duration::from_secs(60), ..RaftTimers::MULTI_REGION };
        let waits_ms = [RaftTimers::ONE_REGION, RaftTimers::MULTI_REGION, slowest].map(|timers| {
            let waits = PortTimeouts::for_election_time(timers.longest_time_to_election());
            [waits.request.as_millis(), waits.leader.as_millis()]
        });
        assert_eq!(waits_ms, [[3000, 3000], [3750, 5200], [3750, 240_000]]);
    }
}
