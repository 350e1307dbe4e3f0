//! How the way to each member is. That its frames arrive here says nothing of it: a port may be closed in one direction.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;

use crate::incarnation::{Incarnation, RaftId};
use crate::program::Program;
use crate::runtime;
use crate::sample::Samples;

/// The lock is held for one look-up or update.
#[derive(Clone, Default)]
pub(crate) struct Contacts(Arc<Mutex<BTreeMap<RaftId, Contact>>>);

#[derive(Default)]
struct Contact {
    answered: Option<Instant>,
    appended: Option<Instant>,
    round_trips: Samples,
    /// With the boot nonce of the process that runs it: the next one may be another release.
    program: Option<(u64, Program)>,
}

impl Contacts {
    pub(super) fn note_answer(&self, member: RaftId) {
        self.0.lock().entry(member).or_default().answered = Some(runtime::now());
    }

    pub(super) fn note_append(&self, member: RaftId) {
        self.0.lock().entry(member).or_default().appended = Some(runtime::now());
    }

    /// How long ago its entries or heartbeats were last taken here.
    pub(crate) fn last_append(&self, member: RaftId) -> Option<Duration> {
        self.0.lock().get(&member)?.appended.map(runtime::elapsed)
    }

    pub(super) fn note_round_trip(&self, member: RaftId, took: Duration) {
        self.0.lock().entry(member).or_default().round_trips.add(took);
    }

    pub(crate) fn note_program(&self, process: Incarnation, program: Program) {
        self.0.lock().entry(process.raft_id).or_default().program = Some((process.boot, program.printable()));
    }

    /// How long ago it last answered at its address.
    pub(crate) fn last_answer(&self, member: RaftId) -> Option<Duration> {
        self.0.lock().get(&member)?.answered.map(runtime::elapsed)
    }

    /// The median of the latest greetings.
    pub(crate) fn round_trip(&self, member: RaftId) -> Option<Duration> {
        self.0.lock().get(&member)?.round_trips.median()
    }

    pub(super) fn program(&self, process: Incarnation) -> Option<Program> {
        let (boot, program) = self.0.lock().get(&process.raft_id)?.program.clone()?;
        (boot == process.boot).then_some(program)
    }
}
