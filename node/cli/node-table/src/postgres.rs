//! Implements `ollin duties import --from-postgres`, which takes over the official HA signers' table (safety rule R9).
//!
//! One transaction revokes all write privileges on the table and then reads it. It also installs a trigger that blocks writers
//! who bypass those privileges, such as a superuser, or an owner who grants them again. Only `ollin cluster migrate-back`
//! undoes both.
//!
//! An official signer must write a row before it signs, so it cannot sign anything that the import did not read. If the
//! connecting role cannot revoke the privileges, nothing is changed and nothing is read.

mod access;
mod live;
mod mark;
mod origin;
mod reopen;
mod schema;

use alloy_primitives::Address;
use ollin_client::CliError;
use ollin_guard::limit::MAX_IMPORTED_DUTIES;
use ollin_protocol::official::Family;
use ollin_schema::RefusalCode;
use tokio_postgres::{Client, IsolationLevel, Row, Transaction};

use super::advice;
use super::connection::{READ_TIMEOUT, reading, with_client, within};
use super::official::{OfficialDutyRow, OfficialDutyTable};
pub(crate) use live::{LiveTable, RecordedClaim};
pub use mark::{MarkedTable, TableLock, TableMark, is_locked, is_locked_at, sees_mark};
pub use reopen::Reopening;
pub use schema::TableSchema;

const ROLLUPS_QUERY: &str = "SELECT DISTINCT lower(rollup_address) FROM validator_duties ORDER BY 1";

/// The SQL that starts each of the import's transactions. The lock timeout is longer than any statement of an official node, so
/// writes in progress can finish. Later writes queue behind the import's lock on the table. With `row_security` off, a query
/// fails if a policy would hide rows from it, even a policy that is created after the import has checked for one.
const TRANSACTION_SETTINGS: &str =
    "SET LOCAL lock_timeout = '30s'; SET LOCAL client_min_messages = 'warning'; SET LOCAL row_security = off";

/// A query for the schema and the owner of the table `validator_duties`, the current role, and whether that role has the owner's
/// privileges.
const OWNER_QUERY: &str = "
SELECT n.nspname::text, o.rolname::text, current_user::text, pg_has_role(current_user, c.relowner, 'USAGE')
FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace JOIN pg_roles o ON o.oid = c.relowner
WHERE c.oid = to_regclass('validator_duties')";

/// A query for all roles that may write to the table `validator_duties`, including its owner. A NULL name stands for `PUBLIC`.
const WRITERS_QUERY: &str = "
SELECT DISTINCT r.rolname::text
FROM pg_class c
LEFT JOIN pg_attribute a ON a.attrelid = c.oid AND a.attacl IS NOT NULL
CROSS JOIN LATERAL (
    SELECT * FROM aclexplode(coalesce(c.relacl, acldefault('r', c.relowner)))
    UNION ALL SELECT * FROM aclexplode(a.attacl)
) granted
LEFT JOIN pg_roles r ON r.oid = granted.grantee
WHERE c.oid = to_regclass('validator_duties') AND granted.privilege_type IN ('INSERT', 'UPDATE', 'DELETE', 'TRUNCATE')";

/// An `INSERT` like the one that an official node runs before it signs. The import runs it after revoking the nodes' write
/// privileges, to verify that it fails.
const PROBE_INSERT: &str = "
INSERT INTO validator_duties (rollup_address, validator_address, slot, block_number, block_index_within_checkpoint, duty_type, status,
    message_hash, node_id, lock_token)
VALUES ('0x', '0x', 0, 0, -1, 'ATTESTATION', 'signing', '0x', 'ollin', 'ollin')";

/// The result of locking the official nodes out of their PostgreSQL table and reading their duties from it.
pub(crate) struct TableTakeover {
    pub(crate) table: OfficialDutyTable,
    /// The names of the roles whose write privileges were revoked, for display to the operator.
    pub(crate) writers: Vec<String>,
    /// The warnings for the operator, such as the signs that official nodes may write to another table.
    pub(crate) doubts: Vec<String>,
}

/// The table through which all nodes of a folder were seen to sign.
#[derive(Clone, Copy)]
pub struct ProvenTable<'a> {
    pub mark: TableMark,
    /// The id that is written on the lock, or `None` if the table already has a lock without a name.
    pub cluster_id: Option<&'a str>,
}

/// The rollup whose duties are imported.
#[derive(Clone, Copy)]
pub(crate) enum RollupChoice {
    /// The table must have rows of exactly one rollup.
    Only,
    /// The table must have rows of this rollup.
    WithRows(Address),
    /// The table may lack rows of this rollup, because a keystore names the attesters.
    EvenWithoutRows(Address),
}

/// Reads the table `validator_duties` and the first schema version of its nodes' family, without changing anything. Fails if the
/// connecting role could not later revoke the write privileges on it.
pub(crate) async fn preview(url: &str, rollup: RollupChoice) -> Result<(OfficialDutyTable, i32), CliError> {
    with_client(url, async |client| reading(read_if_lockable(client, rollup)).await).await
}

async fn read_if_lockable(client: &mut Client, rollup: RollupChoice) -> Result<(OfficialDutyTable, i32), CliError> {
    // Read from a single snapshot. Otherwise a row inserted between two queries could have a slot above the stop lines.
    let transaction = client.build_transaction().isolation_level(IsolationLevel::RepeatableRead).start().await.map_err(failed)?;
    transaction.batch_execute(TRANSACTION_SETTINGS).await.map_err(failed)?;
    let (schema, TableSchema { family, .. }) = check_table_ownership(&transaction).await?;
    access::require_rights_to_lock(&transaction, &schema).await?;
    Ok((read(&transaction, rollup, family).await?, family.schema_version()))
}

/// Blocks all writes to the table `validator_duties`, so that the official nodes can no longer sign, and reads the
/// duties of `rollup` from it.
///
/// # Errors
/// A [`CliError`] with the code `postgres`, after which nothing was changed, or one that says that the server is silent.
pub(crate) async fn take_over(
    url: &str,
    rollup: RollupChoice,
    proven: Option<ProvenTable<'_>>,
) -> Result<TableTakeover, CliError> {
    with_client(url, async |client| {
        within(READ_TIMEOUT, "the lock, which it may have made,", in_transaction(client, rollup, proven)).await
    })
    .await
}

async fn in_transaction(
    client: &mut Client,
    rollup: RollupChoice,
    proven: Option<ProvenTable<'_>>,
) -> Result<TableTakeover, CliError> {
    // Use READ COMMITTED regardless of the server's default. A snapshot taken before the lock would miss the rows of the writers
    // that the lock waited for.
    let mut transaction =
        client.build_transaction().isolation_level(IsolationLevel::ReadCommitted).start().await.map_err(failed)?;
    transaction.batch_execute(TRANSACTION_SETTINGS).await.map_err(failed)?;
    let (schema, version) = check_table_ownership(&transaction).await?;
    let writers = lock_out(&transaction, &schema).await?;
    if let Some(proven) = proven {
        name_lock(&transaction, proven).await?;
    }
    verify_writes_fail(&mut transaction).await?;
    let table = read(&transaction, rollup, version.family).await?;
    let mut doubts = origin::doubts(&transaction).await?;
    doubts.extend(version.advice());
    let rollups = transaction.query(ROLLUPS_QUERY, &[]).await.map_err(failed)?;
    let others = rollups.iter().filter_map(|row| row.get::<_, &str>(0).parse().ok()).filter(|other| *other != table.rollup);
    doubts.extend(others.map(|other| advice::other_rollup(other, version.family)));
    transaction.commit().await.map_err(failed)?;
    Ok(TableTakeover { table, writers, doubts })
}

/// Checks that the database has the whole official table, and that the current role may revoke privileges on it. Returns the
/// name of the table's schema and its version.
async fn check_table_ownership(transaction: &Transaction<'_>) -> Result<(String, TableSchema), CliError> {
    access::require_writable(transaction).await?;
    access::require_tables(transaction).await?;
    let found = transaction.query_one(OWNER_QUERY, &[]).await.map_err(failed)?;
    let (schema, owner, own, may): (String, String, String, bool) = (found.get(0), found.get(1), found.get(2), found.get(3));
    if !may {
        return Err(refused(format!(
            "role {own} does not own validator_duties and cannot revoke write privileges on it: connect as its owner, {owner}, or as a \
             superuser"
        )));
    }
    origin::require_whole_table(transaction).await?;
    Ok((schema, TableSchema::read(transaction).await?))
}

/// Installs a trigger that rejects every write, revokes all write privileges, and returns the roles that had them. Creating the
/// trigger waits for writes in progress, and blocks new writes until the transaction ends.
async fn lock_out(transaction: &Transaction<'_>, schema: &str) -> Result<Vec<String>, CliError> {
    access::require_rights_to_lock(transaction, schema).await?;
    let schema = quote_identifier(schema);
    let trigger = format!(
        "CREATE OR REPLACE FUNCTION {schema}.ollin_has_taken_over() RETURNS trigger LANGUAGE plpgsql AS $$
         BEGIN RAISE EXCEPTION 'validator_duties was taken over by an Ollin cluster: nothing may be signed by it any more'; END $$;
         DROP TRIGGER IF EXISTS ollin_has_taken_over ON {schema}.validator_duties;
         CREATE TRIGGER ollin_has_taken_over BEFORE INSERT OR UPDATE OR DELETE OR TRUNCATE ON {schema}.validator_duties
         FOR EACH STATEMENT EXECUTE FUNCTION {schema}.ollin_has_taken_over();
         ALTER TABLE {schema}.validator_duties ENABLE ALWAYS TRIGGER ollin_has_taken_over"
    );
    transaction.batch_execute(&trigger).await.map_err(failed)?;
    let found = transaction.query(WRITERS_QUERY, &[]).await.map_err(failed)?;
    let mut writers = Vec::new();
    for row in found {
        let role: Option<String> = row.get(0);
        let grantee = role.as_deref().map_or_else(|| "PUBLIC".to_owned(), quote_identifier);
        let revoke = format!("REVOKE INSERT, UPDATE, DELETE, TRUNCATE ON {schema}.validator_duties FROM {grantee} CASCADE");
        transaction.batch_execute(&revoke).await.map_err(failed)?;
        writers.push(role.unwrap_or_else(|| "PUBLIC".to_owned()));
    }
    let left = transaction.query(WRITERS_QUERY, &[]).await.map_err(failed)?;
    if let Some(row) = left.first() {
        let role: Option<String> = row.get(0);
        let role = role.unwrap_or_else(|| "PUBLIC".to_owned());
        return Err(refused(format!(
            "role {role} could still write validator_duties after its rights were revoked: see who granted them"
        )));
    }
    Ok(writers)
}

/// Checks that this connection has reached the proven table too, and writes the cluster's id on its lock.
async fn name_lock(transaction: &Transaction<'_>, proven: ProvenTable<'_>) -> Result<(), CliError> {
    if !sees_mark(transaction, proven.mark).await.map_err(failed)? {
        return Err(refused(
            "the URL now leads to another server, or a connection has broken: run this command again".to_owned(),
        ));
    }
    let query = "SELECT format('COMMENT ON TRIGGER ollin_has_taken_over ON validator_duties IS %L', $1::text)";
    let comment = transaction.query_one(query, &[&proven.cluster_id]).await.map_err(failed)?;
    transaction.batch_execute(comment.get(0)).await.map_err(failed)
}

/// Verifies that `validator_duties` rejects the `INSERT` that an official node runs before it signs, even if the current role is
/// a superuser.
async fn verify_writes_fail(transaction: &mut Transaction<'_>) -> Result<(), CliError> {
    let attempt = transaction.savepoint("attempt").await.map_err(failed)?;
    let written = attempt.batch_execute(PROBE_INSERT).await;
    attempt.rollback().await.map_err(failed)?;
    if written.is_ok() {
        return Err(refused("validator_duties can still be written after all rights were revoked".to_owned()));
    }
    Ok(())
}

async fn read(transaction: &Transaction<'_>, rollup: RollupChoice, family: Family) -> Result<OfficialDutyTable, CliError> {
    let found: Vec<String> = transaction.query(ROLLUPS_QUERY, &[]).await.map_err(failed)?.iter().map(|row| row.get(0)).collect();
    let wanted = match (rollup, found.as_slice()) {
        (RollupChoice::EvenWithoutRows(rollup), _) => format!("{rollup:#x}"),
        (_, []) => return Err(refused(advice::empty_table(family))),
        (RollupChoice::WithRows(rollup), _) if found.contains(&format!("{rollup:#x}")) => format!("{rollup:#x}"),
        (RollupChoice::WithRows(rollup), _) => return Err(refused(advice::absent_rollup(rollup, &found, family))),
        (RollupChoice::Only, [only]) => only.clone(),
        (RollupChoice::Only, _) => return Err(refused(advice::choose_rollup(&found))),
    };
    let rollup = wanted.parse().map_err(|_| refused(format!("rollup_address is {wanted:?}, expected an address")))?;
    let lines = "SELECT lower(validator_address), max(slot) FROM validator_duties WHERE lower(rollup_address) = $1 GROUP BY 1";
    let lines = transaction.query(lines, &[&wanted]).await.map_err(failed)?;
    let lines = lines.iter().map(|row| (row.get(0), row.get(1))).collect();
    let rows = format!(
        "SELECT validator_address, slot, block_index_within_checkpoint, duty_type, message_hash, signature FROM validator_duties
         WHERE lower(rollup_address) = $1 ORDER BY slot DESC LIMIT {MAX_IMPORTED_DUTIES}"
    );
    let rows = transaction.query(&rows, &[&wanted]).await.map_err(failed)?;
    Ok(OfficialDutyTable {
        rollup,
        stop_lines: lines,
        rows: rows.iter().map(duty_row).collect::<Result<_, _>>().map_err(failed)?,
    })
}

fn duty_row(row: &Row) -> Result<OfficialDutyRow, tokio_postgres::Error> {
    Ok(OfficialDutyRow {
        validator_address: row.try_get("validator_address")?,
        slot: row.try_get("slot")?,
        block_index: row.try_get("block_index_within_checkpoint")?,
        duty_type: row.try_get("duty_type")?,
        message_hash: row.try_get("message_hash")?,
        signature: row.try_get("signature")?,
    })
}

/// Quotes an SQL identifier, escaping any double quotes in it.
fn quote_identifier(name: &str) -> String {
    format!("\"{}\"", name.replace('"', "\"\""))
}

fn refused(message: String) -> CliError {
    CliError::new(RefusalCode::Postgres, format!("{message}. Nothing was changed"))
}

#[allow(clippy::needless_pass_by_value, reason = "for map_err")]
fn failed(error: tokio_postgres::Error) -> CliError {
    // Print the whole error chain, because the database's own message is in the error's source.
    refused(format!("database error: {:#}", anyhow::Error::new(error)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quoting_an_sql_identifier_escapes_embedded_double_quotes() {
        assert_eq!(quote_identifier("aztec"), "\"aztec\"");
        assert_eq!(quote_identifier("a\" FROM PUBLIC; --"), "\"a\"\" FROM PUBLIC; --\"");
    }
}
