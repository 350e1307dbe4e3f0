//! Reads the deletes with which nodes clean up their table. They remove nothing and permit nothing, so they need not be understood
//! completely.

use sqlparser::ast::{BinaryOperator, Delete};

use super::StatementFault;
use super::expression::{parameter, terms};
use super::table::DutyTable;
use crate::database::column::DutyColumn;
use crate::database::parameters::ParameterMap;
use crate::database::statement::Statement;

/// Reads a delete that does not use the lock token. Its condition may reveal the node's rollup or its id.
pub(super) fn read(delete: &Delete, mut parameters: ParameterMap) -> Result<Statement, StatementFault> {
    let table = DutyTable::of_delete(delete)?;
    let terms: Vec<_> = delete.selection.iter().flat_map(terms).collect();
    let mut assign_compared = |wanted: DutyColumn, operator: BinaryOperator| {
        let mut comparisons = terms.iter().filter_map(|term| table.comparison(term, &operator).ok());
        let index = comparisons.find_map(|(column, value)| parameter(value).filter(|_| column == wanted));
        index.is_some_and(|index| parameters.assign(wanted, index))
    };
    Ok(if terms.len() == 1 && assign_compared(DutyColumn::Rollup, BinaryOperator::NotEq) {
        Statement::DeleteOtherRollups(parameters)
    } else if assign_compared(DutyColumn::NodeId, BinaryOperator::Eq) {
        Statement::DeleteStuck(parameters)
    } else {
        Statement::DeleteOld(parameters)
    })
}
