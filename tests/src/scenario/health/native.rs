//! The health of a cluster that runs Ollin's own sequencer, with a whole committee's keys at a remote signer.

use std::slice;

use anyhow::{Context, Result};
use ollin_schema::view::{FitnessClass, MissReason};
use ollin_test_servers::TcpProxy;
use serde_json::{Value, json};

use super::{
    POLL_INTERVAL, WARNING_TIMEOUT, check_creation_is_quiet, check_doctor, check_healthy, check_missed, missed_in_a_row,
    ollin_status, wait_for_warning,
};
use crate::browser::Browser;
use crate::l1_proxy::{L1Proxy, L1ProxyMode};
use crate::port;
use crate::remote_signer::TestRemoteSigner;
use crate::report::ScenarioOutcome;
use crate::scenario::SETTLE_TIMEOUT;
use crate::scenario::missed::wait_for_missed_duty;
use crate::wait::until_every;
use crate::world::World;

/// The servers that the scenario puts around the replicas in order to cause faults.
struct Surroundings {
    signer: TestRemoteSigner,
    /// Each replica's L1 endpoint, in the order of the replicas' ids.
    endpoints: Vec<L1Proxy>,
    /// The proxies at each replica's address in `cluster.json`, in the order of the replicas' ids.
    entrances: Vec<TcpProxy>,
}

pub(in crate::scenario) async fn run_scenario(world: &mut World) -> Result<ScenarioOutcome> {
    let mut outcome = ScenarioOutcome::new("health", &[]);
    let around = start_cluster(world).await?;
    leave_slots_empty(world, &mut outcome).await?;
    refuse_to_sign(world, &around.signer, &mut outcome).await?;

    around.endpoints.iter().for_each(|endpoint| endpoint.set(L1ProxyMode::DropSends));
    check_missed(world.replicas(), "not_mined", &mut outcome).await?;
    around.endpoints.iter().for_each(|endpoint| endpoint.set(L1ProxyMode::Honest));
    check_healthy(world.replicas(), "L1 includes the checkpoints again", &mut outcome).await?;

    disable_followers(world, &around.endpoints, &mut outcome).await?;
    block_connections(world, &around.entrances, &mut outcome).await?;
    Ok(outcome)
}

/// Starts and creates a cluster that builds no empty checkpoints.
async fn start_cluster(world: &mut World) -> Result<Surroundings> {
    let signer = TestRemoteSigner::start(&world.l1_info().validators).await?;
    let path = world.directory().join("keystore.json");
    let mut keystore: Value = serde_json::from_slice(&std::fs::read(&path)?)?;
    let remote =
        world.l1_info().validators.iter().map(|account| json!({"address": account.address, "remoteSignerUrl": signer.url}));
    keystore["validators"][0]["attester"] = remote.collect();
    std::fs::write(&path, keystore.to_string())?;
    let (mut endpoints, mut entrances) = (Vec::new(), Vec::new());
    for id in 1..=3 {
        let endpoint = L1Proxy::start(world.l1_info()).await?;
        let (replica, listen) = (world.replica_mut(id), format!("127.0.0.1:{}", port::free(1)?[0]));
        entrances.push(TcpProxy::start(replica.ports().cluster, listen.parse()?)?);
        replica.set_env("OLLIN_CLUSTER_LISTEN", listen);
        replica.set_env("ETHEREUM_HOSTS", endpoint.url());
        replica.set_env("SEQ_BUILD_CHECKPOINT_IF_EMPTY", "false");
        replica.set_env("SEQ_MIN_TX_PER_BLOCK", "1");
        replica.start()?;
        endpoints.push(endpoint);
    }
    world.create_cluster().await?;
    Ok(Surroundings { signer, endpoints, entrances })
}

/// Checks that no replica counts the slots before the creation or the slots without transactions. Then restarts the replicas with
/// empty checkpoints switched on.
async fn leave_slots_empty(world: &mut World, outcome: &mut ScenarioOutcome) -> Result<()> {
    let floor = world.created()["floor"].as_u64().context("`cluster create` names no floor")?;
    let leader = world.wait_until_settled(SETTLE_TIMEOUT).await?;
    world.wait_for_slot_end(floor + 4).await?;
    let empty = wait_for_missed_duty(world, leader, |missed| missed.reason == MissReason::NothingToBuild).await?;
    for replica in world.replicas() {
        check_creation_is_quiet(replica, floor, outcome).await?;
        let (exit, slots) = (ollin_status(replica).await?.0, missed_in_a_row(replica).await?);
        let what = format!("replica {} is healthy after empty slots such as {}, and counts {slots}", replica.id(), empty.slot);
        outcome.check(what, exit == Some(0) && slots < 3.0);
    }
    world.restart_with(&[1, 2, 3], &[("SEQ_BUILD_CHECKPOINT_IF_EMPTY", "true"), ("SEQ_MIN_TX_PER_BLOCK", "0")]).await?;
    world.wait_for_first_checkpoint().await.map(drop)
}

/// Makes the remote signer refuse one attester, whose attestations are then lost although most checkpoints land. Then it refuses
/// all attesters, and the warning must outlast a failover but not a restart.
async fn refuse_to_sign(world: &mut World, signer: &TestRemoteSigner, outcome: &mut ScenarioOutcome) -> Result<()> {
    signer.refuse(&world.l1_info().validators[..1]);
    check_missed(world.replicas(), "signer_failed", outcome).await?;
    signer.refuse(&world.l1_info().validators);
    let leader = world.wait_until_settled(SETTLE_TIMEOUT).await?;
    let follower = world.replica(leader % 3 + 1);
    wait_for_warning(follower, "missed_duties", "a proposal").await?;
    check_doctor(follower, "--sequencer", ("fail", "signer_failed"), outcome).await?;
    check_page(world, follower.public().url(), outcome).await?;
    for replica in world.replicas() {
        let own = replica.status().await.and_then(|status| status.leadership.replicas.first()?.class);
        let is_unchanged = own == Some(FitnessClass::Fit) && replica.public().text("/status").await.is_ok();
        outcome.check(format!("replica {} is still fit, and passes GET /status", replica.id()), is_unchanged);
    }

    world.kill(leader)?;
    let (successor, _) = world.wait_for_leader(Some(leader), SETTLE_TIMEOUT).await?;
    outcome.check("the new leader still warns", missed_in_a_row(world.replica(successor)).await? >= 3.0);
    world.restart(leader).await?;
    let restarted = slice::from_ref(world.replica(leader));
    check_healthy(restarted, "a restart ends the warning while the fault lasts", outcome).await?;
    check_missed(restarted, "signer_failed", outcome).await?;
    signer.refuse(&[]);
    check_healthy(world.replicas(), "a duty succeeds again", outcome).await
}

async fn check_page(world: &World, url: &str, outcome: &mut ScenarioOutcome) -> Result<()> {
    let browser = Browser::start(world.directory()).await?;
    browser.open(&format!("{url}/cluster")).await?;
    let look = || async {
        let script = "return ['health', 'warnings'].map(id => document.getElementById(id).textContent);";
        let [health, warnings]: [String; 2] = browser.run(script).await.ok()?;
        (health != "healthy" && warnings.contains("signer_failed")).then_some(())
    };
    outcome.check("the page shows the reason", until_every(POLL_INTERVAL, "the page", WARNING_TIMEOUT, look).await.is_ok());
    browser.stop().await
}

/// Cuts both followers off from L1, which leaves the leader working but without a successor.
async fn disable_followers(world: &mut World, endpoints: &[L1Proxy], outcome: &mut ScenarioOutcome) -> Result<()> {
    let leader = world.wait_until_settled(SETTLE_TIMEOUT).await?;
    (1..).zip(endpoints).filter(|(id, _)| *id != leader).for_each(|(_, endpoint)| endpoint.set(L1ProxyMode::Down));
    let message = wait_for_warning(world.replica(leader), "no_successor", "L1").await?;
    outcome.check(format!("the leader is degraded: {message}"), ollin_status(world.replica(leader)).await?.0 == Some(1));
    check_doctor(world.replica(leader), "--sequencer", ("warn", "no_successor"), outcome).await?;
    endpoints.iter().for_each(|endpoint| endpoint.set(L1ProxyMode::Honest));
    check_healthy(world.replicas(), "the followers have L1 again", outcome).await
}

/// Blocks all connections to a follower, and then to the leader. Each can still connect to the other replicas.
async fn block_connections(world: &mut World, entrances: &[TcpProxy], outcome: &mut ScenarioOutcome) -> Result<()> {
    let leader = world.wait_until_settled(SETTLE_TIMEOUT).await?;
    for id in [leader % 3 + 1, leader] {
        let entrance = entrances.get(usize::try_from(id - 1)?).context("no such replica")?;
        entrance.cut();
        let message = wait_for_warning(world.replica(id), "not_reached", "").await?;
        outcome.check(format!("replica {id} is not healthy: {message}"), ollin_status(world.replica(id)).await?.0 != Some(0));
        entrance.restore();
        check_healthy(world.replicas(), "connections pass again", outcome).await?;
    }
    Ok(())
}
