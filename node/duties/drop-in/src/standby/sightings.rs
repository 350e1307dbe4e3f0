//! Records since when each official node has been sending requests, and which attestation it has completed last.
//!
//! The signing log cannot show this. Several nodes may sign one attestation, and the log names only the first that claimed it.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::time::Duration;

use alloy_primitives::Address;
use ollin_consensus::{Duty, Holder, LoginName, MAX_ROLLUPS, NodeId};
use ollin_link::ServiceId;
use ollin_protocol::units::Slot;
use serde::{Deserialize, Serialize};

use crate::exchange::SharedRecord;

/// The maximum number of nodes. A limit is needed because nodes choose their own ids.
pub(super) const MAX_NODES: usize = 64;
/// The time after which a silent node is forgotten. A running node sends a cleanup statement every two slots.
const RETENTION: Duration = Duration::from_secs(600);

/// The requests of official nodes that this replica has received, or has learned of from other replicas. Times count from the Unix
/// epoch. The encoding is sent between replicas, so a change needs a new version of that service.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Sightings(BTreeMap<NodeIdentity, Sighting>);

/// An official node, which is known by the id that it states and by its login. A client therefore cannot put a node with another
/// secret on standby.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct NodeIdentity {
    pub(crate) id: NodeId,
    pub(crate) login: Option<LoginName>,
}

/// The facts that show whether a node attests on one rollup.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct AttestationRecord {
    pub(super) first_heard: Duration,
    /// The latest slot of another proposer in which the node has completed an attestation.
    pub(super) last_completed: Option<Slot>,
}

/// The rollup and the attester of a node's latest `INSERT`. The status shows how the node would be judged for these.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct LastInsert {
    pub(crate) at: Duration,
    pub(crate) rollup: Address,
    pub(crate) attester: Address,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
struct Sighting {
    first_heard: Duration,
    last_heard: Duration,
    last_insert: Option<LastInsert>,
    last_completed_by_rollup: BTreeMap<Address, Slot>,
}

impl Sightings {
    pub(crate) fn record_heartbeat(&mut self, node: NodeIdentity, now: Duration) {
        self.add(node, Sighting { first_heard: now, last_heard: now, ..Sighting::default() });
    }

    pub(crate) fn record_insert(&mut self, node: NodeIdentity, (rollup, duty): (Address, Duty), now: Duration) {
        let last_insert = Some(LastInsert { at: now, rollup, attester: duty.attester });
        self.add(node, Sighting { first_heard: now, last_heard: now, last_insert, ..Sighting::default() });
    }

    /// Records a completed attestation for another proposer.
    ///
    /// An `UPDATE` states no node id, so `id` is unknown if the `INSERT` went to another replica. The attestation then counts for
    /// every node with that login.
    pub(crate) fn record_attestation(&mut self, id: Option<&NodeId>, login: Option<&LoginName>, (rollup, slot): (Address, Slot)) {
        let nodes = self.0.iter_mut().filter(|(node, _)| node.login.as_ref() == login && id.is_none_or(|id| node.id == *id));
        nodes.for_each(|(_, sighting)| sighting.complete(rollup, slot));
    }

    pub(crate) fn forget_silent_nodes(&mut self, now: Duration) {
        self.0.retain(|_, sighting| now.abs_diff(sighting.last_heard) < RETENTION);
    }

    /// Returns what is known of the node's attestations, or `None` if no replica has heard the node.
    pub(crate) fn attestations(&self, node: &NodeIdentity, rollup: Address) -> Option<AttestationRecord> {
        let Sighting { first_heard, last_completed_by_rollup, .. } = self.0.get(node)?;
        Some(AttestationRecord { first_heard: *first_heard, last_completed: last_completed_by_rollup.get(&rollup).copied() })
    }

    pub(crate) fn nodes(&self) -> impl Iterator<Item = (&NodeIdentity, Option<LastInsert>)> {
        self.0.iter().map(|(node, sighting)| (node, sighting.last_insert))
    }

    pub(crate) fn last_heard(&self) -> impl Iterator<Item = (&NodeIdentity, Duration)> {
        self.0.iter().map(|(node, sighting)| (node, sighting.last_heard))
    }

    fn add(&mut self, node: NodeIdentity, new: Sighting) {
        let known = self.0.entry(node).or_insert_with(|| Sighting { first_heard: new.first_heard, ..Sighting::default() });
        known.first_heard = known.first_heard.min(new.first_heard);
        known.last_heard = known.last_heard.max(new.last_heard);
        known.last_insert = known.last_insert.max(new.last_insert);
        new.last_completed_by_rollup.into_iter().for_each(|(rollup, slot)| known.complete(rollup, slot));
        if self.0.len() > MAX_NODES {
            self.evict();
        }
    }

    /// Drops the longest silent node of the login with the most nodes, so that one client cannot displace the others.
    fn evict(&mut self) {
        let mut counts = BTreeMap::<_, usize>::new();
        self.0.keys().for_each(|node| *counts.entry(&node.login).or_default() += 1);
        let oldest = self.0.iter().min_by_key(|(node, sighting)| (Reverse(counts[&node.login]), sighting.last_heard));
        if let Some(oldest) = oldest.map(|(node, _)| node.clone()) {
            self.0.remove(&oldest);
        }
    }
}

impl SharedRecord for Sightings {
    const SERVICE: ServiceId = ServiceId::NodeSightings;

    fn merge(&mut self, other: Self) {
        other.0.into_iter().take(MAX_NODES).for_each(|(node, sighting)| self.add(node, sighting));
    }
}

impl NodeIdentity {
    pub(super) fn is(&self, holder: &Holder) -> bool {
        holder.node == self.id && holder.admits_login(self.login.as_ref())
    }
}

impl Sighting {
    fn complete(&mut self, rollup: Address, slot: Slot) {
        if let Some(last) = self.last_completed_by_rollup.get_mut(&rollup) {
            *last = slot.max(*last);
        } else if self.last_completed_by_rollup.len() < MAX_ROLLUPS {
            self.last_completed_by_rollup.insert(rollup, slot);
        }
    }
}
