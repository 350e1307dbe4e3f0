//! Resolves the names of the table `validator_duties` and its columns.

use std::fmt;

use sqlparser::ast::{BinaryOperator, Delete, Expr, FromTable, ObjectName, TableFactor, TableWithJoins};

use super::StatementFault;
use super::expression::{literal, without_parentheses};
use crate::activity::excerpt;
use crate::database::column::DutyColumn;

pub(super) const TABLE_NAME: &str = "validator_duties";

/// A statement's reference to the table `validator_duties`. It is displayed with its alias, and without any other clause.
pub(super) struct DutyTable {
    spelling: String,
    /// The name with which the statement may qualify a column.
    qualifier: String,
}

impl DutyTable {
    pub(super) fn named(name: &ObjectName) -> Result<Self, StatementFault> {
        let spelling = name.to_string();
        if spelling.strip_prefix("public.").unwrap_or(&spelling) != TABLE_NAME {
            return Err(StatementFault::unexpected(name, format!("the table {TABLE_NAME}")));
        }
        Ok(Self { spelling, qualifier: TABLE_NAME.to_owned() })
    }

    pub(super) fn first_of(tables: &[TableWithJoins]) -> Result<Self, StatementFault> {
        let Some(TableFactor::Table { name, alias, .. }) = tables.first().map(|table| &table.relation) else {
            return Err(StatementFault::OtherKind);
        };
        let table = Self::named(name)?;
        let Some(alias) = alias else { return Ok(table) };
        let (keyword, qualifier) = (if alias.explicit { "AS" } else { "" }, alias.name.to_string());
        Ok(Self { spelling: format!("{table} {keyword} {qualifier}"), qualifier })
    }

    pub(super) fn of_delete(delete: &Delete) -> Result<Self, StatementFault> {
        if let FromTable::WithFromKeyword(tables) = &delete.from {
            Self::first_of(tables)
        } else {
            Err(StatementFault::OtherKind)
        }
    }

    /// Returns the column of this table that the expression names.
    pub(super) fn column(&self, expression: &Expr) -> Result<DutyColumn, StatementFault> {
        let expression = without_parentheses(expression);
        if let Expr::Identifier(name) = expression {
            stored_column(name)
        } else if let Expr::CompoundIdentifier(parts) = expression
            && let [qualifier, name] = &parts[..]
            && qualifier.to_string() == self.qualifier
        {
            stored_column(name)
        } else {
            Err(StatementFault::unexpected(expression, format!("a column of {TABLE_NAME}")))
        }
    }

    /// Returns the column and the value that `term` compares. They may stand in either order, so `operator` must be symmetric.
    pub(super) fn comparison<'a>(
        &self,
        term: &'a Expr,
        operator: &BinaryOperator,
    ) -> Result<(DutyColumn, &'a Expr), StatementFault> {
        if let Expr::BinaryOp { left, op, right } = term
            && op == operator
        {
            let (column, value) = if literal(left).is_some() { (right, left) } else { (left, right) };
            return Ok((self.column(column)?, value));
        }
        Err(StatementFault::unexpected(term, format!("`column {operator} value`")))
    }
}

impl fmt::Display for DutyTable {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.spelling)
    }
}

/// Returns the column of the table or of a claim's result that has this unqualified name.
pub(super) fn known_column(name: &impl ToString) -> Result<DutyColumn, StatementFault> {
    let name = name.to_string();
    DutyColumn::named(&name).ok_or_else(|| StatementFault::UnknownColumn(excerpt(&name)))
}

/// Returns the column of the table that has this unqualified name.
pub(super) fn stored_column(name: &impl ToString) -> Result<DutyColumn, StatementFault> {
    let column = known_column(name)?;
    if column == DutyColumn::IsNew { Err(StatementFault::UnknownColumn(format!("{TABLE_NAME}.{column}"))) } else { Ok(column) }
}
