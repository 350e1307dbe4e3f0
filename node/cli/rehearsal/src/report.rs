//! The result of a rehearsal, as text and as JSON.

use std::fmt;

use ollin_console::secret::hide_keys;
use ollin_protocol::official::Family;
use serde::Serialize;

const MAX_DETAIL_CHARS: usize = 600;

/// The findings about one release.
#[derive(Clone, Debug, Serialize)]
pub struct RehearsalReport {
    /// The worst result of any step. It is never [`StepResult::Expected`].
    pub result: StepResult,
    pub schema_version: Option<i32>,
    pub family: Option<Family>,
    steps: Vec<StepRow>,
}

/// The result of a step. The variants are ordered from harmless to decisive.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum StepResult {
    /// Ollin has refused a message that it signs for no node of this family.
    Expected,
    Passed,
    /// The step could not be performed, so nothing is known about it.
    Unknown,
    /// The release and Ollin do not fit together.
    Failed,
}

#[derive(Clone, Debug, Serialize)]
pub(crate) struct StepRow {
    name: &'static str,
    pub(crate) result: StepResult,
    detail: Option<String>,
}

impl RehearsalReport {
    pub(crate) fn new(schema_version: Option<i32>, steps: Vec<StepRow>) -> Self {
        let result = steps.iter().map(|step| step.result.max(StepResult::Passed)).max().unwrap_or(StepResult::Unknown);
        Self { result, schema_version, family: schema_version.and_then(Family::of_schema), steps }
    }

    /// Describes the first step that has decided the result.
    pub fn reason(&self) -> String {
        self.reasons().next().unwrap_or_default()
    }

    /// Returns the name and the detail of every step that has the result of the whole rehearsal.
    pub fn reasons(&self) -> impl Iterator<Item = String> {
        let decisive = self.steps.iter().filter(|step| step.result == self.result);
        decisive.filter_map(|step| Some(format!("{}: {}", step.name, step.detail.as_ref()?)))
    }
}

impl StepRow {
    pub(crate) const fn passed(name: &'static str) -> Self {
        Self { name, result: StepResult::Passed, detail: None }
    }

    /// Creates a row. `detail` may come from the release, so it is cut to one line that cannot control the terminal.
    pub(crate) fn new(name: &'static str, result: StepResult, detail: &str) -> Self {
        let detail = hide_keys(detail).replace(char::is_control, " ").chars().take(MAX_DETAIL_CHARS).collect();
        Self { name, result, detail: Some(detail) }
    }
}

impl fmt::Display for RehearsalReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for StepRow { name, result, detail } in &self.steps {
            match detail {
                Some(detail) => writeln!(f, "  {result:8}  {name}: {detail}")?,
                None => writeln!(f, "  {result:8}  {name}")?,
            }
        }
        Ok(())
    }
}

impl fmt::Display for StepResult {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(match self {
            Self::Expected => "expected",
            Self::Passed => "passed",
            Self::Unknown => "unknown",
            Self::Failed => "failed",
        })
    }
}

#[cfg(test)]
mod tests {
    use super::StepResult::{Expected, Failed, Passed, Unknown};
    use super::*;

    #[test]
    fn a_release_passes_only_if_no_step_is_unknown_or_has_failed() {
        let result = |steps: &[StepResult]| {
            RehearsalReport::new(None, steps.iter().map(|step| StepRow::new("", *step, "")).collect()).result
        };
        assert_eq!(result(&[Passed, Expected]), Passed);
        assert_eq!(result(&[Passed, Unknown, Passed]), Unknown);
        assert_eq!(result(&[Failed, Unknown]), Failed);
        assert_eq!(result(&[]), Unknown);
    }

    #[test]
    fn a_message_of_the_release_becomes_one_short_line() {
        let detail = StepRow::new("", Unknown, &"\u{1b}[2J\nä".repeat(1000)).detail.unwrap();
        assert!(!detail.contains(char::is_control));
        assert_eq!(detail.chars().count(), MAX_DETAIL_CHARS);
    }
}
