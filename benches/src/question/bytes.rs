//! Measures the bytes written to disk and sent over the network for each duty.

use std::time::{Duration, Instant};

use anyhow::Result;

use crate::fleet::{Fleet, FleetConfig};
use crate::process::bytes_written;
use crate::replica::payload_bytes;
use crate::report::ReportSection;
use crate::request::BenchRequest;
use crate::sample::median;
use crate::setting::BenchSettings;

/// The number of slots whose duties are claimed in each repetition of the measurement.
const SLOTS: u64 = 50;
const ATTESTERS: u64 = 500;

/// The bytes that a cluster has sent between replicas and written to disk up to the time `at`.
#[derive(Clone, Copy)]
struct ByteTotals {
    at: Instant,
    carried: u64,
    written: u64,
}

pub(super) fn answer(setting: &BenchSettings) -> Result<ReportSection> {
    let mut fleet = Fleet::start(&setting.path("bytes"), FleetConfig { counts_bytes: true, ..FleetConfig::default() })?;
    let leader = fleet.wait_until_settled()?;
    // Measure the heartbeat traffic of an idle cluster first, so that it can be subtracted.
    let before = totals(&mut fleet)?;
    std::thread::sleep(Duration::from_secs(setting.repetitions(5)));
    let idle = totals(&mut fleet)?;
    let mut section = ReportSection::new("bytes");
    section
        .line(format!("The payload of an attestation: {} bytes. Signs of life without a duty are taken off.", payload_bytes()));
    section.head(["", "on the wire, a duty", "written by each replica, a duty"]);
    for (what, one_by_one) in [("attestations of 500 attesters, one entry a slot", false), ("attestations one by one", true)] {
        let (mut wires, mut disks) = (Vec::new(), Vec::new());
        for _ in 0..setting.rounds() {
            let from = totals(&mut fleet)?;
            let duties = if one_by_one {
                u64::try_from(fleet.load(leader, setting.load(1))?.claim_us.len())?
            } else {
                let slots = setting.repetitions(SLOTS);
                fleet.request(leader, &BenchRequest::History { slots, keep: false })?;
                slots * ATTESTERS
            };
            let to = totals(&mut fleet)?;
            let wire = (to.carried - from.carried).saturating_sub(idle_bytes_during(
                idle.carried - before.carried,
                idle.at - before.at,
                to.at - from.at,
            ));
            let replicas = u64::try_from(fleet.ids().len())?;
            let disk = (to.written - from.written) / replicas;
            wires.push(wire.checked_div(duties).unwrap_or(0));
            disks.push(disk.checked_div(duties).unwrap_or(0));
        }
        let middle = |bytes| format!("{} bytes", median(bytes).unwrap_or(0));
        section.row([what.to_owned(), middle(wires), middle(disks)]);
    }
    let seconds = (idle.at - before.at).as_secs().max(1);
    section.line("");
    section.line(format!(
        "Without a duty the three replicas exchange {} bytes a second.",
        (idle.carried - before.carried) / seconds
    ));
    Ok(section)
}

/// Returns the bytes that an idle cluster sends during `span`, given that it sent `idle` bytes during `measured`.
fn idle_bytes_during(idle: u64, measured: Duration, span: Duration) -> u64 {
    let parts = |time: Duration| u64::try_from(time.as_millis()).unwrap_or(u64::MAX);
    idle.saturating_mul(parts(span)).checked_div(parts(measured)).unwrap_or(0)
}

fn totals(fleet: &mut Fleet) -> Result<ByteTotals> {
    let mut all = 0;
    for id in fleet.ids() {
        all += bytes_written(fleet.pid(id)?)?;
    }
    Ok(ByteTotals { at: Instant::now(), carried: fleet.bytes_forwarded(), written: all })
}
