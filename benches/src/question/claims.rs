//! Measures the latency and throughput of claims. They are compared with etcd, the official signer, and the lower bound of one
//! disk sync plus one round trip.

use std::time::Duration;

use anyhow::Result;

use crate::fleet::{Fleet, FleetConfig};
use crate::lower_bound::LatencyLowerBound;
use crate::peer::SignerInstance;
use crate::report::{ReportSection, ms};
use crate::request::Load;
use crate::rounds::{Rounds, load};
use crate::setting::{BenchSettings, CALLERS};

const OURS: &str = "ollin, 3 replicas";
const UNSIGNED: &str = "ollin, 3 replicas (no signature)";
const FIVE: &str = "ollin, 5 replicas";
const ETCD: &str = "etcd, 3 nodes (no signature)";
const OFFICIAL: &str = "official signer, PostgreSQL alone";
const STANDBY: &str = "official signer, one synchronous standby";

pub(super) fn answer(setting: &BenchSettings) -> Result<ReportSection> {
    let mut rounds = Rounds::default();
    {
        let mut fleet = Fleet::start(&setting.path("three"), FleetConfig::default())?;
        let etcd = setting.etcd("etcd", Duration::ZERO)?;
        let mut official = setting.official("postgres", Duration::ZERO)?;
        for _ in 0..setting.rounds() {
            rounds.floor(LatencyLowerBound::measure(&setting.directory, Duration::ZERO, Duration::ZERO)?);
            for callers in CALLERS {
                let asked = setting.load(callers);
                rounds.add(OURS, callers, &load(&mut fleet, asked)?)?;
                rounds.add(UNSIGNED, callers, &load(&mut fleet, Load { signs: false, ..asked })?)?;
                if let Some(etcd) = &etcd {
                    rounds.add(ETCD, callers, &etcd.load(asked)?)?;
                }
                if let Some(official) = &mut official {
                    rounds.add(OFFICIAL, callers, &official.signer.load(SignerInstance::Alone, asked)?)?;
                    rounds.add(STANDBY, callers, &official.signer.load(SignerInstance::WithStandby, asked)?)?;
                }
            }
        }
    }
    let mut five = Fleet::start(&setting.path("five"), FleetConfig { replicas: 5, ..FleetConfig::default() })?;
    for _ in 0..setting.rounds() {
        for callers in CALLERS {
            rounds.add(FIVE, callers, &load(&mut five, setting.load(callers))?)?;
        }
    }
    drop(five);
    section(&rounds)
}

fn section(rounds: &Rounds) -> Result<ReportSection> {
    let mut section = ReportSection::new("claims");
    let floor = rounds.median_floor()?;
    section.line(format!(
        "Floor: one fdatasync {} ms + one round trip {} ms = {} ms.",
        ms(floor.sync_us),
        ms(floor.round_trip_us),
        ms(floor.total_us())
    ));
    Rounds::head(&mut section);
    rounds.rows("", &mut section);
    Ok(section)
}
