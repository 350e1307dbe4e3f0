//! The result of a run.

use std::collections::BTreeSet;
use std::fmt;

use ollin_folder::source::RenderedCluster;
use ollin_folder::source::logins::secrets;
use ollin_hosts::observed::settings_in;
use ollin_text::counted;
use serde::Serialize;

use crate::changes::Changes;
use crate::plan::{ApplyFindings, ApplyStep};

/// The exit code of a run that leaves work to the operator, such as a node's restart.
const EXIT_WORK_REMAINS: u8 = 5;

#[derive(Debug, Default, Serialize)]
pub struct ApplyReport {
    pub dry_run: bool,
    /// The steps that were performed, or in a dry run those that would be.
    pub steps: Vec<ApplyStep>,
    /// The meaning of the planned steps.
    pub changes: Changes,
    /// The files that this run changes in the operator's folder.
    pub folder_changes: BTreeSet<String>,
    #[serde(flatten)]
    pub findings: ApplyFindings,
    /// The tasks among the findings that follow from this run's steps, and that a later run would not name again.
    #[serde(skip)]
    pub(crate) unrepeated_tasks: Vec<String>,
}

impl ApplyReport {
    pub fn exit_code(&self) -> u8 {
        self.findings.exit_code()
    }

    /// Joins this report with that of a later run, whose findings are the current ones.
    #[must_use]
    pub fn followed_by(mut self, mut later: Self) -> Self {
        self.steps.append(&mut later.steps);
        self.changes.append(later.changes);
        self.folder_changes.append(&mut later.folder_changes);
        self.findings.warnings.retain(|warning| !later.findings.warnings.contains(warning));
        later.findings.warnings.append(&mut self.findings.warnings);
        later.findings.remaining.extend_from_slice(&self.unrepeated_tasks);
        self.unrepeated_tasks.append(&mut later.unrepeated_tasks);
        Self { findings: later.findings, ..self }
    }

    /// Adds work that only the operator can do.
    pub fn add_task(&mut self, task: String) {
        self.findings.remaining.push(task);
    }

    /// Checks whether there are steps that change more than a host's record.
    pub fn has_steps(&self) -> bool {
        !self.steps.iter().all(ApplyStep::only_records)
    }
}

impl fmt::Display for ApplyReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let steps = counted(self.steps.len(), "step");
        match (self.dry_run, !self.steps.is_empty()) {
            (true, true) => write!(f, "{}A run would take {steps}:{}", self.changes, numbered(&self.steps))?,
            (true, false) => write!(f, "A run would change no host.")?,
            (false, true) => write!(f, "Finished {steps}.")?,
            (false, false) if self.findings.errors.is_empty() => write!(f, "No host was changed.")?,
            (false, false) => write!(f, "No step was finished.")?,
        }
        let changed = if self.dry_run { "would change" } else { "changed" };
        self.folder_changes.iter().try_for_each(|path| write!(f, "\n{changed} in this folder: {path}"))?;
        write!(f, "{}", self.findings)
    }
}

impl ApplyFindings {
    pub fn exit_code(&self) -> u8 {
        match (&self.errors[..], &self.remaining[..]) {
            ([], []) => 0,
            ([], _) => EXIT_WORK_REMAINS,
            _ => 1,
        }
    }
}

impl fmt::Display for ApplyFindings {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { errors, remaining, warnings, .. } = self;
        for (label, lines) in [("warning", warnings), ("to do", remaining), ("error", errors)] {
            lines.iter().try_for_each(|line| write!(f, "\n{label}: {line}"))?;
        }
        Ok(())
    }
}

pub(crate) fn numbered(steps: &[ApplyStep]) -> String {
    Vec::from_iter((1..).zip(steps).map(|(number, step)| format!("\n{number:>4}. {step}"))).concat()
}

/// The secrets that a host's message may quote, for example from a file that Compose refuses.
pub struct SecretFilter(BTreeSet<String>);

impl SecretFilter {
    pub fn of(rendered: &RenderedCluster) -> Self {
        let is_secret =
            |name: &str| ["KEY", "KEYS", "PIN", "PASSWORD", "SECRET", "HEADERS"].iter().any(|end| name.ends_with(end));
        let settings =
            rendered.replicas.values().flat_map(settings_in).filter(|(name, value)| is_secret(name) && !value.starts_with('/'));
        let values = settings.chain(rendered.replicas.values().flat_map(secrets)).map(|(_, value)| value);
        Self(values.filter(|value| value.len() > 3).collect())
    }

    pub fn hide(&self, message: &str) -> String {
        ollin_console::secret::hide_keys(&self.0.iter().fold(message.to_owned(), |text, secret| text.replace(secret, "<hidden>")))
    }
}
