//! Tests the conditions under which a rollup is added, automatically and by `ollin rollup add`.

use alloy::primitives::Address;
use anyhow::Result;
use ollin_protocol::official::Family;

use super::fixture::{RollupFixture, SECOND, StubRollup, THIRD, add_command, ollin, ollin_beside, rollups};
use crate::cluster::TestCluster;
use crate::drop_in::attester;
use crate::l1_proxy::{L1Proxy, L1ProxyMode};
use crate::scenario::drop_in_migration::contract::make_canonical;

/// Returns a cluster with automatic admission that is made for the second rollup, and its three L1 endpoints.
pub(super) async fn create_for_coming_rollup(stage: &mut RollupFixture<'_>) -> Result<(TestCluster, [L1Proxy; 3])> {
    let mut cluster = TestCluster::prepare(stage.site, "coming", &[]).await?;
    let proxies = cluster.use_l1_proxies().await?;
    cluster.set_env("OLLIN_AUTO_ADMIT", "true");
    cluster.set_env("ROLLUP_CONTRACT_ADDRESS", &SECOND.address.to_string());
    cluster.start().await?;
    cluster.create(Family::V5, &[attester(2)]).await?;
    Ok((cluster, proxies))
}

/// Returns a cluster without automatic admission that serves the first rollup.
pub(super) async fn refuse_bad_input(stage: &mut RollupFixture<'_>) -> Result<TestCluster> {
    let mut cluster = TestCluster::prepare(stage.site, "manual", &[attester(1)]).await?;
    cluster.set_env("L1_CHAIN_ID", "11155111");
    let start = ollin_beside(cluster.replica(1), "start --node").await?;
    let is_refused = start.code == Some(1) && start.text.contains("serves chain 31337");
    stage.outcome.check("a replica whose L1_CHAIN_ID names another chain does not start", is_refused);
    cluster.set_env("L1_CHAIN_ID", &stage.site.rollup.chain_id.to_string());
    cluster.start().await?;
    stage.check_refused(&cluster, &add_command(SECOND.address), "sealed", "a rollup before the creation").await?;
    cluster.create(Family::V5, &[attester(1)]).await?;

    let empty_slots = StubRollup { address: Address::repeat_byte(0x64), slot_s: 0, ..SECOND };
    let endless_slots = StubRollup { address: Address::repeat_byte(0x65), slot_s: u64::MAX, ..SECOND };
    stage.deploy(empty_slots).await?;
    stage.deploy(endless_slots).await?;
    for (line, code, what) in [
        (add_command(attester(1).address), "not_a_rollup", "an address without a contract"),
        (add_command(stage.site.l1_info().registry), "not_a_rollup", "another contract"),
        (add_command(empty_slots.address), "not_a_rollup", "a slot of 0 s"),
        (add_command(endless_slots.address), "schedule", "a slot that never ends"),
        (format!("duties list --rollup {}", SECOND.address), "unknown_rollup", "a list for an unknown rollup"),
        (format!("duties export --rollup {}", SECOND.address), "unknown_rollup", "an export of an unknown rollup"),
    ] {
        stage.check_refused(&cluster, &line, code, what).await?;
    }
    Ok(cluster)
}

pub(super) async fn move_to_second_rollup(
    stage: &mut RollupFixture<'_>,
    manual: &TestCluster,
    coming: &TestCluster,
) -> Result<()> {
    let mut four = TestCluster::prepare(stage.site, "four", &[]).await?;
    four.set_env("OLLIN_AUTO_ADMIT", "true");
    four.start().await?;
    four.create(Family::V4, &[attester(3)]).await?;
    stage.check_only_warns(coming, "does not list yet", "a cluster that was made for a coming rollup").await?;

    make_canonical(&stage.l1, stage.site.l1_info().registry, SECOND.address).await?;
    let add = add_command(SECOND.address);
    stage.check_refused(&four, &add, "family", "a second rollup in a cluster of 4.x").await?;
    stage.check_refused(manual, &format!("rollup add {}", SECOND.address), "unheard", "a rollup without --accept").await?;
    stage.outcome.check("a node of that rollup does not start", stage.node(manual, 1)?.start().await.is_err());
    stage.check_only_warns(manual, &add, "a cluster without OLLIN_AUTO_ADMIT").await?;

    let admitted = stage.clock(SECOND).slot_now() + 1;
    let added = ollin(manual, &add).await?.ensure_success()?.json;
    stage.outcome.check("the new rollup's floor covers the slot on which nodes work", added["floor"].as_u64() >= Some(admitted));
    let again = ollin(manual, &add).await?.ensure_success()?.json;
    stage.outcome.check("adding it again changes nothing", again["already"] == true && again["floor"] == added["floor"]);
    manual.wait_for_end_of_warning("not_canonical").await?;
    coming.wait_for_end_of_warning("not_canonical").await?;
    stage.check_only_warns(&four, "with another cluster", "a cluster of 4.x").await
}

pub(super) async fn move_to_third_rollup(
    stage: &mut RollupFixture<'_>,
    cluster: TestCluster,
    [_, silent, wrong]: &[L1Proxy; 3],
) -> Result<()> {
    let started = cluster.status(1).await["replica"]["started_ms"].take();
    wrong.set(L1ProxyMode::RollupReplaced);
    stage.check_only_warns(&cluster, "disagree on the canonical rollup", "a cluster with a disputed registry").await?;
    wrong.set(L1ProxyMode::OtherSlotDuration);
    make_canonical(&stage.l1, stage.site.l1_info().registry, THIRD.address).await?;
    stage.check_refused(&cluster, &add_command(THIRD.address), "disagreement", "a disputed schedule").await?;
    stage.check_only_warns(&cluster, "disagree on the rollup's schedule", "a cluster with a disputed schedule").await?;

    silent.set(L1ProxyMode::Down);
    wrong.set(L1ProxyMode::Lag(60));
    let status = cluster.wait_for_status(1, "the third rollup", |status| status["rollups"][1]["canonical"] == true).await?;
    stage.outcome.check(
        "with one endpoint down and one stalled, the cluster follows the registry without a restart",
        rollups(&status) == [SECOND.address, THIRD.address] && status["replica"]["started_ms"] == started,
    );
    cluster.wait_for_end_of_warning("not_canonical").await
}
