//! Checks that the cluster's signing can be ended now, and that its end can be observed.

use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail};
use futures::future::join_all;
use ollin_console::errln;
use ollin_folder::source::{Destination, WayBackStage};
use ollin_hosts::fleet::POLL_INTERVAL;
use ollin_schema::view::ClusterStatus;

use super::refusal::refusal;
use super::release::slot_times;
use super::state::WayBack;
use crate::text::now;

/// The time in which a replica must show a recent block. It covers a missed slot of L1.
const L1_TIMEOUT: Duration = Duration::from_secs(30);
const REPAIR: &str = "change the replicas' settings in cluster.toml if they are at fault, run `ollin cluster apply`, and repeat this \
                      command";

impl WayBack<'_> {
    /// Returns the Unix time at which the signing would end after a release now, or `None` if no release is due.
    pub(super) async fn try_release(&self) -> Result<Option<u64>> {
        let is_due = self.plan.releases_keys;
        let end = if is_due { Some(self.ask_leader().await?) } else { None };
        // After the release nothing signs, so a real run waits for L1 instead of refusing.
        let will_wait = self.record.destination != Destination::Postgres && self.record.stage < WayBackStage::Cleared;
        if self.was_created() && will_wait && (is_due || self.arguments.dry_run) {
            self.require_recent_l1_block().await?;
        }
        Ok(end)
    }

    async fn ask_leader(&self) -> Result<u64> {
        let port = self.session.fleet.cluster_port(&self.session.observed).await?;
        let tried = async {
            let status = port.status().await?;
            let times = status.rollups.iter().map(slot_times).collect::<Result<Vec<_>>>()?;
            let first = times.first().context("the replica lists no rollup")?;
            let release = port.try_release(self.record.attesters.clone()).await?;
            let end = release.changed.iter().map(|attester| first.end_of(attester.slot)).min();
            anyhow::Ok(end.unwrap_or_else(|| first.end_of(first.slot_at(now()).saturating_add(1))))
        };
        Ok(tried.await.map_err(|error| refusal(format!("the cluster could not release the keys now ({error:#}): {REPAIR}")))?)
    }

    /// Checks that a replica follows L1, and that this machine's clock agrees with it. Both must later pass the last slot.
    async fn require_recent_l1_block(&self) -> Result<()> {
        let started = Instant::now();
        let mut has_announced = false;
        while !self.statuses().await.iter().any(has_recent_l1_block) {
            if started.elapsed() > L1_TIMEOUT {
                bail!(refusal(format!(
                    "no replica sees a block of L1 that is recent by this machine's clock, so the end of the cluster's last slot could \
                     not be observed, and the node would never get its keys. Check that clock and ETHEREUM_HOSTS: {REPAIR}"
                )));
            }
            if !std::mem::replace(&mut has_announced, true) {
                errln!("Waiting up to {} s until a replica sees a recent block of L1.", L1_TIMEOUT.as_secs());
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
        Ok(())
    }

    /// Returns the status of each replica that answers.
    pub(super) async fn statuses(&self) -> Vec<ClusterStatus> {
        let running = self.session.observed.replicas.iter().filter(|(_, replica)| replica.host.is_running);
        let statuses = running
            .map(async |(id, replica)| self.session.fleet.admin_port(*id, &replica.host.files).await.ok()?.status().await.ok());
        join_all(statuses).await.into_iter().flatten().collect()
    }
}

fn has_recent_l1_block(status: &ClusterStatus) -> bool {
    let slot_s = status.rollups.iter().filter_map(|rollup| rollup.slot_duration_s).max();
    let is_recent = status.l1.head_timestamp.zip(slot_s).is_some_and(|(head, slot_s)| head.abs_diff(now()) <= slot_s);
    is_recent && status.l1.endpoints.iter().any(|endpoint| endpoint.healthy)
}
