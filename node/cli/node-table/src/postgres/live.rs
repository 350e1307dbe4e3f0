//! Reads the official nodes' table while they keep signing. This needs only the privilege `SELECT`, and blocks none of their
//! statements.

use ollin_client::CliError;
use tokio_postgres::{Client, IsolationLevel, Row, Transaction};

use super::{ROLLUPS_QUERY, TRANSACTION_SETTINGS, TableSchema, access, duty_row, failed};
use crate::connection::reading;
use crate::official::OfficialDutyRow;

/// The number of rows that are held in memory at once.
const BATCH_ROWS: i32 = 2_000;

/// The query for one rollup's rows. The column `started_at` has no time zone. It holds the time in the zone of the node's session,
/// which is taken to be that of this session.
const ROWS_QUERY: &str = "
SELECT validator_address, slot, block_index_within_checkpoint, duty_type, message_hash, signature, node_id, lock_token,
    greatest(0, extract(epoch FROM started_at::timestamptz) * 1000)::int8
FROM validator_duties WHERE lower(rollup_address) = $1
ORDER BY slot, started_at, duty_type, block_index_within_checkpoint";

/// A snapshot of the table `validator_duties`, in a transaction that cannot write.
pub(crate) struct LiveTable<'a> {
    transaction: Transaction<'a>,
    pub(crate) schema: TableSchema,
}

/// A row of `validator_duties`, with the node that inserted it and the time at which it did.
pub(crate) struct RecordedClaim {
    pub(crate) row: OfficialDutyRow,
    pub(crate) node: String,
    pub(crate) token: String,
    pub(crate) started_ms: u64,
}

impl<'a> LiveTable<'a> {
    pub(crate) async fn open(client: &'a mut Client) -> Result<Self, CliError> {
        let builder = client.build_transaction().isolation_level(IsolationLevel::RepeatableRead).read_only(true);
        let transaction = builder.start().await.map_err(failed)?;
        transaction.batch_execute(TRANSACTION_SETTINGS).await.map_err(failed)?;
        access::require_tables(&transaction).await?;
        let advice = "A dry run reads the tables schema_version and validator_duties of the nodes' database";
        let schema = TableSchema::read(&transaction).await.map_err(|error| error.with_advice(advice))?;
        Ok(Self { transaction, schema })
    }

    /// Returns the addresses of the rollups that have rows, in lower case.
    pub(crate) async fn rollups(&self) -> Result<Vec<String>, CliError> {
        texts(&self.transaction.query(ROLLUPS_QUERY, &[]).await.map_err(failed)?)
    }

    pub(crate) async fn attesters(&self, rollup: &str) -> Result<Vec<String>, CliError> {
        let query = "SELECT DISTINCT validator_address FROM validator_duties WHERE lower(rollup_address) = $1";
        texts(&self.transaction.query(query, &[&rollup]).await.map_err(failed)?)
    }

    /// Calls `visit` with each row of the rollup, slot by slot, and within a slot in the order of their times.
    pub(crate) async fn for_each_claim(&self, rollup: &str, mut visit: impl FnMut(RecordedClaim)) -> Result<(), CliError> {
        let portal = self.transaction.bind(ROWS_QUERY, &[&rollup]).await.map_err(failed)?;
        loop {
            let batch = async { self.transaction.query_portal(&portal, BATCH_ROWS).await.map_err(failed) };
            let rows = reading(batch).await?;
            if rows.is_empty() {
                return Ok(());
            }
            rows.iter().try_for_each(|row| recorded_claim(row).map(&mut visit)).map_err(failed)?;
        }
    }
}

fn recorded_claim(row: &Row) -> Result<RecordedClaim, tokio_postgres::Error> {
    let started_ms = row.try_get::<_, i64>(8)?.unsigned_abs();
    Ok(RecordedClaim { row: duty_row(row)?, node: row.try_get(6)?, token: row.try_get(7)?, started_ms })
}

fn texts(rows: &[Row]) -> Result<Vec<String>, CliError> {
    rows.iter().map(|row| row.try_get(0).map_err(failed)).collect()
}
