//! Stores the results of drills, and prints them as one summary table.

use std::path::Path;

use anyhow::{Context, Result, ensure};
use clap::ValueEnum;
use serde::{Deserialize, Serialize};

use super::DrillName;
use crate::report::{TextTable, median};

/// The name of the report file, which is stored next to each drill's history.
const FILE: &str = "report.json";

/// The result of running one drill on one test cluster.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct DrillReport {
    /// The drill's name on the command line.
    pub name: String,
    pub faults: usize,
    /// The safety violations that the oracles found.
    pub violations: Vec<String>,
    /// The error messages of rounds after which the cluster did not recover, and of any other step of the drill that failed.
    pub stuck: Vec<String>,
    /// The duration of each failover, in milliseconds from the leader's fault until another replica was the active leader.
    pub takeovers_ms: Vec<u64>,
    pub slots: SlotCounts,
    pub seconds: u64,
}

/// The number of slots that ended during a drill, and how many of them landed on L1 or were lost.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SlotCounts {
    /// The number of slots that ended during the drill.
    pub over: u64,
    /// The number of slots that ended during the drill and have a checkpoint on L1.
    pub landed: u64,
    /// The number of slots with no checkpoint on L1, although a leader had started the slot or was active in time to start it.
    pub lost: u64,
    /// The number of lost slots that the drill's faults do not explain.
    #[serde(default)]
    pub unexplained: u64,
}

impl DrillReport {
    /// Returns true if at least one fault was injected, the cluster always recovered, the oracles found no violation, and the
    /// faults explain every lost slot.
    pub fn passed(&self) -> bool {
        self.faults > 0 && self.violations.is_empty() && self.stuck.is_empty() && self.slots.unexplained == 0
    }

    /// Writes the report into the directory `place`, so that [`load_reports`] can later combine the reports of several runs.
    pub(super) fn save(&self, place: &Path) -> Result<()> {
        std::fs::create_dir_all(place)?;
        let path = place.join(FILE);
        std::fs::write(&path, serde_json::to_vec(self)?).with_context(|| format!("writing {}", path.display()))
    }
}

/// Reads all reports that earlier runs saved anywhere below `directory`, sorted in the order in which the drills are listed.
///
/// # Errors
/// Fails if there is no report, or if a report cannot be read.
pub fn load_reports(directory: &Path) -> Result<Vec<DrillReport>> {
    let mut reports = Vec::new();
    gather(directory, &mut reports).with_context(|| format!("reading reports below {}", directory.display()))?;
    ensure!(!reports.is_empty(), "no drill has left a {FILE} below {}", directory.display());
    reports.sort_by_key(|report| DrillName::value_variants().iter().position(|name| name.cli_name() == report.name));
    Ok(reports)
}

fn gather(directory: &Path, reports: &mut Vec<DrillReport>) -> Result<()> {
    for entry in std::fs::read_dir(directory)? {
        let entry = entry?;
        if entry.file_type()?.is_dir() {
            gather(&entry.path(), reports)?;
        } else if entry.file_name() == FILE {
            let report = serde_json::from_slice(&std::fs::read(entry.path())?);
            reports.push(report.with_context(|| format!("{} is no report", entry.path().display()))?);
        }
    }
    Ok(())
}

/// Prints the summary: one table row for each drill, then every failure, then the totals alone on the last line. Returns true if
/// there are reports and all of them passed.
pub fn print_summary(reports: &[DrillReport]) -> bool {
    let heads =
        ["fault", "faults", "histories", "violations", "not back", "bound 3/N", "to next leader, ms", "slots", "lost", "s"];
    let mut table = TextTable::new(&heads);
    for of_one in reports.chunk_by(|one, next| one.name == next.name) {
        table.row(row(of_one));
    }
    println!("\nclosing table\n{table}");
    for report in reports {
        for fault in report.violations.iter().chain(&report.stuck) {
            println!("FAILED {}: {fault}", report.name);
        }
        if report.slots.unexplained > 0 {
            println!("FAILED {}: its faults do not explain {} of the lost slots", report.name, report.slots.unexplained);
        }
        if report.faults == 0 && report.stuck.is_empty() {
            println!("FAILED {}: no fault was done, and so nothing is shown", report.name);
        }
    }
    let failed = reports.iter().filter(|report| !report.passed()).count();
    println!("\n{} passed, {failed} failed", reports.len() - failed);
    !reports.is_empty() && failed == 0
}

fn row(of_one: &[DrillReport]) -> Vec<String> {
    let sum = |count: fn(&DrillReport) -> usize| of_one.iter().map(count).sum::<usize>();
    let (faults, violations) = (sum(|one| one.faults), sum(|one| one.violations.len()));
    let takeovers: Vec<u64> = of_one.iter().flat_map(|one| one.takeovers_ms.iter().copied()).collect();
    let worst = takeovers.iter().max();
    let slots = |count: fn(&SlotCounts) -> u64| of_one.iter().map(|one| count(&one.slots)).sum::<u64>();
    vec![
        of_one.first().map_or_else(String::new, |one| one.name.clone()),
        faults.to_string(),
        of_one.len().to_string(),
        violations.to_string(),
        sum(|one| one.stuck.len()).to_string(),
        format_violation_bound(faults, violations),
        median(&takeovers).zip(worst).map_or_else(|| "-".to_owned(), |(middle, worst)| format!("{middle}, worst {worst}")),
        format!("{} of {}", slots(|slots| slots.landed), slots(|slots| slots.over)),
        slots(|slots| slots.lost).to_string(),
        of_one.iter().map(|one| one.seconds).sum::<u64>().to_string(),
    ]
}

/// Formats the upper bound on the probability that a fault causes a violation, or "-" if there was a violation or no fault.
///
/// By the statistical rule of three, N faults without a violation put that probability below 3/N with 95 % confidence.
fn format_violation_bound(faults: usize, violations: usize) -> String {
    match (u32::try_from(faults), violations) {
        (Ok(1..), 0) => format!("{:.3}", (3.0 / f64::from(u32::try_from(faults).unwrap_or(u32::MAX))).min(1.0)),
        _ => "-".to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn report(faults: usize) -> DrillReport {
        DrillReport {
            name: "leader-kill".to_owned(),
            faults,
            takeovers_ms: vec![90, 70],
            slots: SlotCounts { over: 3, landed: 2, lost: 1, unexplained: 0 },
            seconds: 5,
            ..DrillReport::default()
        }
    }

    #[test]
    fn reports_of_one_drill_merge_into_one_row_with_a_failure_rate_upper_bound() {
        let row = row(&[report(100), report(200)]);
        assert_eq!(row, ["leader-kill", "300", "2", "0", "0", "0.010", "70, worst 90", "4 of 6", "2", "10"]);
    }

    #[test]
    fn saved_drill_reports_load_in_drill_order_and_a_malformed_report_is_an_error() {
        let place = tempfile::tempdir().unwrap();
        let of = |name: &str, faults| DrillReport { name: name.to_owned(), ..report(faults) };
        of("l1-down", 1).save(&place.path().join("8/0-l1-down")).unwrap();
        of("leader-kill", 2).save(&place.path().join("9/0-leader-kill")).unwrap();
        let reports = load_reports(place.path()).unwrap();
        assert_eq!(
            reports.iter().map(|one| (one.name.as_str(), one.faults)).collect::<Vec<_>>(),
            [("leader-kill", 2), ("l1-down", 1)]
        );
        std::fs::write(place.path().join(FILE), "{}").unwrap();
        assert!(load_reports(place.path()).unwrap_err().chain().any(|cause| cause.to_string().contains("is no report")));
        assert!(load_reports(&place.path().join("8/0-l1-down/none")).is_err());
    }

    #[test]
    fn a_drill_fails_on_a_violation_a_stall_an_unexplained_lost_slot_or_zero_injected_faults() {
        let broken = DrillReport { violations: vec!["two roots".to_owned()], ..report(100) };
        assert_eq!(row(std::slice::from_ref(&broken))[5], "-");
        assert!(!broken.passed() && !report(0).passed() && report(1).passed());
        assert!(!DrillReport { stuck: vec!["nobody took over".to_owned()], ..report(1) }.passed());
        assert!(!DrillReport { slots: SlotCounts { unexplained: 1, ..report(1).slots }, ..report(1) }.passed());
        assert!(!print_summary(&[]));
    }
}
