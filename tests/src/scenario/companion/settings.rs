//! Tests companions with wrong settings, and the rotation of a node's secret.

use std::net::{Ipv4Addr, TcpListener};
use std::time::{Duration, Instant};

use anyhow::Result;
use serde_json::{Value, json};

use super::CompanionScenario;
use crate::cluster::TestCluster;
use crate::drop_in::wire::PgTestClient;
use crate::drop_in::{CompanionProcess, NodeAccess, SignerClient, statement};
use crate::test_chain::STEP_TIMEOUT;
use crate::wait::until;

/// The time within which a misconfigured companion should return an error to its node. The limit is above the one second that a
/// replica takes to reject a wrong password, and below the 10 s for which a companion retries temporary failures.
const MAX_REFUSAL_TIME: Duration = Duration::from_secs(5);

pub(super) async fn run_scenario(setup: &mut CompanionScenario<'_>) -> Result<()> {
    refused_starts(setup).await?;
    no_replica_accepts(setup).await?;
    one_replica_does_not_fit(setup).await?;
    new_secret(setup).await
}

fn launch(setup: &mut CompanionScenario<'_>, replicas: &NodeAccess, changes: &[(&str, &str)]) -> Result<CompanionProcess> {
    let directory = setup.next_directory();
    let mut settings = CompanionProcess::prepare(replicas, &directory)?;
    settings.extend(changes.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())));
    CompanionProcess::launch(replicas, &directory, settings)
}

async fn refused_starts(setup: &mut CompanionScenario<'_>) -> Result<()> {
    let (access, taken) = (setup.cluster.access("node-1", &[1, 2, 3]), TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?);
    let (all_secrets, port) =
        (setup.cluster.directory.join("secrets").display().to_string(), taken.local_addr()?.port().to_string());
    for (changes, expected) in [
        (&[("OLLIN_PORTS_SECRET_FILE", "")][..], "set OLLIN_PORTS_SECRET_FILE"),
        (&[("OLLIN_PORTS_SECRET_FILE", &access.secret)], "a file that exists"),
        (&[("OLLIN_PORTS_SECRET_FILE", &all_secrets)], "keep only the line of this companion's node"),
        (&[("OLLIN_PORTS_SECRET_FILE", "ca.pem")], "line 1"),
        (&[("OLLIN_PORTS_AUTHORITY", "secret")], "name the cluster's ca.pem"),
        (&[("OLLIN_PORTS_AUTHORITY", ""), ("OLLIN_REPLICA_HOSTS", "one.invalid")], "needs TLS"),
        (&[("OLLIN_DATABASE_PORT", &port)], "change OLLIN_DATABASE_PORT"),
    ] {
        let mut companion = launch(setup, &access, changes)?;
        let (status, said) = (companion.child.wait_for_exit(STEP_TIMEOUT).await?, companion.child.tail(3).replace('\n', " "));
        setup.outcome.check(format!("no start: {said}"), status.code() == Some(1) && said.contains(expected));
    }
    Ok(())
}

async fn no_replica_accepts(setup: &mut CompanionScenario<'_>) -> Result<()> {
    let right = setup.cluster.access("node-1", &[1, 2, 3]);
    let other_authority = TestCluster::prepare(setup.site, "other", &[]).await?.access("node-1", &[1]).authority;
    let own_port = crate::port::free(1)?[0].to_string();
    let itself = [
        ("OLLIN_REPLICA_HOSTS", "127.0.0.1"),
        ("OLLIN_PORTS_AUTHORITY", ""),
        ("OLLIN_DATABASE_PORT", &own_port),
        ("OLLIN_REPLICA_DATABASE_PORT", &own_port),
    ];
    for (what, access, changes, words) in [
        ("a secret that the replicas lack", NodeAccess { secret: "x".repeat(32), ..right.clone() }, &[][..], "28P01"),
        ("another database", NodeAccess { database: "ollin-00000000".into(), ..right.clone() }, &[], "OLLIN_DATABASE_NAME"),
        ("another authority", NodeAccess { authority: other_authority, ..right.clone() }, &[], "OLLIN_PORTS_AUTHORITY"),
        ("no authority", right.clone(), &[("OLLIN_PORTS_AUTHORITY", "")], "demands TLS"),
        ("its own port as a replica's", right.clone(), &itself, "this is a companion"),
    ] {
        let companion = launch(setup, &access, changes)?;
        let names_error = |status: &Value| status["replicas"][0]["last_error"]["message"].to_string().contains(words);
        companion.wait_for_status(words, names_error).await?;
        let (mut node, started) = (setup.node(&companion)?, Instant::now());
        setup.refused(what, &node.query(statement::VERSION, &[]).await, &["08001", words]);
        setup.outcome.optional_check(format!("{what} is told at once"), started.elapsed() < MAX_REFUSAL_TIME);
        // The companion must refuse this call itself. If only the database name is wrong, the replicas' signer ports would accept
        // it.
        setup.refused(&format!("{what}, at the signer"), &node.call("eth_accounts", json!([])).await, &["-32002", words]);
        let codes = (companion.get("/status").await?.0, node.upcheck("/upcheck").await?.0);
        setup.outcome.check(format!("{what}: /status and /upcheck answer {codes:?}"), codes == (503, 503));
    }
    Ok(())
}

/// Checks that a node can still sign when replica 1 lacks the node's secret and replica 2 lacks the attesters' keys.
async fn one_replica_does_not_fit(setup: &mut CompanionScenario<'_>) -> Result<()> {
    let directory = setup.cluster.directory.clone();
    std::fs::write(directory.join("fewer-secrets"), format!("node-2 {}\n", "y".repeat(32)))?;
    std::fs::write(directory.join("fewer-keys.json"), crate::drop_in::keystore(&[crate::drop_in::attester(99)]).to_string())?;
    let changes = [
        (1, "OLLIN_PORTS_SECRET_FILE", "fewer-secrets", "secrets"),
        (2, "KEY_STORE_DIRECTORY", "fewer-keys.json", "keystore.json"),
    ];
    for (id, name, wrong, _) in changes {
        setup.cluster.replica_mut(id).set_env(name, directory.join(wrong).display().to_string());
        setup.cluster.restart_gracefully(id).await?;
    }
    let companion = launch(setup, &setup.cluster.access("node-1", &[1, 2, 3]), &[])?;
    let tells_both = |status: &Value| {
        let error = |index: usize| status["replicas"][index]["last_error"]["message"].to_string();
        error(0).contains("28P01") && error(1).contains("holds no key") && status["preferred"] == status["replicas"][2]["host"]
    };
    companion.wait_for_status("the faults of two replicas, before any request", tells_both).await?;
    let accounts = setup.node(&companion)?.call("eth_accounts", json!([])).await?;
    setup.outcome.check("a node starts with all its accounts", accounts.as_array().map(Vec::len) == Some(setup.attesters.len()));
    setup.signs(&mut setup.node(&companion)?, "one replica lacks the secret, and one the key").await;
    for (id, name, _, right) in changes {
        setup.cluster.replica_mut(id).set_env(name, directory.join(right).display().to_string());
        setup.cluster.restart_gracefully(id).await?;
    }
    Ok(())
}

async fn new_secret(setup: &mut CompanionScenario<'_>) -> Result<()> {
    let (companion, mut old_node) = setup.node_at(1).await?;
    let access = NodeAccess { user: "node-1b".into(), secret: "n".repeat(32), ..companion.access.clone() };
    let (line, files) = (
        format!("{} {}\n", access.user, access.secret),
        [setup.cluster.directory.join("secrets"), companion.directory.join("secret")],
    );
    for file in &files {
        std::fs::write(file, std::fs::read_to_string(file)? + &line)?;
    }
    let is_taken = || async { PgTestClient::open(&access).await.ok()?.query(statement::VERSION, &[]).await.ok() };
    until("the new secret at the companion and a replica", STEP_TIMEOUT, is_taken).await?;
    let mut new_node = SignerClient::new(access.clone(), old_node.family, old_node.rollup)?;
    setup.signs(&mut old_node, "the old secret, while two are in the file").await;
    setup.signs(&mut new_node, "the new secret").await;
    std::fs::write(&files[1], &line)?;
    until("the old secret's end", STEP_TIMEOUT, || async { PgTestClient::open(&companion.access).await.err() }).await?;
    setup.refused("a kept connection after its secret's removal", &old_node.query(statement::VERSION, &[]).await, &["28P01"]);
    Ok(())
}
