//! The columns of the official table `validator_duties` that Ollin knows.
//!
//! Source: npm @aztec/validator-ha-signer 4.1.2 and aztec-node v6, `src/db/schema.ts`.

use std::fmt;

use pgwire::api::Type;

/// A column that an official node's statement may name.
///
/// Add a column only if no value of it can make a node sign. A column that echoed the node's own token, for example, could tell
/// the loser of a duty that it had won.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum DutyColumn {
    Rollup,
    Attester,
    Slot,
    DutyType,
    BlockIndex,
    BlockNumber,
    CheckpointNumber,
    Status,
    MessageHash,
    Signature,
    NodeId,
    LockToken,
    StartedAt,
    CompletedAt,
    ErrorMessage,
    /// The time after which a node would delete the row. Ollin ignores it, because only the watermark removes records.
    ExpiresAt,
    /// The flag in a claim's result that permits signing. The table does not store it.
    IsNew,
}

static COLUMNS: [(DutyColumn, &str, Type); 17] = [
    (DutyColumn::Rollup, "rollup_address", Type::VARCHAR),
    (DutyColumn::Attester, "validator_address", Type::VARCHAR),
    (DutyColumn::Slot, "slot", Type::INT8),
    (DutyColumn::DutyType, "duty_type", Type::VARCHAR),
    (DutyColumn::BlockIndex, "block_index_within_checkpoint", Type::INT4),
    (DutyColumn::BlockNumber, "block_number", Type::INT8),
    (DutyColumn::CheckpointNumber, "checkpoint_number", Type::INT8),
    (DutyColumn::Status, "status", Type::VARCHAR),
    (DutyColumn::MessageHash, "message_hash", Type::VARCHAR),
    (DutyColumn::Signature, "signature", Type::VARCHAR),
    (DutyColumn::NodeId, "node_id", Type::VARCHAR),
    (DutyColumn::LockToken, "lock_token", Type::VARCHAR),
    (DutyColumn::StartedAt, "started_at", Type::TIMESTAMP),
    (DutyColumn::CompletedAt, "completed_at", Type::TIMESTAMP),
    (DutyColumn::ErrorMessage, "error_message", Type::TEXT),
    (DutyColumn::ExpiresAt, "expires_at", Type::TIMESTAMP),
    (DutyColumn::IsNew, "is_new", Type::BOOL),
];

impl DutyColumn {
    /// The table's primary key, which identifies a duty.
    pub(super) const KEY: [Self; 5] = [Self::Rollup, Self::Attester, Self::Slot, Self::DutyType, Self::BlockIndex];

    pub(super) fn named(name: &str) -> Option<Self> {
        COLUMNS.iter().find(|(_, known, _)| *known == name).map(|(column, ..)| *column)
    }

    pub(super) fn name(self) -> &'static str {
        self.description().0
    }

    /// Returns the column's name and PostgreSQL type.
    pub(super) fn description(self) -> (&'static str, Type) {
        let (_, name, kind) = COLUMNS.iter().find(|(column, ..)| *column == self).expect("the table lists every column");
        (name, kind.clone())
    }
}

/// Checks whether Ollin knows the meaning of this column of `validator_duties`.
pub fn is_known_column(name: &str) -> bool {
    DutyColumn::named(name).is_some()
}

impl fmt::Display for DutyColumn {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}
