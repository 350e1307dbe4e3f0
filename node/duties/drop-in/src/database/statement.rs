//! Recognises the supported SQL statements by their exact text. If a release of the official node changes a statement's text, its
//! meaning may have changed too.
//!
//! Source: npm @aztec/validator-ha-signer 4.1.2 and aztec-node v6, `src/db/schema.ts`; npm node-pg-migrate 8.0.4, its runner; the
//! checks of Aztec's guide "High Availability Sequencers".

use std::sync::{Arc, LazyLock};

use ollin_protocol::official::Family;
use pgwire::api::Type;

use super::harmless::HarmlessStatement;

/// An SQL statement that the database port supports.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Statement {
    Insert,
    Update,
    GiveBack,
    SchemaVersion,
    DeleteOtherRollups,
    DeleteStuck,
    DeleteOld,
    Migrations,
    Begin,
    LatestDuties,
    DutiesByNode,
    /// The statement is a query that always returns this single value in this column.
    Constant(&'static Column, &'static str),
    /// The statement comes from a person or a tool, such as `SELECT 1`. No node sends it.
    Harmless(Arc<HarmlessStatement>),
}

/// A result column's name and PostgreSQL type. Values are sent as text, and the type determines how the official node's
/// JavaScript driver converts them.
pub(super) type Column = (&'static str, Type);

static LOCKED: Column = ("lockObtained", Type::BOOL);
static UNLOCKED: Column = ("lockReleased", Type::BOOL);
static TABLE: Column = ("table_name", Type::NAME);
static CONSTRAINT: Column = ("constraint_name", Type::NAME);

/// The columns of the row that an `INSERT` returns. The 4.x schema has no `checkpoint_number`.
const INSERT_COLUMNS: [Column; 16] = [
    ("rollup_address", Type::VARCHAR),
    ("validator_address", Type::VARCHAR),
    ("slot", Type::INT8),
    ("block_number", Type::INT8),
    ("checkpoint_number", Type::INT8),
    ("block_index_within_checkpoint", Type::INT4),
    ("duty_type", Type::VARCHAR),
    ("status", Type::VARCHAR),
    ("message_hash", Type::VARCHAR),
    ("signature", Type::VARCHAR),
    ("node_id", Type::VARCHAR),
    ("lock_token", Type::VARCHAR),
    ("started_at", Type::TIMESTAMP),
    ("completed_at", Type::TIMESTAMP),
    ("error_message", Type::TEXT),
    ("is_new", Type::BOOL),
];

impl Statement {
    /// Recognises a statement of an official node, or a monitoring query from Aztec's high-availability guide. Differences in
    /// white space and trailing semicolons are ignored.
    pub(super) fn of(text: &str, family: Family) -> Option<Self> {
        let text = text.trim_end().trim_end_matches(';');
        let found = texts(family).iter().find(|(_, known)| text.split_ascii_whitespace().eq(known.split(' ')));
        found.map(|(statement, _)| statement.clone())
    }

    pub(super) const fn parameters(&self, family: Family) -> usize {
        match (self, family) {
            (Self::Insert, Family::V4) => 9,
            (Self::Insert, Family::V5) => 10,
            (Self::Update, _) => 7,
            (Self::GiveBack, _) => 6,
            (Self::DeleteStuck, _) => 2,
            (Self::DeleteOtherRollups | Self::DeleteOld, _) => 1,
            _ => 0,
        }
    }

    /// Returns the names and types of the result's columns. The list is empty for a statement that returns no rows.
    pub(super) fn columns(&self, family: Family) -> Vec<(&str, Type)> {
        let text = |name| (name, Type::VARCHAR);
        match self {
            Self::Insert => {
                INSERT_COLUMNS.into_iter().filter(|(name, _)| family == Family::V5 || *name != "checkpoint_number").collect()
            }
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
            Self::Update | Self::GiveBack | Self::DeleteOtherRollups | Self::DeleteStuck | Self::DeleteOld | Self::Begin => {
                Vec::new()
            }
        }
    }
}

/// Returns the statements supported for a family of official nodes, with their SQL texts, the most frequent first.
pub(super) fn texts(family: Family) -> &'static [(Statement, String)] {
    static V4: LazyLock<Vec<(Statement, String)>> = LazyLock::new(|| table(Family::V4));
    static V5: LazyLock<Vec<(Statement, String)>> = LazyLock::new(|| table(Family::V5));
    match family {
        Family::V4 => &V4,
        Family::V5 => &V5,
    }
}

fn table(family: Family) -> Vec<(Statement, String)> {
    let delete = "DELETE FROM validator_duties WHERE";
    let older = |age: u8| format!("started_at < CURRENT_TIMESTAMP - (${age} || ' milliseconds')::INTERVAL");
    let held = |first: u8| {
        let [rollup, attester, slot, kind, index, token] = [0, 1, 2, 3, 4, 5].map(|offset| first + offset);
        format!("{} AND status = 'signing' AND lock_token = ${token}", duty([rollup, attester, slot, kind, index]))
    };
    let signed = "status = 'signed', signature = $1, completed_at = CURRENT_TIMESTAMP";
    let mut table = vec![
        (Statement::Insert, insert(family)),
        (Statement::Update, format!("UPDATE validator_duties SET {signed} WHERE {}", held(2))),
        (Statement::GiveBack, format!("{delete} {}", held(1))),
        (Statement::DeleteOtherRollups, format!("{delete} rollup_address != $1")),
        (Statement::DeleteStuck, format!("{delete} node_id = $1 AND status = 'signing' AND {}", older(2))),
        (Statement::DeleteOld, format!("{delete} status = 'signed' AND {}", older(1))),
    ];
    table.extend((family == Family::V5).then(|| (Statement::DeleteOld, format!("{delete} {}", older(1)))));
    table.extend(WITHOUT_PARAMETERS.iter().map(|(statement, text)| (statement.clone(), (*text).to_owned())));
    table
}

static WITHOUT_PARAMETERS: [(Statement, &str); 9] = [
    (Statement::SchemaVersion, "SELECT version FROM schema_version ORDER BY version DESC LIMIT 1"),
    (Statement::Constant(&LOCKED, "t"), r#"SELECT pg_try_advisory_lock(7241865325823964) AS "lockObtained""#),
    (Statement::Constant(&UNLOCKED, "t"), r#"SELECT pg_advisory_unlock(7241865325823964) AS "lockReleased""#),
    (
        Statement::Constant(&TABLE, "pgmigrations"),
        "SELECT table_name FROM information_schema.tables WHERE table_schema = 'public' AND table_name = 'pgmigrations'",
    ),
    (
        Statement::Constant(&CONSTRAINT, "pgmigrations_pkey"),
        "SELECT constraint_name FROM information_schema.table_constraints WHERE table_schema = 'public' AND table_name = 'pgmigrations' \
         AND constraint_type = 'PRIMARY KEY'",
    ),
    (Statement::Migrations, r#"SELECT name FROM "public"."pgmigrations" ORDER BY run_on, id"#),
    (Statement::Begin, "BEGIN"),
    (
        Statement::LatestDuties,
        "SELECT validator_address, slot, duty_type, node_id, status, started_at FROM validator_duties ORDER BY started_at DESC LIMIT 10",
    ),
    (
        Statement::DutiesByNode,
        "SELECT duty_type, node_id, COUNT(*) as duty_count, COUNT(CASE WHEN status = 'signed' THEN 1 END) as signed_count \
         FROM validator_duties WHERE started_at > NOW() - INTERVAL '1 hour' GROUP BY duty_type, node_id ORDER BY duty_type, node_id",
    ),
];

fn insert(family: Family) -> String {
    let (numbers, values, same_duty) = match family {
        Family::V4 => ("block_number", "$6, 'signing', $7, $8, $9", duty([1, 2, 3, 6, 5])),
        Family::V5 => ("block_number, checkpoint_number", "$6, $7, 'signing', $8, $9, $10", duty([1, 2, 3, 7, 6])),
    };
    let front = format!(
        "rollup_address, validator_address, slot, {numbers}, block_index_within_checkpoint, duty_type, status, message_hash"
    );
    let row = |token, is_new| {
        format!("{front}, signature, node_id, {token}, started_at, completed_at, error_message, {is_new} as is_new")
    };
    let (new, old) = (row("lock_token", "TRUE"), row("'' as lock_token", "FALSE"));
    format!(
        "WITH inserted AS ( INSERT INTO validator_duties ( {front}, node_id, lock_token, started_at ) \
         VALUES ($1, $2, $3, $4, $5, {values}, CURRENT_TIMESTAMP) \
         ON CONFLICT (rollup_address, validator_address, slot, duty_type, block_index_within_checkpoint) DO NOTHING RETURNING {new} ) \
         SELECT * FROM inserted UNION ALL SELECT {old} FROM validator_duties WHERE {same_duty} AND NOT EXISTS (SELECT 1 FROM inserted)"
    )
}

/// Returns the SQL condition with which an official node selects one duty. Each argument is the number of the `$n` placeholder
/// for that column.
fn duty([rollup, attester, slot, kind, index]: [u8; 5]) -> String {
    format!(
        "rollup_address = ${rollup} AND validator_address = ${attester} AND slot = ${slot} AND duty_type = ${kind} \
         AND block_index_within_checkpoint = ${index}"
    )
}
