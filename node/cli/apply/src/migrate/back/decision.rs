//! Finds the decision that an earlier run has recorded, or makes the first one.

use std::collections::BTreeSet;

use alloy_primitives::Address;
use anyhow::{Context, Result, ensure};
use ollin_folder::source::{Destination, WayBackRecord, WayBackStage};
use ollin_schema::{CommandRefused, RefusalCode};

use super::refusal;
use crate::observed::Installation;
use crate::session::FolderSession;

/// The run that the hosts' records name during the way back. Release 0.6.0 then finds its folder stale, and applies nothing.
pub(super) const RUN: &str = "way-back";

/// Returns the record that this run must follow.
pub(super) fn binding_record(session: &FolderSession) -> Option<&WayBackRecord> {
    let record = session.way_back_record()?;
    let has_had_effect = record.stage > WayBackStage::Recorded || record.release.is_some();
    let is_on_a_host = session.observed.hosts().any(|(_, host)| host.record.ways_back.contains_key(session.cluster_id()));
    // A cluster that somebody has created since must release its keys like any other.
    let is_outdated = record.family.is_none() && session.observed.cluster.is_some();
    (has_had_effect || (is_on_a_host && !is_outdated)).then_some(record)
}

/// Refuses an outdated copy of the folder. Returns the last runs of `ollin cluster apply` on the hosts.
pub(super) fn require_current_copy(session: &FolderSession) -> Result<BTreeSet<String>> {
    let mut runs = BTreeSet::new();
    for (_, Installation { record, .. }) in session.observed.hosts() {
        match record.ways_back.get(session.cluster_id()) {
            Some(way_back) => runs.extend(way_back.runs.iter().cloned()),
            None => runs.extend(Some(record.run.clone()).filter(|run| !run.is_empty())),
        }
    }
    let known = &session.folder.history.runs;
    let has_fetched_since = known.contains(RUN);
    let stale = "a newer copy of this folder has been applied: use that copy, or run `ollin cluster apply --fetch-keys`";
    ensure!(known.is_superset(&runs) || has_fetched_since, CommandRefused::new(RefusalCode::StaleFolder, stale));
    Ok(runs)
}

pub(super) fn first_record(
    session: &FolderSession,
    destination: Destination,
    in_folder: &BTreeSet<Address>,
    runs: BTreeSet<String>,
) -> Result<WayBackRecord> {
    let (attesters, family) = match &session.observed.cluster {
        Some(cluster) => (
            &(&cluster.drop_in - &cluster.released) - &cluster.frozen,
            Some(cluster.family.context(refusal("the cluster has no attester of official nodes"))?),
        ),
        None => (in_folder.clone(), None),
    };
    let keeps_settings = family.is_none() && !session.folder.before_move()?.awaits_creation;
    Ok(WayBackRecord {
        stage: WayBackStage::Recorded,
        destination,
        attesters,
        given_up: BTreeSet::new(),
        keeps_settings,
        family,
        runs,
        release: None,
    })
}

/// Leaves out the hosts that have finished the way back, because they may belong to a new cluster by now.
pub(super) fn forget_retired_hosts(session: &mut FolderSession) {
    let cluster_id = session.cluster_id().to_owned();
    let is_retired =
        |host: &Installation| host.record.ways_back.get(&cluster_id).is_some_and(|record| record.stage == WayBackStage::Retired);
    let observed = &mut session.observed;
    observed.replicas.retain(|_, replica| !is_retired(&replica.host));
    observed.nodes.retain(|_, node| !is_retired(&node.host));
    observed.cluster.take_if(|cluster| !observed.replicas.contains_key(&cluster.source_replica));
}
