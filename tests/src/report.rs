//! Collects and prints the results of scenarios.

use std::fmt::Write;

/// A plain-text table whose columns are padded to their widest cell.
#[derive(Clone, Debug, Default)]
pub struct TextTable {
    heads: Vec<String>,
    rows: Vec<Vec<String>>,
}

impl TextTable {
    pub fn new(heads: &[&str]) -> Self {
        Self { heads: heads.iter().map(|head| (*head).to_owned()).collect(), rows: Vec::new() }
    }

    /// Adds a row. Missing cells are printed as empty.
    pub fn row(&mut self, cells: impl IntoIterator<Item = String>) {
        self.rows.push(cells.into_iter().collect());
    }

    fn width(&self, column: usize) -> usize {
        let cells = std::iter::once(&self.heads).chain(&self.rows).filter_map(|row| row.get(column));
        cells.map(|cell| cell.chars().count()).max().unwrap_or(0)
    }
}

impl std::fmt::Display for TextTable {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        for row in std::iter::once(&self.heads).chain(&self.rows) {
            let mut line = String::new();
            for column in 0..self.heads.len() {
                let cell = row.get(column).map_or("", String::as_str);
                write!(line, "  {cell:<width$}", width = self.width(column))?;
            }
            writeln!(f, "{}", line.trim_end())?;
        }
        Ok(())
    }
}

/// The result of one assertion in a scenario.
#[derive(Clone, Debug)]
pub struct Check {
    pub what: String,
    pub passed: bool,
}

/// The results of one scenario, consisting of its checks, measurements and a table of observations.
#[derive(Clone, Debug)]
pub struct ScenarioOutcome {
    pub name: String,
    /// The checks that decide whether the scenario passed.
    pub checks: Vec<Check>,
    /// Optional checks, which can be expected to pass only on an idle machine.
    goals: Vec<Check>,
    /// The measurements, as pairs of label and value.
    pub figures: Vec<(String, String)>,
    /// The table of detailed observations, such as one row for each slot, that is printed with the scenario's result.
    pub table: TextTable,
}

impl ScenarioOutcome {
    pub fn new(name: &str, heads: &[&str]) -> Self {
        Self { name: name.to_owned(), checks: Vec::new(), goals: Vec::new(), figures: Vec::new(), table: TextTable::new(heads) }
    }

    pub fn check(&mut self, what: impl Into<String>, passed: bool) {
        self.checks.push(Check { what: what.into(), passed });
    }

    /// Records an optional check that may fail merely because the machine is busy. It is printed, but cannot fail the scenario
    /// unless [`Self::require_optional_checks`] is called.
    pub fn optional_check(&mut self, what: impl Into<String>, passed: bool) {
        self.goals.push(Check { what: what.into(), passed });
    }

    /// Turns the optional checks recorded with `optional_check` into required checks.
    pub fn require_optional_checks(&mut self) {
        self.checks.append(&mut self.goals);
    }

    /// Records a measurement.
    pub fn figure(&mut self, what: impl Into<String>, value: impl Into<String>) {
        self.figures.push((what.into(), value.into()));
    }

    /// Returns true if there was at least one check and all checks passed.
    pub fn passed(&self) -> bool {
        !self.checks.is_empty() && self.checks.iter().all(|check| check.passed)
    }
}

impl std::fmt::Display for ScenarioOutcome {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        writeln!(f, "{}", self.name)?;
        if !self.table.rows.is_empty() {
            write!(f, "{}", self.table)?;
        }
        for (what, value) in &self.figures {
            writeln!(f, "  {what}: {value}")?;
        }
        for goal in &self.goals {
            writeln!(f, "  {} {} (required in the long form)", if goal.passed { "ok    " } else { "missed" }, goal.what)?;
        }
        for check in &self.checks {
            writeln!(f, "  {} {}", if check.passed { "ok    " } else { "FAILED" }, check.what)?;
        }
        Ok(())
    }
}

/// Returns the median of `numbers`. For an even count, this is the lower of the two middle values.
pub fn median(numbers: &[u64]) -> Option<u64> {
    let mut sorted = numbers.to_vec();
    sorted.sort_unstable();
    sorted.get(sorted.len().checked_sub(1)? / 2).copied()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_scenario_without_any_checks_does_not_pass() {
        assert!(!ScenarioOutcome::new("empty", &[]).passed());
    }

    #[test]
    fn one_failed_check_fails_the_scenario() {
        let mut outcome = ScenarioOutcome::new("slots", &["slot"]);
        outcome.check("slot 4 landed", true);
        assert!(outcome.passed());
        outcome.check("slot 5 landed", false);
        assert!(!outcome.passed());
        assert!(outcome.to_string().contains("FAILED slot 5 landed"));
    }

    #[test]
    fn columns_are_as_wide_as_their_widest_cell() {
        let mut table = TextTable::new(&["a", "b"]);
        table.row(["xyz".to_owned(), "1".to_owned()]);
        assert_eq!(table.to_string(), "  a    b\n  xyz  1\n");
    }

    #[test]
    fn the_median_of_an_even_count_is_the_lower_middle() {
        assert_eq!(median(&[]), None);
        assert_eq!(median(&[9, 1, 5]), Some(5));
        assert_eq!(median(&[9, 1, 5, 7]), Some(5));
    }
}
