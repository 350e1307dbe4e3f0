//! A change of the network's rollup.

use anyhow::{Context, Result};

use super::provider::{NODES, Provider, YearFixture};
use crate::clock::now_ms;
use crate::drop_in::{TestNode, TestRollup};
use crate::wait::until_ok;

impl Provider<'_, '_> {
    /// Makes `next` canonical and starts nodes for it, without any command to the cluster. The old rollup has duties until the new
    /// one has had two slots above its floor.
    pub(super) async fn change_rollup(&mut self, next: TestRollup) -> Result<()> {
        let YearFixture { site, stream, .. } = self.fixture;
        let old = std::mem::replace(&mut self.rollup, next);
        self.check_start_is_refused("a node of a rollup that is not canonical yet", "ollin rollup add").await?;

        let asked_ms = now_ms();
        site.make_canonical(&next).await?;
        stream.rollups.borrow_mut().insert(next.address());
        self.start_nodes().await?;
        let list = self.duty_list(next.address()).await?;
        let floor = list.floor.context("the new rollup has no floor")?.get();
        self.check_floor(&format!("the new rollup with slots of {} s", next.clock.slot_duration), floor, asked_ms);
        self.floors.insert(next.address(), floor);
        let usable = list.attesters.iter().filter(|key| key.released.is_none() && key.floor <= list.floor).count();
        self.outcome
            .check(format!("the new rollup has all {usable} unreleased keys from its floor on"), usable == self.keys.len());

        next.wait_for_slot(floor + 1).await?;
        stream.rollups.borrow_mut().remove(&old.address());
        self.stop_nodes(&old).await
    }

    /// Checks that a node with the current settings cannot start, and that its error contains `reason`.
    pub(super) async fn check_start_is_refused(&mut self, what: &str, reason: &str) -> Result<()> {
        let start = async || match TestNode::start(self.settings(NODES[0])).await {
            Err(error) if !format!("{error:#}").contains(reason) => Err(error),
            started => Ok(started.is_err()),
        };
        let is_refused = until_ok(&format!("an error with '{reason}'"), start).await?;
        self.outcome.check(format!("{what} does not start"), is_refused);
        Ok(())
    }
}
