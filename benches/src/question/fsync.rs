//! Measures the latency and throughput of claims when every disk sync takes 1 ms longer.

use std::time::Duration;

use anyhow::Result;

use crate::fleet::{Fleet, FleetConfig};
use crate::lower_bound::LatencyLowerBound;
use crate::report::{ReportSection, ms, ratio};
use crate::rounds::{Rounds, load};
use crate::setting::{BenchSettings, CALLERS};

const ADDED: Duration = Duration::from_millis(1);
const OURS: &str = "ollin, 3 replicas";
const FIVE: &str = "ollin, 5 replicas";

pub(super) fn answer(setting: &BenchSettings) -> Result<ReportSection> {
    let mut section = ReportSection::new("fsync");
    let mut rounds = Rounds::default();
    let mut fleet = Fleet::start(&setting.path("slow"), FleetConfig { sync_delay: ADDED, ..FleetConfig::default() })?;
    for _ in 0..setting.rounds() {
        rounds.floor(LatencyLowerBound::measure(&setting.directory, Duration::ZERO, ADDED)?);
        for callers in CALLERS {
            rounds.add(OURS, callers, &load(&mut fleet, setting.load(callers))?)?;
        }
    }
    drop(fleet);
    let mut five =
        Fleet::start(&setting.path("slow-five"), FleetConfig { replicas: 5, sync_delay: ADDED, ..FleetConfig::default() })?;
    for _ in 0..setting.rounds() {
        for callers in CALLERS {
            rounds.add(FIVE, callers, &load(&mut five, setting.load(callers))?)?;
        }
    }
    let floor = rounds.median_floor()?;
    let p50 = rounds.median(OURS, 1).map_or(0, |figures| figures.claim.p50_us);
    section.line(format!(
        "Each sync of a replica's store takes 1 ms more. Floor: {} ms + {} ms = {} ms; the p50 of a claim is {} times it.",
        ms(floor.sync_us),
        ms(floor.round_trip_us),
        ms(floor.total_us()),
        ratio(p50, floor.total_us())
    ));
    Rounds::head(&mut section);
    rounds.rows("", &mut section);
    Ok(section)
}
