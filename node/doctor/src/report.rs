//! The doctor's list.

use std::fmt::{self, Display};

use serde::Serialize;

use crate::ailment::{Ailment, Verdict};

/// All lines of one examination. `{:#}` shows them in colour.
#[derive(Clone, Debug)]
pub struct Report {
    /// In the order of the checks: causes before what follows from them.
    pub lines: Vec<Line>,
}

/// One finding.
#[derive(Clone, Debug, Serialize)]
pub struct Line {
    /// How grave it is.
    pub verdict: Verdict,
    /// What was examined.
    pub subject: &'static str,
    /// `None` if it is well.
    pub code: Option<Ailment>,
    /// What was seen.
    pub message: String,
    /// What to do, unless it is well.
    pub cure: Option<&'static str>,
}

impl Report {
    /// The gravest of its lines; notes do not count.
    pub fn verdict(&self) -> Verdict {
        self.lines.iter().map(|line| line.verdict).filter(|verdict| *verdict > Verdict::Note).max().unwrap_or(Verdict::Ok)
    }
}

impl Line {
    pub(crate) fn ok(subject: &'static str, message: impl Display) -> Self {
        // Servers have a say in messages, and must have none in the terminal.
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
