//! Computes how long the database port and the signer port wait for a leader. The timeouts are derived from Raft's timers and the
//! pace, so that they outlast an election.

use std::time::Duration;

use ollin_consensus::{Pace, RaftTimers};

const MIN_LEADER_TIMEOUT: Duration = Duration::from_secs(3);
/// The longest time that an official node's request may wait at a replica of a quick cluster.
///
/// It is just below the 4 s after which a companion turns to another replica, and a node that is configured as the manual advises
/// times out. The difference is left for the network round trip.
const QUICK_REQUEST_TIMEOUT: Duration = Duration::from_millis(3750);
/// The longest time that a request may wait at any pace. A node of 5 or 6 waits 30 s for its signer.
const MAX_REQUEST_TIMEOUT: Duration = Duration::from_secs(25);

/// The timeouts of one replica's database and signer ports.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct PortTimeouts {
    /// The maximum total time that an official node's request may wait at this replica.
    pub(crate) request: Duration,
    /// The time without a leader after which the replica closes its ports, so that nodes use another replica.
    pub(crate) leader: Duration,
}

impl PortTimeouts {
    /// Computes timeouts that allow for two elections with the `configured` timers, since the first may end in a split vote.
    pub(crate) fn new(configured: RaftTimers, pace: Pace) -> Self {
        let quick = configured.longest_time_to_election().saturating_mul(2).max(MIN_LEADER_TIMEOUT);
        Self {
            request: pace.stretch(quick.min(QUICK_REQUEST_TIMEOUT)).min(MAX_REQUEST_TIMEOUT),
            leader: quick.max(pace.stretch(MIN_LEADER_TIMEOUT)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn waits_ms(timers: RaftTimers, step_ms: u64) -> [u128; 2] {
        let waits = PortTimeouts::new(timers, Pace::of_step(Duration::from_millis(step_ms)));
        [waits.request.as_millis(), waits.leader.as_millis()]
    }

    #[test]
    fn port_timeouts_grow_with_the_election_time_but_the_request_timeout_is_capped() {
        let slowest = RaftTimers { election_timeout_max: Duration::from_secs(60), ..RaftTimers::MULTI_REGION };
        let waits = [RaftTimers::ONE_REGION, RaftTimers::MULTI_REGION, slowest].map(|timers| waits_ms(timers, 0));
        assert_eq!(waits, [[3000, 3000], [3750, 5200], [3750, 240_000]]);
    }

    #[test]
    fn a_slow_cluster_gets_longer_but_answers_before_the_node_gives_up() {
        assert_eq!([350, 2_800].map(|step_ms| waits_ms(RaftTimers::SHARED_HOSTS, step_ms)), [[6_000, 6_000], [25_000, 48_000]]);
    }
}
