//! Checks that a session can find and lock the official nodes' tables, and says what to change if it cannot.
//!
//! A table outside the search path is named but never chosen, because only the operator knows whether the nodes write to it.

use ollin_client::CliError;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use tokio_postgres::{Row, Transaction};

use super::{failed, refused};

const ESCAPED_IN_URL: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'_');

/// A query for what the session sees, and whether it finds the table `$1`.
const SESSION_QUERY: &str = "
SELECT to_regclass($1::text) IS NOT NULL AS is_found, current_database()::text AS database, quote_ident(current_user) AS role,
    current_setting('search_path') AS search_path";

/// A query for the schemas that have a table `$1`, and whether this role may use them.
const SCHEMAS_QUERY: &str = "
SELECT relnamespace::regnamespace::text AS schema, has_schema_privilege(relnamespace, 'USAGE') AS is_usable
FROM pg_class WHERE relname = $1::text AND relkind IN ('r', 'p', 'v', 'm', 'f') AND relpersistence <> 't' ORDER BY 1 LIMIT 10";

const OTHER_DATABASES_QUERY: &str = "
SELECT datname::text FROM pg_database WHERE datallowconn AND NOT datistemplate AND datname <> current_database() ORDER BY 1 LIMIT 10";

/// A query for the statement that gives this role a right which it lacks for the lock. `$1` is the table's schema.
const MISSING_RIGHT_QUERY: &str = "
SELECT quote_ident(current_user) AS role, remedy || quote_ident(current_user) AS remedy FROM (
    SELECT 'GRANT TRIGGER ON validator_duties TO ' AS remedy WHERE NOT has_table_privilege('validator_duties', 'TRIGGER')
    UNION ALL SELECT 'GRANT USAGE ON LANGUAGE plpgsql TO ' WHERE NOT has_language_privilege('plpgsql', 'USAGE')
    UNION ALL SELECT format('ALTER FUNCTION %I.ollin_has_taken_over OWNER TO ', $1::text)
    FROM pg_proc p JOIN pg_namespace n ON n.oid = p.pronamespace
    WHERE proname = 'ollin_has_taken_over' AND nspname = $1::text AND NOT pg_has_role(proowner, 'USAGE')
) missing LIMIT 1";

/// Fails if the server is a standby, or if the transaction is read-only. A read-only default is not overridden, because it often
/// marks a database that the nodes have left.
pub(super) async fn require_writable(transaction: &Transaction<'_>) -> Result<(), CliError> {
    let query = "SELECT pg_is_in_recovery(), current_setting('transaction_read_only')::bool";
    let row = transaction.query_one(query, &[]).await.map_err(failed)?;
    match (row.get(0), row.get(1)) {
        (true, _) => Err(refused(
            "this server is a standby, which holds a copy of validator_duties: connect to the primary that the nodes write to"
                .to_owned(),
        )),
        (false, true) => Err(refused(format!(
            "default_transaction_read_only is on for this role, database or server, so the import cannot lock validator_duties: \
             check that the nodes write to this database, and if so, {}",
            url_advice("default_transaction_read_only", "off")
        ))),
        (false, false) => Ok(()),
    }
}

/// Fails unless the search path leads to both of the nodes' tables.
pub(super) async fn require_tables(transaction: &Transaction<'_>) -> Result<(), CliError> {
    for table in ["validator_duties", "schema_version"] {
        let session = transaction.query_one(SESSION_QUERY, &[&table]).await.map_err(failed)?;
        if !session.get::<_, bool>("is_found") {
            return Err(refused(explain_missing(transaction, table, &session).await?));
        }
    }
    Ok(())
}

/// Fails if the owner of the table lacks a further right that the lock needs. It only reads the catalogue.
pub(super) async fn require_rights_to_lock(transaction: &Transaction<'_>, schema: &str) -> Result<(), CliError> {
    require_create(transaction, schema).await?;
    let Some(row) = transaction.query_opt(MISSING_RIGHT_QUERY, &[&schema]).await.map_err(failed)? else { return Ok(()) };
    let (role, remedy) = (printable(&row, "role"), printable(&row, "remedy"));
    Err(refused(format!(
        "role {role} may not create the trigger that locks validator_duties: run `{remedy}`, or connect as a superuser"
    )))
}

/// Fails if this role may not create the trigger's function in `schema`.
async fn require_create(transaction: &Transaction<'_>, schema: &str) -> Result<(), CliError> {
    let query =
        "SELECT quote_ident($1) AS schema, quote_ident(current_user) AS role WHERE NOT has_schema_privilege($1::text, 'CREATE')";
    let Some(row) = transaction.query_opt(query, &[&schema]).await.map_err(failed)? else { return Ok(()) };
    let (schema, role) = (printable(&row, "schema"), printable(&row, "role"));
    Err(refused(format!(
        "role {role} may not create the function that locks validator_duties in the schema {schema}: let the schema's owner run \
         `GRANT CREATE ON SCHEMA {schema} TO {role}`, or connect as a superuser"
    )))
}

async fn explain_missing(transaction: &Transaction<'_>, table: &str, session: &Row) -> Result<String, CliError> {
    let [database, role, search_path] = ["database", "role", "search_path"].map(|column| printable(session, column));
    let rows = transaction.query(SCHEMAS_QUERY, &[&table]).await.map_err(failed)?;
    let schemas = list(&rows, "schema");
    // The table schema_version is sought second, so the present search path leads to validator_duties and must stay.
    let wanted_path = if table == "schema_version" { format!("{search_path},{schemas}") } else { schemas.clone() };
    Ok(match rows.as_slice() {
        [] if table == "schema_version" => format!(
            "the database {database} has no table schema_version, so no official node starts on it: name the database of the nodes' \
             VALIDATOR_HA_DATABASE_URL"
        ),
        [] => format!(
            "the database {database} has no table {table} in any schema: name the server and database of the nodes' \
             VALIDATOR_HA_DATABASE_URL (other databases of this server: {})",
            list(&transaction.query(OTHER_DATABASES_QUERY, &[]).await.map_err(failed)?, "datname")
        ),
        [only] if !only.get::<_, bool>("is_usable") => format!(
            "the table {table} is in the schema {schemas}, which role {role} may not use: connect as the nodes' role, or let the \
             schema's owner run `GRANT USAGE ON SCHEMA {schemas} TO {role}`"
        ),
        [_] => format!(
            "the table {table} is in the schema {schemas}, which is not in the search path ({search_path}): if the nodes use that \
             table, {}",
            url_advice("search_path", &wanted_path)
        ),
        _ => format!(
            "the schemas {schemas} each have a table {table}, but role {role} finds none by its search path ({search_path}): {}, \
             with the schema that the nodes use. The role needs USAGE on that schema",
            url_advice("search_path", "SCHEMA")
        ),
    })
}

/// Returns the advice to change a setting of the session through the URL.
fn url_advice(setting: &str, value: &str) -> String {
    let option = format!("-c {setting}={}", value.replace('\\', "\\\\").replace(' ', "\\ "));
    format!("add the parameter `options={}` to the URL", utf8_percent_encode(&option, ESCAPED_IN_URL))
}

fn list(rows: &[Row], column: &str) -> String {
    ollin_text::comma_separated(rows.iter().map(|row| printable(row, column)))
}

fn printable(row: &Row, column: &str) -> String {
    row.get::<_, &str>(column).replace(char::is_control, " ")
}
