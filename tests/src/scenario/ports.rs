//! The scenario that checks which requests the database port and the signer port accept and reject. It covers both node families,
//! using the harness's own client and `psql`.

mod calls;
mod connections;
mod error_classes;
mod login_keys;
mod probe;
mod rules;
mod statements;
mod tools;

use std::time::Duration;

use anyhow::Result;
use ollin_protocol::official::Family;
use serde_json::json;

use self::probe::PortProbe;
use super::metrics::series;
use crate::child::run;
use crate::clock::now_ms;
use crate::cluster::TestCluster;
use crate::drop_in::manual::ManualSection;
use crate::drop_in::wire::PgTestClient;
use crate::drop_in::{NodeAccess, SignerClient, TestDuty, TestDutyKind, attester, new_lock_token};
use crate::report::ScenarioOutcome;
use crate::test_chain::{STEP_TIMEOUT, TestChain};
use crate::wait::until;

const PROTECTION_SETTINGS: [&str; 3] = ["OLLIN_PORTS_SECRET_FILE", "OLLIN_PORTS_CERTIFICATE", "OLLIN_PORTS_KEY"];

pub(super) async fn run_scenario(site: &TestChain) -> Result<ScenarioOutcome> {
    let mut outcome = ScenarioOutcome::new("ports", &[]);
    login_keys::run_scenario(site, &mut outcome).await?;
    rules::check_late_replica(site, &mut outcome).await?;
    rules::check_second_rollup(site, &mut outcome).await?;
    let keys = [0, 1, 2, 4].map(attester);
    let (mut earlier, mut later) = (TestCluster::prepare(site, "4", &keys).await?, TestCluster::prepare(site, "5", &keys).await?);
    unprotected_start(&earlier, &mut outcome).await?;
    // Only one member supports the test-only rules version, so the cluster must begin at the version before it.
    earlier.replica_mut(1).set_env("OLLIN_NEXT_RULES", "true");
    PROTECTION_SETTINGS.into_iter().for_each(|name| later.replica_mut(connections::UNSECURED_REPLICA).unset_env(name));
    for cluster in [&mut earlier, &mut later] {
        cluster.replica_mut(calls::ETH_SIGN_REPLICA).set_env("OLLIN_ALLOW_ETH_SIGN", "true");
    }
    tokio::try_join!(earlier.start(), later.start())?;
    before_creation(site, &earlier, &mut outcome).await?;
    // Attester 2 has a key but is not bound to the cluster. Attester 3 is bound but has no key.
    let bound = [0, 1, 3, 4].map(attester);
    let floors = tokio::try_join!(earlier.create(Family::V4, &bound), later.create(Family::V5, &bound))?;
    for cluster in [&earlier, &later] {
        rules::check_newest_version(cluster, &mut outcome).await;
    }

    let mut probe = PortProbe::new(site, &later, Family::V5, &mut outcome)?;
    // A node that starts early enough makes its first request for the floor slot itself, so test that slot.
    site.wait_for_slot(floors.1 - 1).await?;
    statements::check_final_refusal(
        &mut probe,
        "a slot at the floor",
        &TestDuty::new(&bound[0], floors.1, TestDutyKind::Attestation),
        "floor",
    )
    .await?;
    tools::harmless_statements(&mut probe).await?;
    tools::health_checks(&mut probe).await?;
    connections::run_scenario(&mut probe).await?;
    let stray = NodeAccess { database: earlier.access("node-1", &[1]).database, ..later.access("node-1", &[1]) };
    probe.check_refused(
        "a node that strays to another cluster with the same secret",
        &PgTestClient::open(&stray).await,
        &["3D000"],
    );
    for (cluster, family, floor) in [(&later, Family::V5, floors.1), (&earlier, Family::V4, floors.0)] {
        let mut probe = PortProbe::new(site, cluster, family, &mut outcome)?;
        site.wait_for_slot(floor + 1 - probe.slots_ahead()).await?;
        let begun = Duration::from_millis(now_ms());
        statements::run_scenario(&mut probe).await?;
        calls::run_scenario(&mut probe).await?;
        statements::check_manual_queries(&mut probe).await?;
        error_classes::run_scenario(&mut probe).await?;
        check_metrics(&mut probe, begun).await?;
    }
    for (cluster, family) in [(&mut earlier, Family::V4), (&mut later, Family::V5)] {
        closed_while_signing(site, cluster, family, &mut outcome).await?;
    }
    error_classes::draining(&mut PortProbe::new(site, &later, Family::V5, &mut outcome)?).await?;
    drop(later);
    let (served, ()) =
        tokio::try_join!(connections::served_after_sigterm(&earlier), rules::check_first_version(site, &mut outcome))?;
    let fits = (Duration::from_secs(20)..Duration::from_secs(30)).contains(&served);
    outcome.check(format!("a replica that stops keeps a connection in use for two idle time-outs: {served:.1?}"), fits);
    for row in ManualSection::read("Errors")?.rows() {
        let error = row[0].split('`').nth(1).unwrap_or(&row[0]);
        let was_seen = outcome.checks.iter().any(|check| check.passed && check.what.contains(error));
        outcome.check(format!("the manual's error '{error}' was seen"), was_seen);
    }
    Ok(outcome)
}

/// Checks the port metrics of the `PROBED_REPLICA` replica after the SQL and signer checks. `begun` is the Unix time at which
/// those checks started.
async fn check_metrics(probe: &mut PortProbe<'_>, begun: Duration) -> Result<()> {
    let metrics = probe.cluster.replica(probe::PROBED_REPLICA).public().text("/metrics").await?;
    for (name, labels, least) in [
        ("ollin_ports_open", "", 1.0),
        ("ollin_official_inserts_total", r#"{answer="granted"}"#, 1.0),
        ("ollin_official_inserts_total", r#"{answer="refused"}"#, 1.0),
        ("ollin_official_refusals_total", r#"{reason="unbound"}"#, 1.0),
        ("ollin_official_signatures_total", "", 1.0),
        ("ollin_official_last_asked_seconds", r#"{node="node-1"}"#, begun.as_secs_f64()),
    ] {
        let value = series(&metrics, name).find(|(found, _)| *found == labels).map(|(_, value)| value);
        probe.check(format!("{name}{labels} is {value:?}"), value >= Some(least));
    }
    Ok(())
}

async fn unprotected_start(cluster: &TestCluster, outcome: &mut ScenarioOutcome) -> Result<()> {
    let mut recipe = cluster.replica(1).process_spec("unprotected.log");
    recipe.environment.retain(|name, _| !PROTECTION_SETTINGS.contains(&name.as_str()));
    recipe.environment.insert("OLLIN_PORTS_LISTEN_ADDRESS".into(), "0.0.0.0".into());
    let (status, said) = run(recipe, STEP_TIMEOUT).await?;
    let said = said.lines().last().unwrap_or_default();
    let names_all = PROTECTION_SETTINGS.iter().all(|name| said.contains(name));
    outcome.check(format!("no start beyond loopback without certificate and secrets: {said}"), !status.success() && names_all);
    Ok(())
}

/// Checks that the way to a replica can be tried before the creation, and that nothing is granted or signed (safety rule R9).
async fn before_creation(site: &TestChain, cluster: &TestCluster, outcome: &mut ScenarioOutcome) -> Result<()> {
    let mut node = SignerClient::new(cluster.access("node-1", &[1]), Family::V4, site.rollup)?;
    let list = || async { node.call("eth_accounts", json!([])).await.ok() };
    let accounts = until("the accounts before `create`", STEP_TIMEOUT, list).await?.to_string();
    outcome.check("a replica lists its attesters before `create`", accounts.contains(&format!("{:#x}", attester(0).address)));
    let duty = TestDuty::new(&attester(0), site.clock.slot_now(), TestDutyKind::Attestation);
    let claim = node.insert(&duty, &new_lock_token()).await.map(drop);
    for (what, result) in
        [("a claim", claim), ("a start", node.start().await), ("a signature", node.signature(&duty).await.map(drop))]
    {
        let fault = result.err().map(|fault| format!("{fault:#}")).unwrap_or_default();
        outcome.check(format!("{what} before `create`: {fault}"), fault.contains("not created"));
    }
    Ok(())
}

/// Cuts the power of all replicas between a node's `INSERT` and its `UPDATE`, which makes the cluster close the slot. Checks that
/// the `UPDATE` and the signing request are then refused. Nodes of versions 5 and 6 get the result `UPDATE 0`. Nodes of 4.x would
/// ignore that result, so they get an error.
async fn closed_while_signing(
    site: &TestChain,
    cluster: &mut TestCluster,
    family: Family,
    outcome: &mut ScenarioOutcome,
) -> Result<()> {
    let mut probe = PortProbe::new(site, cluster, family, outcome)?;
    let (duty, token) = (probe.duty(4, TestDutyKind::Bundle), new_lock_token());
    probe.node.insert_with_retries(&duty, &token).await?;
    (1..=3).try_for_each(|id| cluster.power_off(id))?;
    cluster.start().await?;
    cluster.wait_until_serving().await?;
    cluster.wait_for_status(probe::PROBED_REPLICA, "a closing", |status| status["closed"].as_u64() >= Some(duty.slot)).await?;
    let mut probe = PortProbe::new(site, cluster, family, outcome)?;
    // A companion must also get a final refusal at both ports. Otherwise it would retry until it found a replica that does not
    // know yet that the slot is closed.
    for (whose, mut client) in [("a node's", probe.client("")?), ("a companion's", probe.companion()?)] {
        let (what, answer) =
            (format!("{whose} update in a closed slot"), client.update(&duty, &client.own_signature(&duty)?, &token).await);
        match family {
            Family::V4 => probe.check_refused(&what, &answer, &["55000"]),
            Family::V5 => probe.check(format!("{what}: {answer:?}"), answer.is_ok_and(|tag| tag == "UPDATE 0")),
        }
        probe.check_refused(&format!("{whose} signer's call in a closed slot"), &client.signature(&duty).await, &["-32000"]);
    }
    Ok(())
}
