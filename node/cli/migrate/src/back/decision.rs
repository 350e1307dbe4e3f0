//! Finds the decision that an earlier run has recorded, or makes the first one.

use std::collections::{BTreeMap, BTreeSet};

use alloy_primitives::Address;
use anyhow::{Context, Result, ensure};
use ollin_apply::plan::{ApplyFindings, require_cluster};
use ollin_folder::source::{BeforeMove, Destination, WayBackRecord, WayBackStage};
use ollin_hosts::observed::ObservedNode;
use ollin_hosts::session::FolderSession;
use ollin_hosts::stage::BackStage;

use super::arguments::WayBackArgs;
use super::plan::WayBackPlan;
use super::refusal::refusal;
use super::state::WayBack;
use crate::order::BackWork;

impl<'a> WayBack<'a> {
    /// Derives the stage and the decision, and changes nothing.
    pub(super) async fn begin(mut session: FolderSession, arguments: &'a WayBackArgs) -> Result<Self> {
        let has_nodes = !session.folder.description().nodes.is_empty();
        ensure!(has_nodes, refusal("cluster.toml lists no official node. To move keys to another cluster, see docs/keys.md"));
        let stage = session.stage();
        let earlier = session.way_back_record().filter(|_| stage.back() != Some(BackStage::Intended));
        let runs = session.require_current_copy()?;
        let knows_databases = knows_databases(&session)?;
        forget_retired_hosts(&mut session);
        require_cluster(&session.observed, session.cluster_id(), &session.folder.history)?;
        let rendered = session.render().await?;
        let as_before = if earlier.is_none() && session.observed.cluster.is_none() {
            // The attesters of a node that has left cluster.toml would sign nowhere.
            let before = session.folder.before_move()?;
            as_before(&before).filter(|_| before.keys.keys().all(|name| session.folder.description().nodes.contains_key(name)))
        } else {
            None
        };
        let chosen = earlier.as_ref().map(|record| &record.destination).or(as_before.as_ref());
        let destination = match arguments.destination(&session.folder, chosen) {
            // The operator has chosen the destination by hand, and no step depends on it.
            Err(_) if BackWork::at(stage) == BackWork::ReleaseOnly => Destination::Postgres,
            destination => destination?,
        };
        let mut record = match earlier {
            Some(record) => WayBackRecord { stage: record.stage.min(WayBackStage::Cleared), ..record },
            None => first_record(&session, destination, &rendered.attesters)?,
        };
        record.runs.extend(runs);
        // The last slots of a release that the replicas have forgotten are too low, so no later run may find them.
        if session.observed.cluster.as_ref().is_some_and(|cluster| !record.attesters.is_subset(&cluster.released)) {
            record.key_release = None;
        }
        let bound = session.observed.cluster.iter().flat_map(|cluster| &cluster.bound);
        let known = rendered.attesters.iter().chain(&record.attesters).chain(&record.given_up).chain(bound).copied().collect();
        for attester in arguments.removed_attesters(&known)? {
            let is_too_late = record.given_up.insert(attester) && record.stage >= WayBackStage::Cleared;
            ensure!(
                !is_too_late,
                refusal(format!("a node may have {attester} already: take it out of each node's ollin-keys yourself"))
            );
        }
        Ok(Self {
            arguments,
            session,
            rendered,
            stage,
            record,
            knows_databases,
            table: None,
            plan: WayBackPlan::default(),
            findings: ApplyFindings::default(),
            shown_warnings: 0,
        })
    }
}

/// Returns the destination for giving up the move of several nodes without a database. Nodes that had a key in common cannot both
/// get it back, so the operator must name one.
fn as_before(before: &BeforeMove) -> Option<Destination> {
    let nodes = BTreeMap::from_iter(
        before.keys.iter().map(|(name, keys)| (name.clone(), BTreeSet::from_iter(keys.coinbases.keys().copied()))),
    );
    let distinct = BTreeSet::from_iter(nodes.values().flatten()).len();
    let are_disjoint = distinct == nodes.values().map(BTreeSet::len).sum::<usize>();
    (before.awaits_creation && nodes.len() > 1 && are_disjoint).then_some(Destination::AsBefore(nodes))
}

/// Checks that no node's files name another database than the one that this copy of the folder has recorded for it.
fn knows_databases(session: &FolderSession) -> Result<bool> {
    let recorded = session.folder.before_move()?.databases;
    let differs = |(name, node): (&String, &ObservedNode)| {
        let delivered = node.delivered_database().filter(|_| !session.has_ollins_files(node));
        delivered.is_some() && delivered.as_ref() != recorded.get(name).and_then(Option::as_ref)
    };
    Ok(!session.observed.nodes.iter().any(differs))
}

pub(super) fn first_record(
    session: &FolderSession,
    destination: Destination,
    in_folder: &BTreeSet<Address>,
) -> Result<WayBackRecord> {
    let (attesters, family) = match &session.observed.cluster {
        Some(cluster) => (
            &cluster.drop_in - &cluster.released,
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
        runs: BTreeSet::new(),
        key_release: None,
        roles: BTreeSet::new(),
        is_by_hand: false,
    })
}

/// Leaves out the hosts that have finished the way back, because they may belong to a new cluster by now.
pub(super) fn forget_retired_hosts(session: &mut FolderSession) {
    let mut observed = session.observed.clone();
    observed.cluster = session.own_cluster().cloned();
    observed.replicas.retain(|_, replica| session.stage_on(&replica.host) != Some(WayBackStage::Retired));
    observed.nodes.retain(|_, node| session.stage_on(&node.host) != Some(WayBackStage::Retired));
    session.observed = observed;
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use ollin_folder::source::NodeKeys;

    use super::*;

    #[test]
    fn giving_up_returns_each_node_to_its_own_keys_unless_two_had_the_same() {
        let destination = |bytes: [u8; 2]| {
            let keys = bytes
                .map(|byte| NodeKeys { coinbases: [(Address::repeat_byte(byte), Address::ZERO)].into(), ..NodeKeys::default() });
            let keys = ["a", "b"].map(str::to_owned).into_iter().zip(keys).collect();
            as_before(&BeforeMove { keys, awaits_creation: true, ..BeforeMove::default() })
        };
        assert_matches!(destination([1, 2]), Some(Destination::AsBefore(nodes)) if nodes["b"] == [Address::repeat_byte(2)].into());
        assert_eq!(destination([1, 1]), None);
    }
}
