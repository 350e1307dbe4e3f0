//! An operator's routine under mainnet's conditions. Two nodes without keys sign through companions, and have mainnet's settings
//! and timetable. The same schedule is played with official nodes of 4.1.2, and with test nodes of versions 5 and 6.

mod official;
mod schedule;
mod test_nodes;

use anyhow::Result;
use futures::future::try_join_all;
use ollin_dev_l1::DevAccount;
use ollin_protocol::official::Family;
use serde_json::json;

use self::official::OfficialPair;
use self::schedule::Schedule;
use self::test_nodes::TestPair;
pub(super) use self::test_nodes::TestVersion;
use crate::cluster::TestCluster;
use crate::drop_in::{CompanionProcess, keystore};
use crate::official::mainnet_timetable;
use crate::report::ScenarioOutcome;
use crate::test_chain::TestChain;

/// The names of the two nodes. Each uses the development L1's publisher account with the same index.
const NODES: [&str; 2] = ["node-1", "node-2"];
/// The number of the committee's four keys that the cluster has at first. They are enough for a checkpoint.
const FIRST_KEYS: usize = 3;

/// The two running nodes.
trait NodePair {
    /// Gives the nodes a transaction for `slot`, which they are about to build.
    async fn send_transaction(&self, slot: u64) -> Result<()>;

    /// Makes the running nodes use these attesters.
    async fn use_attesters(&self, attesters: &[DevAccount]) -> Result<()>;

    fn stop(&self, index: usize);

    /// Returns the alert that must fire if the only node's publisher is empty.
    fn alert_for_empty_publisher(&self) -> &'static str;
}

pub(super) async fn run_official(site: &TestChain) -> Result<ScenarioOutcome> {
    let (mut cluster, companions) = start_cluster(site, Family::V4).await?;
    let nodes = OfficialPair::start(site, &companions).await?;
    let mut outcome = Schedule::play(site, &mut cluster, Family::V4, &nodes).await?;
    nodes.check_transactions_and_offences(&mut outcome).await?;
    Ok(outcome)
}

pub(super) async fn run_test_nodes(site: &TestChain, version: TestVersion) -> Result<ScenarioOutcome> {
    site.imitate_later_release().await?;
    let (mut cluster, companions) = start_cluster(site, Family::V5).await?;
    let nodes = TestPair::start(site, &companions, version).await?;
    tokio::select! {
        failure = nodes.run() => match failure? {},
        outcome = Schedule::play(site, &mut cluster, Family::V5, &nodes) => outcome,
    }
}

async fn start_cluster(site: &TestChain, family: Family) -> Result<(TestCluster, Vec<CompanionProcess>)> {
    let attesters = &site.l1_info().validators[..FIRST_KEYS];
    let mut cluster = TestCluster::prepare(site, "cluster", attesters).await?;
    write_keystore(site, &cluster, attesters)?;
    mainnet_timetable(site.l1_info()).iter().for_each(|(name, value)| cluster.set_env(name, value));
    cluster.start().await?;
    cluster.create(family, attesters).await?;
    let start = async |(node, first_replica): (&str, u64)| {
        let replicas = cluster.access(node, &TestCluster::ids_starting_with(first_replica));
        CompanionProcess::start(&replicas, &site.directory.join(format!("companion-of-{node}"))).await
    };
    let companions = try_join_all(NODES.into_iter().zip(1..).map(start)).await?;
    Ok((cluster, companions))
}

/// Gives the replicas the keys of `attesters` and of both nodes' publishers.
fn write_keystore(site: &TestChain, cluster: &TestCluster, attesters: &[DevAccount]) -> Result<()> {
    let mut keys = keystore(attesters);
    keys["validators"][0]["publisher"] = json!([0, 1].map(|index| site.l1_info().publisher_keys[index].private_key));
    cluster.write_keystore(&keys)
}
