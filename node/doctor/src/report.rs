//! The doctor's report and its text format.

use std::fmt::{self, Display};

use serde::Serialize;

use crate::ailment::{Ailment, Verdict};

/// The results of one run of the doctor. Formatting it with `{:#}` adds colour.
#[derive(Clone, Debug)]
pub struct Report {
    /// The results in the order of the checks, which puts causes before their consequences.
    pub lines: Vec<Line>,
}

/// The result of one check, shown as one line of the report.
#[derive(Clone, Debug, Serialize)]
pub struct Line {
    /// The severity of the result.
    pub verdict: Verdict,
    /// The area that was checked, such as `disk` or `L1`.
    pub subject: &'static str,
    /// The diagnosis, or `None` if the check passed.
    pub code: Option<Ailment>,
    /// A description of what the check observed.
    pub message: String,
    /// The suggested fix, or `None` if the check passed.
    pub cure: Option<&'static str>,
}

impl Report {
    /// Returns the highest severity among the lines. A `Note` counts as `Ok`.
    pub fn verdict(&self) -> Verdict {
        self.lines.iter().map(|line| line.verdict).filter(|verdict| *verdict > Verdict::Note).max().unwrap_or(Verdict::Ok)
    }
}

impl Line {
    pub(crate) fn ok(subject: &'static str, message: impl Display) -> Self {
        // Messages can contain text from remote servers. Replace control characters so that a server cannot send escape sequences
        // to the terminal.
        let message = message.to_string().replace(char::is_control, " ");
        Self { verdict: Verdict::Ok, subject, code: None, message, cure: None }
    }
}

impl Ailment {
    pub(crate) fn found(self, message: impl Display) -> Line {
        let (verdict, subject, cure) = self.row();
        Line { verdict, code: Some(self), cure: Some(cure), ..Line::ok(subject, message) }
    }
}

impl Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for Line { verdict, subject, message, cure, .. } in &self.lines {
            let (word, colour) = match verdict {
                Verdict::Ok => ("ok", "32"),
                Verdict::Note => ("note", "2"),
                Verdict::Warn => ("WARN", "31"),
                Verdict::Fail => ("FAIL", "1;31"),
            };
            let line = format!("{word:<6}{subject:<14}{message}");
            if f.alternate() { writeln!(f, "\u{1b}[{colour}m{line}\u{1b}[0m") } else { writeln!(f, "{line}") }?;
            cure.iter().try_for_each(|cure| writeln!(f, "{:20}-> {cure}", ""))?;
        }
        let count = |verdict| self.lines.iter().filter(|line| line.verdict == verdict).count();
        writeln!(f, "\n{} ok, {} warning(s), {} failure(s)", count(Verdict::Ok), count(Verdict::Warn), count(Verdict::Fail))
    }
}
