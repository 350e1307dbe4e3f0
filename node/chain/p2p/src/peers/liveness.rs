//! Detects a connection whose peer is gone without having closed it, as after a power loss or a change of address.
//!
//! TCP can take many minutes to notice. Until then, the peer could not connect again, because each peer has only one connection.

use std::time::{Duration, Instant};

use super::record::ConnectionState;
use super::{PeerAction, PeerTable};

/// The time without gossip or a response to a ping after which a peer is pinged.
const PING_INTERVAL: Duration = Duration::from_secs(20);
/// The time for which pings may go unanswered. It covers two pings, so that a short pause of either process closes no connection.
const PING_TIMEOUT: Duration = Duration::from_secs(30);
/// The time that a peer has to respond on its connection after it has tried to open a second one.
const SECOND_CONNECTION_TIMEOUT: Duration = Duration::from_secs(3);

/// The times at which a silent connection is pinged and closed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct PingSchedule {
    next_ping: Instant,
    /// The time at which the connection is closed, or `None` if no response is awaited.
    deadline: Option<Instant>,
}

impl PingSchedule {
    /// Returns the schedule for a peer that is known to be reachable at `now`.
    pub(super) fn new(now: Instant) -> Self {
        Self { next_ping: now + PING_INTERVAL, deadline: None }
    }

    /// Schedules a ping at once, with a short deadline. The peer has either restarted, or dialled at the same time as this node.
    pub(super) fn on_second_connection(&mut self, now: Instant) {
        let deadline = now + SECOND_CONNECTION_TIMEOUT;
        if self.deadline.is_none_or(|current| deadline < current) {
            *self = Self { next_ping: now, deadline: Some(deadline) };
        }
    }
}

impl PeerTable {
    /// Returns actions that ping the silent peers, and that disconnect those that have not responded in time, even if listed.
    pub(super) fn check_liveness(&mut self, now: Instant) -> Vec<PeerAction> {
        let mut actions = Vec::new();
        for (peer, record) in self.records.iter_mut().filter(|(_, record)| record.connection().is_some()) {
            let ConnectionState::Open(connection) = &mut record.link else { continue };
            let pings = &mut connection.pings;
            if pings.deadline.is_some_and(|deadline| deadline <= now) {
                connection.is_leaving = true;
                actions.push(PeerAction::Disconnect(*peer));
            } else if pings.next_ping <= now {
                pings.next_ping = now + PING_INTERVAL;
                pings.deadline.get_or_insert(now + PING_TIMEOUT);
                actions.push(PeerAction::Ping(*peer));
            }
        }
        actions
    }
}

#[cfg(test)]
mod tests {
    use std::net::Ipv4Addr;

    use libp2p::PeerId;

    use super::PeerAction::{Disconnect, Ping};
    use super::*;
    use crate::peers::PeerEvent::{self, AnsweredPing, Delivered, SecondConnection};
    use crate::peers::tests::peer;

    type EventOfPeer = fn(PeerId) -> PeerEvent;

    /// Connects a listed peer, and applies each event at its second. Returns the actions of the first `seconds`, with their times.
    fn actions(seconds: u64, events: &[(u64, EventOfPeer)]) -> Vec<(u64, PeerAction)> {
        let (mut table, start, mut actions) = (PeerTable::new(peer(0), 3, 0), Instant::now(), Vec::new());
        table.add_listed(peer(1), None, start);
        table.step(start, PeerEvent::Connected(peer(1), Ipv4Addr::LOCALHOST));
        for second in 0..seconds {
            let due = events.iter().filter(|(at, _)| *at == second).map(|(_, event)| event(peer(1)));
            for event in due.chain([PeerEvent::Tick]) {
                actions.extend(table.step(start + Duration::from_secs(second), event).into_iter().map(|action| (second, action)));
            }
        }
        actions
    }

    #[test]
    fn a_silent_connection_is_closed_after_two_unanswered_pings() {
        assert_eq!(actions(100, &[]), [(20, Ping(peer(1))), (40, Ping(peer(1))), (50, Disconnect(peer(1)))]);
    }

    #[test]
    fn a_second_connection_closes_a_silent_first_one_after_three_seconds_however_often_the_peer_retries() {
        let retries = actions(100, &[(5, SecondConnection), (6, SecondConnection), (7, SecondConnection)]);
        assert_eq!(retries, [(5, Ping(peer(1))), (8, Disconnect(peer(1)))]);
        assert_eq!(actions(100, &[(25, SecondConnection)]).last(), Some(&(28, Disconnect(peer(1)))));
    }

    #[test]
    fn a_connection_is_kept_if_the_peer_responds_or_delivers_gossip() {
        for response in [AnsweredPing, Delivered] {
            let actions = actions(60, &[(5, SecondConnection), (7, response), (48, response)]);
            assert_eq!(actions, [5, 27, 47].map(|second| (second, Ping(peer(1)))));
        }
    }
}
