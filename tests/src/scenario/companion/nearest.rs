//! Tests that a companion prefers the nearest healthy replica, and returns to it after a fault.

use std::net::Ipv4Addr;
use std::time::Duration;

use anyhow::Result;
use ollin_test_servers::TcpProxy;

use super::CompanionScenario;
use crate::cluster::TestCluster;
use crate::drop_in::CompanionProcess;

const DELAY: Duration = Duration::from_millis(25);

pub(super) async fn run_scenario(setup: &mut CompanionScenario<'_>) -> Result<()> {
    let [leader, follower, _] = TestCluster::ids_starting_with(setup.cluster.wait_until_serving().await?);
    // The leader is listed first, but behind proxies that make it distant.
    let mut access = setup.cluster.access("node-1", &[leader, follower]);
    let mut proxies = Vec::new();
    for port in access.signer_port.into_iter().chain([access.database_port]) {
        proxies.push(TcpProxy::start(port, format!("{}:{port}", access.hosts[0]).parse()?)?);
    }
    proxies.iter().for_each(|proxy| proxy.delay(DELAY));
    access.hosts[0] = Ipv4Addr::LOCALHOST;
    let companion = CompanionProcess::start(&access, &setup.next_directory()).await?;
    let (mut node, far, near) = (setup.node(&companion)?, access.hosts[0], access.hosts[1]);

    setup.outcome.check("a near follower is preferred to a distant leader", companion.wait_until_preferred(near).await.is_ok());
    setup.cluster.replica_mut(follower).kill()?;
    setup.signs(&mut node, "a duty while the nearest replica is down").await;
    setup.outcome.check("the companion has moved to the distant replica", companion.wait_until_preferred(far).await.is_ok());
    setup.cluster.start().await?;
    setup.outcome.check("the companion returns to the nearest replica", companion.wait_until_preferred(near).await.is_ok());
    setup.signs(&mut node, "a duty after its return").await;
    Ok(())
}
