//! Keeps this replica's pace up to date, and tells the other members while this replica is slow.

use std::sync::Arc;
use std::time::{Duration, Instant};

use futures::StreamExt;
use futures::stream::FuturesUnordered;
use ollin_link::{Service, ServiceId, ServiceRequest};
use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio_util::sync::CancellationToken;

use super::estimate::{Observation, PaceEstimate, Steps};
use super::{Pace, QUICK_STEP, Slowness};
use crate::config::RaftTimers;
use crate::primitives::incarnation::RaftId;
use crate::runtime;
use crate::store::SyncClock;
use crate::transport::{ServiceLink, TransportClient, TransportState};

/// The service between replicas. A request is the time that its sender needs for a step, and the response is empty.
const PACE_SERVICE: Service<Duration, ()> = Service::new(ServiceId::Pace);
/// The same service for the time that the sender needs at present. Both reports are sent together.
const PRESENT_PACE_SERVICE: Service<Duration, ()> = Service::new(ServiceId::PresentPace);
/// The interval between two updates of the pace, and between two reports of a slow replica.
const UPDATE_INTERVAL: Duration = Duration::from_secs(1);
/// The time for which a report may be under way. The first ones are sent before the pace has risen.
const REPORT_TIMEOUT: Duration = Duration::from_secs(8);

/// A handle to this replica's pace. Its lock is held for one lookup or update.
#[derive(Clone)]
pub(crate) struct PaceKeeper {
    /// The configured timers, below which no pace goes.
    pub(crate) floor: RaftTimers,
    estimate: Arc<Mutex<PaceEstimate>>,
    outdated: Arc<Notify>,
}

impl PaceKeeper {
    pub(crate) fn new(floor: RaftTimers) -> Self {
        Self { floor, estimate: Arc::new(Mutex::new(PaceEstimate::new(floor, runtime::now()))), outdated: Arc::default() }
    }

    pub(crate) fn get(&self) -> Pace {
        self.estimate.lock().pace()
    }

    /// Returns the pace that a quorum needs now, without the slow decay.
    pub(crate) fn present(&self) -> Pace {
        self.estimate.lock().present_pace()
    }

    /// Returns Raft's timers at the pace.
    pub(crate) fn timers(&self) -> RaftTimers {
        self.get().apply(self.floor)
    }

    pub(crate) fn slowness(&self) -> Slowness {
        self.estimate.lock().slowness()
    }

    /// Records for how long the oldest unfinished write or sync has waited.
    pub(crate) fn note_disk_wait(&self, waited: Duration) {
        let mut estimate = self.estimate.lock();
        estimate.disk_wait = waited;
        if estimate.is_slow(waited) {
            self.outdated.notify_one();
        }
    }

    /// Records that an election that began at `pace` has elected nobody.
    pub(crate) fn note_failed_election(&self, pace: Pace) {
        self.estimate.lock().double(pace);
    }

    /// Sets whether the pace covers this replica's own step, even if a quorum is quicker.
    pub(crate) fn follow_own_step(&self, follows: bool) {
        self.estimate.lock().follows_own_step = follows;
    }

    /// Has the pace computed again at once, because a member is gone.
    pub(crate) fn refresh(&self) {
        self.outdated.notify_one();
    }

    /// Computes the pace again. Returns this replica's own steps if the others must be told of them.
    fn update(&self, shared: &TransportState, sync_clock: &SyncClock) -> Option<Steps> {
        let seen = Observation {
            own: shared.me.raft_id,
            configurations: shared.voters(),
            round_trips: shared.contacts.round_trips_of_answering(),
            sync: sync_clock.recurring(),
            present_sync: sync_clock.present(),
        };
        let mut estimate = self.estimate.lock();
        estimate.update(&seen, runtime::now());
        Some(estimate.own_steps()).filter(|steps| estimate.is_slow(steps.usual))
    }
}

/// Updates the pace and exchanges the reports, until `stop` is cancelled. A quick replica sends nothing.
pub(crate) async fn keep_pace(shared: TransportState, client: TransportClient, sync_clock: SyncClock, stop: CancellationToken) {
    let (pace, mut requests) = (&shared.pace, shared.services.open(PACE_SERVICE));
    let mut present_requests = shared.services.open(PRESENT_PACE_SERVICE);
    let links = &[PACE_SERVICE, PRESENT_PACE_SERVICE].map(|service| ServiceLink::new(service, &shared, &client));
    let receive = |request: ServiceRequest<Duration, ()>, note: fn(&mut PaceEstimate, RaftId, Duration, Instant)| {
        if let Some(member) = shared.id(request.from) {
            note(&mut pace.estimate.lock(), member, request.message, runtime::now());
            request.reply.send(&());
        }
    };
    let mut reports = FuturesUnordered::new();
    let mut next_update: Instant = runtime::now() + UPDATE_INTERVAL;
    let mut reported = Steps::default();
    loop {
        tokio::select! {
            biased;
            () = stop.cancelled() => return,
            () = runtime::sleep_until(next_update) => {
                pace.estimate.lock().note_wake_up(runtime::elapsed(next_update), runtime::now());
                next_update = runtime::now() + UPDATE_INTERVAL;
                reported = Steps::default();
            }
            request = requests.next() => receive(request, PaceEstimate::note_report),
            request = present_requests.next() => receive(request, PaceEstimate::note_present_report),
            () = pace.outdated.notified() => {}
            Some(()) = reports.next() => continue,
        }
        // A step that has grown by half cannot wait for the next update.
        let has_grown =
            |steps: &Steps| steps.usual > reported.usual * 3 / 2 || steps.present > (reported.present * 3 / 2).max(QUICK_STEP);
        if let Some(steps) = pace.update(&shared, &sync_clock).filter(has_grown) {
            reported = steps;
            reports.extend(links.iter().zip([steps.usual, steps.present]).map(|(link, step)| async move {
                link.ask_all(link.members(), &step, REPORT_TIMEOUT).await;
            }));
        }
    }
}
