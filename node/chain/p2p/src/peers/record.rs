//! The state of one peer: its connection, its score and its back-off.

use std::net::{Ipv4Addr, SocketAddrV4};
use std::time::{Duration, Instant};

use rand::{Rng, RngExt};

use super::address::share_subnet;
use super::liveness::PingSchedule;

/// The fraction of a peer's score that remains after one minute.
const DECAY_PER_MINUTE: f64 = 0.9;
/// The duration of a peer's first ban. Each further ban lasts twice as long, up to [`LONGEST_BAN`].
const FIRST_BAN: Duration = Duration::from_secs(3600);
const LONGEST_BAN: Duration = Duration::from_secs(12 * 3600);
/// The delay before the first redial. Each consecutive failure doubles it, up to [`LONGEST_BACKOFF`].
const FIRST_BACKOFF: Duration = Duration::from_secs(1);
const LONGEST_BACKOFF: Duration = Duration::from_secs(8);
/// The maximum random time by which a redial is brought forward. Two nodes that dial each other at once may each refuse a
/// different connection and so lose both. They must not redial at once too.
const MAX_JITTER: Duration = Duration::from_millis(750);
/// The age at which a connection counts as stable. When a stable connection ends, the dial backoff is reset.
const STABLE_CONNECTION_AGE: Duration = Duration::from_secs(60);

/// The amount by which a peer's score is lowered for misbehaviour.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Penalty {
    /// The peer loses 2 points, unless it is listed. This is for faults that an honest peer may commit by accident.
    Mild,
    /// The peer loses 10 points.
    Moderate,
    /// The peer loses 50 points. This is for faults that no honest peer commits.
    Severe,
}

#[derive(Debug)]
pub(super) struct PeerRecord {
    pub(super) address: Option<SocketAddrV4>,
    /// The IP address of the current or latest connection. Unlike an advertised address, a peer cannot forge it.
    pub(super) connected_ip: Option<Ipv4Addr>,
    /// True if the operator's settings name this peer as a trusted, private or preferred peer.
    pub(super) is_listed: bool,
    pub(super) known_since: Instant,
    pub(super) link: ConnectionState,
    /// The earliest time at which the peer may be dialled again.
    pub(super) next_dial: Instant,
    /// The number of consecutive failed dials and short-lived connections.
    pub(super) failures: u32,
    /// True if the last connection ended because the peer refused this node's authentication.
    pub(super) has_refused: bool,
    /// The score right after the latest penalty, and the time of that penalty.
    pub(super) last_penalty: Option<(f64, Instant)>,
    /// The end time and the duration of the peer's latest ban.
    pub(super) last_ban: Option<(Instant, Duration)>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ConnectionState {
    None,
    Dialling,
    Open(PeerConnection),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct PeerConnection {
    pub(super) since: Instant,
    /// True if the peer has passed the handshake in which both nodes exchange their status.
    pub(super) has_passed: bool,
    /// True if the peer has delivered a gossip message on this connection.
    pub(super) has_delivered: bool,
    /// The time at which the peer sent an authentication challenge, if it did.
    pub(super) challenged_at: Option<Instant>,
    /// True if either side has decided to close the connection.
    pub(super) is_leaving: bool,
    pub(super) pings: PingSchedule,
}

impl PeerConnection {
    pub(super) fn new(since: Instant) -> Self {
        Self {
            since,
            has_passed: false,
            has_delivered: false,
            challenged_at: None,
            is_leaving: false,
            pings: PingSchedule::new(since),
        }
    }
}

impl PeerRecord {
    pub(super) const fn new(now: Instant) -> Self {
        Self {
            address: None,
            connected_ip: None,
            is_listed: false,
            known_since: now,
            link: ConnectionState::None,
            next_dial: now,
            failures: 0,
            has_refused: false,
            last_penalty: None,
            last_ban: None,
        }
    }

    /// Returns the peer's connection, or `None` if there is none or either side has decided to close it.
    pub(super) fn connection(&self) -> Option<PeerConnection> {
        let ConnectionState::Open(connection) = self.link else { return None };
        (!connection.is_leaving).then_some(connection)
    }

    pub(super) fn advertised_ip(&self) -> Option<Ipv4Addr> {
        self.address.map(|address| *address.ip())
    }

    /// Checks whether the peer is being dialled, or is connected from the subnet that it advertises.
    pub(super) fn is_address_in_use(&self) -> bool {
        let is_confirmed =
            self.advertised_ip().zip(self.connected_ip).is_some_and(|(advertised, real)| share_subnet(advertised, real));
        self.link == ConnectionState::Dialling || self.connection().is_some() && is_confirmed
    }

    pub(super) fn score(&self, now: Instant) -> f64 {
        let Some((score, at)) = self.last_penalty else { return 0.0 };
        let score = score * DECAY_PER_MINUTE.powf(now.saturating_duration_since(at).as_secs_f64() / 60.0);
        // A score near zero is rounded to zero, because any negative score keeps a peer out of the gossip mesh.
        if score > -0.1 { 0.0 } else { score }
    }

    pub(super) const fn was_penalized(&self) -> bool {
        self.last_penalty.is_some()
    }

    /// Lowers the peer's score by the penalty, and returns the new score.
    pub(super) fn penalize(&mut self, penalty: Penalty, now: Instant) -> f64 {
        let points = match penalty {
            Penalty::Mild => 2.0,
            Penalty::Moderate => 10.0,
            Penalty::Severe => 50.0,
        };
        self.last_penalty.insert((self.score(now) - points, now)).0
    }

    pub(super) fn is_banned(&self, now: Instant) -> bool {
        self.last_ban.is_some_and(|(until, _)| now < until)
    }

    /// Bans the peer unless it is already banned, and resets its score to zero.
    pub(super) fn ban(&mut self, now: Instant) {
        if !self.is_banned(now) {
            let length = self.last_ban.map_or(FIRST_BAN, |(_, last)| (last * 2).min(LONGEST_BAN));
            self.last_ban = Some((now + length, length));
        }
        self.last_penalty = None;
    }

    /// Records that a dial failed or a connection ended, and delays the next dial with exponential backoff.
    pub(super) fn back_off(&mut self, now: Instant, random: &mut impl Rng) {
        if matches!(self.link, ConnectionState::Open(connection) if now >= connection.since + STABLE_CONNECTION_AGE) {
            self.failures = 0;
        }
        let pause = FIRST_BACKOFF.saturating_mul(2_u32.saturating_pow(self.failures)).min(LONGEST_BACKOFF);
        let pause = pause.saturating_sub(random.random_range(Duration::ZERO..MAX_JITTER));
        (self.link, self.next_dial, self.failures) =
            (ConnectionState::None, self.next_dial.max(now + pause), self.failures.saturating_add(1));
    }
}
