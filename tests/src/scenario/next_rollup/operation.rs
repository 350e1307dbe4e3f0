//! Tests signing, monitoring, restarts and the operator's commands in a cluster with several rollups.

use alloy::primitives::Address;
use anyhow::{Context, Result};
use serde_json::json;

use super::fixture::{RETRY_DELAY, RollupFixture, SECOND, StubRollup, THIRD, add_command, ollin, ollin_beside, rollups};
use crate::cluster::TestCluster;
use crate::drop_in::{TestDutyKind, attester, new_lock_token};
use crate::l1_proxy::L1ProxyMode;
use crate::test_chain::STEP_TIMEOUT;
use crate::wait::until_every;

pub(super) async fn sign_and_miss(stage: &mut RollupFixture<'_>, cluster: &TestCluster) -> Result<()> {
    stage.set_slashing_proposer(Address::repeat_byte(0x53)).await?;
    stage.sign(cluster, 1, TestDutyKind::SlashingVote).await?;
    stage.outcome.check("a vote is signed for a contract that was replaced after the rollup was added", true);
    let outlet = std::fs::read_to_string(cluster.replica(1).outlet_path())?.to_lowercase();
    stage.outcome.check("the outlet record names the second rollup", outlet.contains(&format!("{:#x}", SECOND.address)));

    let command = format!("duties missed --rollup {}", SECOND.address);
    let miss = || async {
        let duty = stage.current_duty(TestDutyKind::Attestation);
        stage.node(cluster, 1).ok()?.insert(&duty, &new_lock_token()).await.ok()?;
        cluster.status(1).await["warnings"].to_string().contains(&command).then_some(())
    };
    until_every(RETRY_DELAY, "a warning of duties missed on the second rollup", STEP_TIMEOUT, miss).await?;
    let (first, second) = (ollin(cluster, "duties missed").await?, ollin(cluster, &command).await?);
    stage.outcome.check(
        "missed duties are listed under their own rollup",
        first.json["missed"] == json!([]) && second.json["missed"][0]["reason"] == "not_signed",
    );
    Ok(())
}

pub(super) async fn retire_second_rollup(stage: &mut RollupFixture<'_>, cluster: &TestCluster) -> Result<()> {
    ollin(cluster, &add_command(THIRD.address)).await?.ensure_success()?;
    cluster.wait_for_end_of_warning("missed_duties").await?;
    stage.outcome.check("the warning of missed duties ends on a rollup on which the cluster has none left", true);
    cluster.wait_for_status(1, "the third rollup", |status| status["rollups"][2]["canonical"] == true).await?;
    let replica = cluster.replica(1);
    let status = ollin_beside(replica, &format!("status --verbose --url {}", replica.public().url())).await?.text;
    stage.outcome.check("`ollin status` marks the canonical rollup", status.contains(&format!("{}  yes", THIRD.address)));

    stage.deploy(StubRollup { slot_s: 60, ..THIRD }).await?;
    let report = ollin_beside(replica, "doctor --node --json").await?.json;
    stage.deploy(THIRD).await?;
    let checks = report["checks"].as_array().into_iter().flatten().filter(|check| check["subject"] == "rollup");
    let verdicts: Vec<_> = checks.filter_map(|check| check["verdict"].as_str()).collect();
    stage
        .outcome
        .check(format!("the doctor compares each rollup's schedule with L1: {verdicts:?}"), verdicts == ["ok", "ok", "fail"]);
    Ok(())
}

pub(super) async fn restart_without_l1(stage: &mut RollupFixture<'_>, cluster: &mut TestCluster) -> Result<()> {
    let (id, l1) = (cluster.leader().await?, cluster.endpoint().url().to_owned());
    let proxy = cluster.start_l1_proxy().await?;
    proxy.set(L1ProxyMode::Down);
    cluster.replica_mut(id).set_env("ETHEREUM_HOSTS", proxy.url());
    cluster.restart_gracefully(id).await?;
    stage.sign(cluster, id, TestDutyKind::SlashingVote).await?;
    stage.outcome.check("a replica that starts while L1 is down signs a vote on a later rollup", true);
    cluster.wait_for_status(id, "the second rollup's watermark", |status| status["rollups"][1]["watermark"].is_u64()).await?;
    stage.outcome.check("the watermark of a later rollup rises", true);

    cluster.replica_mut(id).set_env("ETHEREUM_HOSTS", l1);
    cluster.restart_gracefully(id).await?;
    cluster.wait_for_status(id, "a status without warnings", |status| status["warnings"] == json!([])).await?;
    stage.outcome.check("a replica that restarts after two changes of the rollup has no warning", true);
    Ok(())
}

/// Replaces a replica's disk. Its settings then select the canonical rollup, which is not the cluster's first.
pub(super) async fn heal(stage: &mut RollupFixture<'_>, cluster: &mut TestCluster) -> Result<()> {
    cluster.power_off(3)?;
    std::fs::remove_dir_all(cluster.replica(3).directory().join("data"))?;
    cluster.start().await?;
    cluster.wait_for_status(3, "its halt", |status| status["halted"].is_string()).await?;
    cluster.wait_for_status(1, "another leader", |status| status["leader"] == 1 || status["leader"] == 2).await?;
    ollin(cluster, "cluster heal 3").await?.ensure_success()?;
    stage.sign(cluster, 3, TestDutyKind::Attestation).await?;
    let served = cluster.wait_for_status(3, "every rollup", |status| rollups(status).len() == 3).await;
    let has_restarted = std::fs::read_to_string(cluster.replica(3).log_path())?.contains("bound to another rollup");
    stage.outcome.check(
        "a healed replica serves every rollup, and does not restart to select the first",
        served.is_ok() && !has_restarted,
    );
    Ok(())
}

pub(super) async fn release_and_export(stage: &mut RollupFixture<'_>, cluster: &mut TestCluster) -> Result<()> {
    let (second, third) = (SECOND.address, THIRD.address);
    let released = ollin(cluster, &format!("attester release {}", attester(1).address)).await?.ensure_success()?.json;
    let list = ollin(cluster, &format!("duties list --rollup {third}")).await?.json;
    let last_slot = list["attesters"][0]["released"].as_u64().context("the third rollup has no release")?;
    stage.outcome.check(
        "a release ends with the latest slot of all rollups",
        released["over_at"] == stage.clock(THIRD).slot_end(last_slot),
    );

    let [first_file, second_file] = ["first.json", "second.json"].map(|name| cluster.directory.join(name).display().to_string());
    let first = ollin(cluster, &format!("duties export --out {first_file}")).await?.ensure_success()?;
    stage.outcome.check("an export names the rollups that it leaves out", first.text.contains(&format!("{second}, {third}")));
    let exported = ollin(cluster, &format!("duties export --rollup {second} --out {second_file}")).await?.json["duties"].as_u64();
    stage.outcome.check("each export holds its own rollup's duties", first.json["duties"] == 0 && exported > Some(0));

    cluster.replica_mut(1).kill()?;
    let replica = cluster.replica(1);
    let verify =
        async |rollup| ollin_beside(replica, &format!("duties verify {first_file} {second_file} --rollup {rollup}")).await;
    let codes = [verify(second).await?.code, verify(third).await?.code];
    stage.outcome.check("`duties verify` notices a rollup without a file", codes == [Some(0), Some(3)]);
    let data = replica.directory().join("data").display().to_string();
    let audit = ollin_beside(replica, &format!("duties verify {data} --json")).await?.json;
    stage.outcome.check("the audit holds the later rollup's duties", audit["reports"][0]["duties"].as_u64() > Some(0));
    for (command, field) in [("list", "duties"), ("missed", "missed"), ("export", "duties")] {
        let read = ollin_beside(replica, &format!("duties {command} --data-directory {data} --rollup {second} --json")).await?;
        stage
            .outcome
            .check(format!("`duties {command}` reads a later rollup of a stopped replica"), read.json[field][0].is_object());
    }
    Ok(())
}
