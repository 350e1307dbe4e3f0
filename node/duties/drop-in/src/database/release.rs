//! Checks the SQL statements of a release of the official node before that release runs.
//!
//! A node sends its first claim during a duty, so the database port cannot refuse a changed claim when the node starts.

mod literals;
#[cfg(test)]
mod tests;

use ollin_protocol::official::Family;
use serde::Serialize;

use super::classifier::{SqlTokens, classify};
use super::statement::Statement;
use literals::Literal;

const VERSION_NAME: &str = "SCHEMA_VERSION";
/// The first words of the statements with which a node could claim or change a duty.
const WRITES: [&str; 6] = ["with", "insert", "update", "merge", "delete", "call"];

/// The findings about the file `schema.js` of a release.
#[derive(Debug, Serialize)]
pub struct ReleaseCheck {
    pub schema_version: Option<i32>,
    pub family: Option<Family>,
    /// True if there are no `faults`.
    pub supported: bool,
    /// The release's statements, without those that only its migrations use.
    pub statements: Vec<CheckedStatement>,
    /// The reasons why the release cannot sign through Ollin.
    pub faults: Vec<String>,
}

/// An SQL statement of a release.
#[derive(Debug, Serialize)]
pub struct CheckedStatement {
    /// The name of the constant, or else the line of the file.
    pub name: String,
    pub meaning: StatementMeaning,
    /// The reason why the statement is not understood.
    pub fault: Option<String>,
}

/// The way in which the database port treats a statement.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum StatementMeaning {
    Claim,
    Update,
    GiveBack,
    RollupCheck,
    Heartbeat,
    Cleanup,
    Query,
    /// The statement is a query that the port refuses. Releases define such queries for operators, and do not send them.
    UnansweredQuery,
    NotUnderstood,
}

impl ReleaseCheck {
    /// Checks the text of a release's `schema.js` or `schema.ts`. The code is never run.
    pub fn of(source: &str) -> Self {
        let mut check = Self { schema_version: None, family: None, supported: false, statements: Vec::new(), faults: Vec::new() };
        match literals::read(source) {
            Ok(literals) => check.add_findings(&literals),
            Err(fault) => check.faults.push(fault.to_string()),
        }
        Self { supported: check.faults.is_empty(), ..check }
    }

    fn add_findings(&mut self, literals: &[Literal]) {
        let version = literals.iter().rfind(|literal| literal.name == VERSION_NAME && literal.is_whole_value);
        self.schema_version = version.and_then(|version| version.text.parse().ok());
        self.family = self.schema_version.and_then(Family::of_schema);
        if self.family.is_none() {
            self.faults.push(format!("the file does not set {VERSION_NAME} to a whole number of at least 1"));
        }
        self.statements = literals.iter().filter_map(|literal| CheckedStatement::of(literal, self.family)).collect();
        for CheckedStatement { name, fault, .. } in &self.statements {
            self.faults.extend(fault.iter().map(|fault| format!("{name} is not understood: {fault}")));
        }
        for (needed, name) in [
            (StatementMeaning::Claim, "claim"),
            (StatementMeaning::Update, "update"),
            (StatementMeaning::GiveBack, "give-back (a delete by exactly the key, the lock token and optionally the status)"),
        ] {
            if !self.statements.iter().any(|statement| statement.meaning == needed) {
                self.faults.push(format!("the file has no {name} that Ollin understands"));
            }
        }
    }
}

impl CheckedStatement {
    /// Checks a literal of a release of `family`. Returns `None` if it is no SQL that a running node could send.
    fn of(literal: &Literal, family: Option<Family>) -> Option<Self> {
        let checked = |meaning, fault| Some(Self { name: literal.name.clone(), meaning, fault });
        let refused = |fault: String| checked(StatementMeaning::NotUnderstood, Some(fault));
        let tokens = SqlTokens::read(&literal.text);
        let is_query = tokens.as_ref().is_ok_and(|tokens| tokens.starts_with_any(&["select"]));
        let may_write = match &tokens {
            Ok(tokens) => tokens.starts_with_any(&WRITES) && !sets_schema_version(&tokens.spelling()),
            Err(_) => literal.text.to_ascii_lowercase().contains("validator_duties"),
        };
        match classify(&literal.text) {
            _ if may_write && !literal.is_whole_value => refused("the program computes its text".to_owned()),
            Ok(statement) if family.is_some_and(|family| !statement.fits(family)) => {
                refused("its columns do not fit the schema version: checkpoint_number belongs to version 2 and later".to_owned())
            }
            Ok(statement) => checked(StatementMeaning::of(&statement), None),
            Err(fault) if may_write => refused(fault.to_string()),
            Err(_) => checked(StatementMeaning::UnansweredQuery, None).filter(|_| is_query),
        }
    }
}

impl StatementMeaning {
    const fn of(statement: &Statement) -> Self {
        match statement {
            Statement::Insert { .. } => Self::Claim,
            Statement::Update(_) => Self::Update,
            Statement::GiveBack(_) => Self::GiveBack,
            Statement::DeleteOtherRollups(_) => Self::RollupCheck,
            Statement::DeleteStuck(_) => Self::Heartbeat,
            Statement::DeleteOld(_) => Self::Cleanup,
            Statement::Begin => Self::UnansweredQuery,
            Statement::SchemaVersion
            | Statement::Migrations
            | Statement::LatestDuties
            | Statement::DutiesByNode
            | Statement::Constant(..)
            | Statement::Harmless(_) => Self::Query,
        }
    }
}

/// Checks whether a statement writes to the table `schema_version`, as only migrations do.
fn sets_schema_version(spelling: &str) -> bool {
    spelling.split(' ').take(3).any(|word| word == "schema_version")
}
