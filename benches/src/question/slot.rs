//! Measures the time to claim and sign the attestations of 500 attesters in one slot.

use std::time::Duration;

use anyhow::Result;

use crate::fleet::{Fleet, FleetConfig};
use crate::peer::SignerInstance;
use crate::report::{ReportSection, ms};
use crate::request::{CallLatencies, Load, SlotTime};
use crate::sample::median;
use crate::setting::BenchSettings;

const ATTESTERS: usize = 500;
const SLOTS: u64 = 50;
/// A load test in which one concurrent caller per attester makes a single claim. The duration of 1 ms is long enough to start the
/// first claim and too short to start a second.
const ONCE: Load = Load { callers: ATTESTERS, millis: 1, signs: true };

pub(super) fn answer(setting: &BenchSettings) -> Result<ReportSection> {
    let mut fleet = Fleet::start(&setting.path("slot"), FleetConfig::default())?;
    let etcd = setting.etcd("etcd", Duration::ZERO)?;
    let mut official = setting.official("postgres", Duration::ZERO)?;
    let (mut ours, mut etcds, mut alone, mut standby) = (Vec::new(), Vec::new(), Vec::new(), Vec::new());
    let leader = fleet.wait_until_settled()?;
    for slot in 0..setting.repetitions(SLOTS) {
        ours.push(fleet.sign_slot(leader, ATTESTERS)?);
        // The reference systems are slow, so they run only five times, as in the other benchmarks.
        if slot < setting.repetitions(5) {
            if let Some(etcd) = &etcd {
                etcds.push(elapsed_us(&etcd.load(ONCE)?));
            }
            if let Some(official) = &mut official {
                alone.push(elapsed_us(&official.signer.load(SignerInstance::Alone, ONCE)?));
                standby.push(elapsed_us(&official.signer.load(SignerInstance::WithStandby, ONCE)?));
            }
        }
    }
    section(
        &ours,
        [
            ("etcd, 3 nodes (no signature)", etcds),
            ("official signer, PostgreSQL alone", alone),
            ("official signer, one synchronous standby", standby),
        ],
    )
}

/// Returns the microseconds from the first request of a load test to its last response.
fn elapsed_us(timed: &CallLatencies) -> u64 {
    timed.elapsed_us
}

fn section(ours: &[SlotTime], peers: [(&str, Vec<u64>); 3]) -> Result<ReportSection> {
    let mut section = ReportSection::new("slot");
    let of = |pick: fn(&SlotTime) -> u64| ours.iter().map(pick).collect::<Vec<_>>();
    let (claims, totals) = (of(|time| time.claim_us), of(|time| time.total_us));
    section.head(["500 attesters, one slot", "median, ms", "longest, ms", "of"]);
    let row = |section: &mut ReportSection, what: &str, times: Vec<u64>| {
        let (count, longest) = (times.len(), times.iter().max().copied().unwrap_or(0));
        if let Some(median) = median(times) {
            section.row([what.to_owned(), ms(median), ms(longest), format!("{count} slots")]);
        }
    };
    row(&mut section, "ollin: one entry is granted", claims);
    row(&mut section, "ollin: all 500 are signed", totals);
    for (peer, times) in peers {
        row(&mut section, peer, times);
    }
    Ok(section)
}
