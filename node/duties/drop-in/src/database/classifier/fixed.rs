//! Recognises the statements that have no parameters and permit no signing: the query for the schema version, the queries of the
//! migration tool, and those of Aztec's guide.
//!
//! Source: npm @aztec/validator-ha-signer 4.1.2, `src/db/schema.ts`; npm node-pg-migrate 8.0.4, its runner; the checks of Aztec's
//! guide "High Availability Sequencers".

use std::sync::LazyLock;

use pgwire::api::Type;

use super::SqlTokens;
use crate::database::statement::{Column, Statement};

static LOCKED: Column = ("lockObtained", Type::BOOL);
static UNLOCKED: Column = ("lockReleased", Type::BOOL);
static TABLE: Column = ("table_name", Type::NAME);
static CONSTRAINT: Column = ("constraint_name", Type::NAME);

pub(super) static STATEMENTS: [(Statement, &str); 10] = [
    (Statement::SchemaVersion, "SELECT version FROM schema_version ORDER BY version DESC LIMIT 1"),
    (Statement::SchemaVersion, "SELECT max(version) AS version FROM schema_version"),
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

/// Returns the statement that has the same words and symbols as `tokens`.
pub(super) fn find(tokens: &SqlTokens) -> Option<Statement> {
    static SPELLINGS: LazyLock<Vec<String>> = LazyLock::new(|| {
        STATEMENTS
            .iter()
            .map(|(_, text)| SqlTokens::read(text).expect("the listed statements are valid SQL").spelling())
            .collect()
    });
    let spelling = tokens.spelling();
    SPELLINGS.iter().position(|known| *known == spelling).map(|index| STATEMENTS[index].0.clone())
}
