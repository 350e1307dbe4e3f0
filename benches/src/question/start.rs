//! Measures how long a replica takes to restart after a million duties.

use std::fs;
use std::path::Path;
use std::time::Instant;

use anyhow::Result;

use crate::fleet::{Fleet, FleetConfig};
use crate::process::memory;
use crate::report::{ReportSection, ms};
use crate::request::BenchRequest;
use crate::sample::median;
use crate::setting::BenchSettings;

/// The number of slots claimed before the restart. With 500 attesters they make a million duties.
const SLOTS: u64 = 2_000;

pub(super) fn answer(setting: &BenchSettings) -> Result<ReportSection> {
    let mut section = ReportSection::new("start");
    section.head(["after 1,000,000 duties", "duties held", "store, MiB", "opened, ms", "caught up, ms", "resident, MiB"]);
    for (what, keep) in [("records below the watermark are gone, as in operation", false), ("no record is ever dropped", true)] {
        let mut fleet = Fleet::start(&setting.path(if keep { "kept" } else { "raised" }), FleetConfig::default())?;
        let leader = fleet.wait_until_settled()?;
        fleet.request(leader, &BenchRequest::History { slots: setting.repetitions(SLOTS), keep })?;
        let (mut opened, mut caught_up) = (Vec::new(), Vec::new());
        for _ in 0..setting.rounds() {
            let leader = fleet.wait_until_settled()?;
            let follower = fleet.ids().into_iter().find(|id| *id != leader).unwrap_or(leader);
            fleet.kill(follower)?;
            let started = Instant::now();
            fleet.restart(follower)?;
            opened.push(u64::try_from(started.elapsed().as_micros())?);
            fleet.wait_until_settled()?;
            caught_up.push(u64::try_from(started.elapsed().as_micros())?);
        }
        let leader = fleet.wait_until_settled()?;
        let follower = fleet.ids().into_iter().find(|id| *id != leader).unwrap_or(leader);
        let held = fleet.status(follower)?.duties;
        section.row([
            what.to_owned(),
            held.to_string(),
            (size(&fleet.data_directory(follower))? >> 20).to_string(),
            ms(median(opened).unwrap_or(0)),
            ms(median(caught_up).unwrap_or(0)),
            (memory(fleet.pid(follower)?)?.resident_kib / 1024).to_string(),
        ]);
    }
    Ok(section)
}

fn size(directory: &Path) -> Result<u64> {
    let mut all = 0;
    for entry in fs::read_dir(directory)? {
        let path = entry?.path();
        all += if path.is_dir() { size(&path)? } else { fs::metadata(&path)?.len() };
    }
    Ok(all)
}
