//! Tests imports with `--keystore`, which also take the attesters that have no rows.

use alloy_primitives::{Address, B256, U256};
use ollin_guard::interchange::Interchange;
use serde_json::json;

use crate::host::{OperatorShell, RECIPIENT};
use crate::server::PostgresTestServer;
use crate::{MIGRATION_TO_EXPIRY, ROLLUP, database, row};

/// Returns a shell with a keystore of the attesters 1 to 1,000, and the command line that imports them into `duties.json`.
fn shell_with_keystore(server: &PostgresTestServer) -> (OperatorShell, String) {
    let attesters: Vec<_> = (1..=1000).map(|number| Address::from_word(U256::from(number).into())).collect();
    let (shell, validators) = (OperatorShell::new(), [json!({ "attester": attesters, "feeRecipient": RECIPIENT })]);
    shell.write("keys.json", json!({ "schemaVersion": 1, "remoteSigner": "https://signer.invalid", "validators": validators }));
    let options = "--l1-chain-id 31337 --drop-in --keystore keys.json --out duties.json";
    (shell, format!("duties import --from-postgres {} {options}", server.url("aztec")))
}

fn stop_lines(shell: &OperatorShell) -> Vec<u64> {
    let file = Interchange::parse(shell.read("duties.json").as_bytes()).unwrap();
    file.attesters().values().map(|attester| attester.stop_line.get()).collect()
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn an_import_takes_1000_keys_of_which_400_have_rows_from_a_table_with_expiry_and_two_rollups() {
    let (server, rollup) = (database(), Address::repeat_byte(0x11));
    let (shell, line) = shell_with_keystore(&server);
    let rows = format!(
        "INSERT INTO validator_duties SELECT '{rollup}', '0x' || lpad(to_hex(n), 40, '0'), n, 0, -1, 'ATTESTATION', 'signing', '0x', \
         NULL, 'node-1', 'token' FROM generate_series(1, 400) n"
    );
    server.execute("aztec", &format!("{MIGRATION_TO_EXPIRY}; {rows}; UPDATE validator_duties SET expires_at = '2020-01-01'"));
    let imported = shell.run(&format!("{line} --rollup {rollup}")).await.assert_exit(0);
    imported.assert_contains("600 more").assert_contains("`* 3`").assert_contains(&format!("ollin rollup add {ROLLUP}"));
    assert_eq!(stop_lines(&shell), Vec::from_iter((1..=400).chain([400; 600])));
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn an_import_with_a_keystore_locks_an_empty_table_only_on_the_operators_word() {
    let server = database();
    let (shell, line) = shell_with_keystore(&server);
    server.execute("aztec", "DELETE FROM validator_duties");
    let line = format!("{line} --rollup {ROLLUP}");
    shell.refused(&line, "postgres").await.assert_contains("is empty").assert_contains("to this command");
    shell.run(&format!("{line} --accept unheard")).await.assert_exit(0);
    assert_eq!(stop_lines(&shell), [0; 1000]);
    assert!(!server.psql("postgres", &row(13, B256::ZERO, false)).0);
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn an_import_with_a_half_written_keystore_or_an_unknown_column_leaves_the_nodes_signing() {
    let server = database();
    let (shell, line) = shell_with_keystore(&server);
    shell.write("half.json", &shell.read("keys.json")[..500]);
    for name in ["half.json", "missing.json"] {
        shell
            .refused(&line.replace("keys.json", name), "keystore")
            .await
            .assert_contains(name)
            .assert_omits("KEY_STORE_DIRECTORY");
    }
    server.execute("aztec", &format!("{MIGRATION_TO_EXPIRY}; ALTER TABLE validator_duties ADD owner_token text"));
    shell.refused(&line, "postgres").await.assert_contains("unknown column owner_token");
    server.execute("signer", &row(13, B256::ZERO, false));
}
