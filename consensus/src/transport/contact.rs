//! Tracks the contact with each member, including response times and binary versions. Responses are tracked separately from
//! incoming frames, because a port may be blocked in one direction only.

use std::collections::{BTreeMap, VecDeque};
use std::ops::Range;
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;

use super::sign::MemberSign;
use crate::primitives::incarnation::{Incarnation, RaftId};
use crate::primitives::release_info::ReleaseInfo;
use crate::primitives::sample::Samples;
use crate::runtime;
use crate::view::MemberView;

/// The gap between relayed requests up to which they count as one wait.
const MAX_RELAY_GAP: Duration = Duration::from_secs(1);

/// The contact statistics for each member. The lock is held for one lookup or update.
#[derive(Clone, Default)]
pub(crate) struct Contacts(Arc<Mutex<BTreeMap<RaftId, Contact>>>);

/// The kinds of relayed request whose waits are kept apart. A query is smaller than a write and needs no commit, so its response
/// does not show that writes get through.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum RelayKind {
    Query,
    Write,
}

#[derive(Default)]
struct Contact {
    answered: Option<Instant>,
    /// True if no connection to the member could be opened since its last answer.
    is_unreachable: bool,
    /// True if the member's last answer showed that it takes no part in Raft, as during its recovery.
    is_passive: bool,
    sign: Option<(Instant, MemberSign)>,
    appended: Option<Instant>,
    /// The time since which relayed requests of each kind have waited without a result, up to the deadline of the latest one.
    unanswered_relays: BTreeMap<RelayKind, Range<Instant>>,
    /// The timeout of the latest append with entries, which grows with their size.
    append_timeout: Option<Duration>,
    round_trips: Samples,
    /// A sliding-window minimum of the response times. Each entry has its time of arrival, and is faster than all later ones.
    fastest_responses: VecDeque<(Instant, Duration)>,
    /// The Ollin release that the member runs, with the boot nonce of the process that reported it. The nonce is kept because the
    /// member may run a different release after a restart.
    program: Option<(u64, ReleaseInfo)>,
}

impl Contacts {
    pub(super) fn note_answer(&self, member: RaftId) {
        let mut contacts = self.0.lock();
        let contact = contacts.entry(member).or_default();
        (contact.answered, contact.is_unreachable) = (Some(runtime::now()), false);
    }

    pub(super) fn note_takes_part(&self, member: RaftId, takes_part: bool) {
        self.0.lock().entry(member).or_default().is_passive = !takes_part;
    }

    pub(super) fn note_sign(&self, member: RaftId, sign: MemberSign) {
        self.0.lock().entry(member).or_default().sign = Some((runtime::now(), sign));
    }

    /// Returns what a recent request to `member` has shown.
    pub(crate) fn recent_sign(&self, member: RaftId) -> Option<MemberSign> {
        let (at, sign) = self.0.lock().get(&member)?.sign.clone()?;
        (runtime::elapsed(at) < MemberView::SILENCE_TIMEOUT).then_some(sign)
    }

    /// Records that no connection to `member` could be opened, and returns true if that is news.
    pub(super) fn note_unreachable(&self, member: RaftId) -> bool {
        !std::mem::replace(&mut self.0.lock().entry(member).or_default().is_unreachable, true)
    }

    pub(super) fn note_append(&self, member: RaftId) {
        self.0.lock().entry(member).or_default().appended = Some(runtime::now());
    }

    /// Returns the time since this replica last accepted entries or a heartbeat from `member`.
    pub(crate) fn last_append(&self, member: RaftId) -> Option<Duration> {
        self.0.lock().get(&member)?.appended.map(runtime::elapsed)
    }

    pub(super) fn note_append_timeout(&self, member: RaftId, timeout: Duration) {
        self.0.lock().entry(member).or_default().append_timeout = Some(timeout);
    }

    pub(crate) fn append_timeout(&self, member: RaftId) -> Option<Duration> {
        self.0.lock().get(&member)?.append_timeout
    }

    pub(crate) fn note_relay_sent(&self, leader: RaftId, kind: RelayKind, deadline: Instant) {
        let now = runtime::now();
        let mut contacts = self.0.lock();
        let relays = &mut contacts.entry(leader).or_default().unanswered_relays;
        let earlier = relays.remove(&kind).filter(|relays| now < relays.end + MAX_RELAY_GAP).unwrap_or(now..deadline);
        relays.insert(kind, earlier.start..earlier.end.max(deadline));
    }

    pub(crate) fn end_relay_wait(&self, leader: RaftId, kind: RelayKind) {
        self.0.lock().entry(leader).or_default().unanswered_relays.remove(&kind);
    }

    /// Ends the waits of one kind at all leaders.
    pub(crate) fn cancel_relay_waits(&self, kind: RelayKind) {
        for contact in self.0.lock().values_mut() {
            contact.unanswered_relays.remove(&kind);
        }
    }

    /// Returns for how long requests of one kind have been relayed to `leader` without a result.
    pub(crate) fn relay_wait(&self, leader: RaftId) -> Option<Duration> {
        let contacts = self.0.lock();
        let waits = contacts.get(&leader)?.unanswered_relays.values();
        waits.filter(|wait| runtime::now() < wait.end + MAX_RELAY_GAP).map(|wait| runtime::elapsed(wait.start)).max()
    }

    /// Records the answer to a greeting that was `sent` at that time. Greetings that were under way together give one measurement,
    /// because one pause delays them all.
    pub(super) fn note_round_trip(&self, member: RaftId, sent: Instant) {
        if !self.is_measured_since(member, sent) {
            self.0.lock().entry(member).or_default().round_trips.add(runtime::elapsed(sent), runtime::now());
        }
    }

    pub(super) fn is_measured_since(&self, member: RaftId, since: Instant) -> bool {
        self.0.lock().get(&member).is_some_and(|contact| contact.round_trips.last_added() > Some(since))
    }

    /// Returns the longest round trip that two of the latest greetings to `member` have had.
    pub(crate) fn recurring_round_trip(&self, member: RaftId) -> Option<Duration> {
        self.0.lock().get(&member)?.round_trips.recurring(runtime::now())
    }

    /// Returns the members that answer and take part in Raft, each with its recurring round trip, or with zero before there is one.
    pub(crate) fn round_trips_of_answering(&self) -> BTreeMap<RaftId, Duration> {
        let of_answering = |(id, contact): (&RaftId, &Contact)| {
            let round_trip = contact.round_trips.recurring(runtime::now()).unwrap_or_default();
            let answers = !contact.is_unreachable && runtime::elapsed(contact.answered?) < MemberView::SILENCE_TIMEOUT;
            (answers && !contact.is_passive).then_some((*id, round_trip))
        };
        self.0.lock().iter().filter_map(of_answering).collect()
    }

    pub(super) fn note_response_time(&self, member: RaftId, took: Duration) {
        let mut contacts = self.0.lock();
        let responses = &mut contacts.entry(member).or_default().fastest_responses;
        responses.retain(|(at, earlier)| *earlier < took && runtime::elapsed(*at) < MemberView::SILENCE_TIMEOUT);
        responses.push_back((runtime::now(), took));
    }

    /// Returns the time that the fastest of `member`'s recent responses took, to a request of any kind.
    pub(crate) fn fastest_response(&self, member: RaftId) -> Option<Duration> {
        let contacts = self.0.lock();
        let mut responses = contacts.get(&member)?.fastest_responses.iter();
        responses.find(|(at, _)| runtime::elapsed(*at) < MemberView::SILENCE_TIMEOUT).map(|(_, took)| *took)
    }

    pub(crate) fn note_program(&self, process: Incarnation, program: ReleaseInfo) {
        self.0.lock().entry(process.raft_id).or_default().program = Some((process.boot, program.printable()));
    }

    /// Returns the time since `member` last responded to a request sent to its address.
    pub(crate) fn last_answer(&self, member: RaftId) -> Option<Duration> {
        self.0.lock().get(&member)?.answered.map(runtime::elapsed)
    }

    /// Returns the median round-trip time of recent `Hello` requests to `member`.
    pub(crate) fn round_trip(&self, member: RaftId) -> Option<Duration> {
        self.0.lock().get(&member)?.round_trips.median()
    }

    pub(super) fn program(&self, process: Incarnation) -> Option<ReleaseInfo> {
        let (boot, program) = self.0.lock().get(&process.raft_id)?.program.clone()?;
        (boot == process.boot).then_some(program)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_members_that_could_be_part_of_a_quorum_count_for_the_pace() {
        let (contacts, [working, recovering, ended]) = (Contacts::default(), [1, 2, 3].map(RaftId::new));
        [working, recovering, ended].into_iter().for_each(|member| contacts.note_answer(member));
        contacts.note_takes_part(recovering, false);
        contacts.note_unreachable(ended);
        assert!(contacts.round_trips_of_answering().into_keys().eq([working]));
    }
}
