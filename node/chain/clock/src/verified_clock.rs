//! Computes the verified current time that safety rule R7 relies on. It takes the last time at which the wall clock agreed with
//! L1 or with another replica, and advances it with the monotonic clock. This module does no IO.
//!
//! The time stays valid while L1 does not respond. Official nodes use their own L1 endpoints, so an outage of ours must not stop
//! their signing. A clock that drifts ahead looks like such an outage, so the time is then compared with the other replicas' times.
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

use ollin_consensus::{NextL1Block, Pace, SigningLog, SlotDoubt};
use ollin_l1::HeadTime;
use ollin_planted::{Fault, planted};
use ollin_protocol::schedule::Schedule;
use ollin_protocol::units::Slot;

use crate::comparison::TimeComparison;

/// The time for which a comparison with the other replicas' times holds. It outlasts the next one, even if a replica is silent.
/// The pace stretches it.
const COMPARISON_LIFETIME: Duration = Duration::from_secs(3);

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
    /// True if this clock has given up its time because of a quorum, and has had none since.
    is_outvoted: bool,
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

/// The recent evidence that this host's clocks have not drifted since the time was verified. The weakest comes first.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum TimeSupport {
    /// Nothing confirms the time. Either no other replica has answered lately, or a quorum disputes it.
    #[default]
    Unsupported,
    /// Another replica has answered, but no quorum agrees on any time.
    Undecided,
    /// A quorum agrees with the time.
    Quorum,
    /// The time is less than a slot after the new L1 block that has verified it.
    L1,
}

/// The result of reading the verified clock.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ClockReading {
    /// The time since the Unix epoch up to which claims are admitted, or `None` if it is unknown.
    pub time: Option<Duration>,
    pub source: TimeSource,
    /// The positions of the L1 endpoints whose newest block is more than a slot ahead of the clock.
    pub endpoints_ahead: Vec<usize>,
    /// True if the time is unknown because a quorum agrees on another.
    pub is_outvoted: bool,
    /// The reason why open slots may have to be closed, while no closing has been demanded yet.
    pub doubt: Option<SlotDoubt>,
    /// The clock's time while it admits no claims because of `doubt`.
    pub(crate) withheld_time: Option<Duration>,
    pub(crate) support: TimeSupport,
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
    /// The last comparison with the other replicas' times, and the moment until which it holds.
    compared: Option<(TimeComparison, Instant)>,
}

impl VerifiedClock {
    /// Creates a clock for a schedule that was read from L1.
    pub(crate) const fn new(schedule: Schedule) -> Self {
        Self {
            schedule,
            is_schedule_confirmed: true,
            endpoints: Vec::new(),
            latest_agreed_head: None,
            known: None,
            is_outvoted: false,
        }
    }

    /// Creates a clock for a schedule that was read from the signing log. It can only borrow a time until
    /// [`Self::confirm_schedule`] is called.
    pub(crate) const fn with_stored_schedule(schedule: Schedule) -> Self {
        Self {
            schedule,
            is_schedule_confirmed: false,
            endpoints: Vec::new(),
            latest_agreed_head: None,
            known: None,
            is_outvoted: false,
        }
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
        self.is_outvoted &= self.known.is_none();
        let time = self.known.map(|known| known.time);
        ClockReading {
            time,
            source,
            endpoints_ahead,
            is_outvoted: self.is_outvoted,
            doubt: None,
            withheld_time: None,
            support: self.support(),
        }
    }

    /// Records how the time of the last reading compares with the other replicas' times. If it is outvoted and L1 does not confirm
    /// it, the clock gives it up and returns true.
    pub(crate) fn record_comparison(&mut self, comparison: TimeComparison, pace: Pace) -> bool {
        let keeps_time = planted(Fault::OutvotedTimeKept) || planted(Fault::RefusesByUnconfirmedTime);
        let gives_up = comparison == TimeComparison::Outvoted && self.support() != TimeSupport::L1 && !keeps_time;
        let compared = |known: KnownTime| Some((comparison, known.at + pace.stretch(COMPARISON_LIFETIME)));
        self.known = self.known.filter(|_| !gives_up).map(|known| KnownTime { compared: compared(known), ..known });
        self.is_outvoted |= gives_up;
        gives_up
    }

    fn support(&self) -> TimeSupport {
        let Some(known) = self.known else { return TimeSupport::Unsupported };
        let is_recent = |head: u64| known.time.as_secs() < head.saturating_add(self.schedule.slot_duration);
        if known.source == TimeSource::NewBlock && self.latest_agreed_head.is_some_and(is_recent) {
            return TimeSupport::L1;
        }
        match known.compared.filter(|(_, until)| known.at <= *until) {
            Some((TimeComparison::Agreed, _)) => TimeSupport::Quorum,
            Some((TimeComparison::Undecided, _)) => TimeSupport::Undecided,
            Some(_) if planted(Fault::OutvotedTimeKept) => TimeSupport::Undecided,
            Some(_) | None => TimeSupport::Unsupported,
        }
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
        Some(KnownTime {
            time,
            at: now,
            source: if is_new { TimeSource::NewBlock } else { TimeSource::OldBlock },
            compared: None,
        })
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
            self.known = Some(KnownTime { time: lent, at: now, source: TimeSource::Borrowed, compared: None });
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
    /// Checks whether L1 or a quorum has lately confirmed the time. A refusal that rests on any other time must not be final.
    pub fn is_confirmed(&self) -> bool {
        self.time.is_some() && self.support >= TimeSupport::Quorum
    }

    /// Checks whether a leader with this reading could grant claims. While a closing is pending, it must close the slots first.
    pub fn allows_grants(&self, log: &SigningLog) -> bool {
        if log.awaits_closing() {
            self.undisputed_time().is_some()
        } else {
            self.time.is_some() && log.remaining_wait_after_boot().is_none()
        }
    }

    /// Returns the time if it may also be used for a closing, a floor or a release. That needs a time that this process has
    /// verified with a new L1 block, and that no endpoint is ahead of.
    pub fn undisputed_time(&self) -> Option<Duration> {
        let is_own = self.source == TimeSource::NewBlock || planted(Fault::ClosesByBorrowedTime);
        let is_undisputed = self.endpoints_ahead.is_empty() || planted(Fault::ClosesDespiteEndpointAhead);
        self.time.filter(|_| is_own && is_undisputed)
    }

    pub(crate) fn next_block(&self, schedule: &Schedule) -> Option<NextL1Block> {
        let time = self.time?.as_secs().saturating_add(schedule.ethereum_slot_duration);
        Some(NextL1Block { slot: schedule.slot_at(time)?, time })
    }

    /// Sets the horizon of `log` to the slot of the next L1 block, or clears it if the time is unknown. No other code admits
    /// claims based on a clock.
    pub(crate) fn set_horizon(&self, log: &SigningLog, schedule: &Schedule) {
        match self.next_block(schedule) {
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
