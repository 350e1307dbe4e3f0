//! Computes the verified current time that safety rule R7 relies on. It takes the last time at which the wall clock agreed with
//! L1 or with another replica, and advances it with the monotonic clock. This module does no IO.
//!
//! The time stays valid while L1 does not respond. Official nodes use their own L1 endpoints, so an outage of ours must not stop
//! their signing.
//!
//! A time that lags only refuses more claims, but it would close too few slots after a restore. Three kinds of time therefore admit
//! claims and do nothing else:
//!
//! - A time that was borrowed from another replica.
//! - A time that rests on an L1 block which is no newer than an earlier one. An endpoint that alternates between two old blocks
//!   would otherwise confirm a clock that was set back.
//! - Any time while an L1 endpoint is more than a slot ahead of it. If hosts are restored from a snapshot with their clocks and
//!   their own L1 nodes, the one endpoint that is ahead is the honest one.

use std::time::{Duration, Instant};

use ollin_consensus::{NextL1Block, SigningLog};
use ollin_l1::HeadTime;
use ollin_planted::{Fault, planted};
use ollin_protocol::schedule::Schedule;
use ollin_protocol::units::Slot;

use crate::lagging_limit::close_after_lagging_limits;

/// A clock that reports the time only while the wall clock, the monotonic clock and L1 are consistent.
#[derive(Debug)]
pub(crate) struct VerifiedClock {
    schedule: Schedule,
    /// False while the schedule comes from the signing log and L1 has not confirmed it. Until then, L1's heads can contradict the
    /// time but cannot verify it.
    is_schedule_confirmed: bool,
    endpoints: Vec<EndpointHead>,
    /// The timestamp of the latest L1 block that has agreed with the wall clock. Other blocks do not raise it, so an endpoint that
    /// was once wrong about the future has no lasting effect.
    latest_agreed_head: Option<u64>,
    known: Option<KnownTime>,
}

/// The evidence on which a time rests.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum TimeSource {
    /// The wall clock has agreed with an L1 block that was newer than all earlier ones.
    #[default]
    NewBlock,
    /// The wall clock has agreed with an L1 block, but a block at least as new had agreed before.
    OldBlock,
    /// The time came from another replica, and L1 has not confirmed it since.
    Borrowed,
}

/// The result of reading the verified clock.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ClockReading {
    /// The time since the Unix epoch up to which claims are admitted, or `None` if it is unknown.
    pub time: Option<Duration>,
    pub source: TimeSource,
    /// The positions of the L1 endpoints whose newest block is more than a slot ahead of the clock.
    pub endpoints_ahead: Vec<usize>,
    /// The timestamp of the newest block of all endpoints, if its endpoint has delivered a new block within the last slot.
    live_head: Option<u64>,
}

/// The newest block of one L1 endpoint at the last reading.
#[derive(Clone, Copy, Debug, Default)]
struct EndpointHead {
    /// The block's timestamp, in Unix seconds.
    timestamp: Option<u64>,
    /// The last time at which the endpoint replaced its newest block with a later block.
    advanced_at: Option<Instant>,
}

/// A time since the Unix epoch, paired with the monotonic clock's value at that time.
#[derive(Clone, Copy, Debug)]
struct KnownTime {
    time: Duration,
    at: Instant,
    source: TimeSource,
}

impl VerifiedClock {
    /// Creates a clock for a schedule that was read from L1.
    pub(crate) const fn new(schedule: Schedule) -> Self {
        Self { schedule, is_schedule_confirmed: true, endpoints: Vec::new(), latest_agreed_head: None, known: None }
    }

    /// Creates a clock for a schedule that was read from the signing log. It can only borrow a time until
    /// [`Self::confirm_schedule`] is called.
    pub(crate) const fn with_stored_schedule(schedule: Schedule) -> Self {
        Self { schedule, is_schedule_confirmed: false, endpoints: Vec::new(), latest_agreed_head: None, known: None }
    }

    /// Records that L1 has confirmed the schedule. The heads of the next reading count as new.
    pub(crate) fn confirm_schedule(&mut self) {
        self.is_schedule_confirmed = true;
        self.endpoints.iter_mut().for_each(|endpoint| endpoint.timestamp = None);
    }

    pub(crate) const fn is_schedule_confirmed(&self) -> bool {
        self.is_schedule_confirmed
    }

    /// Reads the time, given the wall clock, the monotonic clock and the timestamp of each L1 endpoint's newest block. Once they
    /// disagree, the time is unknown until a new block agrees with the wall clock or a time is borrowed.
    pub(crate) fn read(&mut self, wall: Duration, now: Instant, heads: &[HeadTime]) -> ClockReading {
        let (slot, continued) = (self.schedule.slot_duration, self.extrapolate(wall, now));
        let verified = self.verify(wall, now, heads).filter(|new| new.source == TimeSource::NewBlock || continued.is_none());
        let known = verified.or(continued);
        let reference = known.map_or(wall, |known| known.time.max(wall)).as_secs();
        let is_ahead = |head: u64| head > reference.saturating_add(slot);
        let endpoints_ahead: Vec<usize> =
            (0..heads.len()).filter(|position| heads[*position].timestamp.is_some_and(is_ahead)).collect();
        // An endpoint that is down still rules out a closing, but its last head must not stop claims for ever.
        let contradicting = endpoints_ahead.iter().filter(|position| !heads[**position].is_down).count();
        let is_contradicted = contradicting > 0 && self.count_agreeing(reference, now) <= contradicting;
        self.known = known.filter(|_| !is_contradicted);
        let source = self.known.map(|known| known.source).unwrap_or_default();
        let newest = self.endpoints.iter().max_by_key(|endpoint| endpoint.timestamp);
        let live_head = newest.filter(|endpoint| endpoint.has_advanced_within(slot, now)).and_then(|endpoint| endpoint.timestamp);
        ClockReading { time: self.known.map(|known| known.time), source, endpoints_ahead, live_head }
    }

    /// Returns the time if an endpoint has changed its head to one that agrees with the wall clock. An unchanged head confirms
    /// nothing, because a clock that is set back while L1 stalls would agree with it.
    fn verify(&mut self, wall: Duration, now: Instant, heads: &[HeadTime]) -> Option<KnownTime> {
        let changed = self.update_endpoints(now, heads);
        let agreed = |head: &u64| agreed_time(&self.schedule, wall, *head);
        let head = changed.into_iter().filter(|head| self.is_schedule_confirmed && agreed(head).is_some()).max()?;
        let time = heads.iter().filter_map(|head| agreed(head.timestamp.as_ref()?)).max()?;
        let is_new = Some(head) > self.latest_agreed_head || planted(Fault::OldHeadVerifies);
        self.latest_agreed_head = self.latest_agreed_head.max(Some(head));
        Some(KnownTime { time, at: now, source: if is_new { TimeSource::NewBlock } else { TimeSource::OldBlock } })
    }

    /// Continues from the time `lent` of another replica, if this clock has no time of its own. `required_horizon` is
    /// [`SigningLog::horizon_of_bound_duties`].
    ///
    /// The time must be within a slot of the wall clock, and must not be behind a slot that the log already binds.
    pub(crate) fn borrow(&mut self, lent: Duration, (wall, now): (Duration, Instant), required_horizon: Option<Slot>) {
        let agrees_with_clock = wall.abs_diff(lent).as_secs() <= self.schedule.slot_duration;
        let covers_bound_duties =
            self.schedule.slot_of_next_block(lent.as_secs()) >= required_horizon || planted(Fault::BorrowsPastTime);
        if self.known.is_none() && agrees_with_clock && covers_bound_duties {
            self.known = Some(KnownTime { time: lent, at: now, source: TimeSource::Borrowed });
        }
    }

    /// Stores the endpoints' heads, and returns those that have changed since the last reading.
    fn update_endpoints(&mut self, now: Instant, heads: &[HeadTime]) -> Vec<u64> {
        self.endpoints.resize(heads.len(), EndpointHead::default());
        let mut changed = Vec::new();
        let heads = heads.iter().map(|head| head.timestamp);
        for (endpoint, head) in self.endpoints.iter_mut().zip(heads).filter(|(endpoint, head)| endpoint.timestamp != *head) {
            if endpoint.timestamp.is_some() && endpoint.timestamp < head {
                endpoint.advanced_at = Some(now);
            }
            endpoint.timestamp = head;
            changed.extend(head);
        }
        changed
    }

    /// Counts the endpoints that have delivered a new block within the last slot, and are within a slot of `reference`.
    fn count_agreeing(&self, reference: u64, now: Instant) -> usize {
        let slot = self.schedule.slot_duration;
        let agrees = |endpoint: &&EndpointHead| {
            endpoint.timestamp.is_some_and(|head| head.abs_diff(reference) <= slot) && endpoint.has_advanced_within(slot, now)
        };
        self.endpoints.iter().filter(agrees).count()
    }

    fn extrapolate(&self, wall: Duration, now: Instant) -> Option<KnownTime> {
        let known = self.known?;
        let passed = now.saturating_duration_since(known.at);
        let time = known.time.saturating_add(passed);
        // This is called many times a second. A gap of more than a slot means that the machine was paused or that both of its
        // clocks jumped.
        let has_jumped = wall.abs_diff(time).max(passed).as_secs() > self.schedule.slot_duration;
        (!has_jumped).then_some(KnownTime { time, at: now, ..known })
    }
}

impl EndpointHead {
    fn has_advanced_within(&self, seconds: u64, now: Instant) -> bool {
        self.advanced_at.is_some_and(|at| now.saturating_duration_since(at).as_secs() <= seconds)
    }
}

impl ClockReading {
    /// Returns the Unix time with which the times of recent limits are compared. It does not exceed the time of a running L1,
    /// because one host whose clock has drifted ahead would otherwise demand a closing that no other replica can make.
    fn time_for_checking_limits(&self, schedule: &Schedule) -> Option<u64> {
        let head = self.live_head.filter(|_| self.source != TimeSource::Borrowed);
        let latest = head.map_or(u64::MAX, |head| head.saturating_add(schedule.ethereum_slot_duration));
        Some(self.time?.as_secs().min(latest))
    }

    /// Returns the time if it may also be used for a closing, a floor or a release. That needs a time that this process has
    /// verified with a new L1 block, and that no endpoint is ahead of.
    pub fn undisputed_time(&self) -> Option<Duration> {
        let is_own = self.source == TimeSource::NewBlock || planted(Fault::ClosesByBorrowedTime);
        let is_undisputed = self.endpoints_ahead.is_empty() || planted(Fault::ClosesDespiteEndpointAhead);
        self.time.filter(|_| is_own && is_undisputed)
    }

    /// Sets the horizon of `log` to the slot of the next L1 block, or clears it if the time is unknown. No other code admits
    /// claims based on a clock.
    ///
    /// Before that, it demands a closing if this time shows that a recent closing or floor was too low (safety rule R36).
    pub(crate) fn set_horizon(&self, log: &SigningLog, schedule: &Schedule) {
        if let Some(time) = self.time_for_checking_limits(schedule) {
            close_after_lagging_limits(log, schedule, time.saturating_add(schedule.ethereum_slot_duration));
        }
        let time = self.time.map(|time| time.as_secs().saturating_add(schedule.ethereum_slot_duration));
        match time.and_then(|time| Some(NextL1Block { slot: schedule.slot_at(time)?, time })) {
            Some(next_block) if self.undisputed_time().is_some() => log.set_slot_horizon(next_block),
            Some(next_block) => log.set_slot_horizon_for_claims_only(next_block),
            None => log.forget_slot_horizon(),
        }
    }
}

/// Returns the later of the wall clock and the L1 head's timestamp. Returns `None` if they are more than a slot apart, because
/// one of them must then be wrong.
pub(crate) fn agreed_time(schedule: &Schedule, wall: Duration, head: u64) -> Option<Duration> {
    let agree = wall.as_secs().abs_diff(head) <= schedule.slot_duration || planted(Fault::ClockAgainstL1);
    agree.then(|| wall.max(Duration::from_secs(head)))
}

#[cfg(test)]
mod tests;
