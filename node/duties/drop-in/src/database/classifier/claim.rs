//! Reads a claim, which inserts a duty's row or else returns the row that exists:
//!
//! ```sql
//! WITH inserted AS (INSERT INTO validator_duties (...) VALUES (...) ON CONFLICT (key) DO NOTHING RETURNING ..., TRUE AS is_new)
//! SELECT * FROM inserted
//! UNION ALL
//! SELECT ..., FALSE AS is_new FROM validator_duties WHERE key AND NOT EXISTS (SELECT 1 FROM inserted)
//! ```

use sqlparser::ast::{
    self, BinaryOperator, ConflictTarget, Expr, Insert, OnConflict, OnInsert, Query, Select, SelectItem, SetExpr, TableObject,
    Value,
};

use super::expression::{
    assign_parameter, is_text, joined, literal, parameter, require_null, require_status, require_time, terms,
};
use super::fault::{StatementFault, require_columns};
use super::reading::PartialReading;
use super::table::{DutyTable, TABLE_NAME, known_column, stored_column};
use crate::database::column::DutyColumn;
use crate::database::parameters::ParameterMap;
use crate::database::statement::Statement;

/// The columns that a claim must insert besides the key.
const CLAIMED: [DutyColumn; 4] = [DutyColumn::Status, DutyColumn::MessageHash, DutyColumn::NodeId, DutyColumn::LockToken];
/// The columns of the result from which a node decides whether it signs.
const DECISIVE: [DutyColumn; 4] = [DutyColumn::IsNew, DutyColumn::Status, DutyColumn::MessageHash, DutyColumn::LockToken];

/// A part of a claim that yields a row.
struct RowSource {
    columns: Vec<DutyColumn>,
    /// The text of this part, made only of what was checked.
    rebuilt: String,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum RowKind {
    New,
    Existing,
}

pub(super) fn read(query: &Query, mut parameters: ParameterMap) -> Result<PartialReading, StatementFault> {
    let (name, insert, [first, second]) = outline(query).ok_or(StatementFault::OtherKind)?;
    if name == TABLE_NAME {
        return Err(StatementFault::unexpected(format!("WITH {name}"), "a name that does not hide the table"));
    }
    let inserted = read_insert(insert, &mut parameters)?;
    let read_new = |select| read_new_row(select, &name, &inserted.columns);
    let read_existing = |select| read_existing_row(select, &name, &parameters);
    let (first, second) = if first.selection.is_some() && second.selection.is_none() {
        (read_existing(first)?, read_new(second)?)
    } else {
        (read_new(first)?, read_existing(second)?)
    };
    require_same_columns(&first.columns, &second.columns)?;
    let rebuilt = format!("WITH {name} AS ({}) {} UNION ALL {}", inserted.rebuilt, first.rebuilt, second.rebuilt);
    Ok(PartialReading::new(Statement::Insert { parameters, returned: first.columns }, rebuilt))
}

/// Returns the name that the claim gives to the inserted row, the insert, and the two sides of the union.
fn outline(query: &Query) -> Option<(String, &Insert, [&Select; 2])> {
    let inserted = query.with.as_ref()?.cte_tables.first()?;
    let SetExpr::Insert(ast::Statement::Insert(insert)) = &*inserted.query.body else { return None };
    let SetExpr::SetOperation { left, right, .. } = &*query.body else { return None };
    Some((inserted.alias.name.to_string(), insert, [left.as_select()?, right.as_select()?]))
}

fn read_insert(insert: &Insert, parameters: &mut ParameterMap) -> Result<RowSource, StatementFault> {
    let (TableObject::TableName(name), Some(source), Some(returning)) = (&insert.table, &insert.source, &insert.returning) else {
        return Err(StatementFault::OtherKind);
    };
    let table = DutyTable::named(name)?;
    let names: Vec<_> = insert.columns.iter().map(stored_column).collect::<Result<_, _>>()?;
    let columns = read_result(&table, returning, RowKind::New)?;
    // The signing log does not store these numbers, so the result can only repeat them.
    let numbers = [DutyColumn::BlockNumber, DutyColumn::CheckpointNumber].into_iter().filter(|number| columns.contains(number));
    require_columns("the insert", &names, &DutyColumn::KEY.into_iter().chain(CLAIMED).chain(numbers).collect::<Vec<_>>())?;
    let row = if let SetExpr::Values(values) = &*source.body { values.rows.first().map(|row| &row.content) } else { None };
    let row = row.filter(|row| row.len() == names.len());
    let row = row.ok_or_else(|| StatementFault::unexpected(source, "VALUES with one value for each column"))?;
    names.iter().zip(row).try_for_each(|(column, value)| read_value(*column, value, parameters))?;
    let (names, row, key, returning) = (joined(&names), joined(row), joined(&read_conflict_key(insert)?), joined(returning));
    let rebuilt = format!("INSERT INTO {table} ({names}) VALUES ({row}) ON CONFLICT ({key}) DO NOTHING RETURNING {returning}");
    Ok(RowSource { columns, rebuilt })
}

fn read_value(column: DutyColumn, value: &Expr, parameters: &mut ParameterMap) -> Result<(), StatementFault> {
    match column {
        DutyColumn::Rollup
        | DutyColumn::Attester
        | DutyColumn::Slot
        | DutyColumn::DutyType
        | DutyColumn::BlockIndex
        | DutyColumn::BlockNumber
        | DutyColumn::CheckpointNumber
        | DutyColumn::MessageHash
        | DutyColumn::NodeId
        | DutyColumn::LockToken => assign_parameter(parameters, column, value),
        DutyColumn::Status => require_status(value, "signing"),
        DutyColumn::StartedAt | DutyColumn::ExpiresAt => require_time(column, value),
        DutyColumn::Signature | DutyColumn::CompletedAt | DutyColumn::ErrorMessage | DutyColumn::IsNew => {
            require_null(column, value)
        }
    }
}

/// Returns the columns of `ON CONFLICT`, which must be exactly those of the key.
fn read_conflict_key(insert: &Insert) -> Result<Vec<DutyColumn>, StatementFault> {
    let columns = match &insert.on {
        Some(OnInsert::OnConflict(OnConflict { conflict_target: Some(ConflictTarget::Columns { columns, .. }), .. })) => {
            columns.iter().map(stored_column).collect::<Result<_, _>>()?
        }
        _ => Vec::new(),
    };
    require_key("ON CONFLICT", &columns).map(|()| columns)
}

/// Reads the side of the union that passes on the inserted row, which is called `name` and has the columns `returned`.
fn read_new_row(select: &Select, name: &str, returned: &[DutyColumn]) -> Result<RowSource, StatementFault> {
    if let [SelectItem::Wildcard(_), ..] = &select.projection[..] {
        return Ok(RowSource { columns: returned.to_vec(), rebuilt: format!("SELECT * FROM {name}") });
    }
    let columns: Vec<_> = select.projection.iter().map(known_column).collect::<Result<_, _>>()?;
    require_columns("RETURNING", returned, &columns)?;
    Ok(RowSource { rebuilt: format!("SELECT {} FROM {name}", joined(&columns)), columns })
}

/// Reads the side of the union that selects the claimed key if no row called `name` was inserted.
fn read_existing_row(select: &Select, name: &str, parameters: &ParameterMap) -> Result<RowSource, StatementFault> {
    let table = DutyTable::first_of(&select.from)?;
    let columns = read_result(&table, &select.projection, RowKind::Existing)?;
    let condition = select.selection.as_ref().ok_or(StatementFault::OtherKind)?;
    let nothing_inserted = ["1", "*"].map(|item| format!("NOT EXISTS (SELECT {item} FROM {name})"));
    let (guards, comparisons): (Vec<_>, Vec<_>) =
        terms(condition).into_iter().partition(|term| nothing_inserted.contains(&term.to_string()));
    if guards.is_empty() {
        return Err(StatementFault::unexpected(condition, "a condition with `AND NOT EXISTS (SELECT 1 FROM inserted)`"));
    }
    let mut compared = Vec::new();
    for term in comparisons {
        let (column, value) = table.comparison(term, &BinaryOperator::Eq)?;
        if parameter(value) != parameters.index_of(column) {
            return Err(StatementFault::unexpected(term, format!("the parameter that is inserted as {column}")));
        }
        compared.push(column);
    }
    require_key("the condition", &compared)?;
    Ok(RowSource { columns, rebuilt: format!("SELECT {} FROM {table} WHERE {condition}", joined(&select.projection)) })
}

fn read_result(table: &DutyTable, items: &[SelectItem], row: RowKind) -> Result<Vec<DutyColumn>, StatementFault> {
    let columns: Vec<_> = items.iter().map(|item| read_result_column(table, item, row)).collect::<Result<_, _>>()?;
    require_columns("the result", &columns, &DECISIVE).map(|()| columns)
}

fn read_result_column(table: &DutyTable, item: &SelectItem, row: RowKind) -> Result<DutyColumn, StatementFault> {
    let (column, value) = match item {
        SelectItem::UnnamedExpr(value) => (table.column(value)?, value),
        SelectItem::ExprWithAlias { expr, alias } => (known_column(alias)?, expr),
        SelectItem::ExprWithAliases { .. } | SelectItem::QualifiedWildcard(..) | SelectItem::Wildcard(_) => {
            return Err(StatementFault::unexpected(item, "the name of each column of the result"));
        }
    };
    let (is_valid, expected) = match (column, row) {
        (DutyColumn::IsNew, RowKind::New) => (literal(value) == Some(&Value::Boolean(true)), "TRUE AS is_new"),
        (DutyColumn::IsNew, RowKind::Existing) => (literal(value) == Some(&Value::Boolean(false)), "FALSE AS is_new"),
        (DutyColumn::LockToken, RowKind::Existing) => (is_text(value, ""), "'' AS lock_token"),
        _ => (table.column(value) == Ok(column), column.name()),
    };
    if is_valid { Ok(column) } else { Err(StatementFault::unexpected(item, format!("`{expected}`"))) }
}

fn require_key(clause: &'static str, columns: &[DutyColumn]) -> Result<(), StatementFault> {
    require_columns(clause, columns, &DutyColumn::KEY)?;
    let other = columns.iter().find(|column| !DutyColumn::KEY.contains(column));
    other.map_or(Ok(()), |other| Err(StatementFault::unexpected(other, format!("only the five columns of the key in {clause}"))))
}

/// Checks that both sides of the union list the same columns in the same order, because a union matches them by position.
fn require_same_columns(first: &[DutyColumn], second: &[DutyColumn]) -> Result<(), StatementFault> {
    require_columns("the first side of the union", first, second)?;
    require_columns("the second side of the union", second, first)?;
    match first.iter().zip(second).find(|(expected, found)| expected != found) {
        Some((expected, found)) => {
            Err(StatementFault::unexpected(found, format!("{expected}, as on the first side of the union")))
        }
        None => Ok(()),
    }
}
