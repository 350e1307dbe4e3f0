//! Measures the latency and throughput of claims with up to 50 ms added to each network round trip.

use std::time::Duration;

use anyhow::Result;

use crate::fleet::{Fleet, FleetConfig};
use crate::lower_bound::LatencyLowerBound;
use crate::peer::SignerInstance;
use crate::plot::{ChartLine, Labels, svg};
use crate::report::{ReportSection, ms};
use crate::rounds::{Rounds, load};
use crate::setting::{BenchSettings, CALLERS};

const ROUND_TRIPS_MS: [u64; 4] = [0, 1, 10, 50];
const OURS: &str = "ollin";
const FIVE: &str = "ollin, 5 replicas";
const ETCD: &str = "etcd (no signature)";
const OFFICIAL: &str = "official signer, PostgreSQL alone";

pub(super) fn answer(setting: &BenchSettings) -> Result<ReportSection> {
    let mut section = ReportSection::new("round-trips");
    section.line("Three replicas if no other number is named, three nodes; every piece of data between two of them waits half a round trip in a proxy, as between the official signer and its database.");
    Rounds::head(&mut section);
    let (mut ours, mut etcds, mut officials, mut floors) = (Vec::new(), Vec::new(), Vec::new(), Vec::new());
    for added_ms in ROUND_TRIPS_MS {
        let rounds = measure(setting, Duration::from_millis(added_ms))?;
        let floor = rounds.median_floor()?;
        rounds.rows(&format!("+{added_ms} ms (floor {}): ", ms(floor.total_us())), &mut section);
        let x = milliseconds(added_ms * 1000);
        floors.push((x, milliseconds(floor.total_us())));
        ours.extend(rounds.median(OURS, 1).map(|figures| (x, milliseconds(figures.claim.p50_us))));
        etcds.extend(rounds.median(ETCD, 1).map(|figures| (x, milliseconds(figures.claim.p50_us))));
        officials.extend(rounds.median(OFFICIAL, 1).map(|figures| (x, milliseconds(figures.claim.p50_us))));
    }
    let line = |name: &str, points| ChartLine { name: name.to_owned(), points };
    let mut lines = vec![line("ollin", ours), line("floor", floors)];
    for (name, points) in [("etcd", etcds), ("official signer", officials)] {
        if !points.is_empty() {
            lines.push(line(name, points));
        }
    }
    let labels = Labels { title: "A claim against the round trip", x: "added round trip, ms", y: "p50 of a claim, ms" };
    section.plot("benchmarks-round-trips.svg", svg(&labels, &lines)?);
    Ok(section)
}

fn measure(setting: &BenchSettings, round_trip: Duration) -> Result<Rounds> {
    let name = format!("{}-ms", round_trip.as_millis());
    let mut rounds = Rounds::default();
    let mut fleet = Fleet::start(&setting.path(&name), FleetConfig { round_trip, ..FleetConfig::default() })?;
    let etcd = setting.etcd(&format!("etcd-{name}"), round_trip)?;
    let mut official = setting.official(&format!("postgres-{name}"), round_trip)?;
    for _ in 0..setting.rounds() {
        rounds.floor(LatencyLowerBound::measure(&setting.directory, round_trip, Duration::ZERO)?);
        for callers in CALLERS {
            let asked = setting.load(callers);
            rounds.add(OURS, callers, &load(&mut fleet, asked)?)?;
            if let Some(etcd) = &etcd {
                rounds.add(ETCD, callers, &etcd.load(asked)?)?;
            }
            if let Some(official) = &mut official {
                rounds.add(OFFICIAL, callers, &official.signer.load(SignerInstance::Alone, asked)?)?;
            }
        }
    }
    drop((fleet, etcd, official));
    let mut five =
        Fleet::start(&setting.path(&format!("five-{name}")), FleetConfig { replicas: 5, round_trip, ..FleetConfig::default() })?;
    for _ in 0..setting.rounds() {
        for callers in CALLERS {
            rounds.add(FIVE, callers, &load(&mut five, setting.load(callers))?)?;
        }
    }
    Ok(rounds)
}

#[allow(clippy::cast_precision_loss, reason = "milliseconds on a plot")]
fn milliseconds(micros: u64) -> f64 {
    micros as f64 / 1000.0
}
