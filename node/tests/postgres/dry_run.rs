//! Tests `ollin duties import --dry-run` under a role that may only read.

use std::sync::atomic::{AtomicBool, Ordering};

use alloy_primitives::{B256, keccak256};
use serde_json::Value;

use crate::host::{OperatorShell, on_l1};
use crate::server::PostgresTestServer;
use crate::{MIGRATION_TO_EXPIRY, ROLLUP, attester, database, row};

const OTHER_ROLLUP: &str = "0xdddddddddddddddddddddddddddddddddddddddd";

/// Returns a database of schema 1 with two rows, and the command line of a dry run on it.
fn readable_database() -> (PostgresTestServer, String) {
    let server = database();
    server.execute("postgres", "CREATE ROLE reader LOGIN; ALTER ROLE reader SET default_transaction_read_only = on");
    server.execute("aztec", "GRANT SELECT ON validator_duties, schema_version TO reader");
    let line = format!("duties import --from-postgres {} --dry-run", server.url("reader"));
    (server, line)
}

/// Returns the SQL with which `node` claims a block at the Unix time `time`. The index -1 claims the checkpoint.
fn claim(slot: u64, index: i32, node: &str, time: u64) -> String {
    let (kind, hash) = (if index < 0 { "CHECKPOINT" } else { "BLOCK" }, keccak256(format!("{slot} {index}")));
    format!(
        "INSERT INTO validator_duties VALUES ('{ROLLUP}', '{:#x}', {slot}, 0, {index}, '{kind}_PROPOSAL', 'signing', '{hash}', NULL, \
         '{node}', 'token', to_timestamp({time}));",
        attester()
    )
}

#[track_caller]
fn assert_refused(rollup: &Value, expected: &[(u64, &str)]) {
    let refused = rollup["refused"].as_array().unwrap();
    let fits =
        |(duty, (slot, reason)): (&Value, &(u64, &str))| duty["slot"] == *slot && duty["reason"].to_string().contains(reason);
    assert!(refused.len() == expected.len() && refused.iter().zip(expected).all(fits), "{rollup:#}");
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_dry_run_lists_each_duty_that_the_rules_of_the_nodes_family_refuse() {
    let ((server, line), shell) = (readable_database(), OperatorShell::new());
    let blocks = [
        claim(10, 3, "node-1", 1),
        [claim(20, 0, "node-1", 1), claim(20, 1, "node-2", 2)].concat(),
        [claim(21, 0, "node-1", 1), claim(21, 1, "node-1", 3), claim(21, -1, "node-1", 2)].concat(),
        [claim(22, 0, "node-2", 1), claim(22, -1, "node-2", 3), claim(22, 1, "node-2", 2)].concat(),
        claim(23, 1, "node-1", 1),
        claim(20, 0, "node-2", 1).replace(ROLLUP, OTHER_ROLLUP),
    ];
    server.execute("signer", &blocks.concat());
    shell.run(&line).await.assert_exit(0).assert_contains("would have refused 0").assert_contains("add --l1-rpc-urls");

    server.execute("aztec", MIGRATION_TO_EXPIRY);
    server.execute("signer", &[claim(25, 72, "node-1", 1), claim(26, 0, "", 1), row(24, B256::repeat_byte(12), false)].concat());
    let report = shell.run(&format!("{line} --json")).await.assert_exit(3).json();
    let expected = [
        (9, "not the attester's signature"),
        (20, "node-1 holds block 0"),
        (21, "no new block may follow"),
        (23, "no node holds block 0"),
        (24, "same message hash"),
        (25, "at most 72 blocks"),
        (26, "node_id"),
    ];
    assert_refused(&report["rollups"][0], &expected);
    shell.run(&format!("{line} --rollup {OTHER_ROLLUP}")).await.assert_exit(0).assert_contains("`* 3`");
    shell.refused(&format!("{line} --rollup {}", attester()), "postgres").await.assert_contains("no duty of rollup");
    shell.refused(&format!("{line} --drop-in --family 4.x"), "family").await;
}

#[test]
#[ignore = "needs PostgreSQL"]
fn a_dry_run_reports_a_second_builder_in_a_long_table_while_the_nodes_keep_signing() {
    let ((server, line), is_done) = (readable_database(), AtomicBool::new(false));
    server.execute("aztec", &format!("DELETE FROM validator_duties; {MIGRATION_TO_EXPIRY}"));
    let earlier = "INSERT INTO validator_duties SELECT rollup_address, validator_address, n, 0, 0, duty_type, status, \
                   '0x' || lpad(n::text, 64, '0'), NULL, node_id, lock_token FROM validator_duties, generate_series(1, 4999) n;";
    server.execute("signer", &[&claim(5000, 0, "node-1", 1), earlier, &claim(5000, 1, "node-2", 2)].concat());
    let sign = |slot| server.execute("signer", &format!("SET lock_timeout = 1; {}", claim(slot, 0, "node-1", 3)));
    let output = std::thread::scope(|scope| {
        scope.spawn(|| (5002..).take_while(|_| !is_done.load(Ordering::Relaxed)).map(sign).for_each(drop));
        let output = OperatorShell::new().command(&line).as_std_mut().output();
        is_done.store(true, Ordering::Relaxed);
        output.unwrap()
    });
    let said = crate::said(&output);
    assert!(output.status.code() == Some(3) && said.contains("refused 1\n  slot 5000, BLOCK_PROPOSAL 1 of"), "{said}");
    sign(5001);
}

#[tokio::test]
#[ignore = "needs the development L1 and PostgreSQL"]
async fn a_dry_run_with_l1_finds_claims_that_came_too_early_or_too_late_in_any_time_zone() {
    let ((server, line), (l1, shell, _)) = (readable_database(), on_l1().await);
    shell.run(&line).await.assert_exit(1).assert_contains("cannot be read from --l1-rpc-urls");
    server.execute("postgres", "ALTER DATABASE postgres SET timezone = 'Asia/Tokyo'");
    server.execute("aztec", &format!("DELETE FROM validator_duties; {MIGRATION_TO_EXPIRY}"));
    let start = |slot| l1.info().genesis_time + slot * l1.info().slot_duration;
    let times = [(20, start(19) - 14), (30, start(29) - 15), (40, start(42) - 1), (50, start(52))];
    let claims = times.map(|(slot, time)| claim(slot, 0, "node-1", time)).concat();
    server.execute("signer", &claims.replace(ROLLUP, &l1.info().rollup.to_string()));
    let report = shell.run(&format!("{line} --json")).await.assert_exit(3).json();
    assert_refused(&report["rollups"][0], &[(30, "3 s before its slot opens"), (50, "claimed in slot 52")]);
}

#[tokio::test]
async fn a_dry_run_and_a_keystore_are_refused_where_they_would_be_ignored() {
    for options in ["file --dry-run", "file --keystore keys", "--from-postgres url --dry-run --out file", "--from-postgres url"] {
        OperatorShell::new().run(&format!("duties import {options}")).await.assert_exit(2);
    }
}
