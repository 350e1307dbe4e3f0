//! Tests that a companion follows its file of hosts while its node stays connected.

use anyhow::{Context, Result};

use super::CompanionScenario;
use crate::drop_in::CompanionProcess;
use crate::wait::until_ok;

pub(super) async fn run_scenario(setup: &mut CompanionScenario<'_>) -> Result<()> {
    let companion = CompanionProcess::start(&setup.cluster.access("node-1", &[1]), &setup.next_directory()).await?;
    let (mut node, file) = (setup.node(&companion)?, companion.directory.join("replica-hosts"));
    node.start().await?;
    std::fs::write(&file, format!("{}\n", setup.cluster.host(3)))?;
    companion.wait_until_preferred(setup.cluster.host(3)).await?;
    std::fs::write(&file, "")?;
    let has_warned = async || companion.child.tail(5).contains("names no host").then_some(()).context("the log has none");
    until_ok("the warning of an empty file", has_warned).await?;
    setup.signs(&mut node, "a duty at a replica that only an earlier file of hosts has named").await;
    let removed = format!("ollin_companion_replica_serves{{replica=\"{}\"}} NaN", setup.cluster.host(1));
    setup.outcome.check("a removed replica raises no alert", companion.get("/metrics").await?.1.contains(&removed));
    Ok(())
}
