//! Checks the requests that operators and their tools send to the ports: `psql` commands, libpq's connection options, and health
//! checks.

use anyhow::{Context, Result};
use serde_json::Value;

use super::probe::{PROBED_REPLICA, PortProbe};
use crate::child::{Child, ProcessSpec, run};
use crate::cluster::TestCluster;
use crate::drop_in::manual::ManualSection;
use crate::drop_in::wire::PgTestClient;
use crate::drop_in::{HOST_NAME, NodeAccess};
use crate::network::which;
use crate::port;
use crate::rpc::Rpc;
use crate::test_chain::STEP_TIMEOUT;
use crate::wait::until;

/// The id of a replica that the scenario's other checks do not use. Its status can therefore be checked for the refusals and
/// warnings that only this file's requests cause.
const UNUSED_REPLICA: u64 = 1;

/// Runs one command of `psql`, and returns whether it succeeded and what it printed. `options` are added to the URL.
pub(super) async fn psql(cluster: &TestCluster, access: &NodeAccess, options: &str, command: &str) -> Result<(bool, String)> {
    let address = access.hosts[0].to_string();
    let url = format!("{}&hostaddr={address}{options}", access.url().replace(&address, HOST_NAME));
    let arguments = ["-XAtc", command, &url].map(Into::into).into();
    let log = cluster.directory.join(format!("psql-{:08x}.log", rand::random::<u32>()));
    let recipe = ProcessSpec {
        name: "psql".into(),
        program: ollin_test_servers::postgres::program("psql")?,
        arguments,
        environment: [].into(),
        log,
    };
    let (status, said) = run(recipe, STEP_TIMEOUT).await?;
    Ok((status.success(), said))
}

pub(super) async fn harmless_statements(probe: &mut PortProbe<'_>) -> Result<()> {
    let access = probe.cluster.access("node-1", &[UNUSED_REPLICA]);
    for (options, command, succeeds, expected) in [
        ("", "select 1", true, "1\n"),
        ("", "SELECT version()", true, "PostgreSQL 15"),
        ("", "\\dt", true, "public|validator_duties|table"),
        ("", "\\d", true, "public|schema_version|table"),
        ("", ";", true, ""),
        ("", "select current_user, now()", true, "node-1|2"),
        ("&target_session_attrs=read-write", "SHOW transaction_read_only", true, "off\n"),
        ("&target_session_attrs=primary", "SET statement_timeout = 0", true, "SET\n"),
        ("", "select count(*) from validator_duties", false, "ollin duties list"),
        ("", "\\l", false, "no SQL database"),
        ("", "\\dv", false, "no SQL database"),
        ("", "BEGIN", false, "no transaction"),
    ] {
        let (succeeded, said) = psql(probe.cluster, &access, options, command).await?;
        probe.check(
            format!("psql {options} {command}: {:.100}", said.replace('\n', " ")),
            succeeded == succeeds && said.contains(expected),
        );
    }
    let is_warned = |status: &Value| status["warnings"].to_string().contains("official_refused");
    let has_counted = |status: &Value| status["official_nodes"]["refusals"].to_string().contains("no transaction");
    let status = probe.cluster.wait_for_status(UNUSED_REPLICA, "the last refusal", has_counted).await?;
    probe.check(format!("none of them raises a warning: {}", status["warnings"]), !is_warned(&status));

    let of_a_node = "SELECT status FROM validator_duties WHERE slot = $1";
    probe.check_refused(
        "a statement like a node's",
        &PgTestClient::open(&access).await?.query(of_a_node, &["1".into()]).await,
        &["0A000"],
    );
    probe.check(
        "that one raises the warning",
        probe.cluster.wait_for_status(UNUSED_REPLICA, "a warning", is_warned).await.is_ok(),
    );
    Ok(())
}

/// Checks the `/upcheck` endpoint, then runs HAProxy with the manual's configuration and checks that it finds both ports healthy.
pub(super) async fn health_checks(probe: &mut PortProbe<'_>) -> Result<()> {
    for path in ["/upcheck".to_owned(), format!("/{}/upcheck", probe.access.secret)] {
        probe.check("/upcheck answers 200 and OK", probe.node.upcheck(&path).await? == (200, "OK".to_owned()));
    }
    let (access, statistics_port) = (probe.cluster.access("node-1", &[PROBED_REPLICA]), port::free(1)?[0]);
    let [backends] = ManualSection::read("Health checks")?.blocks("text")?;
    let backends = backends
        .replace("one.example:5432", &format!("{}:{}", access.hosts[0], access.database_port))
        .replace("one.example:9000", &format!("{}:{}", access.hosts[0], access.signer_port.context("no signer port")?))
        .replace("/ca.pem", &access.authority.context("no authority")?.display().to_string());
    let timeouts = "defaults\n timeout connect 5s\n timeout client 5s\n timeout server 5s\n";
    let statistics = format!("frontend statistics\n mode http\n bind 127.0.0.1:{statistics_port}\n stats uri /\n");
    let file = probe.cluster.directory.join("haproxy.cfg");
    std::fs::write(&file, format!("{timeouts}{statistics}{backends}"))?;
    let haproxy = Child::start(ProcessSpec {
        name: "HAProxy".into(),
        program: which("haproxy")?,
        arguments: vec!["-db".into(), "-f".into(), file.into()],
        environment: [].into(),
        log: probe.cluster.directory.join("haproxy.log"),
    })?;
    let statistics = Rpc::new(format!("http://127.0.0.1:{statistics_port}"))?;
    let both_pass = || async { (statistics.text("/;csv").await.ok()?.matches(",L7OK,").count() == 2).then_some(()) };
    let passed = until("two passed checks", STEP_TIMEOUT, both_pass).await;
    probe.check(format!("HAProxy's checks of the manual pass at both ports {}", haproxy.tail(3)), passed.is_ok());
    Ok(())
}
