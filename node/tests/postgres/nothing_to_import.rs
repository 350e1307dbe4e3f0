//! Tests imports from a PostgreSQL database that holds no duty to import. `ollin` then prints advice with an SQL statement and
//! commands, which each test extracts and runs.

use alloy_primitives::{Address, B256};

use crate::cluster::{self, ADMIN, LoopbackCluster, UNUSED};
use crate::host::{FinishedCommand, OperatorShell, on_l1, until};
use crate::server::PostgresTestServer;
use crate::{ROLLUP, attester, database, row};

const OTHER_ROLLUP: &str = "0xabcdefabcdefabcdefabcdefabcdefabcdefabcd";

/// Returns a database with the schema of official release 6, in which all rows have expired and been deleted.
fn empty_database() -> PostgresTestServer {
    let server = database();
    server.execute("aztec", "DELETE FROM validator_duties; UPDATE schema_version SET version = 2");
    server
}

fn import(server: &PostgresTestServer, options: &str) -> String {
    format!("duties import --from-postgres {} --l1-chain-id 31337 {options}", server.url("aztec"))
}

/// Returns the first backquoted text in the command's error output that begins with `start`.
fn advised<'a>(refused: &'a FinishedCommand, start: &str) -> &'a str {
    refused.err.split('`').find(|quoted| quoted.starts_with(start)).unwrap_or_else(|| panic!("no `{start}` in {}", refused.err))
}

/// Returns the `INSERT` statement that an official node of `rollup` runs before it signs.
fn insert(rollup: &str) -> String {
    row(30, B256::repeat_byte(30), false).replace(ROLLUP, rollup)
}

#[track_caller]
fn assert_locked(server: &PostgresTestServer, rollup: &str) {
    for role in ["signer", "aztec", "postgres"] {
        let (written, refusal) = server.psql(role, &insert(rollup));
        assert!(!written && refusal.contains("violates check constraint"), "{role}: {refusal}");
    }
}

#[tokio::test]
#[ignore = "needs the development L1 and PostgreSQL"]
async fn the_steps_suggested_for_an_empty_duties_table_lock_it_and_create_a_cluster() {
    let (server, (l1, host, _)) = (empty_database(), on_l1().await);
    let cluster = LoopbackCluster::new(&l1, &host, 3);
    let replicas = [1, 2, 3].map(|id| format!("--replica {id}={}", cluster.address(id))).join(" ");
    host.run_json(&format!("cluster certificates --out cluster {replicas}")).await;
    let _replicas = [1, 2, 3].map(|id| {
        let mut host = cluster.host(id).with("OLLIN_DATABASE_PORT", UNUSED).with("OLLIN_PORTS_LISTEN_ADDRESS", cluster.ip(id));
        host.variables.remove("KEY_STORE_DIRECTORY");
        cluster::start(&host, "start --node")
    });
    let at = |id| format!("--admin-url {} --api-key-file admin.key", cluster.url(id, ADMIN));
    // Some commands succeed only at the leader, and none before the replicas have started.
    let at_any_replica = async |line: String| {
        let attempt = async || {
            for id in [1, 2] {
                let ran = host.run(&format!("{line} {}", at(id))).await;
                if ran.exit == 0 {
                    return ran;
                }
            }
            host.run(&format!("{line} {}", at(3))).await
        };
        until(&line, attempt, |ran| ran.exit == 0).await
    };
    at_any_replica("cluster upgrade".to_owned()).await;
    let line = import(&server, &format!("--drop-in --family 5/6 {}", at(1)));

    server.execute("signer", &insert(OTHER_ROLLUP));
    let refused = until("replica 1", async || host.run(&line).await, |ran| ran.exit == 3).await;
    refused.assert_contains("holds duties only of rollup").assert_contains("again with `--rollup ADDRESS`");
    server.execute("signer", "DELETE FROM validator_duties");

    let refused = host.refused(&line, "postgres").await;
    refused.assert_contains("is empty").assert_contains("24 hours").assert_omits("again with `--rollup");
    server.execute("aztec", advised(&refused, "ALTER TABLE"));
    assert_locked(&server, &l1.info().rollup.to_string());
    let command = |start| advised(&refused, start).trim_start_matches("ollin ");
    let second = Address::repeat_byte(2).to_string();
    at_any_replica(command("ollin cluster create").replace("ADDRESS,...", &attester().to_string())).await;
    at_any_replica(command("ollin attester add").replace("ADDRESS", &second)).await;
    let list = async || host.run(&format!("duties list {}", at(1))).await;
    let listed = until("the second attester", list, |ran| ran.out.contains(&format!("{second}, drop-in"))).await;
    listed.assert_contains(&format!("{}, drop-in", attester()));
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn the_suggested_sql_to_lock_an_empty_duties_table_fails_if_a_row_was_added_since() {
    let (server, host) = (empty_database(), OperatorShell::new());
    let line = import(&server, &format!("--rollup {ROLLUP} --out duties.json"));
    let refused = host.refused(&line, "postgres").await;
    refused.assert_contains("is empty").assert_contains("Nothing was changed");
    assert!(!host.path("duties.json").exists());

    server.execute("signer", &insert(ROLLUP));
    let (locked, refusal) = server.psql("aztec", advised(&refused, "ALTER TABLE"));
    assert!(!locked && refusal.contains("violated by some row"), "{refusal}");
    assert_eq!(host.run_json(&line).await["stop_line"], 30);
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn the_sql_suggested_for_a_table_of_other_rollups_blocks_writes_for_every_rollup() {
    let (server, host) = (database(), OperatorShell::new());
    let refused = host.refused(&import(&server, &format!("--rollup {OTHER_ROLLUP} --out duties.json")), "postgres").await;
    refused.assert_contains(&format!("only of {ROLLUP}")).assert_contains("--family 4.x");
    server.execute("aztec", advised(&refused, "ALTER TABLE"));
    assert_locked(&server, OTHER_ROLLUP);
    assert_locked(&server, ROLLUP);
}

#[tokio::test]
async fn importing_an_empty_file_or_a_database_dump_is_refused_with_advice() {
    let host = OperatorShell::new();
    let dump = "--\n-- PostgreSQL database dump\n--\n\nCOPY public.validator_duties (slot) FROM stdin;\n\\.\n";
    for (text, fault) in [("", "is empty"), (" \n", "is empty"), (dump, "is a dump")] {
        host.write("file", text);
        for line in ["duties import file".to_owned(), format!("attester add {} --after file", attester())] {
            host.refused(&line, "file").await.assert_contains(fault).assert_contains("--from-postgres");
        }
    }
}
