//! Recognises the expressions that official nodes' statements consist of.

use sqlparser::ast::{
    BinaryOperator, CastKind, DataType, Expr, Function, FunctionArg, FunctionArgExpr, FunctionArguments, Value,
};

use super::StatementFault;
use super::syntax::parameter_index;
use crate::database::column::DutyColumn;
use crate::database::parameters::ParameterMap;

/// The functions with which a statement may compute a time. Each returns one value and changes nothing. Another function could
/// return several rows, or write to the table.
const TIME_FUNCTIONS: [&str; 9] = [
    "current_timestamp",
    "localtimestamp",
    "now",
    "clock_timestamp",
    "statement_timestamp",
    "transaction_timestamp",
    "to_timestamp",
    "make_interval",
    "timezone",
];

pub(super) fn without_parentheses(mut expression: &Expr) -> &Expr {
    while let Expr::Nested(inner) = expression {
        expression = inner;
    }
    expression
}

/// Splits a condition into the terms that `AND` joins.
pub(super) fn terms(condition: &Expr) -> Vec<&Expr> {
    let condition = without_parentheses(condition);
    let Expr::BinaryOp { left, op: BinaryOperator::And, right } = condition else { return vec![condition] };
    [terms(left), terms(right)].concat()
}

pub(super) fn literal(expression: &Expr) -> Option<&Value> {
    if let Expr::Value(literal) = without_parentheses(expression) { Some(&literal.value) } else { None }
}

pub(super) fn is_text(expression: &Expr, text: &str) -> bool {
    matches!(literal(expression), Some(Value::SingleQuotedString(found)) if found == text)
}

/// Returns the position among the bound values if the expression is a plain parameter. A parameter with a cast is not plain,
/// because a cast can shorten or round the value.
pub(super) fn parameter(expression: &Expr) -> Option<usize> {
    if let Value::Placeholder(name) = literal(expression)? { parameter_index(name) } else { None }
}

/// Records `value` as the parameter of `column`. It must be a plain parameter that no other column uses.
pub(super) fn assign_parameter(parameters: &mut ParameterMap, column: DutyColumn, value: &Expr) -> Result<(), StatementFault> {
    let is_assigned = parameter(value).is_some_and(|index| parameters.assign(column, index));
    require_value(is_assigned, column, value, "one plain parameter of its own")
}

pub(super) fn require_status(value: &Expr, status: &str) -> Result<(), StatementFault> {
    require_value(is_text(value, status), DutyColumn::Status, value, &format!("'{status}'"))
}

pub(super) fn require_null(column: DutyColumn, value: &Expr) -> Result<(), StatementFault> {
    require_value(literal(value) == Some(&Value::Null), column, value, "NULL")
}

/// Checks the value of a column that holds a time. Ollin does not compute that value, so computing it must have no effect.
pub(super) fn require_time(column: DutyColumn, value: &Expr) -> Result<(), StatementFault> {
    let is_default = matches!(value, Expr::Identifier(word) if word.value == "default");
    require_value(is_default || is_inert(value), column, value, "a time made of the clock, constants and parameters")
}

fn require_value(is_valid: bool, column: DutyColumn, value: &Expr, expected: &str) -> Result<(), StatementFault> {
    if is_valid { Ok(()) } else { Err(StatementFault::unexpected(value, format!("{expected} for {column}"))) }
}

#[allow(clippy::wildcard_enum_match_arm, reason = "an expression that is not listed must be refused")]
fn is_inert(expression: &Expr) -> bool {
    use BinaryOperator::{Divide, Minus, Multiply, Plus, StringConcat};
    match without_parentheses(expression) {
        Expr::Value(_) => true,
        Expr::BinaryOp { left, op: Plus | Minus | Multiply | Divide | StringConcat, right }
        | Expr::AtTimeZone { timestamp: left, time_zone: right } => is_inert(left) && is_inert(right),
        Expr::Cast { kind: CastKind::Cast | CastKind::DoubleColon, expr, data_type, format: None } => {
            !matches!(data_type, DataType::Custom(..)) && is_inert(expr)
        }
        Expr::Interval(interval) => is_inert(&interval.value),
        Expr::Function(function) => is_time_function(function),
        _ => false,
    }
}

fn is_time_function(function: &Function) -> bool {
    let name = function.name.to_string();
    let plain_call = match &function.args {
        FunctionArguments::None => name.clone(),
        FunctionArguments::List(list) if list.args.iter().all(is_inert_argument) => format!("{name}({})", joined(&list.args)),
        FunctionArguments::List(_) | FunctionArguments::Subquery(_) => return false,
    };
    TIME_FUNCTIONS.contains(&name.as_str()) && function.to_string() == plain_call
}

fn is_inert_argument(argument: &FunctionArg) -> bool {
    matches!(
        argument,
        FunctionArg::Unnamed(FunctionArgExpr::Expr(value))
        | FunctionArg::Named { arg: FunctionArgExpr::Expr(value), .. }
        | FunctionArg::ExprNamed { name: Expr::Identifier(_), arg: FunctionArgExpr::Expr(value), .. } if is_inert(value)
    )
}

/// Formats the items as an SQL list.
pub(super) fn joined(items: &[impl ToString]) -> String {
    items.iter().map(ToString::to_string).collect::<Vec<_>>().join(", ")
}
