//! The doctor's report and its text format.

use std::fmt::{self, Display};

use alloy_primitives::Address;
use ollin_text::counted;
use serde::Serialize;

use crate::check_code::{CheckCode, Severity};

/// The results of one run of the doctor. Formatting it with `{:#}` adds colour.
#[derive(Clone, Debug)]
pub struct DoctorReport {
    /// The results in the order of the checks, which puts causes before their consequences.
    pub lines: Vec<CheckResult>,
}

/// The result of one check, shown as one line of the report.
#[derive(Clone, Debug, Serialize)]
pub struct CheckResult {
    pub verdict: Severity,
    /// The area that was checked, such as `disk` or `L1`.
    pub subject: &'static str,
    /// The diagnosis, or `None` if the check passed.
    pub code: Option<CheckCode>,
    /// A description of what the check observed.
    pub message: String,
    /// The suggested fix, or `None` if the check passed.
    pub cure: Option<&'static str>,
    /// The keys that cannot sign, if the problem concerns only some.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub accounts: Vec<Address>,
}

impl DoctorReport {
    /// Returns the highest severity among the lines. A `Note` counts as `Ok`.
    pub fn verdict(&self) -> Severity {
        self.lines.iter().map(|line| line.verdict).filter(|verdict| *verdict > Severity::Note).max().unwrap_or(Severity::Ok)
    }
}

impl CheckResult {
    pub(crate) fn ok(subject: &'static str, message: impl Display) -> Self {
        // Messages can contain text from remote servers. Replace control characters so that a server cannot send escape sequences
        // to the terminal.
        let message = message.to_string().replace(char::is_control, " ");
        Self { verdict: Severity::Ok, subject, code: None, message, cure: None, accounts: Vec::new() }
    }

    pub(crate) fn concerning(self, accounts: impl IntoIterator<Item = Address>) -> Self {
        Self { accounts: accounts.into_iter().collect(), ..self }
    }
}

impl CheckCode {
    /// Checks whether a running replica with this problem can grant no claim. With a slow or nearly full disk, it still can.
    pub const fn stops_replica(self) -> bool {
        matches!(self, Self::DiskUnwritable)
    }

    /// Checks whether this problem keeps the keys in [`CheckResult::accounts`] from signing, or all keys if that list is empty.
    pub const fn stops_keys(self) -> bool {
        matches!(
            self,
            Self::KeystoreUnreadable | Self::KeystoreInvalid | Self::SignerSilent | Self::ModuleFaulty | Self::ModuleLacksKey
        )
    }

    pub fn with_message(self, message: impl Display) -> CheckResult {
        let (verdict, subject, cure) = self.row();
        CheckResult { verdict, code: Some(self), cure: Some(cure), ..CheckResult::ok(subject, message) }
    }
}

impl Display for DoctorReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for CheckResult { verdict, subject, message, cure, .. } in &self.lines {
            let (word, colour) = match verdict {
                Severity::Ok => ("ok", "32"),
                Severity::Note => ("note", "2"),
                Severity::Warn => ("WARN", "31"),
                Severity::Fail => ("FAIL", "1;31"),
            };
            let line = format!("{word:<6}{subject:<14}{message}");
            if f.alternate() { writeln!(f, "\u{1b}[{colour}m{line}\u{1b}[0m") } else { writeln!(f, "{line}") }?;
            cure.iter().try_for_each(|cure| writeln!(f, "{:20}-> {cure}", ""))?;
        }
        let count = |verdict| self.lines.iter().filter(|line| line.verdict == verdict).count();
        writeln!(
            f,
            "\n{} ok, {}, {}",
            count(Severity::Ok),
            counted(count(Severity::Warn), "warning"),
            counted(count(Severity::Fail), "failure")
        )
    }
}
