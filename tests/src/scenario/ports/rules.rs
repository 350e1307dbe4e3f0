//! Checks the rules version of a new cluster, and what a cluster refuses while its version is too low.

use std::collections::BTreeMap;

use anyhow::{Context, Result};
use ollin_dev_l1::{DevAccount, NextRollup};
use ollin_guard::interchange::Interchange;
use ollin_protocol::official::Family;
use ollin_protocol::units::Slot;
use serde_json::{Value, json};

use super::probe::PortProbe;
use crate::cluster::TestCluster;
use crate::drop_in::{attester, statement};
use crate::report::ScenarioOutcome;
use crate::test_chain::{STEP_TIMEOUT, TestChain};
use crate::wait::until;

const UPGRADE_ALL: [&str; 4] = ["cluster", "upgrade", "--all", "--json"];

/// Checks that the cluster has the newest version that replica 2 supports.
pub(super) async fn check_newest_version(cluster: &TestCluster, outcome: &mut ScenarioOutcome) {
    let newest = cluster.wait_for_status(2, "the newest rules", |status| {
        status["rules"]["version"].is_u64() && status["rules"]["version"] == status["rules"]["supported"][1]
    });
    let is_newest = newest.await.is_ok();
    let rules = &cluster.status(2).await["rules"];
    outcome.check(format!("a new cluster has the newest rules that all members support: {rules}"), is_newest);
}

/// Checks that the creation of a drop-in cluster, which raises the rules first, waits for a replica that starts late.
pub(super) async fn check_late_replica(site: &TestChain, outcome: &mut ScenarioOutcome) -> Result<()> {
    let mut cluster = TestCluster::prepare(site, "late", &[attester(5)]).await?;
    cluster.start().await?;
    cluster.wait_for_l1().await?;
    let mut late = cluster.replicas.pop().context("the cluster has no replica")?;
    late.kill()?;
    let (address, family) = (attester(5).address.to_string(), Family::V4.to_string());
    let words = ["cluster", "create", "--json", "--drop-in", &address, "--family", &family, "--accept", "unheard"];
    let start_late = async {
        let is_waiting = || std::future::ready(cluster.replica(1).log_tail(100).find("creation is waiting for all replicas"));
        until("a creation that waits for replica 3", STEP_TIMEOUT, is_waiting).await?;
        late.start()
    };
    let (said, started) = tokio::join!(cluster.ollin(1, &words), start_late);
    let said = said?;
    outcome
        .check(format!("a creation waits for a replica that starts late: {:.200}", said.json.to_string()), said.code == Some(0));
    started
}

/// Checks that a cluster on version 1 refuses official nodes and votes, and that `ollin cluster upgrade --all` then applies every
/// version.
pub(super) async fn check_first_version(site: &TestChain, outcome: &mut ScenarioOutcome) -> Result<()> {
    let mut cluster = create_with_a_member_down(site, outcome).await?;
    let said = cluster.ollin(1, &UPGRADE_ALL).await?;
    let is_refused = said.code == Some(3) && said.json["error"]["code"] == "unheard";
    outcome.check(format!("`upgrade --all` is refused while a member is down: {}", said.json), is_refused);
    cluster.start().await?;
    let leader = cluster.wait_until_serving().await?;

    cluster.wait_for_warning("old_rules").await?;
    let native = site.l1_info().validators[0].address.to_string();
    let said = cluster.ollin(leader, &["attester", "release", &native, "--json"]).await?;
    outcome.check(format!("version 1 refuses a release: {}", said.json), said.json["error"]["code"] == "rules");

    let mut probe = PortProbe::new(site, &cluster, Family::V4, outcome)?;
    let answer = probe.node.query(statement::VERSION, &[]).await;
    probe.check_refused("a statement under the rules of version 1", &answer, &["55000", "ollin cluster upgrade"]);
    let said = cluster.ollin(leader, &["attester", "add", &attester(0).address.to_string(), "--drop-in", "--json"]).await?;
    outcome.check(format!("version 1 refuses a drop-in attester: {}", said.json), said.json["error"]["code"] == "rules");
    let policy = json!([{"governanceProposerPayload": site.l1_info().inbox}]);
    let set: Result<()> = cluster.replica(leader).admin().with_long_timeout().call("nodeAdmin_setConfig", policy).await;
    let names_the_upgrade = set.is_err_and(|refusal| refusal.to_string().contains("ollin cluster upgrade"));
    outcome.check("under version 1, setConfig names the upgrade", names_the_upgrade);

    let status = cluster.wait_for_status(leader, "the report of replica 3", knows_rules_of_replica_3).await?;
    let newest = status["rules"]["supported"][1].as_u64().context("the status names no supported rules")?;
    let said = cluster.ollin(leader % 3 + 1, &UPGRADE_ALL).await?.ensure_success()?;
    let expected = json!({"version": newest, "already": false, "applied": Vec::from_iter(2..=newest)});
    outcome.check(format!("`upgrade --all` at a follower applies every version: {}", said.json), said.json == expected);
    let is_silent = |status: &Value| status.is_object() && !status["warnings"].to_string().contains("old_rules");
    cluster.wait_for_status(leader, "the end of the warning `old_rules`", is_silent).await.map(drop)
}

/// Creates a native cluster that stays on version 1, because replica 3 stops between the import and the creation.
async fn create_with_a_member_down(site: &TestChain, outcome: &mut ScenarioOutcome) -> Result<TestCluster> {
    let l1 = site.l1_info();
    let mut cluster = TestCluster::prepare(site, "native", &l1.validators).await?;
    for replica in &mut cluster.replicas {
        replica.set_arguments(&["start", "--node", "--archiver", "--sequencer", "--network", "local"]);
        replica.set_env("BLOB_FILE_STORE_URLS", l1.blob_url.as_str());
        replica.set_env("TEST_ACCOUNTS", "true");
    }
    cluster.start().await?;
    let file = write_history(site, &cluster, &l1.validators, 1)?;
    cluster.ollin(1, &["duties", "import", &file]).await?.ensure_success()?;
    kill_replica_3(&mut cluster).await?;
    let said = cluster.ollin(1, &["cluster", "create"]).await?.ensure_success()?;
    let warns =
        ["only with rules version 1", "replica 3", "ollin cluster upgrade --all"].iter().all(|words| said.text.contains(words));
    outcome.check(format!("a creation with a member down warns about the rules: {}", said.text.trim()), warns);
    Ok(cluster)
}

/// Checks that a drop-in cluster on version 2 refuses a second rollup. It stays on that version because replica 3 is down.
pub(super) async fn check_second_rollup(site: &TestChain, outcome: &mut ScenarioOutcome) -> Result<()> {
    let keys = [attester(6)];
    let next = site.deploy_rollup(NextRollup::default()).await?.address().to_string();
    let mut cluster = TestCluster::prepare(site, "second-version", &keys).await?;
    cluster.start().await?;
    cluster.ollin(1, &["cluster", "upgrade"]).await?.ensure_success()?;
    cluster.wait_for_l1().await?;
    let file = write_history(site, &cluster, &keys, site.clock.slot_now())?;
    cluster.ollin(1, &["duties", "import", &file, "--drop-in", "--family", "5/6"]).await?.ensure_success()?;
    kill_replica_3(&mut cluster).await?;
    cluster.ollin(1, &["cluster", "create", "--accept", "unheard"]).await?.ensure_success()?;
    let said = cluster.ollin(1, &["rollup", "add", &next, "--accept", "unheard", "--json"]).await?;
    outcome.check(format!("a second rollup waits for `cluster upgrade`: {}", said.json), said.json["error"]["code"] == "rules");
    Ok(())
}

/// Writes an interchange file without duties, and returns its path.
fn write_history(site: &TestChain, cluster: &TestCluster, keys: &[DevAccount], stop_line: u64) -> Result<String> {
    let l1 = site.l1_info();
    let stop_lines = keys.iter().map(|key| (key.address, Slot::new(stop_line))).collect();
    let file = cluster.directory.join("history.json").display().to_string();
    std::fs::write(&file, Interchange::handed_over(l1.chain_id, l1.rollup, &stop_lines, BTreeMap::new())?.to_json())?;
    Ok(file)
}

/// Kills replica 3, and waits until the others no longer know which rules it supports.
async fn kill_replica_3(cluster: &mut TestCluster) -> Result<()> {
    cluster.wait_for_status(1, "the report of replica 3", knows_rules_of_replica_3).await?;
    cluster.replica_mut(3).kill()?;
    for id in [1, 2] {
        cluster
            .wait_for_status(id, "the silence of replica 3", |status| status.is_object() && !knows_rules_of_replica_3(status))
            .await?;
    }
    Ok(())
}

fn knows_rules_of_replica_3(status: &Value) -> bool {
    status["members"][2]["rules"].is_array()
}
