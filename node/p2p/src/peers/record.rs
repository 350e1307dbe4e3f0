//! The state of one peer: its connection, its score and its back-off.

use std::net::SocketAddrV4;
use std::time::{Duration, Instant};

/// Share of a score that is left after a minute.
const DECAY_PER_MINUTE: f64 = 0.9;
/// Length of a peer's first ban. Each further one lasts twice as long, up to [`LONGEST_BAN`].
const FIRST_BAN: Duration = Duration::from_secs(3600);
const LONGEST_BAN: Duration = Duration::from_secs(12 * 3600);
/// Pause before the first new dial. Each failure in a row doubles it, up to [`LONGEST_BACKOFF`].
const FIRST_BACKOFF: Duration = Duration::from_secs(1);
const LONGEST_BACKOFF: Duration = Duration::from_secs(8);
/// Age from which a connection counts as a success, so that its end starts the back-off anew.
const STABLE: Duration = Duration::from_secs(60);

/// The points that a peer loses for a fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Penalty {
    /// 2 points, for something that an honest peer may do by accident.
    Mild,
    /// 10 points.
    Moderate,
    /// 50 points, for something that no honest peer does.
    Severe,
}

#[derive(Debug)]
pub(super) struct Record {
    /// Where the peer is dialled, if that is known.
    pub(super) address: Option<SocketAddrV4>,
    /// Whether an operator has named the peer.
    pub(super) is_listed: bool,
    pub(super) known_since: Instant,
    pub(super) link: Link,
    /// Earliest time of the next dial.
    pub(super) next_dial: Instant,
    /// Dials and connections in a row that have failed.
    pub(super) failures: u32,
    /// Whether the last connection ended because the peer refused our authentication.
    pub(super) has_refused: bool,
    /// The score right after the latest penalty, and the time of that penalty.
    pub(super) last_penalty: Option<(f64, Instant)>,
    /// End and length of the latest ban.
    pub(super) last_ban: Option<(Instant, Duration)>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Link {
    None,
    Dialling,
    Open(Connection),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Connection {
    pub(super) since: Instant,
    /// Whether the status handshake has passed.
    pub(super) has_passed: bool,
    /// Whether the peer has delivered a gossip message.
    pub(super) has_delivered: bool,
    /// Time at which the peer asked us to authenticate.
    pub(super) challenged_at: Option<Instant>,
    /// Whether either side has decided to end the connection.
    pub(super) is_leaving: bool,
}

impl Connection {
    pub(super) const fn new(since: Instant) -> Self {
        Self { since, has_passed: false, has_delivered: false, challenged_at: None, is_leaving: false }
    }
}

impl Record {
    pub(super) const fn new(now: Instant) -> Self {
        Self {
            address: None,
            is_listed: false,
            known_since: now,
            link: Link::None,
            next_dial: now,
            failures: 0,
            has_refused: false,
            last_penalty: None,
            last_ban: None,
        }
    }

    /// Returns the connection, unless there is none or it is ending.
    pub(super) fn connection(&self) -> Option<Connection> {
        let Link::Open(connection) = self.link else { return None };
        (!connection.is_leaving).then_some(connection)
    }

    pub(super) fn score(&self, now: Instant) -> f64 {
        let Some((score, at)) = self.last_penalty else { return 0.0 };
        let score = score * DECAY_PER_MINUTE.powf(now.saturating_duration_since(at).as_secs_f64() / 60.0);
        // Any negative score keeps a peer out of the mesh, so a forgiven one must reach zero.
        if score > -0.1 { 0.0 } else { score }
    }

    pub(super) const fn was_penalized(&self) -> bool {
        self.last_penalty.is_some()
    }

    /// Lowers the score, and returns it.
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

    /// Bans the peer, unless it is banned already. The ban takes the place of its score.
    pub(super) fn ban(&mut self, now: Instant) {
        if !self.is_banned(now) {
            let length = self.last_ban.map_or(FIRST_BAN, |(_, last)| (last * 2).min(LONGEST_BAN));
            self.last_ban = Some((now + length, length));
        }
        self.last_penalty = None;
    }

    /// Notes that a dial or a connection has ended, and puts the next dial off.
    pub(super) fn back_off(&mut self, now: Instant) {
        if matches!(self.link, Link::Open(connection) if now >= connection.since + STABLE) {
            self.failures = 0;
        }
        let pause = FIRST_BACKOFF.saturating_mul(2_u32.saturating_pow(self.failures)).min(LONGEST_BACKOFF);
        (self.link, self.next_dial, self.failures) =
            (Link::None, self.next_dial.max(now + pause), self.failures.saturating_add(1));
    }
}
