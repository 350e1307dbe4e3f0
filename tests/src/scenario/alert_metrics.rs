//! Checks that a process exports every metric that the alert rules need, from its first response on.

use std::collections::BTreeSet;
use std::net::Ipv4Addr;
use std::path::Path;

use anyhow::{Context, Result, ensure};

use super::metrics::series;
use crate::child::run;
use crate::cluster::{prepare_member, shared_environment};
use crate::drop_in::{CompanionProcess, attester, keystore};
use crate::port;
use crate::program::command;
use crate::prometheus::MONITORING_DIRECTORY;
use crate::replica::{ReplicaPorts, ReplicaProcess};
use crate::report::ScenarioOutcome;
use crate::test_chain::{STEP_TIMEOUT, TestChain};
use crate::wait::until;

/// The metrics with a series for each warning, follower, publisher, round or node. There may be none, and no alert relies on there being one.
const WITHOUT_FIXED_SERIES: [&str; 7] = [
    "ollin_warning",
    "ollin_official_node_problem",
    "ollin_slashing_agreed",
    "ollin_official_drained",
    "ollin_companion_replica_serves",
    "ollin_member_lag_entries",
    "ollin_publisher_balance_ether",
];
/// The metrics that appear only once they are known, because a zero from one replica would silence an alert or fake a change.
const ABSENT_UNTIL_KNOWN: [&str; 5] = [
    "ollin_official_nodes",
    "ollin_attesters_without_node",
    "ollin_committee_attesters_without_node",
    "ollin_attesters_stopped",
    "ollin_stake_lost_tokens",
];
const OF_COMPANIONS: [&str; 1] = ["ollin_companion_unanswered_total"];
const OF_PORTS: [&str; 2] = ["ollin_ports_open", "ollin_official_refusals_total"];
const OF_BLOCK_BUILDING: [&str; 2] = ["ollin_archiver_l1_block", "ollin_slots_unprotected_total"];
const OF_L1: [&str; 2] = ["ollin_l1_head_block", "ollin_l1_head_age_seconds"];

/// The work of a replica, which decides the alerts that apply to it.
#[derive(Clone, Copy, Debug)]
pub(super) enum ReplicaMode {
    /// The replica builds blocks, and has no ports for official nodes.
    Native,
    Signing,
    /// The replica is a witness without L1 settings.
    Witness,
}

/// Starts the first replica of a new cluster that builds blocks or is a witness, and waits for its first response. It reaches
/// neither L1 nor another replica.
pub(super) async fn start_alone(site: &TestChain, mode: ReplicaMode) -> Result<ReplicaProcess> {
    let (directory, free) = (site.directory.join(format!("{mode:?}")), port::free(7)?);
    std::fs::create_dir_all(&directory)?;
    let ports = ReplicaPorts { host: Ipv4Addr::LOCALHOST, public: free[0], admin: free[1], p2p: free[2], cluster: free[3] };
    let (is_witness, keys) = (matches!(mode, ReplicaMode::Witness), directory.join("keystore.json"));
    let out = directory.join("cluster").display().to_string();
    let mut words = ["cluster", "certificates", "--out", &out].map(String::from).to_vec();
    words.extend(
        (1..)
            .zip(&free[3..6])
            .map(|(id, port)| format!("--{}={id}=127.0.0.1:{port}", if is_witness && id == 1 { "witness" } else { "replica" })),
    );
    let (status, output) =
        run(command("cluster certificates", &words, directory.join("certificates.log"))?, STEP_TIMEOUT).await?;
    ensure!(status.success(), "ollin cluster certificates: {output}");
    let settings = if is_witness {
        [("OLLIN_WITNESS".to_owned(), "true".to_owned())].into()
    } else {
        std::fs::write(&keys, keystore(&[attester(0)]).to_string())?;
        let mut settings = shared_environment(site.l1_info(), &keys, Ipv4Addr::LOCALHOST);
        settings.insert("ETHEREUM_HOSTS".to_owned(), format!("http://127.0.0.1:{}", free[6]));
        settings
    };
    let mut replica = prepare_member(1, &directory, ports, &settings)?;
    replica.start()?;
    let started = until("the replica's first response", STEP_TIMEOUT, || async { replica.public().text("/status").await.ok() });
    started.await.with_context(|| replica.log_tail(8))?;
    Ok(replica)
}

/// Checks a replica that has just started. A metric that a new rule needs is required in every mode, until it is listed above.
pub(super) async fn check_alert_metrics(
    replica: &ReplicaProcess,
    mode: ReplicaMode,
    outcome: &mut ScenarioOutcome,
) -> Result<()> {
    let of_other_modes = match mode {
        ReplicaMode::Native => OF_PORTS.to_vec(),
        ReplicaMode::Signing => OF_BLOCK_BUILDING.to_vec(),
        ReplicaMode::Witness => [OF_PORTS, OF_BLOCK_BUILDING, OF_L1].concat(),
    };
    let exempt = [&of_other_modes[..], &WITHOUT_FIXED_SERIES, &ABSENT_UNTIL_KNOWN, &OF_COMPANIONS].concat();
    let rules = std::fs::read_to_string(Path::new(MONITORING_DIRECTORY).join("alerts.yml"))?;
    let words = rules.split(|character: char| !character.is_ascii_alphanumeric() && character != '_');
    let needed = words.filter(|word| word.starts_with("ollin_") && !exempt.contains(word)).collect();
    check_exported(&needed, &replica.public().text("/metrics").await?, &format!("a replica in the mode {mode:?}"), outcome);
    Ok(())
}

pub(super) async fn check_companion_metrics(companion: &CompanionProcess, outcome: &mut ScenarioOutcome) -> Result<()> {
    let needed = OF_COMPANIONS.into_iter().chain(["ollin_log_lines_dropped_total"]).collect();
    check_exported(&needed, &companion.get("/metrics").await?.1, "a companion", outcome);
    Ok(())
}

fn check_exported(needed: &BTreeSet<&str>, metrics: &str, process: &str, outcome: &mut ScenarioOutcome) {
    let missing: Vec<_> = needed.iter().filter(|name| series(metrics, name).next().is_none()).collect();
    let what = format!("{process} exports the {} metrics of its alerts from the start; missing: {missing:?}", needed.len());
    outcome.check(what, !needed.is_empty() && missing.is_empty());
}
