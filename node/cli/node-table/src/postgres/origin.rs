//! Checks that the table which an import is about to lock is the whole table that the official nodes write to.
//!
//! Locking a copy stops no node, and reading only some rows sets the floor too low. Both would let the nodes and the cluster sign
//! the same duty. What the database proves to be a copy or a part is refused, and what it only suggests is told to the operator.

use ollin_client::CliError;
use tokio_postgres::Transaction;

use super::{failed, refused};

/// A check of the database. Its query returns a row if the check finds something, and the row's text replaces `{}` in the
/// message.
struct Check {
    query: &'static str,
    message: &'static str,
}

/// The findings that rule an import out.
const REFUSALS: [Check; 4] = [
    Check {
        query: "SELECT '' FROM pg_subscription_rel WHERE srrelid = to_regclass('validator_duties')",
        message: "validator_duties is a copy that a subscription fills by logical replication: connect to the server that the \
                  nodes write to. If they have all moved to this one, run DROP SUBSCRIPTION first",
    },
    Check {
        query: "SELECT CASE relkind WHEN 'v' THEN 'view' WHEN 'm' THEN 'materialized view' WHEN 'f' THEN 'foreign table'
                    ELSE 'relation of another kind' END
                FROM pg_class WHERE oid = to_regclass('validator_duties') AND relkind NOT IN ('r', 'p')",
        message: "validator_duties is a {}, so its rows are stored elsewhere: connect to the database and schema of the table itself",
    },
    Check {
        query: "SELECT inhparent::regclass::text FROM pg_inherits WHERE inhrelid = to_regclass('validator_duties')",
        message: "validator_duties is only a part of the table {}: put the schema of that table first in the search path",
    },
    Check {
        query: "SELECT current_user::text WHERE row_security_active(to_regclass('validator_duties'))",
        message: "row-level security may hide rows of validator_duties from role {}: connect as a superuser, or as an owner with \
                  BYPASSRLS",
    },
];

/// The findings that leave it open whether the nodes write to another table.
const DOUBTS: [Check; 3] = [
    Check {
        query: "SELECT relnamespace::regnamespace::text FROM pg_class
                WHERE relname = 'validator_duties' AND relkind IN ('r', 'p', 'f') AND oid <> to_regclass('validator_duties')",
        message: "the schema {} has another table validator_duties, which this import neither reads nor locks. A node with another \
                  search path may write there",
    },
    Check {
        query: "SELECT pubname::text FROM pg_publication_tables
                WHERE (schemaname, tablename) = (SELECT n.nspname, c.relname FROM pg_class c
                    JOIN pg_namespace n ON n.oid = c.relnamespace WHERE c.oid = to_regclass('validator_duties'))",
        message: "the publication {} replicates validator_duties to other servers. Their copies are not locked, and a node that \
                  uses one can still sign",
    },
    Check {
        query: "SELECT tgname::text FROM pg_trigger
                WHERE tgrelid = to_regclass('validator_duties') AND NOT tgisinternal AND tgname <> 'ollin_has_taken_over'
                UNION ALL SELECT rulename::text FROM pg_rewrite WHERE ev_class = to_regclass('validator_duties')",
        message: "validator_duties has the trigger or rule {}, which official nodes do not create. If it belongs to a replication \
                  tool, this table may be a copy, or may have copies that are not locked",
    },
];

/// A query for the quoted names of this database's other tables `validator_duties` that this role may read, and that have the
/// official columns.
const OTHER_TABLES_QUERY: &str = "
SELECT c.oid::regclass::text FROM pg_class c
WHERE c.relname = 'validator_duties' AND c.relkind IN ('r', 'p') AND c.oid <> to_regclass('validator_duties')
    AND has_schema_privilege(c.relnamespace, 'USAGE') AND has_table_privilege(c.oid, 'SELECT') AND NOT row_security_active(c.oid)
    AND 3 = (SELECT count(*) FROM pg_attribute WHERE attrelid = c.oid
        AND (attname IN ('rollup_address', 'validator_address') OR (attname = 'slot' AND atttypid = 'bigint'::regtype)))";

/// Fails if the database shows that `validator_duties` is a copy, or that this role would see only some of its rows.
pub(super) async fn require_whole_table(transaction: &Transaction<'_>) -> Result<(), CliError> {
    match findings(transaction, &REFUSALS).await?.into_iter().next() {
        Some(finding) => Err(refused(finding)),
        None => require_no_later_duties_elsewhere(transaction).await,
    }
}

/// Fails if a table in another schema has a later duty of one of the attesters on the same rollup. A node has then signed by that
/// table.
async fn require_no_later_duties_elsewhere(transaction: &Transaction<'_>) -> Result<(), CliError> {
    let last_slots = |table: &str| {
        format!(
            "SELECT lower(rollup_address::text) AS rollup, lower(validator_address::text) AS attester, max(slot) AS slot
             FROM {table} GROUP BY 1, 2"
        )
    };
    for row in transaction.query(OTHER_TABLES_QUERY, &[]).await.map_err(failed)? {
        let other: &str = row.get(0);
        let (ours, theirs) = (last_slots("validator_duties"), last_slots(other));
        let later = format!("SELECT 1 FROM ({ours}) o JOIN ({theirs}) t USING (rollup, attester) WHERE t.slot > o.slot LIMIT 1");
        if transaction.query_opt(&later, &[]).await.map_err(failed)?.is_some() {
            return Err(refused(format!(
                "the table {} has later duties of the same attester, so this validator_duties is not the table that the nodes \
                 write to: connect with the nodes' search path",
                other.replace(char::is_control, " ")
            )));
        }
    }
    Ok(())
}

/// Returns a message for each sign that official nodes may write to another table than `validator_duties`.
pub(super) async fn doubts(transaction: &Transaction<'_>) -> Result<Vec<String>, CliError> {
    findings(transaction, &DOUBTS).await
}

async fn findings(transaction: &Transaction<'_>, checks: &[Check]) -> Result<Vec<String>, CliError> {
    let mut found = Vec::new();
    for Check { query, message } in checks {
        let rows = transaction.query(*query, &[]).await.map_err(failed)?;
        found.extend(rows.iter().map(|row| message.replace("{}", &row.get::<_, &str>(0).replace(char::is_control, " "))));
    }
    Ok(found)
}
