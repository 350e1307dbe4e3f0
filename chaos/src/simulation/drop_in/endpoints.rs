//! The three L1 endpoints of each simulated host, which fail, lag or run ahead.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use alloy_primitives::Address;
use futures::future::BoxFuture;
use ollin_clock::TimeSources;
use ollin_l1::HeadTime;
use ollin_protocol::schedule::Schedule;
use ollin_protocol::units::Slot;
use parking_lot::Mutex;

use super::other_signer::first_checkpoint_time;
use super::rollup::START;
use crate::simulation::host::HostClock;
use crate::simulation::network::world;
use crate::simulation::process::ProcessContext;
use crate::simulation::trace::HostId;

pub(in crate::simulation) const ENDPOINT_COUNT: usize = 3;

/// A problem with a simulated L1 endpoint. L1 has a block in every second.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum EndpointFault {
    Down,
    /// The endpoint's newest block is this many seconds old.
    Lags(u64),
    /// The endpoint has the newest block, but lacks the logs of this many seconds.
    LogsLag(u64),
    /// The endpoint's newest block is this many seconds in the future.
    Ahead(u64),
    /// The endpoint was restored together with the host, so that its newest block agrees with the host's clock.
    FollowsClock,
}

/// The endpoints that a fault strikes: the first `count` of one host, or of every host.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct EndpointSelection {
    pub host: Option<HostId>,
    pub count: usize,
}

/// The faults of all hosts' endpoints, each with the time at which it ends. The latest fault of an endpoint decides. Clones share
/// the same state.
#[derive(Clone, Default)]
pub(in crate::simulation) struct SimulatedEndpoints {
    faults: Arc<Mutex<Vec<(EndpointSelection, EndpointFault, Duration)>>>,
    /// The slots of the first rollup whose builder has landed nothing.
    lost_slots: Arc<Mutex<BTreeSet<Slot>>>,
    /// The keys that another signer uses, each with the time of the run at which it began.
    pub(in crate::simulation) other_signers: Arc<Mutex<BTreeMap<Address, Duration>>>,
}

/// The Unix times up to which an endpoint has L1's blocks and their logs.
#[derive(Clone, Copy)]
pub(super) struct EndpointView {
    pub(super) head: u64,
    pub(super) logs_until: u64,
    /// The schedule of the first rollup.
    pub(super) schedule: Schedule,
}

/// The clock and the endpoints as one process sees them. Clones share the same state.
#[derive(Clone)]
pub(super) struct HostTimeSources {
    host: HostId,
    clock: HostClock,
    schedule: Schedule,
    endpoints: SimulatedEndpoints,
    /// The newest block that each endpoint has reported to this process.
    heads: Arc<Mutex<[Option<u64>; ENDPOINT_COUNT]>>,
}

impl SimulatedEndpoints {
    pub(in crate::simulation) fn strike(&self, selection: EndpointSelection, fault: EndpointFault, until: Duration) {
        self.faults.lock().push((selection, fault, until));
    }

    pub(in crate::simulation) fn heal(&self) {
        self.faults.lock().clear();
    }

    pub(super) fn lose_checkpoint(&self, slot: Slot) {
        self.lost_slots.lock().insert(slot);
    }

    fn fault(&self, host: HostId, position: usize) -> Option<EndpointFault> {
        let (now, faults) = (world().elapsed(), self.faults.lock());
        let covers = |selection: &EndpointSelection| selection.host.is_none_or(|one| one == host) && position < selection.count;
        faults.iter().rfind(|(selection, _, until)| covers(selection) && now < *until).map(|(_, fault, _)| *fault)
    }
}

impl HostTimeSources {
    pub(super) fn new(site: &ProcessContext, endpoints: SimulatedEndpoints) -> Self {
        Self { host: site.host, clock: site.clock.clone(), schedule: site.rollups.first(), endpoints, heads: Arc::default() }
    }

    /// Returns the view of the first endpoint that answers.
    pub(super) fn first_view(&self) -> Option<EndpointView> {
        (0..ENDPOINT_COUNT).find_map(|position| self.view(position))
    }

    /// Checks whether a slot of the first rollup has a checkpoint, if the first endpoint has the logs up to its end.
    pub(super) fn has_checkpoint(&self, slot: Slot) -> Option<bool> {
        let is_read = self.first_view()?.logs_until >= self.schedule.slot_end(slot);
        is_read.then(|| !self.endpoints.lost_slots.lock().contains(&slot))
    }

    /// Returns each other signer that the first endpoint shows, with the Unix time of its first checkpoint.
    pub(super) fn shown_other_signers(&self) -> Vec<(Address, u64)> {
        let signers = self.endpoints.other_signers.lock().clone().into_iter();
        let first = signers.map(|(key, since)| (key, first_checkpoint_time(self.schedule, since)));
        first.filter(|(_, time)| self.first_view().is_some_and(|view| view.logs_until >= *time)).collect()
    }

    pub(super) fn view(&self, position: usize) -> Option<EndpointView> {
        let now = (START + world().elapsed()).as_secs();
        let (head, logs_until) = match self.endpoints.fault(self.host, position) {
            None => (now, now),
            Some(EndpointFault::Down) => return None,
            Some(EndpointFault::Lags(seconds)) => (now - seconds, now),
            Some(EndpointFault::LogsLag(seconds)) => (now, now - seconds),
            Some(EndpointFault::Ahead(seconds)) => (now + seconds, now),
            Some(EndpointFault::FollowsClock) => (self.wall_clock().as_secs().min(now), now),
        };
        Some(EndpointView { head, logs_until: logs_until.min(head), schedule: self.schedule })
    }
}

impl TimeSources for HostTimeSources {
    fn schedule(&self) -> Schedule {
        self.schedule
    }

    fn wall_clock(&self) -> Duration {
        START + self.clock.now(&world())
    }

    fn head_times(&self) -> Vec<HeadTime> {
        let probe = |(position, last): (usize, &mut Option<u64>)| {
            let head = self.view(position).map(|view| view.head);
            *last = head.or(*last);
            HeadTime { timestamp: *last, is_down: head.is_none() }
        };
        self.heads.lock().iter_mut().enumerate().map(probe).collect()
    }

    /// Returns at once, because every reading of the heads asks all endpoints.
    fn probe_all(&self) -> BoxFuture<'_, ()> {
        Box::pin(std::future::ready(()))
    }

    /// Does nothing, so that the search for other signers also meets endpoints that are ahead.
    fn pass_over(&self, _ahead: &[usize]) {}

    fn endpoint_name(&self, position: usize) -> String {
        format!("endpoint {position} of {}", self.host)
    }
}
