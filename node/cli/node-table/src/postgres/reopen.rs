//! Gives a table back to the official nodes, with a minimum slot for each rollup.
//!
//! A node inserts a row before it signs. A constraint that refuses the cluster's slots thus protects them, and no row is copied.

use std::collections::{BTreeMap, BTreeSet};

use alloy_primitives::Address;
use ollin_client::CliError;
use ollin_protocol::units::Slot;
use tokio_postgres::Transaction;
use tokio_postgres::error::SqlState;

use super::mark::{MarkedTable, TableLock};
use super::{OWNER_QUERY, check_table_ownership, quote_identifier};
use crate::connection::{CHANGE_TIMEOUT, within};

/// A query for the names of the table's constraints, and for whether each is a lock that was made by hand. The expressions that
/// the import advises for that are compared without their casts, parentheses and quotes.
pub(super) const CONSTRAINTS_QUERY: &str = "
SELECT conname::text, translate(replace(pg_get_expr(conbin, conrelid), '::text', ''), '()''', '')
    ~ '^(false|lowerrollup_address <> 0x[0-9a-f]{40})$'
FROM pg_constraint
WHERE conrelid = to_regclass('validator_duties') AND contype = 'c'";

/// A query for whether the role `$1` may run a node's statements, and whether this session may take that role.
const ROLE_QUERY: &str = "
SELECT bool_and(has_table_privilege($1::name, 'validator_duties', privilege))
        AND has_table_privilege($1::name, 'schema_version', 'SELECT'),
    pg_has_role($1::name, CASE WHEN current_setting('server_version_num')::int < 160000 THEN 'MEMBER' ELSE 'SET' END)
FROM unnest(ARRAY['SELECT', 'INSERT', 'UPDATE', 'DELETE']) privilege";

/// The change of the table.
pub struct Reopening {
    pub cluster_id: String,
    /// The ids that the cluster had before each recovery.
    pub earlier_ids: BTreeSet<String>,
    /// The nodes' roles.
    pub roles: BTreeSet<String>,
    pub last_slots: BTreeMap<Address, Slot>,
    /// True if a lock without a name can be this cluster's. A cluster that has locked nothing must not undo another's lock.
    pub owns_unnamed_lock: bool,
    /// True if a node may already sign through the table that an earlier run has changed.
    pub is_repeated: bool,
}

impl MarkedTable<'_> {
    /// Makes and proves the change, and rolls it back.
    pub async fn try_reopening(&mut self, reopening: &Reopening) -> Result<(), CliError> {
        let statements = async {
            let mut trial = self.transaction.savepoint("trial").await.map_err(failed)?;
            check_table_ownership(&trial).await?;
            reopening.perform(&mut trial, self.schema.version).await?;
            trial.rollback().await.map_err(failed)
        };
        within(CHANGE_TIMEOUT, "the trial of the unlocking", statements).await
    }

    /// Makes, proves and commits the change, in the transaction whose mark the nodes have seen.
    pub async fn reopen(mut self, reopening: &Reopening) -> Result<(), CliError> {
        let statements = async {
            reopening.perform(&mut self.transaction, self.schema.version).await?;
            self.transaction.commit().await.map_err(failed)
        };
        within(CHANGE_TIMEOUT, "the unlocking", statements).await
    }
}

impl Reopening {
    async fn perform(&self, transaction: &mut Transaction<'_>, version: i32) -> Result<(), CliError> {
        let constraints = transaction.query(CONSTRAINTS_QUERY, &[]).await.map_err(failed)?;
        let locks = Vec::from_iter(constraints.iter().filter(|row| row.get(1)).map(|row| quote_identifier(row.get(0))));
        let has_minimum = constraints.iter().any(|row| row.get::<_, &str>(0).starts_with(&constraint_prefix(&self.cluster_id)));
        let lock = match TableLock::read(transaction).await? {
            TableLock::Open if !locks.is_empty() => TableLock::Unnamed,
            lock @ (TableLock::Open | TableLock::Unnamed | TableLock::OfCluster(_)) => lock,
        };
        self.require_own_table(&lock, has_minimum)?;
        let owner = quote_identifier(transaction.query_one(OWNER_QUERY, &[]).await.map_err(failed)?.get(1));
        let mut statements = vec![
            // A crash of the server must not take the constraints from a table that has never been locked.
            "SELECT set_config('synchronous_commit', 'on', true) WHERE current_setting('synchronous_commit') = 'off'".to_owned(),
            "DROP TRIGGER IF EXISTS ollin_has_taken_over ON validator_duties".to_owned(),
            format!("GRANT INSERT, UPDATE, DELETE, TRUNCATE ON validator_duties TO {owner}"),
        ];
        let grant =
            |role: &String| format!("GRANT SELECT, INSERT, UPDATE, DELETE ON validator_duties TO {}", quote_identifier(role));
        statements.extend(self.roles.iter().map(grant));
        statements.extend(locks.iter().map(|name| format!("ALTER TABLE validator_duties DROP CONSTRAINT {name}")));
        statements.extend(self.last_slots.iter().map(|(rollup, last)| self.minimum_slot(*rollup, *last)));
        transaction.batch_execute(&statements.join("; ")).await.map_err(failed)?;
        for role in &self.roles {
            self.prove(transaction, role, version).await?;
        }
        Ok(())
    }

    /// Refuses a table that a later move has locked, and any other table than that of an earlier run.
    fn require_own_table(&self, lock: &TableLock, has_minimum: bool) -> Result<(), CliError> {
        let is_foreign = match lock {
            TableLock::Open => false,
            TableLock::Unnamed => has_minimum || self.is_repeated || !self.owns_unnamed_lock,
            TableLock::OfCluster(id) => *id != self.cluster_id && !self.earlier_ids.contains(id),
        };
        if is_foreign {
            return Err(refused("a move to another cluster has locked this table: name the right database with --to-postgres"));
        }
        // The cluster's own lock shows that a table without the minimum slots is the same one, restored from a backup.
        if self.is_repeated && !has_minimum && !self.last_slots.is_empty() && *lock == TableLock::Open {
            return Err(refused("an earlier run has prepared another table, which a node may use: name that with --to-postgres"));
        }
        Ok(())
    }

    /// Returns the statement that refuses new rows up to the slot `last`. The old rows are not validated, and stay.
    fn minimum_slot(&self, rollup: Address, last: Slot) -> String {
        let name = quote_identifier(&format!("{}{rollup:x}", constraint_prefix(&self.cluster_id)));
        format!(
            "ALTER TABLE validator_duties DROP CONSTRAINT IF EXISTS {name},
             ADD CONSTRAINT {name} CHECK (lower(rollup_address) <> '{rollup:#x}' OR slot > {last}) NOT VALID"
        )
    }

    /// Proves that `role` is refused in each last slot, and served in the next one. If this session may not take that role, it
    /// reads the role's privileges and inserts as itself.
    async fn prove(&self, transaction: &mut Transaction<'_>, role: &str, version: i32) -> Result<(), CliError> {
        let rights = transaction.query_one(ROLE_QUERY, &[&role]).await.map_err(failed)?;
        if !rights.get::<_, bool>(0) {
            return Err(refused(&format!("the role {role:?} may not read schema_version: grant it SELECT on that table")));
        }
        let as_role = if rights.get(1) { format!("SET LOCAL ROLE {};", quote_identifier(role)) } else { String::new() };
        let schema = quote_identifier(transaction.query_one(OWNER_QUERY, &[]).await.map_err(failed)?.get(0));
        let mut insert = async |rollup: Address, slot: Slot| {
            let attempt = transaction.savepoint("attempt").await?;
            let outcome = attempt.batch_execute(&format!("{as_role} {}", trial_insert(&schema, version, rollup, slot))).await;
            attempt.rollback().await.and(outcome)
        };
        insert(Address::ZERO, Slot::new(1)).await.map_err(failed)?;
        for (rollup, last) in &self.last_slots {
            if !insert(*rollup, *last).await.is_err_and(|error| error.code() == Some(&SqlState::CHECK_VIOLATION)) {
                return Err(refused(&format!("the table does not refuse slot {last} of rollup {rollup}: use a new database")));
            }
            insert(*rollup, last.saturating_add(1)).await.map_err(failed)?;
        }
        Ok(())
    }
}

pub(super) fn constraint_prefix(cluster_id: &str) -> String {
    format!("ollin_{cluster_id:.8}_")
}

/// Returns an `INSERT` like the one that a node runs before it signs.
fn trial_insert(schema: &str, version: i32, rollup: Address, slot: Slot) -> String {
    let (column, value) = if version > 1 { (", checkpoint_number", ", 0") } else { ("", "") };
    format!(
        "SET LOCAL row_security = on;
         INSERT INTO {schema}.validator_duties (rollup_address, validator_address, slot, block_number, block_index_within_checkpoint,
             duty_type, status, message_hash, node_id, lock_token{column})
         VALUES ('{rollup}', '0x', {slot}, 0, -1, 'ATTESTATION', 'signing', '0x', 'ollin', 'ollin'{value})"
    )
}

fn refused(message: &str) -> CliError {
    CliError::new(ollin_schema::RefusalCode::WayBack, message)
}

fn failed(error: tokio_postgres::Error) -> CliError {
    refused(&format!("the table cannot be opened for the nodes: {:#}", anyhow::Error::new(error)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_clusters_own_lock_is_undone_and_a_repeated_run_keeps_its_table() {
        let mut reopening = Reopening {
            cluster_id: "own".to_owned(),
            earlier_ids: ["recovered".to_owned()].into(),
            roles: BTreeSet::new(),
            last_slots: [(Address::ZERO, Slot::new(7))].into(),
            owns_unnamed_lock: true,
            is_repeated: false,
        };
        let of = |id: &str| TableLock::OfCluster(id.to_owned());
        for lock in [TableLock::Open, TableLock::Unnamed, of("own"), of("recovered")] {
            assert!(reopening.require_own_table(&lock, false).is_ok(), "{lock:?}");
        }
        assert!(reopening.require_own_table(&of("other"), false).is_err(), "locked by another cluster");
        assert!(reopening.require_own_table(&TableLock::Unnamed, true).is_err(), "locked again after the way back");
        reopening.owns_unnamed_lock = false;
        assert!(reopening.require_own_table(&TableLock::Unnamed, false).is_err(), "this cluster has locked nothing");
        reopening.is_repeated = true;
        assert!(reopening.require_own_table(&TableLock::Open, true).is_ok(), "the table of the earlier run");
        assert!(reopening.require_own_table(&TableLock::Open, false).is_err(), "another table");
        assert!(reopening.require_own_table(&of("own"), false).is_ok(), "a restored backup");
    }
}
