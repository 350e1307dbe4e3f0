//! Reads the schema version of the official nodes' database, and checks that Ollin knows what its rows mean.

use ollin_client::CliError;
use ollin_drop_in::is_known_column;
use ollin_protocol::official::Family;
use tokio_postgres::Transaction;

use super::{failed, refused};

const COLUMNS_QUERY: &str =
    "SELECT attname::text FROM pg_attribute WHERE attrelid = 'validator_duties'::regclass AND attnum > 0 AND NOT attisdropped";

/// The schema version of a database, and the family of the nodes that use it.
#[derive(Clone, Copy)]
pub struct TableSchema {
    pub version: i32,
    pub family: Family,
}

impl TableSchema {
    /// Reads the schema. A version after 2 is accepted if the table has only columns that the database port knows. Otherwise the
    /// import could lock out nodes that the cluster cannot serve.
    pub(super) async fn read(transaction: &Transaction<'_>) -> Result<Self, CliError> {
        let version = transaction.query_one("SELECT max(version)::int4 FROM schema_version", &[]).await.map_err(failed)?;
        let version: i32 = version.get::<_, Option<i32>>(0).ok_or_else(|| {
            refused("the table schema_version is empty, so that no official node starts on this database".to_owned())
        })?;
        let unknown = |fault: &str| refused(format!("the table's schema has version {version}, {fault}"));
        let family = Family::of_schema(version).ok_or_else(|| unknown("expected 1 (4.x), or at least 2 (5 and 6)"))?;
        if version > family.schema_version() {
            let rows = transaction.query(COLUMNS_QUERY, &[]).await.map_err(failed)?;
            let columns: Vec<&str> = rows.iter().map(|row| row.get(0)).collect();
            if let Some(column) = columns.iter().find(|column| !is_known_column(column)) {
                let column = column.replace(char::is_control, " ");
                return Err(unknown(&format!("with the unknown column {column}: its nodes need a later release of Ollin")));
            }
            if !columns.contains(&"checkpoint_number") {
                return Err(unknown(
                    "but lacks the column checkpoint_number of version 2: check that this is the nodes' database",
                ));
            }
        }
        Ok(Self { version, family })
    }

    /// Returns what the operator must do so that nodes of this schema start on a cluster, if anything.
    pub(crate) fn advice(self) -> Option<String> {
        let version = self.version;
        (version > self.family.schema_version()).then(|| {
            format!(
                "the nodes have schema {version}: check their release with `ollin node check`, and write the line `* {version}` into \
                 each replica's OLLIN_PORTS_SCHEMA_FILE before they start"
            )
        })
    }
}
