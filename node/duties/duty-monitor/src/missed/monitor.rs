//! Runs one recorder of missed duties for each rollup that the cluster serves.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use alloy_primitives::Address;
use ollin_l1::RollupBasics;
use ollin_leader_policy::ChainHandles;
use ollin_schema::view::MissedDuties;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

use super::{MissReporters, MissedDutyRecorder, RecorderSources};
use crate::streak::{AttesterCountsFeed, LastDutiesFeed, ReviewSender, StreakFeed, StreakTracker};

/// A watch channel with the missed duties recorded so far, by the address of their rollup.
pub type MissedFeed = watch::Receiver<BTreeMap<Address, Arc<MissedDuties>>>;

/// The task that detects and records missed duties on one replica.
pub struct DutyMonitor {
    first: MissedDutyRecorder,
    later: LaterRecorders,
    tracker: StreakTracker,
}

/// The channels on which the [`DutyMonitor`] publishes its results.
pub struct DutyFeeds {
    pub missed: MissedFeed,
    pub streak: StreakFeed,
    pub by_attester: AttesterCountsFeed,
    pub last_duties: LastDutiesFeed,
}

/// The channels to which one rollup's recorder sends its results.
#[derive(Clone)]
pub(super) struct RecorderOutputs {
    pub(super) feed: watch::Sender<BTreeMap<Address, Arc<MissedDuties>>>,
    pub(super) reviews: ReviewSender,
}

/// The parts from which the recorder of each later rollup is made.
struct LaterRecorders {
    sources: RecorderSources,
    outputs: RecorderOutputs,
    data_directory: PathBuf,
}

impl DutyMonitor {
    /// Opens the first rollup's file of missed duties in `data_directory`. Returns the task, the channels for reporting to it, and
    /// the feeds of its results.
    ///
    /// # Errors
    /// If the file cannot be read or written.
    pub fn open(sources: RecorderSources, data_directory: &Path) -> anyhow::Result<(Self, MissReporters, DutyFeeds)> {
        let (feed, missed) = watch::channel(BTreeMap::new());
        let (tracker, reviews, streak) = StreakTracker::new(&sources.log);
        let outputs = RecorderOutputs { feed, reviews };
        let (first, reporters) =
            MissedDutyRecorder::open(sources.clone(), sources.log.first_rollup(), data_directory, outputs.clone())?;
        let later = LaterRecorders { sources, outputs, data_directory: data_directory.to_owned() };
        let feeds = DutyFeeds { missed, streak, by_attester: tracker.by_attester(), last_duties: tracker.last_duties() };
        Ok((Self { first, later, tracker }, reporters, feeds))
    }

    /// Records missed duties until `shutdown` is cancelled.
    ///
    /// # Errors
    /// If the first rollup's file cannot be written.
    pub async fn run(self, shutdown: CancellationToken) -> anyhow::Result<()> {
        let Self { first, later, tracker } = self;
        // Run all concurrently, so that waiting for another replica's tally does not interrupt the sampling.
        tokio::select! {
            () = shutdown.cancelled() => Ok(()),
            () = tracker.run() => Ok(()),
            recorded = first.run() => recorded,
            never = later.sources.chain.rollups.for_each(|l1| later.run(l1)) => match never {},
        }
    }
}

impl DutyFeeds {
    /// Returns feeds that stay empty, for a replica that has no duties.
    pub fn empty() -> Self {
        Self {
            missed: watch::channel(BTreeMap::new()).1,
            streak: watch::channel(None).1,
            by_attester: watch::channel(BTreeMap::new()).1,
            last_duties: watch::channel([].into()).1,
        }
    }
}

impl LaterRecorders {
    /// Records the duties missed on `rollup`, unless it is the first. A failure does not stop the replica, because all replicas
    /// create this file at the same moment, and could fail together.
    async fn run(&self, rollup: RollupBasics) {
        let (address, RecorderSources { log, chain, .. }) = (rollup.rollup().address, &self.sources);
        let Some(log) = log.on_rollup(address).filter(|_| address != chain.rollup.rollup().address) else { return };
        let chain = ChainHandles { rollup, l1: Arc::default(), archiver: None, ..chain.clone() };
        let sources = RecorderSources { chain, ..self.sources.clone() };
        let outputs = RecorderOutputs { reviews: self.outputs.reviews.for_later_rollup(address), ..self.outputs.clone() };
        let directory = directory_of_later_rollup(&self.data_directory, address);
        let record = async { MissedDutyRecorder::open(sources, log, &directory, outputs)?.0.run().await };
        if let Err(error) = record.await {
            tracing::error!(rollup = %address, "missed duties on this rollup are not recorded until the next start: {error:#}");
        }
    }
}

/// Returns the directory for a later rollup's file of missed duties. The first rollup's file is in `data_directory` itself.
pub fn directory_of_later_rollup(data_directory: &Path, rollup: Address) -> PathBuf {
    data_directory.join("rollups").join(format!("{rollup:#x}"))
}
