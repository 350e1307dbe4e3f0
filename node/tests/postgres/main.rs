//! Tests `ollin duties import --from-postgres` against a real PostgreSQL server that holds the official signer's table.

#![allow(clippy::disallowed_methods, reason = "tests read their own files")]
#![allow(clippy::unwrap_used, reason = "tests, helpers included")]

#[allow(dead_code, reason = "the validator tests use the rest")]
#[path = "../validator/cluster.rs"]
mod cluster;
mod dry_run;
#[allow(dead_code, reason = "the validator tests use the rest")]
#[path = "../validator/host.rs"]
mod host;
mod keystore;
mod node_urls;
mod nothing_to_import;
mod server;
mod whole_table;
mod wrong_place;

use std::path::Path;
use std::process::{Command, Output};

use alloy_primitives::{Address, B256};
use k256::ecdsa::SigningKey;
use ollin_guard::interchange::Interchange;
use ollin_protocol::signature::eip191;
use ollin_protocol::units::Slot;

use server::PostgresTestServer;

const ROLLUP: &str = "0xcccccccccccccccccccccccccccccccccccccccc";

/// The tables that the official migration creates. Source: npm @aztec/validator-ha-signer 4.1.2, `src/db/schema.ts`.
const SCHEMA: &str = "
CREATE TABLE schema_version (version INTEGER PRIMARY KEY, applied_at TIMESTAMP NOT NULL DEFAULT CURRENT_TIMESTAMP);
INSERT INTO schema_version (version) VALUES (1);
CREATE TABLE validator_duties (
  rollup_address VARCHAR(42) NOT NULL, validator_address VARCHAR(42) NOT NULL, slot BIGINT NOT NULL, block_number BIGINT NOT NULL,
  block_index_within_checkpoint INTEGER NOT NULL DEFAULT 0,
  duty_type VARCHAR(30) NOT NULL CHECK (duty_type IN ('BLOCK_PROPOSAL', 'CHECKPOINT_PROPOSAL', 'ATTESTATION',
    'ATTESTATIONS_AND_SIGNERS', 'GOVERNANCE_VOTE', 'SLASHING_VOTE')),
  status VARCHAR(20) NOT NULL CHECK (status IN ('signing', 'signed')), message_hash VARCHAR(66) NOT NULL, signature VARCHAR(132),
  node_id VARCHAR(255) NOT NULL, lock_token VARCHAR(64) NOT NULL, started_at TIMESTAMP NOT NULL DEFAULT CURRENT_TIMESTAMP,
  completed_at TIMESTAMP, error_message TEXT,
  PRIMARY KEY (rollup_address, validator_address, slot, duty_type, block_index_within_checkpoint),
  CHECK (completed_at IS NULL OR completed_at >= started_at))";

/// The migration from schema 1 to a schema 3 with an expiry column.
const MIGRATION_TO_EXPIRY: &str =
    "ALTER TABLE validator_duties ADD checkpoint_number bigint, ADD expires_at timestamp; UPDATE schema_version SET version = 3";

fn attester() -> Address {
    Address::from_raw_public_key(&SigningKey::from_slice(&[7; 32]).unwrap().verifying_key().to_sec1_point(false).as_bytes()[1..])
}

/// Returns the SQL that inserts an attestation duty. If `is_signed`, the row has a valid signature of `hash`, which proves what
/// was signed.
fn row(slot: u64, hash: B256, is_signed: bool) -> String {
    let key = SigningKey::from_slice(&[7; 32]).unwrap();
    let (signature, recovery) = key.sign_prehash_recoverable(eip191(hash).get().as_slice());
    let bytes = [signature.to_bytes().as_slice(), &[27 + recovery.to_byte()]].concat();
    let (status, signature) =
        if is_signed { ("signed", format!("'0x{}'", hex::encode(bytes))) } else { ("signing", "NULL".to_owned()) };
    format!(
        "INSERT INTO validator_duties (rollup_address, validator_address, slot, block_number, block_index_within_checkpoint, duty_type, \
         status, message_hash, signature, node_id, lock_token) VALUES ('{ROLLUP}', '{}', {slot}, {slot}, -1, 'ATTESTATION', \
         '{status}', '{hash}', {signature}, 'node-1', 'token')",
        attester().to_string().to_lowercase()
    )
}

/// Starts a server that is set up as operators usually do it: one role owns the duties table, and a second role may write to it.
fn database() -> PostgresTestServer {
    let server = PostgresTestServer::start();
    server.execute("postgres", "CREATE ROLE signer LOGIN; GRANT CREATE ON SCHEMA public TO aztec");
    server.execute("aztec", SCHEMA);
    server.execute(
        "aztec",
        "GRANT SELECT, INSERT, UPDATE, DELETE ON validator_duties TO signer; GRANT INSERT ON validator_duties TO PUBLIC",
    );
    server.execute("signer", &format!("{}; {}", row(9, B256::repeat_byte(9), true), row(12, B256::repeat_byte(12), false)));
    server
}

fn import(url: &str, out: &Path) -> Output {
    let mut command = Command::new(env!("CARGO_BIN_EXE_ollin"));
    command.args(["duties", "import", "--from-postgres", url, "--l1-chain-id", "31337", "--out"]).arg(out);
    command.output().unwrap()
}

fn said(output: &Output) -> String {
    format!("{}{}", String::from_utf8_lossy(&output.stdout), String::from_utf8_lossy(&output.stderr))
}

#[test]
#[ignore = "needs PostgreSQL"]
fn a_postgres_import_reads_the_signed_duties_and_blocks_all_further_writes() {
    let (server, directory) = (database(), tempfile::tempdir().unwrap());
    let file = directory.path().join("duties.json");
    let imported = import(&server.url("aztec"), &file);
    assert!(imported.status.success(), "{}", said(&imported));
    assert!(said(&imported).contains("signer") && said(&imported).contains("PUBLIC"), "{}", said(&imported));

    let interchange = Interchange::parse(&std::fs::read(&file).unwrap()).unwrap();
    assert_eq!((interchange.rollup(), interchange.chain_id()), (ROLLUP.parse().unwrap(), 31337));
    let attester_entry = interchange.attesters()[&attester()];
    assert!(attester_entry.released && attester_entry.stop_line == Slot::new(12), "also what was only begun: {attester_entry:?}");
    let (duty, root) = interchange.duties().iter().next().unwrap();
    assert_eq!((interchange.duties().len(), duty.slot, *root), (1, Slot::new(9), eip191(B256::repeat_byte(9))));

    // Every write must now fail: the signer's, the owner's even after it grants itself access again, and a superuser's.
    let next = row(13, B256::repeat_byte(13), false);
    let (written, refusal) = server.psql("signer", &next);
    assert!(!written && refusal.contains("permission denied"), "{refusal}");
    let (written, refusal) = server.psql("aztec", &next);
    assert!(!written && refusal.contains("permission denied"), "{refusal}");
    for (role, statements) in [
        ("aztec", format!("GRANT ALL ON validator_duties TO aztec; {next}")),
        ("postgres", next.clone()),
        ("postgres", format!("SET session_replication_role = replica; {next}")),
        ("postgres", "DELETE FROM validator_duties".to_owned()),
        ("postgres", "TRUNCATE validator_duties".to_owned()),
    ] {
        let (written, refusal) = server.psql(role, &statements);
        assert!(!written && refusal.contains("was taken over by an Ollin cluster"), "{role}, {statements}: {refusal}");
    }
    // Repeating the import gives the same file, so an operator can rerun a command that was interrupted after its commit.
    let again = directory.path().join("again.json");
    let imported = import(&server.url("aztec"), &again);
    assert!(imported.status.success(), "{}", said(&imported));
    assert_eq!(std::fs::read(&again).unwrap(), std::fs::read(&file).unwrap());
}

#[test]
#[ignore = "needs PostgreSQL"]
fn a_postgres_import_by_a_role_that_does_not_own_the_table_fails_without_changes() {
    let (server, directory) = (database(), tempfile::tempdir().unwrap());
    let file = directory.path().join("duties.json");
    let refused = import(&server.url("signer"), &file);
    assert_eq!(refused.status.code(), Some(3), "{}", said(&refused));
    assert!(said(&refused).contains("connect as its owner, aztec"), "{}", said(&refused));
    assert!(!file.exists());
    server.execute("signer", &row(13, B256::repeat_byte(13), false));
}

#[test]
#[ignore = "needs PostgreSQL"]
fn a_postgres_import_refuses_an_unknown_schema_version_or_several_rollups() {
    let (server, directory) = (database(), tempfile::tempdir().unwrap());
    let file = directory.path().join("duties.json");
    server
        .execute("signer", &row(13, B256::repeat_byte(13), false).replace(ROLLUP, "0xdddddddddddddddddddddddddddddddddddddddd"));
    let refused = import(&server.url("postgres"), &file);
    assert!(refused.status.code() == Some(3) && said(&refused).contains("--rollup"), "{}", said(&refused));
    server.execute("aztec", "INSERT INTO schema_version (version) VALUES (3)");
    let refused = import(&server.url("postgres"), &file);
    assert!(refused.status.code() == Some(3) && said(&refused).contains("version 3"), "{}", said(&refused));
    server.execute("signer", &row(14, B256::repeat_byte(14), false));
}

/// Checks that the import waits for an open write transaction, and includes the row that the transaction wrote.
#[test]
#[ignore = "needs PostgreSQL"]
fn a_postgres_import_waits_for_an_open_write_transaction_and_includes_its_row() {
    let (server, directory) = (database(), tempfile::tempdir().unwrap());
    let file = directory.path().join("duties.json");
    let slow = format!("BEGIN; {}; SELECT pg_sleep(2); COMMIT", row(20, B256::repeat_byte(20), true));
    std::thread::scope(|scope| {
        let writer = scope.spawn(|| server.execute("signer", &slow));
        let begun = "SELECT count(*) FROM pg_locks l JOIN pg_class c ON c.oid = l.relation \
                     WHERE c.relname = 'validator_duties' AND l.mode = 'RowExclusiveLock'";
        let deadline = std::time::Instant::now() + std::time::Duration::from_secs(30);
        while server.execute("postgres", begun) == "0" {
            assert!(std::time::Instant::now() < deadline, "the writer does not begin");
        }
        let imported = import(&server.url("aztec"), &file);
        assert!(imported.status.success(), "{}", said(&imported));
        writer.join().unwrap();
    });
    let interchange = Interchange::parse(&std::fs::read(&file).unwrap()).unwrap();
    assert_eq!(interchange.stop_line(), Slot::new(20));
}
