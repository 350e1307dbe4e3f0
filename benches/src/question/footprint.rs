//! Measures the memory and CPU time that a replica's signing log and keystore use.

use std::time::{Duration, Instant};

use anyhow::Result;

use crate::fleet::{Fleet, FleetConfig};
use crate::process::{cpu_time, memory};
use crate::report::ReportSection;
use crate::sample::median;
use crate::setting::BenchSettings;

/// The duration of each repetition of the measurement, in seconds.
const SECONDS: u64 = 3;

pub(super) fn answer(setting: &BenchSettings) -> Result<ReportSection> {
    let mut fleet = Fleet::start(&setting.path("footprint"), FleetConfig::default())?;
    let leader = fleet.wait_until_settled()?;
    let mut section = ReportSection::new("footprint");
    section.head(["", "replica", "resident, MiB", "at most, MiB", "of a core"]);
    let seconds = setting.repetitions(SECONDS);
    let rounds = setting.rounds();
    observe(&mut fleet, (leader, rounds), "idle", &mut section, |_| {
        std::thread::sleep(Duration::from_secs(seconds));
        Ok(())
    })?;
    observe(&mut fleet, (leader, rounds), "500 attesters, one slot a second", &mut section, |fleet| {
        let started = Instant::now();
        for second in 1..=seconds {
            fleet.sign_slot(leader, 500)?;
            std::thread::sleep((started + Duration::from_secs(second)).saturating_duration_since(Instant::now()));
        }
        Ok(())
    })?;
    observe(&mut fleet, (leader, rounds), "as many claims as 64 callers can make", &mut section, |fleet| {
        fleet.load(leader, setting.load(64))?;
        Ok(())
    })?;
    Ok(section)
}

fn observe(
    fleet: &mut Fleet,
    (leader, rounds): (u64, usize),
    what: &str,
    section: &mut ReportSection,
    work: impl Fn(&mut Fleet) -> Result<()>,
) -> Result<()> {
    let ids = fleet.ids();
    let pids = ids.iter().map(|id| fleet.pid(*id)).collect::<Result<Vec<_>>>()?;
    let mut per_mille: Vec<Vec<u64>> = vec![Vec::new(); ids.len()];
    for _ in 0..rounds {
        let before = pids.iter().map(|pid| cpu_time(*pid)).collect::<Result<Vec<_>>>()?;
        let started = Instant::now();
        work(fleet)?;
        let span = started.elapsed().as_millis();
        for ((pid, before), per_mille) in pids.iter().zip(before).zip(&mut per_mille) {
            let worked = cpu_time(*pid)?.saturating_sub(before).as_millis();
            per_mille.push(u64::try_from(worked.saturating_mul(1000).checked_div(span).unwrap_or(0))?);
        }
    }
    for ((id, pid), per_mille) in ids.into_iter().zip(pids).zip(per_mille) {
        let (memory, per_mille) = (memory(pid)?, median(per_mille).unwrap_or(0));
        section.row([
            what.to_owned(),
            if id == leader { "leader" } else { "follower" }.to_owned(),
            (memory.resident_kib / 1024).to_string(),
            (memory.peak_kib / 1024).to_string(),
            format!("{}.{} %", per_mille / 10, per_mille % 10),
        ]);
    }
    Ok(())
}
