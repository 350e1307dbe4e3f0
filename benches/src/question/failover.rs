//! Measures the time from the leader's failure to the first grant at the next leader.
//!
//! The leader fails in two ways. After `SIGKILL` its connections are reset, so the followers start an election at once (see
//! "Leadership" in `docs/ARCHITECTURE.md`). After `SIGSTOP` the connections stay open but silent, as when a host is lost, so the
//! followers wait for the election timeout.

use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail};
use nix::sys::signal::Signal;

use crate::fleet::{Fleet, FleetConfig};
use crate::plot::{ChartLine, Labels, svg};
use crate::report::{ReportSection, ms};
use crate::request::{BenchRequest, BenchResponse};
use crate::sample::median;
use crate::setting::BenchSettings;

const TIMES: u64 = 100;

pub(super) fn answer(setting: &BenchSettings) -> Result<ReportSection> {
    let mut fleet = Fleet::start(&setting.path("failover"), FleetConfig { attesters: 4, ..FleetConfig::default() })?;
    let (mut killed, mut silent) = (Vec::new(), Vec::new());
    for turn in 0..setting.repetitions(TIMES) {
        killed.push(measure_failover(&mut fleet, Signal::SIGKILL, turn)?);
        silent.push(measure_failover(&mut fleet, Signal::SIGSTOP, turn)?);
    }
    section(killed, silent)
}

/// Kills or stops the leader's process with `signal`, and returns the microseconds until a new leader grants a claim. Restarts
/// the old leader afterwards.
fn measure_failover(fleet: &mut Fleet, signal: Signal, turn: u64) -> Result<u64> {
    let old = fleet.wait_until_settled()?;
    let others: Vec<u64> = fleet.ids().into_iter().filter(|id| *id != old).collect();
    for id in &others {
        fleet.send(*id, &BenchRequest::Succeed { old })?;
    }
    // Vary the moment of the failure over two heartbeat intervals, in steps that do not line up with the heartbeats.
    std::thread::sleep(Duration::from_micros(turn * 7_919 % 60_000));
    let struck = Instant::now();
    fleet.signal(old, signal)?;
    let mut took = None;
    for (id, answered, answer) in fleet.receive_from_all(&others)? {
        let BenchResponse::Succeed { leads } = answer else { bail!("replica {id} answered {answer:?}") };
        if leads {
            took = Some(answered.duration_since(struck));
        }
    }
    fleet.kill(old)?;
    fleet.restart(old)?;
    Ok(u64::try_from(took.context("nobody took over")?.as_micros())?)
}

fn section(mut killed: Vec<u64>, mut silent: Vec<u64>) -> Result<ReportSection> {
    let mut section = ReportSection::new("failover");
    killed.sort_unstable();
    silent.sort_unstable();
    section.head(["leader", "median, ms", "p90", "longest", "of"]);
    let ninetieth = |times: &[u64]| times.get(times.len() * 9 / 10).copied().unwrap_or(0);
    let longest = |times: &[u64]| times.last().copied().unwrap_or(0);
    for (what, times) in [("its process is killed", &killed), ("it falls silent", &silent)] {
        let middle = median(times.clone()).context("nothing was struck")?;
        section.row([what.to_owned(), ms(middle), ms(ninetieth(times)), ms(longest(times)), format!("{} times", times.len())]);
    }
    let labels = Labels { title: "From a leader's death to the next grant", x: "ms", y: "% of the deaths" };
    let lines = [("killed", &killed), ("silent", &silent)];
    let lines = lines.map(|(name, times)| ChartLine { name: name.to_owned(), points: distribution(times) });
    section.plot("benchmarks-failover.svg", svg(&labels, &lines)?);
    Ok(section)
}

/// Returns the cumulative distribution of the `sorted` failover times, as points of milliseconds and percent.
#[allow(clippy::cast_precision_loss, reason = "points of a plot")]
fn distribution(sorted: &[u64]) -> Vec<(f64, f64)> {
    let count = sorted.len() as f64;
    let point = |(at, micros): (usize, &u64)| (*micros as f64 / 1000.0, (at + 1) as f64 * 100.0 / count);
    sorted.iter().enumerate().map(point).collect()
}
