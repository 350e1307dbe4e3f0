//! Ends the cluster's signing, and finds out up to which slots it may have signed.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant, UNIX_EPOCH};

use alloy_primitives::Address;
use anyhow::{Context, Result, bail, ensure};
use futures::future::join_all;
use ollin_client::AdminClient;
use ollin_console::errln;
use ollin_folder::source::{ReleaseLimits, WayBackStage};
use ollin_protocol::units::Slot;
use ollin_schema::view::{AttesterSummary, RollupSummary};
use ollin_schema::{DutiesRequest, DutiesResponse};
use ollin_text::counted;

use super::WayBack;
use crate::fleet::POLL_INTERVAL;

/// The time in which the asked replica must have applied the release.
const APPLY_TIMEOUT: Duration = Duration::from_secs(30);
/// The time by which L1's newest block may be behind this machine's clock.
const MAX_L1_LAG_S: u64 = 300;

impl WayBack<'_> {
    /// Returns slots with which the table's change can be tried before the release.
    ///
    /// # Errors
    /// If the cluster cannot be asked.
    pub async fn trial_slots(&self) -> Result<BTreeMap<Address, Slot>> {
        if !self.was_created() || self.record.release.is_some() {
            return Ok(self.record.release.clone().unwrap_or_default().last_slots);
        }
        let rollups = self.session.fleet.cluster_port(&self.session.observed).await?.status().await?.rollups;
        let highest = |rollup: &RollupSummary| {
            let slot = rollup.slot.context("the replica does not know the current slot: see `ollin status`")?;
            Ok((rollup.address, rollup.floor.map_or(slot, |floor| floor.max(slot))))
        };
        rollups.iter().map(highest).collect()
    }

    /// Records the decision, and makes sure that the cluster signs nothing after the returned slots.
    ///
    /// # Errors
    /// If a host or the cluster fails. The command can then be repeated.
    pub async fn end_signing(&mut self) -> Result<ReleaseLimits> {
        self.record_decision().await?;
        if !self.was_created() {
            errln!("Step: retiring the replicas, so that the cluster cannot be created any more.");
            self.retire_replicas().await;
            ensure!(self.findings.errors.is_empty(), self.findings.errors.join("; "));
        } else if self.session.observed.cluster.is_some() {
            errln!("Step: releasing {}.", counted(self.record.attesters.len(), "attester"));
            let port = self.session.fleet.cluster_port(&self.session.observed).await?;
            self.record.release = Some(release(&port, &self.record.attesters).await?);
            self.save_record()?;
        }
        ensure!(self.record.release.is_some() || !self.was_created(), "the attesters are not released");
        Ok(self.record.release.clone().unwrap_or_default())
    }

    /// Waits until both this machine's clock and L1 have passed the time in which a node could repeat a duty of the cluster.
    ///
    /// # Errors
    /// If no replica shows such a block of L1.
    pub async fn wait_for_end(&self, limits: &ReleaseLimits) -> Result<()> {
        if !self.was_created() || self.record.stage >= WayBackStage::Cleared {
            return Ok(());
        }
        let remaining = limits.attestations_end_at.saturating_sub(UNIX_EPOCH.elapsed()?.as_secs());
        errln!("Waiting {remaining} s, until the cluster's last slot and its attestations are over. The node may keep running.");
        tokio::time::sleep(Duration::from_secs(remaining)).await;
        let started = Instant::now();
        while self.l1_time().await < Some(limits.attestations_end_at) {
            let fault = "no replica has seen L1 pass the last slot: check this machine's clock and the replicas' L1 endpoints";
            ensure!(started.elapsed().as_secs() < MAX_L1_LAG_S, fault);
            tokio::time::sleep(POLL_INTERVAL).await;
        }
        Ok(())
    }

    async fn l1_time(&self) -> Option<u64> {
        let times = self.session.observed.replicas.iter().map(async |(id, replica)| {
            self.session.fleet.admin_port(*id, &replica.host.files).await.ok()?.status().await.ok()?.l1.head_timestamp
        });
        join_all(times).await.into_iter().flatten().max()
    }
}

/// Releases the attesters. The answer has only the first rollup's slots, so each rollup is read afterwards.
async fn release(client: &AdminClient, attesters: &BTreeSet<Address>) -> Result<ReleaseLimits> {
    client.duties(&DutiesRequest::ReleaseAttesters { attesters: attesters.clone(), last_slot: None }).await?;
    let started = Instant::now();
    loop {
        match read_limits(client, attesters).await {
            Err(_) if started.elapsed() < APPLY_TIMEOUT => tokio::time::sleep(POLL_INTERVAL).await,
            outcome => return outcome,
        }
    }
}

async fn read_limits(client: &AdminClient, attesters: &BTreeSet<Address>) -> Result<ReleaseLimits> {
    let rollups = client.status().await?.rollups;
    ensure!(!rollups.is_empty(), "the replica lists no rollup");
    let mut limits = ReleaseLimits::default();
    for rollup in &rollups {
        let request = DutiesRequest::List { attester: None, slot: None, limit: 1, rollup: Some(rollup.address) };
        let DutiesResponse::List(list) = client.duties(&request).await? else { bail!("the replica gave no list") };
        ensure!(list.other_rollups.len() < rollups.len(), "the cluster has gained a rollup");
        let last = last_slot(&list.attesters, attesters).context("the replica has not applied the release")?;
        let last = list.floor.max(list.closed).map_or(last, |floor| floor.max(last));
        let (genesis, length) = rollup.genesis_time.zip(rollup.slot_duration_s).context("a rollup's schedule is unknown")?;
        // A node may still attest during the slot that follows.
        let end = genesis.saturating_add(last.get().saturating_add(2).saturating_mul(length));
        limits.attestations_end_at = limits.attestations_end_at.max(end);
        limits.last_slots.insert(rollup.address, last);
    }
    Ok(limits)
}

/// Returns the highest slot in which one of `attesters` may have signed, or `None` if one is not released. Up to its floor, an
/// attester may have signed elsewhere.
fn last_slot(states: &[AttesterSummary], attesters: &BTreeSet<Address>) -> Option<Slot> {
    let own = states.iter().filter(|state| attesters.contains(&state.address));
    let slots = own.map(|state| state.released.and(state.released.max(state.floor).max(state.thawed)));
    slots.collect::<Option<Vec<_>>>()?.into_iter().max()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn last_of_first_two(states: [(Option<u64>, u64); 3]) -> Option<u64> {
        let state =
            |(byte, (released, floor))| json!({"address": Address::repeat_byte(byte), "released": released, "floor": floor});
        let states: Vec<AttesterSummary> = serde_json::from_value((1..).zip(states).map(state).collect()).unwrap();
        last_slot(&states, &[1, 2].map(Address::repeat_byte).into()).map(Slot::get)
    }

    #[test]
    fn the_last_slot_covers_each_release_and_floor_of_the_attesters_that_go_back() {
        assert_eq!(last_of_first_two([(Some(7), 1), (Some(8), 1), (Some(99), 1)]), Some(8), "another attester does not count");
        assert_eq!(last_of_first_two([(Some(7), 9), (Some(8), 1), (None, 1)]), Some(9), "a floor is higher");
        assert_eq!(last_of_first_two([(Some(7), 1), (None, 9), (None, 1)]), None, "a release is not applied");
    }
}
