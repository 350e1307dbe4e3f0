//! Marks the table that a command has reached, so that a node can tell it from a copy on another server.

use std::collections::BTreeSet;

use alloy_primitives::Address;
use anyhow::Context;
use ollin_client::CliError;
use serde::{Deserialize, Serialize};
use tokio_postgres::{Client, IsolationLevel, Transaction};

use super::reopen::{CONSTRAINTS_QUERY, constraint_prefix};
use super::{TRANSACTION_SETTINGS, TableSchema, access, failed};
use crate::connection::{CHANGE_TIMEOUT, DatabaseSession, reading};

/// A query for whether this database has the advisory lock (`$1`, `$2`), and this session finds the table `$3`.
const MARK_QUERY: &str = "
SELECT EXISTS (
    SELECT FROM pg_locks JOIN pg_database d ON d.oid = database
    WHERE locktype = 'advisory' AND datname = current_database() AND classid = $1::int4::oid AND objid = $2::int4::oid
        AND to_regclass('validator_duties')::oid = $3)";

/// A query for the comment on the trigger that locks the table. It has no row if there is no such trigger.
const LOCK_QUERY: &str = "
SELECT obj_description(oid, 'pg_trigger') FROM pg_trigger
WHERE tgrelid = to_regclass('validator_duties') AND tgname = 'ollin_has_taken_over' AND tgenabled = 'A'";

/// A query for whether the table has the constraint with which an operator locks it by hand.
const LOCK_BY_HAND_QUERY: &str = "
SELECT EXISTS (
    SELECT FROM pg_constraint WHERE conrelid = to_regclass('validator_duties') AND pg_get_constraintdef(oid) LIKE 'CHECK (false)%')";

/// A random advisory lock that a command holds, and the table that this command finds. A copy of the database has the same names,
/// rows and identity, but not the lock.
#[derive(Clone, Copy, Serialize, Deserialize)]
pub struct TableMark {
    pub lock: [i32; 2],
    pub table_oid: u32,
}

/// An open transaction that holds the mark. It blocks none of the nodes' statements.
pub struct MarkedTable<'a> {
    pub(super) transaction: Transaction<'a>,
    pub mark: TableMark,
    pub schema: TableSchema,
    pub lock: TableLock,
    /// The attesters that have rows, on any rollup.
    pub attesters: BTreeSet<Address>,
    constraints: Vec<String>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum TableLock {
    Open,
    /// The lock was made outside a folder, or by release 0.6.0 or an earlier one.
    Unnamed,
    /// The folder of the cluster with this id has made the lock, after all its checks.
    OfCluster(String),
}

impl<'a> MarkedTable<'a> {
    pub async fn open(client: &'a mut Client) -> Result<Self, CliError> {
        reading(Self::read(client)).await
    }

    /// Checks whether the way back of this cluster had given the table its minimum slots when the table was opened.
    pub fn has_minimum_of(&self, cluster_id: &str) -> bool {
        self.constraints.iter().any(|name| name.starts_with(&constraint_prefix(cluster_id)))
    }

    async fn read(client: &'a mut Client) -> Result<Self, CliError> {
        let builder = client.build_transaction().isolation_level(IsolationLevel::ReadCommitted);
        let mut transaction = builder.start().await.map_err(failed)?;
        let settings = format!("{TRANSACTION_SETTINGS}; SET LOCAL idle_in_transaction_session_timeout = 0");
        transaction.batch_execute(&settings).await.map_err(failed)?;
        access::require_tables(&transaction).await?;
        let lock = [(); 2].map(|()| rand::random_range(1..i32::MAX));
        let query = "SELECT to_regclass('validator_duties')::oid FROM pg_advisory_xact_lock($1, $2)";
        let table_oid = transaction.query_one(query, &[&lock[0], &lock[1]]).await.map_err(failed)?.get(0);

        // The rollback frees the locks of these reads, for which a change of the table's triggers would wait.
        let reads = transaction.savepoint("reads").await.map_err(failed)?;
        let schema = TableSchema::read(&reads).await?;
        let rows = reads.query("SELECT DISTINCT validator_address::text FROM validator_duties", &[]).await.map_err(failed)?;
        let attesters = rows.iter().filter_map(|row| row.get::<_, Option<&str>>(0)?.parse().ok()).collect();
        let constraints = reads.query(CONSTRAINTS_QUERY, &[]).await.map_err(failed)?.iter().map(|row| row.get(0)).collect();
        reads.rollback().await.map_err(failed)?;
        Ok(Self {
            mark: TableMark { lock, table_oid },
            schema,
            lock: TableLock::read(&transaction).await?,
            attesters,
            constraints,
            transaction,
        })
    }
}

impl TableLock {
    pub(super) async fn read(transaction: &Transaction<'_>) -> Result<Self, CliError> {
        let row = transaction.query_opt(LOCK_QUERY, &[]).await.map_err(failed)?;
        Ok(row.map_or(Self::Open, |row| row.get::<_, Option<String>>(0).map_or(Self::Unnamed, Self::OfCluster)))
    }
}

pub async fn sees_mark(transaction: &Transaction<'_>, mark: TableMark) -> Result<bool, tokio_postgres::Error> {
    transaction.query_one(MARK_QUERY, &[&mark.lock[0], &mark.lock[1], &mark.table_oid]).await?.try_get(0)
}

/// Checks whether the table refuses every new duty. It reads only the catalogue, which needs no rights on the table.
pub async fn is_locked(transaction: &Transaction<'_>) -> Result<bool, tokio_postgres::Error> {
    let has_trigger = transaction.query_opt(LOCK_QUERY, &[]).await?.is_some();
    Ok(has_trigger || transaction.query_one(LOCK_BY_HAND_QUERY, &[]).await?.try_get(0)?)
}

/// Connects to the database at `url`, and checks whether its table refuses every new duty.
pub async fn is_locked_at(url: &str) -> anyhow::Result<bool> {
    let mut database = DatabaseSession::open(url).await?;
    let read = async { is_locked(&database.client.transaction().await?).await };
    Ok(tokio::time::timeout(CHANGE_TIMEOUT, read).await.ok().context("the database does not answer")??)
}
