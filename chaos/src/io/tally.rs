//! Collects the outcomes of the injected disk faults and prints them as a table.

use std::collections::BTreeMap;
use std::fmt;

use super::judge::DiskFaultVerdict;
use super::scripted_run::SubjectRole;

/// The maximum number of violations that are printed in full. Any further violations are only counted.
const MAX_VIOLATIONS_SHOWN: usize = 20;

/// The outcomes of the injected disk faults, counted by role and kind of fault.
#[derive(Clone, Debug, Default)]
pub struct DiskFaultTally {
    rows: BTreeMap<(SubjectRole, String), OutcomeCounts>,
    violations: Vec<String>,
    /// The number of times that a replica stopped with each error message. Paths and numbers in the messages are replaced by
    /// placeholders.
    messages: BTreeMap<String, u64>,
    /// The number of file operations at which faults can be injected, for each role in which the replica is tested.
    points: BTreeMap<SubjectRole, usize>,
}

#[derive(Clone, Copy, Debug, Default)]
struct OutcomeCounts {
    faults: u64,
    goes_on: u64,
    asks: u64,
    asks_for_more: u64,
    refuses: u64,
    violations: u64,
}

#[derive(Clone, Debug)]
pub(super) struct FaultResult {
    pub(super) role: SubjectRole,
    pub(super) fault: String,
    /// The position at which the fault was injected, in enough detail to reproduce it.
    pub(super) place: String,
    pub(super) verdict: DiskFaultVerdict,
}

impl DiskFaultTally {
    /// Returns the number of faults that a replica handled incorrectly.
    pub fn violations(&self) -> usize {
        self.violations.len()
    }

    pub(super) fn points(&mut self, role: SubjectRole, points: usize) {
        self.points.insert(role, points);
    }

    pub(super) fn add(&mut self, made: FaultResult) {
        let FaultResult { role, fault, place, verdict } = made;
        let row = self.rows.entry((role, fault.clone())).or_default();
        row.faults += 1;
        match verdict {
            DiskFaultVerdict::Continues => row.goes_on += 1,
            DiskFaultVerdict::StartsRollCall => row.asks += 1,
            DiskFaultVerdict::StartsRollCallAfterLoss => row.asks_for_more += 1,
            DiskFaultVerdict::Refuses { message } => {
                row.refuses += 1;
                *self.messages.entry(without_values(&message)).or_default() += 1;
            }
            DiskFaultVerdict::Violation { reason } => {
                row.violations += 1;
                self.violations.push(format!("{} {fault} {place}: {reason}", role.name()));
            }
        }
    }
}

/// Replaces the paths and numbers in `message` with placeholders, because they differ from run to run.
fn without_values(message: &str) -> String {
    let words = message.split(' ').map(|word| if word.contains('/') { "PATH" } else { word });
    let text = words.collect::<Vec<_>>().join(" ");
    let mut short = String::new();
    for letter in text.chars() {
        match letter {
            '0'..='9' if short.ends_with('N') => {}
            '0'..='9' => short.push('N'),
            letter => short.push(letter),
        }
    }
    short
}

impl fmt::Display for DiskFaultTally {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (role, points) in &self.points {
            writeln!(f, "{}: {points} IO points", role.name())?;
        }
        writeln!(
            f,
            "{:<11} {:<24} {:>7} {:>8} {:>7} {:>8} {:>8} {:>11}",
            "role", "fault", "faults", "goes on", "asks", "cut,asks", "refuses", "violations"
        )?;
        let mut sum = OutcomeCounts::default();
        for ((role, fault), row) in &self.rows {
            let OutcomeCounts { faults, goes_on, asks, asks_for_more, refuses, violations } = row;
            let role = role.name();
            writeln!(
                f,
                "{role:<11} {fault:<24} {faults:>7} {goes_on:>8} {asks:>7} {asks_for_more:>8} {refuses:>8} {violations:>11}"
            )?;
            sum.faults += faults;
            sum.violations += violations;
        }
        for (message, count) in &self.messages {
            writeln!(f, "{count:>7} x {message}")?;
        }
        for violation in self.violations.iter().take(MAX_VIOLATIONS_SHOWN) {
            writeln!(f, "VIOLATION {violation}")?;
        }
        write!(f, "{} faults, {} violations", sum.faults, sum.violations)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn paths_and_numbers_in_an_error_message_are_replaced_with_placeholders() {
        let one = without_values("cannot open the store in /tmp/x/raft: entry 12 of 300");
        assert_eq!(one, "cannot open the store in PATH entry N of N");
    }

    #[test]
    fn the_disk_fault_tally_counts_and_prints_a_violation() {
        let mut tally = DiskFaultTally::default();
        let made =
            |verdict| FaultResult { role: SubjectRole::Leader, fault: "torn".to_owned(), place: "at 3".to_owned(), verdict };
        tally.add(made(DiskFaultVerdict::Continues));
        assert_eq!(tally.violations(), 0);
        tally.add(made(DiskFaultVerdict::Violation { reason: "lost".to_owned() }));
        assert_eq!(tally.violations(), 1);
        assert!(tally.to_string().contains("VIOLATION leader torn at 3: lost"));
    }
}
