//! Reads the events of all deposits and the state of a provider's keys from every endpoint, and requires that all agree.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;
use std::time::{Duration, Instant};

use alloy::primitives::Address;
use futures::future::try_join_all;
use ollin_console::errln;
use ollin_l1::diagnostics::{DepositEvent, DepositScan, DepositStage, ExecutionEndpoint, ScanStep};
use ollin_schema::RefusalCode;

use super::delegation::Withdrawers;
use super::pace::ScanPace;
use super::progress::ScanProgress;
use super::target::ScanTarget;
use crate::error::StakeError;

/// The number of blocks after which the endpoints are compared and the progress is saved. No request asks for more.
const SEGMENT_BLOCKS: u64 = 128_000;
/// The maximum number of events, of which a delegation causes three.
const MAX_EVENTS: usize = 1_000_000;
const MAX_ROLLUPS: usize = 64;
const REPORT_INTERVAL: Duration = Duration::from_secs(4);

struct EndpointScan<'a> {
    name: &'a str,
    deposits: DepositScan<'a>,
    last_block: u64,
    pace: ScanPace,
    reported: Instant,
}

/// Returns the events of all deposits in log order. Those of other providers and of direct stakes may concern our keys too.
pub(super) async fn read_events(target: &ScanTarget) -> Result<Vec<DepositEvent>, StakeError> {
    let mut progress = ScanProgress::resume(target).await?;
    let mut scans = Vec::from_iter(target.endpoints.iter().map(|endpoint| EndpointScan::new(endpoint, target)));
    let mut rollups = BTreeSet::from_iter(progress.events.iter().map(|event| event.rollup).chain([target.canonical_rollup]));
    while progress.next_block <= target.last_block {
        let is_settled = progress.next_block <= target.settled_block;
        let limit = if is_settled { target.settled_block } else { target.last_block };
        let end = progress.next_block.saturating_add(SEGMENT_BLOCKS - 1).min(limit);
        let events = read_segment(&mut scans, &mut rollups, progress.next_block..=end).await?;
        progress.extend(target, events, end);
        require_at_most(MAX_EVENTS, progress.events.len(), "events")?;
        if is_settled {
            progress.save(target);
        }
    }
    Ok(progress.events)
}

/// Reads the current withdrawer of each key that was delegated to `provider`.
pub(super) async fn read_withdrawers(
    target: &ScanTarget,
    events: &[DepositEvent],
    provider: u64,
) -> Result<Withdrawers, StakeError> {
    let mut by_rollup = BTreeMap::<Address, Vec<Address>>::new();
    for event in events {
        if matches!(event.stage, DepositStage::Delegated { provider: number, .. } if number == provider) {
            by_rollup.entry(event.rollup).or_default().push(event.attester);
        }
    }
    let mut withdrawers = Withdrawers::new();
    for (rollup, attesters) in by_rollup {
        let answers = try_join_all(target.endpoints.iter().map(|endpoint| endpoint.withdrawers(rollup, &attesters))).await?;
        for (endpoint, answer) in target.endpoints.iter().zip(&answers) {
            if let Some(index) = first_difference(&answers[0], answer) {
                return Err(disagreement(
                    &target.endpoints[0].name,
                    &endpoint.name,
                    &format!("the stake of {}", attesters[index]),
                ));
            }
        }
        withdrawers
            .extend(attesters.iter().zip(&answers[0]).filter_map(|(attester, found)| Some(((rollup, *attester), (*found)?))));
    }
    Ok(withdrawers)
}

/// Reads `blocks` from every endpoint. If a delegation names a rollup that `rollups` lacks, it adds that and reads them again.
async fn read_segment(
    scans: &mut [EndpointScan<'_>],
    rollups: &mut BTreeSet<Address>,
    blocks: RangeInclusive<u64>,
) -> Result<Vec<DepositEvent>, StakeError> {
    loop {
        let mut answers = try_join_all(scans.iter_mut().map(|scan| scan.read(rollups, blocks.clone()))).await?;
        let events = answers.remove(0);
        for (scan, answer) in scans[1..].iter().zip(&answers) {
            let odd = first_difference(&events, answer).into_iter().flat_map(|index| [events.get(index), answer.get(index)]);
            if let Some(odd) = odd.flatten().min_by_key(|event| event.block) {
                return Err(disagreement(scans[0].name, scan.name, &format!("{} in block {}", odd.attester, odd.block)));
            }
        }
        if events.iter().all(|event| rollups.contains(&event.rollup)) {
            return Ok(events);
        }
        rollups.extend(events.iter().map(|event| event.rollup));
        require_at_most(MAX_ROLLUPS, rollups.len(), "rollups")?;
    }
}

impl<'a> EndpointScan<'a> {
    fn new(endpoint: &'a ExecutionEndpoint, target: &ScanTarget) -> Self {
        Self {
            name: &endpoint.name,
            deposits: endpoint.scan_deposits(target.staking_registry),
            last_block: target.last_block,
            pace: ScanPace::default(),
            reported: Instant::now(),
        }
    }

    async fn read(&mut self, rollups: &BTreeSet<Address>, blocks: RangeInclusive<u64>) -> Result<Vec<DepositEvent>, StakeError> {
        let (mut next, end) = blocks.into_inner();
        let mut found = Vec::new();
        while next <= end {
            let started = Instant::now();
            match self.deposits.step(rollups, next, end).await? {
                ScanStep::Read { events, last_block } => {
                    self.pace.record(started.elapsed(), last_block - next + 1);
                    next = last_block.saturating_add(1);
                    found.extend(events);
                    require_at_most(MAX_EVENTS, found.len(), "events")?;
                }
                ScanStep::Narrowed => self.pace.record_too_wide(started.elapsed()),
                ScanStep::Paused => self.pace.record(started.elapsed(), 0),
            }
            self.check_pace(next)?;
        }
        Ok(found)
    }

    fn check_pace(&mut self, next_block: u64) -> Result<(), StakeError> {
        let left = self.last_block.saturating_add(1) - next_block;
        if self.reported.elapsed() >= REPORT_INTERVAL {
            self.reported = Instant::now();
            errln!("{}: at block {next_block}, with {left} to go", self.name);
        }
        if self.pace.is_hopeless(left) {
            let message =
                format!("{} allows so few blocks or requests that it would need over two hours: use another", self.name);
            return Err(StakeError::refused(RefusalCode::EndpointLimits, message));
        }
        Ok(())
    }
}

fn first_difference<T: PartialEq>(one: &[T], other: &[T]) -> Option<usize> {
    (0..one.len().max(other.len())).find(|&index| one.get(index) != other.get(index))
}

fn disagreement(one: &str, other: &str, subject: &str) -> StakeError {
    StakeError::refused(
        RefusalCode::EndpointsDisagree,
        format!("{one} and {other} disagree on {subject}: try again, or replace the wrong one"),
    )
}

fn require_at_most(limit: usize, count: usize, things: &str) -> Result<(), StakeError> {
    if count > limit {
        let message = format!("the deposits on L1 have more than {limit} {things}: check the endpoints and the staking registry");
        return Err(StakeError::refused(RefusalCode::EndpointLimits, message));
    }
    Ok(())
}
