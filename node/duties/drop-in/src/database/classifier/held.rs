//! Reads the two statements that a node sends for a duty that it holds: the update and the give-back.

use std::slice;

use sqlparser::ast::{Assignment, BinaryOperator, Delete, Expr, Update};

use super::expression::{assign_parameter, joined, require_null, require_status, require_time, terms};
use super::fault::{StatementFault, require_columns};
use super::reading::PartialReading;
use super::table::{DutyTable, stored_column};
use crate::database::column::DutyColumn;
use crate::database::parameters::ParameterMap;
use crate::database::statement::Statement;

const CONDITION: &str = "the condition";

/// Reads an update, which sets the status `signed` and the signature.
pub(super) fn read_update(update: &Update, mut parameters: ParameterMap) -> Result<PartialReading, StatementFault> {
    let table = DutyTable::first_of(slice::from_ref(&update.table))?;
    let assigned: Vec<_> =
        update.assignments.iter().map(|assignment| read_assignment(assignment, &mut parameters)).collect::<Result<_, _>>()?;
    require_columns("SET", &assigned, &[DutyColumn::Status, DutyColumn::Signature])?;
    let condition = read_condition(&table, update.selection.as_ref(), &mut parameters)?;
    let rebuilt = format!("UPDATE {table} SET {} WHERE {condition}", joined(&update.assignments));
    Ok(PartialReading::new(Statement::Update(parameters), rebuilt))
}

pub(super) fn read_give_back(delete: &Delete, mut parameters: ParameterMap) -> Result<PartialReading, StatementFault> {
    let table = DutyTable::of_delete(delete)?;
    let condition = read_condition(&table, delete.selection.as_ref(), &mut parameters)?;
    Ok(PartialReading::new(Statement::GiveBack(parameters), format!("DELETE FROM {table} WHERE {condition}")))
}

#[allow(clippy::wildcard_enum_match_arm, reason = "a column that is not listed must be refused")]
fn read_assignment(assignment: &Assignment, parameters: &mut ParameterMap) -> Result<DutyColumn, StatementFault> {
    let Assignment { target, value } = assignment;
    let column = stored_column(target)?;
    match column {
        DutyColumn::Status => require_status(value, "signed")?,
        DutyColumn::Signature => assign_parameter(parameters, column, value)?,
        DutyColumn::CompletedAt | DutyColumn::ExpiresAt => require_time(column, value)?,
        DutyColumn::ErrorMessage => require_null(column, value)?,
        _ => return Err(StatementFault::unexpected(assignment, format!("no change of {column}"))),
    }
    Ok(column)
}

/// Checks that the condition selects exactly the key, the lock token and optionally the status `signing`, and returns it.
fn read_condition<'a>(
    table: &DutyTable,
    condition: Option<&'a Expr>,
    parameters: &mut ParameterMap,
) -> Result<&'a Expr, StatementFault> {
    let required = [&DutyColumn::KEY[..], &[DutyColumn::LockToken]].concat();
    let condition = condition.ok_or(StatementFault::MissingColumn { clause: CONDITION, column: DutyColumn::Rollup })?;
    let mut compared = Vec::new();
    for term in terms(condition) {
        let (column, value) = table.comparison(term, &BinaryOperator::Eq)?;
        if column == DutyColumn::Status {
            require_status(value, "signing")?;
        } else if required.contains(&column) {
            assign_parameter(parameters, column, value)?;
        } else {
            return Err(StatementFault::unexpected(term, "only the key, the lock token and the status in the condition"));
        }
        compared.push(column);
    }
    require_columns(CONDITION, &compared, &required).map(|()| condition)
}
