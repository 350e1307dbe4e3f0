//! Rates how well each replica could lead, by turning its health report into an ordered fitness class. This module does no IO.
//!
//! A report holds raw measurements. The receiver rates all reports by the same rule, relative to the best replica in the cluster.
//! An L1 stall that affects every replica therefore causes no hand-over, while all replicas notice if one replica's L1 lags.

mod clock;
mod debounce;
mod decide;
mod network;
#[cfg(test)]
mod tests;

use std::time::Duration;

use ollin_consensus::SupportedRules;
pub use ollin_schema::view::FitnessClass;
use serde::{Deserialize, Serialize};

pub use debounce::{DebounceDelays, DebouncedClass};
pub use decide::{
    HandOverDecision, HandOverHistory, HandOverInputs, HandOverRules, StayReason, SuccessorCandidate, decide,
    should_skip_election,
};
pub(crate) use network::NetworkReport;
pub use network::{NetworkProblem, NetworkView};

/// The lag of a replica's L1 head or archiver at which the replica counts as degraded. The values are a number of L1 blocks and
/// milliseconds of L1 time, and the lag must reach both.
const LAG_DEGRADED: (u64, u64) = (2, 6_000);
/// The lag of a replica's L1 head or archiver at which the replica counts as unable to lead. The values are a number of L1 blocks
/// and milliseconds of L1 time, and the lag must reach both.
const LAG_UNABLE: (u64, u64) = (4, 12_000);
/// The free disk space, in bytes, below which a replica is degraded. Below `FREE_BYTES_UNABLE` it is unable to lead.
const FREE_BYTES_DEGRADED: u64 = 1 << 30;
const FREE_BYTES_UNABLE: u64 = 128 << 20;

/// The health measurements that a replica sends to the other replicas. They contain no secrets.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct HealthReport {
    /// True if the replica can issue grants. It must not be halted or recovering, and it needs a verified time. While slots
    /// must be closed, that time must be good enough to close them.
    pub can_grant: bool,
    /// The replica's intent to give up leadership, because it is drained or stopping.
    pub leaving: LeaveIntent,
    /// The extent to which the replica can sign for the cluster's attesters: all, some or none.
    pub signs: KeyCoverage,
    pub l1_endpoints: u16,
    /// The number of L1 endpoints that respond.
    pub l1_endpoints_up: u16,
    /// The number of the latest L1 block that the replica has seen.
    pub l1_head: Option<u64>,
    /// The delay between an L1 block's timestamp and the time the replica first saw it by its own wall clock, in milliseconds.
    /// It is the least of the last three blocks' delays.
    pub l1_head_delay_ms: Option<i64>,
    /// The last L1 block that the replica's archiver has synced.
    pub archiver_block: Option<u64>,
    /// True if the replica's archiver is stuck on data that it cannot read.
    pub archiver_fault: bool,
    /// The free bytes on the disk that holds the replica's signing log.
    pub disk_free: Option<u64>,
    /// True if an fsync of the signing log has been running for longer than the disk watchdog allows.
    pub disk_stalled: bool,
    /// The median duration of the signing log's recent fsyncs, in milliseconds.
    pub sync_ms: Option<u32>,
    /// The ages of the replica's recent hand-overs in milliseconds, newest first. There are at most
    /// [`HealthReport::MAX_HAND_OVERS`].
    pub hand_overs_ms: Vec<u64>,
    /// The rules versions that the replica's binary supports. Nothing reads the field, but it is part of the message.
    pub rules: SupportedRules,
    /// The number of the replica's p2p peers, or `None` if p2p is off. It is not serialized with the other fields, but is sent
    /// after them.
    #[serde(skip)]
    pub peers: Option<u16>,
    /// The milliseconds by which the replica's clock is ahead of the receiver's. The receiver measures it, so it is not sent. It
    /// is `None` if the measurement has failed.
    #[serde(skip)]
    pub clock_offset_ms: Option<i64>,
    /// The fault of the replica's network. The receiver derives it from all members' network reports, so it is not sent.
    #[serde(skip)]
    pub network_problem: Option<NetworkProblem>,
    /// The age of the latest L1 block by this replica's clock. It is not sent, so only the replica's own report has it.
    #[serde(skip)]
    pub l1_head_age: Option<Duration>,
    /// True if the replica responds, but too slowly for a quorum to elect it. The receiver derives this for the other replicas only,
    /// so it rules out a successor and never deposes a leader. It is not sent.
    #[serde(skip)]
    pub is_too_far: bool,
    /// True if the replica builds blocks, and its archiver lacks an L1 block that the current slot needs. It is not sent.
    #[serde(skip)]
    pub awaits_l1: bool,
}

impl HealthReport {
    /// The maximum number of past hand-overs in a report.
    pub const MAX_HAND_OVERS: usize = 8;
}

/// The share of the cluster's attesters that a replica can sign for.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum KeyCoverage {
    /// The replica has keys for all attesters. This also applies while some, but not all, of its remote signers are unresponsive.
    #[default]
    All,
    /// The replica's keystore lacks the keys of some attesters.
    Some,
    /// The replica cannot sign for any attester.
    None,
}

/// A replica's intent to give up leadership.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum LeaveIntent {
    /// The replica is willing to lead.
    #[default]
    No,
    /// An operator has drained the replica, so it should not lead.
    Draining,
    Stopping,
}

/// A problem that lowers a replica's fitness to lead.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum FitnessProblem {
    /// The replica cannot issue grants. It is halted or recovering, it lacks the verified time that it needs, it waits
    /// after its host's boot, or every attester is frozen.
    #[error("it does not grant")]
    NoGrants,
    /// None of the replica's signers responds, or its keystore belongs to another cluster.
    #[error("it can sign for no attester")]
    NoSigner,
    /// The replica's keystore lacks some keys, typically because it was not updated when an attester was added.
    #[error("its keystore lacks keys of the cluster's attesters")]
    KeysMissing,
    #[error(transparent)]
    Network(NetworkProblem),
    #[error("its round trips to the other replicas are too slow for an election")]
    TooFar,
    #[error("it is stopping")]
    Stopping,
    #[error("an operator drained it")]
    Draining,
    /// None of the replica's L1 endpoints responds.
    #[error("none of its L1 endpoints answers")]
    L1Unreachable,
    /// Some of the replica's L1 endpoints do not respond.
    #[error("it gets no answer from {down} of its {endpoints} L1 endpoints")]
    L1EndpointDown { down: u16, endpoints: u16 },
    /// The replica has not seen any L1 block yet.
    #[error("it has not read L1 yet")]
    L1Unread,
    /// The replica's latest L1 block is older than another replica's.
    #[error("its L1 head is {blocks} blocks behind another replica's")]
    L1Behind { blocks: u64 },
    /// The replica's clock is right, and it sees L1's blocks later than most replicas do.
    #[error("its L1 blocks arrive {late_ms} ms later than the other replicas'")]
    L1Late { late_ms: u64 },
    /// The replica's archiver has stopped because of a fault.
    #[error("its archiver is stuck")]
    ArchiverFault,
    /// The replica's archiver lags behind the replica's own L1 head.
    #[error("its archiver is {blocks} blocks behind L1")]
    ArchiverBehind { blocks: u64 },
    /// An fsync of the replica's signing log is stuck.
    #[error("a sync of its log is stuck")]
    DiskStalled,
    /// The replica's fsyncs are too slow for the configured Raft timers.
    #[error("a sync of its log takes {sync_ms} ms")]
    DiskSlow {
        /// The median duration of recent fsyncs, in milliseconds.
        sync_ms: u32,
    },
    /// The replica is running out of disk space.
    #[error("its disk has {free_mib} MiB left")]
    DiskFull { free_mib: u64 },
    /// The replica has no p2p peers, so it receives gossip only through the other replicas.
    #[error("it has no p2p peer, and another replica has")]
    NoPeers,
    /// The replica's clock differs from the other replicas' clocks.
    #[error("its clock is {offset_ms} ms off")]
    Clock {
        /// The offset in milliseconds, positive if the clock is ahead.
        offset_ms: i64,
    },
}

/// The cluster-wide baseline that each replica's health report is compared with.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ClusterBaseline {
    /// The newest credible L1 block that any replica has seen.
    pub l1_head: Option<u64>,
    /// The median, over all replicas, of the delay between an L1 block's timestamp and the time the replica first saw it. It is
    /// `None` unless at least two replicas report a delay.
    pub l1_head_delay_ms: Option<i64>,
    /// The offset of a right clock, or `None` if the measured offsets do not show which clocks are right.
    pub clock_offset_ms: Option<i64>,
    /// The length of an L1 slot in milliseconds.
    pub l1_slot_ms: u64,
    /// The median fsync time, in milliseconds, above which a replica is degraded.
    pub sync_limit_ms: u32,
    /// True if official nodes build all of the cluster's duties. The leader then needs L1 only to verify its clock.
    pub only_signs: bool,
    /// True if any replica has a p2p peer.
    pub has_peers: bool,
}

impl ClusterBaseline {
    /// Computes the baseline from all available reports.
    pub fn of<'a>(reports: impl Iterator<Item = &'a HealthReport> + Clone, l1_slot_ms: u64, sync_limit_ms: u32) -> Self {
        Self {
            has_peers: reports.clone().any(|report| report.peers > Some(0)),
            l1_head_delay_ms: clock::usual_delay_ms(reports.clone().filter_map(|report| report.l1_head_delay_ms).collect()),
            clock_offset_ms: reports
                .clone()
                .map(|report| report.clock_offset_ms)
                .collect::<Option<_>>()
                .and_then(clock::majority_offset_ms),
            l1_head: newest_l1_head(reports),
            l1_slot_ms,
            sync_limit_ms,
            only_signs: false,
        }
    }
}

/// A replica's fitness class, with the reasons why it is not higher.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Assessment {
    /// The replica's fitness class, which its most severe problem determines.
    pub class: FitnessClass,
    /// All of the replica's problems, the most severe first.
    pub reasons: Vec<FitnessProblem>,
}

impl Assessment {
    /// Rates one replica's report against the cluster's baseline.
    pub fn of(report: &HealthReport, reference: &ClusterBaseline) -> Self {
        let mut found: Vec<(FitnessClass, FitnessProblem)> = Vec::new();
        found.extend(service(report));
        found.extend(report.network_problem.map(|problem| (FitnessClass::Unable, FitnessProblem::Network(problem))));
        found.extend(report.is_too_far.then_some((FitnessClass::Unable, FitnessProblem::TooFar)));
        // A replica that has never read L1 can still sign with a borrowed time. One that only votes reports no endpoints.
        let has_time = report.l1_head.is_some() || (report.can_grant && report.l1_endpoints > 0);
        let worst = if reference.only_signs && has_time { FitnessClass::Degraded } else { FitnessClass::Unable };
        let of_l1 = l1(report, reference).into_iter().chain(archiver(report, reference)).chain(clock::late_l1(report, reference));
        found.extend(of_l1.map(|(class, reason)| (class.max(worst), reason)));
        found.extend(disk(report, reference));
        found.extend(clock::wrong_clock(report, reference));
        found.extend(
            (report.peers == Some(0) && reference.has_peers).then_some((FitnessClass::Degraded, FitnessProblem::NoPeers)),
        );
        found.sort_by_key(|(class, _)| *class);
        let class = found.first().map_or(FitnessClass::Fit, |(class, _)| *class);
        Self { class, reasons: found.into_iter().map(|(_, reason)| reason).collect() }
    }

    /// Checks whether all problems of a report concern L1, and would leave even a replica that builds blocks able to lead.
    pub(crate) fn has_only_minor_l1_problems(report: &HealthReport, reference: &ClusterBaseline) -> bool {
        use FitnessProblem::{L1Behind, L1EndpointDown, L1Late};
        let Self { class, reasons } = Self::of(report, &ClusterBaseline { only_signs: false, ..*reference });
        class >= FitnessClass::Degraded
            && reasons.iter().all(|problem| matches!(problem, L1EndpointDown { .. } | L1Behind { .. } | L1Late { .. }))
    }
}

/// Returns the newest L1 block in `reports`, leaving out those with which one wrong endpoint would make the others seem to lag.
///
/// A replica whose endpoint is far ahead in time cannot grant. A block that is too high to follow this replica's own must be confirmed
/// by a second replica, because a chain gains at most one block in each second.
fn newest_l1_head<'a>(reports: impl Iterator<Item = &'a HealthReport> + Clone) -> Option<u64> {
    let highest_possible = reports.clone().find_map(|own| Some(own.l1_head?.saturating_add(own.l1_head_age?.as_secs())));
    let heads = reports.filter(|report| report.can_grant).filter_map(|report| report.l1_head);
    let is_credible = |head: &u64| {
        let less_margin = head.saturating_sub(LAG_UNABLE.0);
        highest_possible.is_none_or(|highest| less_margin <= highest)
            || heads.clone().filter(|other| *other >= less_margin).count() > 1
    };
    heads.clone().filter(is_credible).max()
}

fn service(report: &HealthReport) -> Vec<(FitnessClass, FitnessProblem)> {
    let mut found = Vec::new();
    if !report.can_grant && report.network_problem.is_none() {
        found.push((FitnessClass::Unable, FitnessProblem::NoGrants));
    }
    match report.signs {
        KeyCoverage::All => {}
        KeyCoverage::Some => found.push((FitnessClass::Degraded, FitnessProblem::KeysMissing)),
        KeyCoverage::None => found.push((FitnessClass::Unable, FitnessProblem::NoSigner)),
    }
    match report.leaving {
        LeaveIntent::No => {}
        LeaveIntent::Draining => found.push((FitnessClass::Draining, FitnessProblem::Draining)),
        LeaveIntent::Stopping => found.push((FitnessClass::Unable, FitnessProblem::Stopping)),
    }
    found
}

fn l1(report: &HealthReport, reference: &ClusterBaseline) -> Vec<(FitnessClass, FitnessProblem)> {
    let mut found = Vec::new();
    let (endpoints, up) = (report.l1_endpoints, report.l1_endpoints_up);
    match endpoints.saturating_sub(up) {
        0 => {}
        _ if up == 0 => found.push((FitnessClass::Unable, FitnessProblem::L1Unreachable)),
        down => found.push((FitnessClass::Degraded, FitnessProblem::L1EndpointDown { down, endpoints })),
    }
    match report.l1_head {
        None => found.push((FitnessClass::Unable, FitnessProblem::L1Unread)),
        Some(head) => {
            let blocks = reference.l1_head.unwrap_or(head).saturating_sub(head);
            found.extend(behind(blocks, reference).map(|class| (class, FitnessProblem::L1Behind { blocks })));
        }
    }
    found
}

fn archiver(report: &HealthReport, reference: &ClusterBaseline) -> Vec<(FitnessClass, FitnessProblem)> {
    if report.archiver_fault {
        return vec![(FitnessClass::Unable, FitnessProblem::ArchiverFault)];
    }
    let blocks = match (report.l1_head, report.archiver_block) {
        (Some(head), read) => head.saturating_sub(read.unwrap_or(0)),
        (None, _) => 0,
    };
    behind(blocks, reference).map(|class| (class, FitnessProblem::ArchiverBehind { blocks })).into_iter().collect()
}

fn behind(blocks: u64, reference: &ClusterBaseline) -> Option<FitnessClass> {
    let time_ms = blocks.saturating_mul(reference.l1_slot_ms);
    let reached = |(least, least_ms): (u64, u64)| blocks >= least && time_ms >= least_ms;
    match () {
        () if reached(LAG_UNABLE) => Some(FitnessClass::Unable),
        () if reached(LAG_DEGRADED) => Some(FitnessClass::Degraded),
        () => None,
    }
}

fn disk(report: &HealthReport, reference: &ClusterBaseline) -> Vec<(FitnessClass, FitnessProblem)> {
    let mut found = Vec::new();
    if report.disk_stalled {
        found.push((FitnessClass::Unable, FitnessProblem::DiskStalled));
    }
    if let Some(free) = report.disk_free.filter(|free| *free < FREE_BYTES_DEGRADED) {
        let class = if free < FREE_BYTES_UNABLE { FitnessClass::Unable } else { FitnessClass::Degraded };
        found.push((class, FitnessProblem::DiskFull { free_mib: free >> 20 }));
    }
    if let Some(sync_ms) = report.sync_ms.filter(|sync_ms| *sync_ms > reference.sync_limit_ms) {
        found.push((FitnessClass::Degraded, FitnessProblem::DiskSlow { sync_ms }));
    }
    found
}
