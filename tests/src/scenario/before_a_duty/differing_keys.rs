//! Gives one of 1,500 keys to a single replica, and reads the status and the list of attesters as an operator would.

use std::time::Instant;

use alloy::primitives::Address;
use anyhow::{Result, ensure};
use ollin_dev_l1::DevAccount;
use ollin_protocol::official::Family;

use super::{LONG_PERIOD, delete_stuck_duties};
use crate::cluster::TestCluster;
use crate::drop_in::{SignerClient, attesters, keystore};
use crate::report::ScenarioOutcome;
use crate::test_chain::TestChain;
use crate::wait::until_ok;

pub(in crate::scenario) async fn run_scenario(site: &TestChain) -> Result<ScenarioOutcome> {
    let mut outcome = ScenarioOutcome::new("differing-keys", &[]);
    let keys = attesters(0..1_500);
    let lone = keys[0].address.to_string();
    let mut cluster = TestCluster::prepare(site, "cluster", &keys[1..]).await?;
    let complete = cluster.write_file("complete.json", &keystore(&keys).to_string())?;
    cluster.replica_mut(1).set_env("KEY_STORE_DIRECTORY", complete.display().to_string());
    cluster.start().await?;
    cluster.create(Family::V4, &keys).await?;
    wait_for_output(&cluster, 1, "status", (1, "the cluster cannot sign: 1500 attesters have no live node")).await?;
    let mut node = SignerClient::new(cluster.access("node-1", &[1, 2, 3]), Family::V4, site.rollup)?;
    delete_stuck_duties(&mut node, LONG_PERIOD).await?;

    for replica in cluster.ids() {
        let obstacle = format!("only replica 1 can sign for attester {lone}");
        wait_for_output(&cluster, replica, "status --wait --timeout 0", (1, &obstacle)).await?;
    }
    let list = wait_for_output(&cluster, 2, "attester list --attention", (0, "1500, of which 1 needs attention")).await?;
    outcome.check("the list shows only that key", list.contains(&lone) && list.lines().count() < 10);
    check_whole_list(&cluster, &mut outcome).await?;
    let warning = cluster.wait_for_warning("keys_differ").await?;
    outcome.check(
        format!("every replica warns: {warning}"),
        warning.contains(&format!("replica 3 cannot sign for attester {lone}")),
    );

    cluster.kill(1)?;
    for replica in [2, 3] {
        wait_for_output(&cluster, replica, "status", (1, "follower  DOWN")).await?;
        wait_for_output(&cluster, replica, "status", (1, "no: an attester's key is only on replicas that are down")).await?;
    }
    cluster.write_keystore(&keystore(&keys))?;
    cluster.restart(1).await?;
    wait_for_output(&cluster, 1, "status --wait --timeout 0", (0, "you may stop any one host now")).await?;
    let status = wait_for_output(&cluster, 2, "status", (0, "attesters       1500")).await?;
    outcome.check(format!("a healthy status has at most 20 lines:\n{status}"), status.lines().count() <= 20);
    lose_key(&mut cluster, &keys).await?;
    Ok(outcome)
}

/// Restarts all replicas without the first of `keys`, and puts that key back.
async fn lose_key(cluster: &mut TestCluster, keys: &[DevAccount]) -> Result<()> {
    cluster.kill_all()?;
    cluster.write_keystore(&keystore(&keys[1..]))?;
    let path = cluster.keystore_path().display().to_string();
    cluster.replica_mut(1).set_env("KEY_STORE_DIRECTORY", path);
    cluster.start().await?;
    for replica in cluster.ids() {
        wait_for_output(cluster, replica, "status", (1, "no: no running replica has an attester's key")).await?;
        wait_for_output(cluster, replica, "status --wait --timeout 0", (0, "you may stop")).await?;
    }
    wait_for_output(cluster, 2, "attester list --attention", (0, &keys[0].address.to_string())).await?;
    cluster.write_keystore(&keystore(keys))?;
    cluster.wait_for_end_of_warning("key_lost").await
}

async fn check_whole_list(cluster: &TestCluster, outcome: &mut ScenarioOutcome) -> Result<()> {
    let started = Instant::now();
    let list = cluster.ollin(3, &["attester", "list"]).await?;
    let rows = list.text.lines().filter(|line| line.starts_with("  0x")).count();
    outcome.check(format!("the whole list has {rows} rows, and took {} ms", started.elapsed().as_millis()), rows == 1_500);
    let without_key = cluster.replica(3).public().text("/cluster/attesters").await;
    outcome.check("the list needs a key", without_key.is_err_and(|error| format!("{error:#}").contains("401")));
    for command in ["attester list", "duties missed --attester"] {
        wait_for_output(cluster, 3, &format!("{command} {}", Address::repeat_byte(1)), (3, "no attester of this cluster"))
            .await?;
    }
    Ok(())
}

/// Repeats a command until it exits with `code` and prints `words`. Returns its output.
async fn wait_for_output(cluster: &TestCluster, replica: u64, command: &str, (code, words): (i32, &str)) -> Result<String> {
    until_ok(&format!("{words:?} from `ollin {command}` at replica {replica}"), async || {
        let output = cluster.ollin(replica, &Vec::from_iter(command.split(' '))).await?;
        ensure!(output.code == Some(code) && output.text.contains(words), "it prints:\n{}", output.text);
        Ok(output.text)
    })
    .await
}
