//! Tests that an import names the cause if its URL leads to the wrong server, database or schema, and that its advice works.

use alloy_primitives::B256;

use crate::host::OperatorShell;
use crate::{database, row};

fn import(url: &str) -> String {
    format!("duties import --from-postgres {url} --l1-chain-id 31337 --out duties.json")
}

fn dry_run(url: &str) -> String {
    format!("duties import --from-postgres {url} --dry-run")
}

/// Asserts that a command is refused for `cause`, and returns the backquoted part of its advice.
async fn refusal(line: &str, cause: &str) -> String {
    let refused = OperatorShell::new().refused(line, "postgres").await;
    refused.assert_contains(cause).assert_contains("Nothing was changed");
    refused.err.split('`').nth(1).unwrap_or_default().to_owned()
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_standby_is_named_before_any_other_fault_and_serves_a_dry_run() {
    let (primary, shell) = (database(), OperatorShell::new());
    let standby = primary.standby();
    let url = standby.url("aztec");
    for url in [&url, &standby.url("signer"), &format!("{url}?options=-csearch_path=none")] {
        refusal(&import(url), "is a standby").await;
    }
    shell.run(&import(&format!("{url}?target_session_attrs=read-write"))).await.assert_exit(1).assert_contains("is a standby");
    shell.run(&dry_run(&url)).await.assert_exit(0);
    primary.execute("signer", &row(13, B256::ZERO, false));
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_read_only_default_is_named_with_the_parameter_that_lifts_it() {
    let server = database();
    for (scope, role) in [("ROLE aztec", "aztec"), ("DATABASE postgres", "postgres")] {
        server.execute("postgres", &format!("ALTER {scope} SET default_transaction_read_only = on"));
        let parameter = refusal(&import(&server.url(role)), "default_transaction_read_only is on").await;
        OperatorShell::new().run(&import(&format!("{}?{parameter}", server.url(role)))).await.assert_exit(0);
    }
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn the_advice_for_a_table_in_another_schema_leads_to_an_import() {
    let server = database();
    let url = server.url("aztec");
    server.execute("postgres", r#"CREATE SCHEMA "HA & nodes"; ALTER TABLE validator_duties SET SCHEMA "HA & nodes""#);
    server.execute("postgres", &refusal(&import(&url), "which role aztec may not use").await);
    let cause = r#"validator_duties is in the schema "HA & nodes", which is not in the search path"#;
    refusal(&dry_run(&url), cause).await;
    let parameter = refusal(&import(&url), cause).await;
    let parameter = refusal(&import(&format!("{url}?{parameter}")), "schema_version is in the schema public").await;
    let line = import(&format!("{url}?{parameter}"));
    server.execute("postgres", &refusal(&line, "may not create the function").await);
    assert_eq!(OperatorShell::new().run_json(&line).await["stop_line"], 12);

    server.execute("postgres", "CREATE SCHEMA second; CREATE TABLE second.validator_duties ()");
    refusal(&import(&url), "second each have a table").await;
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn an_import_from_the_wrong_database_lists_the_other_databases() {
    let server = database();
    let other = format!("{}_2", server.url("aztec"));
    OperatorShell::new().run(&import(&other)).await.assert_exit(1).assert_contains("VALIDATOR_HA_DATABASE_URL");
    server.execute("postgres", "CREATE DATABASE postgres_2");
    for line in [import(&other), dry_run(&other)] {
        refusal(&line, "(other databases of this server: postgres)").await;
    }
    server.execute("aztec", "DROP TABLE schema_version");
    refusal(&import(&server.url("aztec")), "has no table schema_version").await;
}
