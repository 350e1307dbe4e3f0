//! Checks which SQL statements and parameters the database port accepts and rejects.

use alloy::primitives::Address;
use anyhow::Result;
use ollin_protocol::official::Family;
use ollin_test_servers::PostgresServer;

use super::probe::{PROBED_REPLICA, PortProbe};
use super::tools::psql;
use crate::drop_in::manual::ManualSection;
use crate::drop_in::wire::{ParameterFormat, PgTestClient, request};
use crate::drop_in::{NodeAccess, SignerClient, SigningOutcome, TestDuty, TestDutyKind, new_lock_token, statement};

pub(super) async fn run_scenario(probe: &mut PortProbe<'_>) -> Result<()> {
    probe.node.start().await?;
    refusals(probe).await?;
    unknown(probe).await?;
    malformed(probe).await?;
    rows_as_postgres(probe).await
}

/// Runs the SQL queries from the manual through `psql` and checks their output. Duties of every kind must have been signed
/// before.
pub(super) async fn check_manual_queries(probe: &mut PortProbe<'_>) -> Result<()> {
    let [queries] = ManualSection::read("Look at the duties")?.blocks("sql")?;
    let expected = ["1\n", "f\n", "|node-1|signed|2", "CHECKPOINT_PROPOSAL|node-1|1|1\n"];
    let queries: Vec<&str> = queries.trim().split_inclusive(';').map(str::trim).collect();
    probe.check("every query of the manual has an expected answer", queries.len() == expected.len());
    for (query, expected) in queries.into_iter().zip(expected) {
        let (succeeded, said) = psql(probe.cluster, &probe.access, "", query).await?;
        let holds = succeeded && said.contains(expected);
        probe.check(format!("psql {query:.30}: {:.200}", said.replace('\n', " ")), holds);
    }
    Ok(())
}

async fn refusals(probe: &mut PortProbe<'_>) -> Result<()> {
    let bundle = probe.duty(1, TestDutyKind::Bundle);
    let first = probe.node.sign(&bundle).await?;
    probe.check(format!("a slot above the floor: {first:?}"), first == SigningOutcome::Signed);
    check_final_refusal(probe, "a slot long over", &TestDuty::new(&bundle.attester, 3, TestDutyKind::Attestation), "is over")
        .await?;
    check_final_refusal(probe, "an attester that is not bound", &probe.duty(2, TestDutyKind::Attestation), "bound").await?;
    let remedy = |status: &serde_json::Value| status["official_nodes"]["refusals"].to_string().contains("ollin attester add");
    probe.check(
        "the status tells of it, with the remedy",
        probe.cluster.wait_for_status(PROBED_REPLICA, "the refusal", remedy).await.is_ok(),
    );
    let early = TestDuty { slot: bundle.slot + 50, ..bundle.conflicting() };
    let answer = probe.node.insert(&early, &new_lock_token()).await;
    probe.check_refused("a slot beyond the horizon", &answer, &["55000", &early.slot.to_string()]);
    probe.site.wait_for_slot(bundle.slot + 1 - probe.slots_ahead()).await?;
    check_final_refusal(
        probe,
        "a bundle with the same hash in the next slot",
        &TestDuty { slot: bundle.slot + 1, ..bundle },
        "hash",
    )
    .await
}

/// Checks that `duty` is refused permanently, with a reason that contains `word`. The database port reports such a refusal in a
/// result row instead of an SQL error, so that the official node skips the duty.
pub(super) async fn check_final_refusal(probe: &mut PortProbe<'_>, what: &str, duty: &TestDuty, word: &str) -> Result<()> {
    let verdict = probe.node.sign(duty).await?;
    probe.check(format!("{what}: {verdict:?}"), verdict.refusal().is_some_and(|reason| reason.contains(word)));
    Ok(())
}

async fn unknown(probe: &mut PortProbe<'_>) -> Result<()> {
    let (family, mut connection) = (probe.node.family, PgTestClient::open(&probe.access).await?);
    let (other, migrations) = if family == Family::V4 { (Family::V5, 1) } else { (Family::V4, 2) };
    let unknown_column = statement::insert(Family::V5)
        .replacen("started_at )", "started_at, owner_token )", 1)
        .replace("TIMESTAMP)", "TIMESTAMP, $11)");
    for (what, text, count) in [
        ("a statement of nobody", "TRUNCATE validator_duties", 0),
        ("the other family's insert", statement::insert(other), 10),
        ("an insert with an unknown column", &unknown_column, 11),
    ] {
        let answer = connection.query(text, &vec!["0".to_owned(); count]).await;
        probe.check_refused(what, &answer, &["0A000", &format!("{text:.79}"), "ollin duties list"]);
    }
    probe.check_refused("a migration's transaction", &connection.query("BEGIN;", &[]).await, &["25006"]);
    let answer = connection.query(statement::DELETE_OTHER_ROLLUPS, &[Address::repeat_byte(0x22).to_string()]).await;
    probe.check_refused("the start of another rollup's node", &answer, &["42501"]);
    let rows = connection.query(statement::MIGRATIONS, &[]).await?.rows;
    let names = &["1_initial-schema", "2_add-checkpoint-number"][..migrations];
    probe.check("the connection stays, and all migrations are applied", rows.iter().map(|row| &row["name"]).eq(names));
    Ok(())
}

async fn malformed(probe: &mut PortProbe<'_>) -> Result<()> {
    let (insert, mut connection) = (statement::insert(probe.node.family), PgTestClient::open(&probe.access).await?);
    let duty = probe.duty(1, TestDutyKind::Block(0));
    let columns = probe.node.columns(&duty, &new_lock_token());
    let with = |column: &str, value: &str| -> Vec<String> {
        columns.iter().map(|(name, good)| if *name == column { value } else { good }.to_owned()).collect()
    };
    for (column, value) in [
        ("rollup_address", "0x12"),
        ("validator_address", "nobody"),
        ("slot", "-1"),
        ("slot", "9223372036854775808"),
        ("block_index_within_checkpoint", "-1"),
        ("duty_type", "TXS"),
        ("message_hash", "0x1234"),
        ("node_id", ""),
        ("node_id", &"n".repeat(256)),
        ("lock_token", ""),
        ("lock_token", &"a".repeat(65)),
    ] {
        probe.check_refused(
            &format!("{column} '{value:.20}'"),
            &connection.query(insert, &with(column, value)).await,
            &["22023", column],
        );
    }
    let answer = connection.query(insert, &with("duty_type", "ATTESTATION")).await;
    probe.check_refused("an attestation with an index", &answer, &["22023", "block_index_within_checkpoint"]);
    let answer = connection.query(insert, &with("rollup_address", &Address::repeat_byte(0x22).to_string())).await;
    probe.check_refused("an insert for another rollup", &answer, &["42501"]);
    let good = with("node_id", "node-1");
    probe.check_refused("a parameter too few", &connection.query(insert, &good[1..]).await, &["22023"]);
    connection.send(&request(insert, &good, ParameterFormat::Binary)).await?;
    probe.check_refused("binary parameters", &connection.read_result().await, &["22023"]);
    let verdict = probe.node.sign(&duty.conflicting()).await?;
    probe.check(format!("none of them has claimed the duty: {verdict:?}"), verdict == SigningOutcome::Signed);
    Ok(())
}

/// Checks that an insert returns the same columns, types and values as a real PostgreSQL server. The column types matter because
/// they determine how the node's JavaScript client parses the row.
async fn rows_as_postgres(probe: &mut PortProbe<'_>) -> Result<()> {
    let (family, postgres) = (probe.node.family, PostgresServer::start()?);
    let access = NodeAccess::create_database(&postgres, "duties")?;
    let mut peer = SignerClient::new(access, family, probe.site.rollup)?;
    peer.query(&statement::schema(family), &[]).await?;
    let columns = probe.node.columns(&probe.duty(3, TestDutyKind::Block(0)), &new_lock_token());
    let parameters: Vec<String> = columns.into_iter().map(|(_, value)| value).collect();
    let mut answers = Vec::new();
    for client in [&mut peer, &mut probe.node] {
        let mut answer = client.query(statement::insert(family), &parameters).await?;
        answer.rows.iter_mut().filter_map(|row| row.get_mut("started_at")).for_each(String::clear);
        answers.push(format!("{answer:?}"));
    }
    answers.dedup();
    probe.check(format!("a new row has PostgreSQL's columns, types and values {:?}", &answers[1..]), answers.len() == 1);
    Ok(())
}
