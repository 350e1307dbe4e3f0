//! Makes sure that a node with the keys can sign none of the cluster's slots.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use alloy_primitives::Address;
use anyhow::{Context, Result, ensure};
use ollin_client::CliError;
use ollin_console::errln;
use ollin_folder::source::{Destination, ReleaseLimits, WayBackStage};
use ollin_hosts::fleet::POLL_INTERVAL;
use ollin_hosts::stage::BackStage;
use ollin_node_table::{Reopening, TableLock};
use ollin_protocol::units::Slot;
use ollin_schema::view::RollupSummary;

use super::release::SigningEnded;
use super::state::WayBack;
use crate::text::{now, time_of_day};

/// The time by which L1's newest block may be behind this machine's clock.
const MAX_L1_LAG: Duration = Duration::from_secs(300);
/// The longest wait for the last slot. It takes six minutes on mainnet, so a longer one suggests a wrong clock.
const MAX_WAIT_S: u64 = 3_600;
const NEW_DATABASE: &str =
    "If that database is lost, run `aztec migrate-ha-db up` on a new one, and name that with --to-postgres";

/// The proof that the table refuses the cluster's slots, or that those have passed.
pub(super) struct SlotsCleared(());

impl WayBack<'_> {
    pub(super) async fn clear_slots(&mut self, ended: &SigningEnded) -> Result<SlotsCleared, CliError> {
        let was_cleared = self.stage.back() == Some(BackStage::Cleared);
        if self.record.destination != Destination::Postgres {
            let has_waited = was_cleared && ended.limits().attestations_end_at <= now();
            if self.was_created() && !has_waited {
                self.wait_for_end(ended.limits()).await?;
            }
            return Ok(SlotsCleared(()));
        }
        let reopening = self.reopening(self.minimum_slots(ended.limits())?);
        // A repeated run must not lower the table's minimum.
        self.record.key_release.iter_mut().for_each(|limits| limits.last_slots.clone_from(&reopening.last_slots));
        self.note_databases()?;
        self.save_record()?;
        let table = self.table.take().context("the table has not been examined")?;
        if !was_cleared || table.lock != TableLock::Open {
            errln!("Step: unlocking the table for the slots after the cluster's last one.");
        }
        let reopened = table.reopen(&reopening).await;
        reopened.map_err(|error| if was_cleared { error } else { error.with_advice(NEW_DATABASE) })?;
        Ok(SlotsCleared(()))
    }

    /// Makes and proves the change of the table, and rolls it back.
    pub(super) async fn try_reopening(&mut self) -> Result<(), CliError> {
        if self.table.is_none() {
            return Ok(());
        }
        let slots = match &self.record.key_release {
            None if self.was_created() => self.present_slots().await?,
            release => self.minimum_slots(&release.clone().unwrap_or_default())?,
        };
        let reopening = self.reopening(slots);
        self.table.as_mut().context("the table has not been examined")?.try_reopening(&reopening).await
    }

    pub(super) fn reopening(&self, last_slots: BTreeMap<Address, Slot>) -> Reopening {
        let history = &self.session.folder.history;
        Reopening {
            roles: self.record.roles.clone(),
            cluster_id: self.session.cluster_id().to_owned(),
            earlier_ids: history.retired_clusters.clone(),
            last_slots,
            owns_unnamed_lock: self.was_created() || history.is_old_database_closed,
            is_repeated: self.record.stage >= WayBackStage::Cleared,
        }
    }

    /// Returns the last slot that the table must refuse on each rollup.
    fn minimum_slots(&self, limits: &ReleaseLimits) -> Result<BTreeMap<Address, Slot>> {
        let is_restored =
            self.record.stage >= WayBackStage::Cleared && self.table.as_ref().is_some_and(|table| self.has_own_lock(table));
        if is_restored { self.slots_after_restore() } else { Ok(limits.last_slots.clone()) }
    }

    /// Returns slots with which the table's change can be tried before the release.
    async fn present_slots(&self) -> Result<BTreeMap<Address, Slot>> {
        let rollups = self.session.fleet.cluster_port(&self.session.observed).await?.status().await?.rollups;
        let highest = |rollup: &RollupSummary| {
            let slot = rollup.slot.context("the replica does not know the current slot: see `ollin status`")?;
            Ok((rollup.address, rollup.floor.map_or(slot, |floor| floor.max(slot))))
        };
        rollups.iter().map(highest).collect()
    }

    /// Waits until both this machine's clock and L1 have passed the time in which a node could repeat a duty of the cluster.
    async fn wait_for_end(&self, limits: &ReleaseLimits) -> Result<()> {
        let end = limits.attestations_end_at;
        let remaining = end.saturating_sub(now());
        ensure!(
            remaining <= MAX_WAIT_S,
            "the cluster's last slot is over only at {}: check this machine's clock",
            time_of_day(end)
        );
        if remaining > 0 {
            errln!(
                "Waiting {remaining} s, until the cluster's last slot and its attestations are over. The node may keep running."
            );
            tokio::time::sleep(Duration::from_secs(remaining)).await;
        }
        let started = Instant::now();
        let mut has_announced = false;
        while !self.statuses().await.iter().any(|status| status.l1.head_timestamp >= Some(end)) {
            let fault = "no replica has seen L1 pass the last slot: check this machine's clock and the replicas' ETHEREUM_HOSTS";
            ensure!(started.elapsed() < MAX_L1_LAG, fault);
            if !std::mem::replace(&mut has_announced, true) {
                errln!("Waiting up to {} s until a replica sees L1 pass the last slot.", MAX_L1_LAG.as_secs());
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
        Ok(())
    }
}
