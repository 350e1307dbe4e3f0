//! Ends the cluster's signing, and finds out up to which slots it may have signed.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use alloy_primitives::Address;
use anyhow::{Context, Result, bail, ensure};
use ollin_client::AdminClient;
use ollin_console::errln;
use ollin_folder::source::{Destination, ReleaseLimits, SlotTimes, WayBackStage};
use ollin_hosts::fleet::POLL_INTERVAL;
use ollin_protocol::units::Slot;
use ollin_schema::view::{AttesterSummary, RollupSummary};
use ollin_schema::{DutiesRequest, DutiesResponse};
use ollin_text::counted;

use super::checks::WayBackChecked;
use super::state::WayBack;
use crate::text::now;

/// The time in which the asked replica must have applied the release.
const APPLY_TIMEOUT: Duration = Duration::from_secs(30);

/// The proof that the cluster signs nothing after the slots in it.
pub(super) struct SigningEnded(ReleaseLimits);

impl SigningEnded {
    pub(super) const fn limits(&self) -> &ReleaseLimits {
        &self.0
    }
}

impl WayBack<'_> {
    /// Releases the keys, or makes sure that a cluster which was never created cannot be created any more.
    pub(super) async fn release_or_retire(&mut self, _: WayBackChecked) -> Result<SigningEnded> {
        if self.was_created() && self.session.observed.cluster.is_some() {
            self.release_keys().await?;
        } else if !self.was_created() && self.awaits_key_release() {
            errln!("Step: retiring the replicas, so that the cluster cannot be created any more.");
            self.retire_replicas().await;
            ensure!(self.findings.errors.is_empty(), self.findings.errors.join("; "));
        }
        ensure!(self.record.key_release.is_some() || !self.was_created(), "the attesters are not released");
        // Replicas that cannot be asked may have forgotten the release, and signed until now.
        if self.session.observed.cluster.is_none() && self.record.stage < WayBackStage::Cleared {
            self.record.key_release = self.record.key_release.as_ref().map(|limits| limits.covering(now()));
        }
        Ok(SigningEnded(self.record.key_release.clone().unwrap_or_default()))
    }

    /// Returns the attesters of the record that the observed cluster still signs for.
    pub(super) fn unreleased(&self) -> BTreeSet<Address> {
        self.session.observed.cluster.as_ref().map(|cluster| &self.record.attesters - &cluster.released).unwrap_or_default()
    }

    /// Releases the attesters unless an interrupted run has done so, and records their last slots.
    pub(super) async fn release_keys(&mut self) -> Result<()> {
        let port = self.session.fleet.cluster_port(&self.session.observed).await?;
        let attesters = &self.record.attesters;
        if !self.unreleased().is_empty() {
            errln!("Step: releasing {}.", counted(attesters.len(), "attester"));
            port.duties(&DutiesRequest::ReleaseAttesters { attesters: attesters.clone(), last_slot: None }).await?;
        }
        let limits = await_limits(&port, attesters).await?;
        // An earlier run may have given the table higher slots, which no run may lower.
        let limits = limits.at_least(&self.record.key_release.clone().unwrap_or_default());
        let knows_times = limits.last_slots.keys().all(|rollup| limits.slot_times.contains_key(rollup));
        let fault = "the replica does not know when the last slot ends: check its L1 endpoints";
        ensure!(knows_times || self.record.destination == Destination::Postgres, fault);
        self.record.key_release = Some(limits);
        self.save_record()
    }
}

/// Waits until the replica has applied the release. The answer to a release has only the first rollup's slots, so each rollup is read.
async fn await_limits(client: &AdminClient, attesters: &BTreeSet<Address>) -> Result<ReleaseLimits> {
    if let Ok(limits) = read_limits(client, attesters).await {
        return Ok(limits);
    }
    errln!("Waiting up to {} s until the replica shows the last slots.", APPLY_TIMEOUT.as_secs());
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
        if let Ok(times) = slot_times(rollup) {
            // A node may still attest during the slot that follows.
            limits.attestations_end_at = limits.attestations_end_at.max(times.end_of(last.saturating_add(1)));
            limits.slot_times.insert(rollup.address, times);
        }
        limits.last_slots.insert(rollup.address, last);
    }
    Ok(limits)
}

pub(super) fn slot_times(rollup: &RollupSummary) -> Result<SlotTimes> {
    let unknown = || format!("the replica does not know the slots of rollup {}: check its L1 endpoints", rollup.address);
    let (genesis_time, slot_duration_s) = rollup.genesis_time.zip(rollup.slot_duration_s).with_context(unknown)?;
    Ok(SlotTimes { genesis_time, slot_duration_s })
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
        let state = |(byte, (released, floor))| {
            let address = Address::repeat_byte(byte);
            json!({"address": address, "released": released, "floor": floor, "drop_in": true})
        };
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
