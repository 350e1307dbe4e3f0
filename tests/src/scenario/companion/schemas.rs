//! Tests that a node of a later database schema signs through its companion, beside a node of today's schema.

use anyhow::Result;
use ollin_protocol::official::Family;

use super::CompanionScenario;
use crate::drop_in::statement::{self, Schema};
use crate::drop_in::wire::PgTestClient;
use crate::drop_in::{SignerClient, SigningOutcome, TestDutyKind, new_lock_token};
use crate::test_chain::STEP_TIMEOUT;
use crate::wait::until;

pub(super) async fn run_scenario(setup: &mut CompanionScenario<'_>) -> Result<()> {
    let (_companion, mut later) = setup.node_at(1).await?;
    let mut earlier = SignerClient::new(setup.cluster.access("node-2", &[2]), Family::V5, later.rollup)?;
    later.schema = Schema::WithExpiry;
    setup.refused("the start of a node of schema 3 without an entry", &later.start().await, &["version"]);
    set_schema(setup, "node-1 3 3_add-expiry\n", "3").await?;
    tokio::try_join!(later.start(), earlier.start())?;
    let migrations = later.query(statement::MIGRATIONS, &[]).await?.rows;
    setup
        .outcome
        .check("the node's migration counts as applied", migrations.last().is_some_and(|row| row["name"] == "3_add-expiry"));

    let duty = setup.duty(TestDutyKind::Attestation);
    let two_rows = Schema::WithExpiry.insert().replace("ON CONFLICT", ", ($1) ON CONFLICT");
    let values: Vec<_> = later.columns(&duty.conflicting(), &new_lock_token()).into_iter().map(|(_, value)| value).collect();
    setup.refused("a claim of two rows", &later.query(&two_rows, &values).await, &["0A000", "ollin node check"]);
    let first = later.sign(&duty).await?;
    let deleted = later.query("delete from VALIDATOR_DUTIES", &[]).await?.tag;
    let second = earlier.sign(&duty.conflicting()).await?;
    setup.outcome.check(
        format!("a duty that schema 3 signed stays bound for schema 2: {first:?}, {deleted}, {second:?}"),
        (first, deleted.as_str(), second) == (SigningOutcome::Signed, "DELETE 0", SigningOutcome::OtherData),
    );

    setup.cluster.write_file("schemas", "node-1")?;
    setup.cluster.wait_for_status(1, "a warning", |status| status["warnings"].to_string().contains("SCHEMA_FILE")).await?;
    setup.outcome.check("an invalid schema file leaves the node's version in effect", later.start().await.is_ok());
    setup.cluster.write_file("schemas", "node1 3")?;
    setup.cluster.wait_for_status(1, "a mistyped login", |status| status["warnings"].to_string().contains("is no login")).await?;
    set_schema(setup, "", "2").await
}

/// Writes the schema file, and waits until every replica tells `node-1` this version.
async fn set_schema(setup: &CompanionScenario<'_>, text: &str, version: &str) -> Result<()> {
    setup.cluster.write_file("schemas", text)?;
    for access in [1, 2, 3].map(|id| setup.cluster.access("node-1", &[id])) {
        let is_told = || async {
            let answer = PgTestClient::open(&access).await.ok()?.query(statement::VERSION, &[]).await.ok()?;
            (answer.rows.first()?["version"] == version).then_some(())
        };
        until("the new schema version", STEP_TIMEOUT, is_told).await?;
    }
    Ok(())
}
