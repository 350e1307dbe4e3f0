//! Enforces that a statement which permits signing is understood completely (safety rule R34).

use ollin_planted::{Fault, planted};
use sqlparser::ast;

use super::{SqlTokens, StatementFault};
use crate::activity::one_line;
use crate::database::statement::Statement;

/// The meaning of those parts of a statement that were checked. Only [`Self::confirm`] gives access to it.
pub(super) struct PartialReading {
    meaning: Statement,
    /// The text of a statement that consists of the checked parts alone.
    rebuilt: String,
}

impl PartialReading {
    pub(super) const fn new(meaning: Statement, rebuilt: String) -> Self {
        Self { meaning, rebuilt }
    }

    /// Returns the meaning if the checked parts make up all of the `original` statement.
    pub(super) fn confirm(self, original: &ast::Statement) -> Result<Statement, StatementFault> {
        let rebuilt = SqlTokens::read(&self.rebuilt)?.parse()?;
        if rebuilt == *original || planted(Fault::StatementPartlyUnderstood) {
            Ok(self.meaning)
        } else {
            Err(first_difference(&original.to_string(), &rebuilt.to_string()))
        }
    }
}

fn first_difference(original: &str, rebuilt: &str) -> StatementFault {
    let equal_words = original.split(' ').zip(rebuilt.split(' ')).take_while(|(left, right)| left == right).count();
    let rest = |text: &str| one_line(&text.split(' ').skip(equal_words).collect::<Vec<_>>().join(" "), 40);
    let expected = rest(rebuilt);
    StatementFault::unexpected(
        rest(original),
        if expected.is_empty() { "nothing more".to_owned() } else { format!("`{expected}`") },
    )
}
