//! The meanings of the SQL statements that the database port supports. The module `classifier` finds them.

use ollin_protocol::official::Family;
use pgwire::api::Type;

use super::column::DutyColumn;
use super::harmless::HarmlessStatement;
use super::parameters::ParameterMap;

/// An SQL statement that the database port supports.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Statement {
    /// The statement claims a duty, and its result is one row with the columns `returned`.
    Insert {
        parameters: ParameterMap,
        returned: Vec<DutyColumn>,
    },
    Update(ParameterMap),
    GiveBack(ParameterMap),
    SchemaVersion,
    DeleteOtherRollups(ParameterMap),
    DeleteStuck(ParameterMap),
    /// The statement is any other delete from the table of duties that does not use the lock token.
    DeleteOld(ParameterMap),
    Migrations,
    Begin,
    LatestDuties,
    DutiesByNode,
    /// The statement is a query that always returns this single value in this column.
    Constant(&'static Column, &'static str),
    /// The statement comes from a person or a tool, such as `SELECT 1`. No node sends it.
    Harmless(HarmlessStatement),
}

/// A result column's name and PostgreSQL type. Values are sent as text, and the type determines how the official node's
/// JavaScript driver converts them.
pub(super) type Column = (&'static str, Type);

impl Statement {
    /// Checks whether nodes of `family` may send this statement. The families sign different bytes for one message hash, so a
    /// cluster must not accept another family's claim.
    pub(super) fn fits(&self, family: Family) -> bool {
        let Self::Insert { parameters, .. } = self else { return true };
        parameters.index_of(DutyColumn::CheckpointNumber).is_some() == family.states_checkpoint_number()
    }

    pub(super) fn parameters(&self) -> &ParameterMap {
        static NONE: ParameterMap = ParameterMap::new(0);
        match self {
            Self::Insert { parameters, .. }
            | Self::Update(parameters)
            | Self::GiveBack(parameters)
            | Self::DeleteOtherRollups(parameters)
            | Self::DeleteStuck(parameters)
            | Self::DeleteOld(parameters) => parameters,
            Self::SchemaVersion
            | Self::Migrations
            | Self::Begin
            | Self::LatestDuties
            | Self::DutiesByNode
            | Self::Constant(..)
            | Self::Harmless(_) => &NONE,
        }
    }

    /// Returns the names and types of the result's columns. The list is empty for a statement that returns no rows.
    pub(super) fn columns(&self) -> Vec<(&str, Type)> {
        let text = |name| (name, Type::VARCHAR);
        match self {
            Self::Insert { returned, .. } => returned.iter().map(|column| column.description()).collect(),
            Self::SchemaVersion => vec![("version", Type::INT4)],
            Self::Migrations => vec![text("name")],
            Self::LatestDuties => {
                vec![
                    text("validator_address"),
                    ("slot", Type::INT8),
                    text("duty_type"),
                    text("node_id"),
                    text("status"),
                    ("started_at", Type::TIMESTAMP),
                ]
            }
            Self::DutiesByNode => {
                vec![text("duty_type"), text("node_id"), ("duty_count", Type::INT8), ("signed_count", Type::INT8)]
            }
            Self::Constant(column, _) => vec![(*column).clone()],
            Self::Harmless(harmless) => harmless.columns(),
            Self::Update(_)
            | Self::GiveBack(_)
            | Self::DeleteOtherRollups(_)
            | Self::DeleteStuck(_)
            | Self::DeleteOld(_)
            | Self::Begin => Vec::new(),
        }
    }
}
