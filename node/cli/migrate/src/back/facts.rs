//! The facts from which the way back is planned.

use std::collections::{BTreeMap, BTreeSet};

use alloy_primitives::Address;
use ollin_folder::source::{NodeKeys, RenderedNode, WayBackRecord};
use ollin_hosts::observed::ObservedCluster;
use ollin_hosts::setup::NodePresence;

use super::own_files::OwnFiles;

/// The facts from the folder and from one observation, with the answers to the planner's inquiries so far.
pub(crate) struct PlanFacts {
    pub(crate) record: WayBackRecord,
    /// True if an earlier run has got the operator's word.
    pub(crate) is_resumed: bool,
    /// True if an earlier run has proven the same URLs for all nodes.
    pub(crate) repeats_plan: bool,
    /// False if the nodes were seen without a database before the move.
    pub(crate) had_database: bool,
    pub(crate) folder_attesters: BTreeSet<Address>,
    pub(crate) cluster: Option<ObservedCluster>,
    pub(crate) replicas: Vec<ReplicaState>,
    /// The observed nodes.
    pub(crate) nodes: BTreeMap<String, NodeFacts>,
    /// The number of nodes in `cluster.toml`.
    pub(crate) listed_nodes: usize,
    /// The finding about the first of those that was not observed.
    pub(crate) unobserved_node: Option<String>,
    pub(crate) answers: Answers,
}

#[derive(Clone, Copy)]
pub(crate) enum ReplicaState {
    /// The replica says that the cluster is not created.
    Sealed,
    /// The replica runs, and does not say that.
    Running,
    /// The replica is stopped, or was not observed.
    Silent,
}

#[derive(Clone, Default)]
pub(crate) struct NodeFacts {
    /// The author of the node's keystore, or `None` if the folder has no files for the node.
    pub(crate) keystore: Option<KeystoreAuthor>,
    pub(crate) presence: NodePresence,
    /// True if the node would start with this cluster's database, also from before a recovery.
    pub(crate) has_ollins_files: bool,
    /// True if the node would start with the database of the cluster's present id.
    pub(crate) has_present_files: bool,
    pub(crate) runs_without_ollin: bool,
    /// A file that the way back would replace, and that somebody has changed since the move.
    pub(crate) edited_file: Option<String>,
    pub(crate) has_unapplied_keys: bool,
    /// The rollups that the node has named to the cluster.
    pub(crate) rollups: Option<BTreeSet<Address>>,
    pub(crate) stop_advice: String,
}

#[derive(Clone, Copy)]
pub(crate) enum KeystoreAuthor {
    Ollin,
    Operator,
}

/// A request for a fact that takes IO. The planner makes it only when a decision depends on that fact.
#[derive(Debug)]
pub(crate) enum Inquiry {
    Keystores,
    /// The keys in the keystore that the operator writes for this node.
    OperatorsKeys(String),
    /// The attesters of the keystore with which this node has signed before the move.
    OldAttesters(String),
    Check(String, NodeCheck),
    /// The examination of the nodes' own files, without the nodes that are left out for these reasons.
    OwnFiles(BTreeMap<String, String>),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum NodeCheck {
    /// The node is stopped, or has only Ollin's settings.
    CannotSign,
    /// The node would start with the files that it gets.
    TakesFiles,
    /// The node can read its keystore when it has no database.
    ReadsKeystore,
    /// The node reaches each remote signer in the keystore that it gets.
    ReachesSigners,
}

/// The answer to each [`Inquiry`] that was made.
#[derive(Default)]
pub(crate) struct Answers {
    /// The keystores that Ollin writes, with the keys that go back.
    pub(crate) keystores: Option<BTreeMap<String, RenderedNode>>,
    pub(crate) operators_keys: BTreeMap<String, NodeKeys>,
    /// The attesters of each node, or `None` if they could not be read.
    pub(crate) old_attesters: BTreeMap<String, Option<BTreeSet<Address>>>,
    /// The fault that each check has found, or `None` if it has passed.
    pub(crate) faults: BTreeMap<(String, NodeCheck), Option<String>>,
    pub(crate) own_files: Option<OwnFiles>,
}

impl PlanFacts {
    pub(super) const fn was_created(&self) -> bool {
        self.record.family.is_some()
    }

    /// Checks whether the observed cluster still signs for an attester of the record.
    pub(super) fn has_unreleased_keys(&self) -> bool {
        self.cluster.as_ref().is_some_and(|cluster| !self.record.attesters.is_subset(&cluster.released))
    }
}
