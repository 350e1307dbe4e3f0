//! Tracks the contact with each member, including response times and binary versions. Responses are tracked separately from
//! incoming frames, because a port may be blocked in one direction only.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;

use crate::primitives::incarnation::{Incarnation, RaftId};
use crate::primitives::release_info::ReleaseInfo;
use crate::primitives::sample::Samples;
use crate::runtime;

/// The contact statistics for each member. The lock is held for one lookup or update.
#[derive(Clone, Default)]
pub(crate) struct Contacts(Arc<Mutex<BTreeMap<RaftId, Contact>>>);

#[derive(Default)]
struct Contact {
    answered: Option<Instant>,
    appended: Option<Instant>,
    round_trips: Samples,
    /// The Ollin release that the member runs, with the boot nonce of the process that reported it. The nonce is kept because the
    /// member may run a different release after a restart.
    program: Option<(u64, ReleaseInfo)>,
}

impl Contacts {
    pub(super) fn note_answer(&self, member: RaftId) {
        self.0.lock().entry(member).or_default().answered = Some(runtime::now());
    }

    pub(super) fn note_append(&self, member: RaftId) {
        self.0.lock().entry(member).or_default().appended = Some(runtime::now());
    }

    /// Returns the time since this replica last accepted entries or a heartbeat from `member`.
    pub(crate) fn last_append(&self, member: RaftId) -> Option<Duration> {
        self.0.lock().get(&member)?.appended.map(runtime::elapsed)
    }

    pub(super) fn note_round_trip(&self, member: RaftId, took: Duration) {
        self.0.lock().entry(member).or_default().round_trips.add(took);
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
