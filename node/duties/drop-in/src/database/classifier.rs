//! Finds the meaning of an SQL statement, whatever its spelling.
//!
//! A statement that permits signing must be understood completely (safety rule R34). The modules `claim` and `held` pick out the
//! expressions that they know and check each one. They then write a new statement from those expressions alone, and require that
//! it has the same syntax tree as the node's. A clause that they never looked at, such as a second row, therefore refuses the
//! statement. That also holds for clauses that only a later version of the parser can read.

mod claim;
mod delete;
mod expression;
mod fault;
mod fixed;
mod held;
#[cfg(test)]
mod model;
mod reading;
#[cfg(test)]
pub(super) mod samples;
mod syntax;
mod table;
#[cfg(test)]
mod tests;

use std::thread;

use sqlparser::ast::{self, SetExpr};

use super::column::DutyColumn;
use super::parameters::ParameterMap;
use super::statement::Statement;
pub(crate) use fault::StatementFault;
pub(super) use syntax::SqlTokens;

/// The stack size of the thread that holds a syntax tree. Parsing, comparing, printing and dropping a tree all recurse, and the
/// limits in `syntax` keep them within this size even in an unoptimised build.
const PARSER_STACK_BYTES: usize = 32 << 20;

/// Returns the meaning of a statement of an official node, of its migration tool, or of Aztec's high-availability guide. The call
/// blocks while the statement is parsed.
pub(super) fn classify(text: &str) -> Result<Statement, StatementFault> {
    let tokens = SqlTokens::read(text)?;
    if let Some(statement) = fixed::find(&tokens) {
        return Ok(statement);
    }
    if !tokens.starts_with_any(&["with", "update", "delete"]) {
        return Err(StatementFault::OtherKind);
    }
    let parser = thread::Builder::new().name("sql-parser".to_owned()).stack_size(PARSER_STACK_BYTES);
    parser.spawn(|| classify_write(tokens)).ok().and_then(|parser| parser.join().ok()).ok_or(StatementFault::ParserFailed)?
}

fn classify_write(tokens: SqlTokens) -> Result<Statement, StatementFault> {
    let parameters = ParameterMap::new(tokens.parameter_count()?);
    // A delete that uses the lock token is meant as a give-back. If it passed as a cleanup, the duty would stay with a node that
    // never signs it, and nothing would tell the operator.
    let uses_lock_token = tokens.has_name_before_returning(DutyColumn::LockToken.name());
    let tree = tokens.parse()?;
    if let ast::Statement::Update(update) = &tree {
        return held::read_update(update, parameters)?.confirm(&tree);
    }
    if let ast::Statement::Delete(delete) = &tree {
        return if uses_lock_token {
            held::read_give_back(delete, parameters)?.confirm(&tree)
        } else {
            delete::read(delete, parameters)
        };
    }
    let ast::Statement::Query(query) = &tree else { return Err(StatementFault::OtherKind) };
    // A cleanup may first select the rows that it deletes.
    if let SetExpr::Delete(ast::Statement::Delete(delete)) = &*query.body
        && query.with.iter().flat_map(|with| &with.cte_tables).all(|part| part.query.body.as_select().is_some())
    {
        if uses_lock_token {
            return Err(StatementFault::unexpected("WITH", "a plain DELETE, because one that uses lock_token is a give-back"));
        }
        return delete::read(delete, parameters);
    }
    claim::read(query, parameters)?.confirm(&tree)
}
