//! The SQL statements that the official signer sends to its database.
//!
//! Sources: npm @aztec/validator-ha-signer 4.1.2, `src/db/schema.ts`; the same file of aztec-labs-eng/aztec-node for 5 and 6.

use ollin_protocol::official::Family;

/// The query for the schema version, which every node sends first.
pub const VERSION: &str = "SELECT version FROM schema_version ORDER BY version DESC LIMIT 1";
/// The statement that deletes the duties of other rollups. Nodes of versions 4.x and 5 send it at start-up.
pub const DELETE_OTHER_ROLLUPS: &str = "DELETE FROM validator_duties WHERE rollup_address != $1;";
/// The statement that deletes a node's own duties that are stuck in `signing`. Nodes send it at start-up and every two slots.
pub const DELETE_STUCK: &str = "DELETE FROM validator_duties WHERE node_id = $1 AND status = 'signing'
    AND started_at < CURRENT_TIMESTAMP - ($2 || ' milliseconds')::INTERVAL;";
/// The statement with which nodes of versions 4.x and 5 delete old signed duties.
pub const DELETE_OLD_SIGNED: &str = "DELETE FROM validator_duties WHERE status = 'signed' AND started_at < CURRENT_TIMESTAMP - ($1 || ' milliseconds')::INTERVAL;";
/// The statement with which nodes of version 6 delete old duties, signed or not.
pub const DELETE_OLD: &str =
    "DELETE FROM validator_duties WHERE started_at < CURRENT_TIMESTAMP - ($1 || ' milliseconds')::INTERVAL;";
/// The statement with which nodes of [`Schema::WithExpiry`] delete old duties.
pub const DELETE_EXPIRED: &str = "DELETE FROM validator_duties WHERE expires_at <= CURRENT_TIMESTAMP;";
/// The statement that stores a duty's signature and marks the duty as `signed`.
pub const UPDATE: &str = "UPDATE validator_duties SET status = 'signed', signature = $1, completed_at = CURRENT_TIMESTAMP
    WHERE rollup_address = $2 AND validator_address = $3 AND slot = $4 AND duty_type = $5 AND block_index_within_checkpoint = $6
    AND status = 'signing' AND lock_token = $7;";
/// The statement that deletes a duty's row after signing has failed.
pub const DELETE: &str = "DELETE FROM validator_duties WHERE rollup_address = $1 AND validator_address = $2 AND slot = $3
    AND duty_type = $4 AND block_index_within_checkpoint = $5 AND status = 'signing' AND lock_token = $6;";
/// The query with which the official `migrate-ha-db` command lists the migrations already applied.
pub const MIGRATIONS: &str = r#"SELECT name FROM "public"."pgmigrations" ORDER BY run_on, id"#;
/// The migration of a PostgreSQL database from [`Schema::First`] to [`Schema::Second`].
pub const MIGRATE_TO_SECOND: &str = "ALTER TABLE validator_duties ADD COLUMN checkpoint_number bigint NOT NULL DEFAULT 0;
    UPDATE schema_version SET version = 2";
/// The migration of a PostgreSQL database from [`Schema::Second`] to [`Schema::WithExpiry`].
pub const MIGRATE_TO_EXPIRY: &str =
    "ALTER TABLE validator_duties ADD COLUMN expires_at timestamp; UPDATE schema_version SET version = 3";

const INSERT_4: &str = "WITH inserted AS ( INSERT INTO validator_duties ( rollup_address, validator_address, slot, block_number,
    block_index_within_checkpoint, duty_type, status, message_hash, node_id, lock_token, started_at )
    VALUES ($1, $2, $3, $4, $5, $6, 'signing', $7, $8, $9, CURRENT_TIMESTAMP)
    ON CONFLICT (rollup_address, validator_address, slot, duty_type, block_index_within_checkpoint) DO NOTHING
    RETURNING rollup_address, validator_address, slot, block_number, block_index_within_checkpoint, duty_type, status, message_hash,
    signature, node_id, lock_token, started_at, completed_at, error_message, TRUE as is_new )
    SELECT * FROM inserted UNION ALL
    SELECT rollup_address, validator_address, slot, block_number, block_index_within_checkpoint, duty_type, status, message_hash,
    signature, node_id, '' as lock_token, started_at, completed_at, error_message, FALSE as is_new
    FROM validator_duties WHERE rollup_address = $1 AND validator_address = $2 AND slot = $3 AND duty_type = $6
    AND block_index_within_checkpoint = $5 AND NOT EXISTS (SELECT 1 FROM inserted);";

const INSERT_5: &str = "WITH inserted AS ( INSERT INTO validator_duties ( rollup_address, validator_address, slot, block_number,
    checkpoint_number, block_index_within_checkpoint, duty_type, status, message_hash, node_id, lock_token, started_at )
    VALUES ($1, $2, $3, $4, $5, $6, $7, 'signing', $8, $9, $10, CURRENT_TIMESTAMP)
    ON CONFLICT (rollup_address, validator_address, slot, duty_type, block_index_within_checkpoint) DO NOTHING
    RETURNING rollup_address, validator_address, slot, block_number, checkpoint_number, block_index_within_checkpoint, duty_type, status,
    message_hash, signature, node_id, lock_token, started_at, completed_at, error_message, TRUE as is_new )
    SELECT * FROM inserted UNION ALL
    SELECT rollup_address, validator_address, slot, block_number, checkpoint_number, block_index_within_checkpoint, duty_type, status,
    message_hash, signature, node_id, '' as lock_token, started_at, completed_at, error_message, FALSE as is_new
    FROM validator_duties WHERE rollup_address = $1 AND validator_address = $2 AND slot = $3 AND duty_type = $7
    AND block_index_within_checkpoint = $6 AND NOT EXISTS (SELECT 1 FROM inserted);";

/// The database schema that a release of the official node demands.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Schema {
    /// The schema of version 4.x.
    First,
    /// The schema of versions 5 and 6, which adds the column `checkpoint_number`.
    Second,
    /// A third schema, which adds the column `expires_at`. Aztec's development branch had it, and it stands for a future release.
    WithExpiry,
}

impl Schema {
    /// Returns the schema of the published releases of `family`.
    pub const fn of(family: Family) -> Self {
        match family {
            Family::V4 => Self::First,
            Family::V5 => Self::Second,
        }
    }

    pub const fn version(self) -> u32 {
        match self {
            Self::First => 1,
            Self::Second => 2,
            Self::WithExpiry => 3,
        }
    }

    /// Returns the statement that inserts a duty's row.
    pub fn insert(self) -> String {
        let with_expiry = "CURRENT_TIMESTAMP, CURRENT_TIMESTAMP + ($11::double precision * INTERVAL '1 millisecond'))";
        match self {
            Self::First => INSERT_4.to_owned(),
            Self::Second => INSERT_5.to_owned(),
            Self::WithExpiry => {
                INSERT_5.replace("started_at )", "started_at, expires_at )").replace("CURRENT_TIMESTAMP)", with_expiry)
            }
        }
    }
}

/// Returns the statement with which a node of `family` inserts a duty's row before signing it.
pub const fn insert(family: Family) -> &'static str {
    match family {
        Family::V4 => INSERT_4,
        Family::V5 => INSERT_5,
    }
}

/// Returns SQL that creates the same tables as the official migrations of `family`. It is for tests that run no official
/// software.
pub fn schema(family: Family) -> String {
    let (version, checkpoint) = match family {
        Family::V4 => (1, ""),
        Family::V5 => (2, "checkpoint_number bigint NOT NULL DEFAULT 0,"),
    };
    format!(
        "CREATE TABLE schema_version AS SELECT {version} AS version;
         CREATE TABLE validator_duties (rollup_address varchar(42), validator_address varchar(42), slot bigint, block_number bigint,
            block_index_within_checkpoint int, duty_type varchar(30), status varchar(20), message_hash varchar(66),
            signature varchar(132), node_id varchar(255), lock_token varchar(64), started_at timestamp DEFAULT CURRENT_TIMESTAMP,
            completed_at timestamp, error_message text, {checkpoint}
            PRIMARY KEY (rollup_address, validator_address, slot, duty_type, block_index_within_checkpoint))"
    )
}
