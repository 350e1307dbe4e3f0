//! The reasons why a statement is not understood.

use std::fmt::Display;

use crate::activity::excerpt;
use crate::database::column::DutyColumn;

/// The reason why a statement is not understood. Quoted parts of the statement are shortened to one line.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum StatementFault {
    #[error("it has more than {limit} {unit}")]
    TooLarge { limit: usize, unit: &'static str },
    #[error("it is not valid SQL: {0}")]
    Syntax(String),
    #[error("the SQL parser could not run")]
    ParserFailed,
    #[error("it is neither a claim that returns the new or the existing row, nor an update or a delete")]
    OtherKind,
    #[error("it has the column {0}, and Ollin does not know what a node concludes from that")]
    UnknownColumn(String),
    #[error("{clause} lacks the column {column}")]
    MissingColumn { clause: &'static str, column: DutyColumn },
    #[error("{clause} has the column {column} twice")]
    RepeatedColumn { clause: &'static str, column: DutyColumn },
    #[error("it has `{found}`, expected {expected}")]
    Unexpected { found: String, expected: String },
    #[error("it is the claim of the other family, because only nodes of 5 and 6 insert a checkpoint_number")]
    OtherFamily,
}

impl StatementFault {
    pub(super) fn unexpected(found: impl Display, expected: impl Into<String>) -> Self {
        Self::Unexpected { found: excerpt(&found.to_string()), expected: expected.into() }
    }
}

/// Checks that the columns of `clause` include those in `required`, and that none appears twice.
pub(super) fn require_columns(clause: &'static str, found: &[DutyColumn], required: &[DutyColumn]) -> Result<(), StatementFault> {
    if let Some((_, &column)) = found.iter().enumerate().find(|(index, column)| found[..*index].contains(column)) {
        return Err(StatementFault::RepeatedColumn { clause, column });
    }
    let missing = required.iter().find(|column| !found.contains(column));
    missing.map_or(Ok(()), |&column| Err(StatementFault::MissingColumn { clause, column }))
}
