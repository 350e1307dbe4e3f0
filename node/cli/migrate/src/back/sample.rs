//! The facts of a healthy cluster, for the tests of the plan and of the order of the steps.

use std::collections::BTreeSet;
use std::sync::LazyLock;

use alloy_primitives::Address;
use ollin_apply::report::SecretFilter;
use ollin_folder::source::{Description, Destination, RenderedCluster, RenderedNode, WayBackRecord, WayBackStage};
use ollin_hosts::fallback::Fallback;
use ollin_hosts::observed::{Observed, ObservedCluster, ObservedNode};
use ollin_hosts::setup::NodePresence;
use ollin_protocol::official::Family;
use serde_json::json;

use super::facts::{Answers, KeystoreAuthor, NodeCheck, NodeFacts, PlanFacts, ReplicaState};
use super::own_files::OwnFiles;

pub(crate) const ATTESTER: Address = Address::repeat_byte(1);
const NODES: [&str; 2] = ["a", "b"];
static DESCRIPTION: LazyLock<Description> = LazyLock::new(|| {
    serde_json::from_value(json!({ "use": "signing", "runtime": "systemd", "hosts": {}, "nodes": { "a": {}, "b": {} } })).unwrap()
});

/// Returns the facts of a first run, in which the nodes `a` and `b` go back to their table and pass every check.
pub(crate) fn healthy_facts() -> PlanFacts {
    let attesters = BTreeSet::from([ATTESTER]);
    let node = NodeFacts {
        keystore: Some(KeystoreAuthor::Ollin),
        presence: NodePresence::Running,
        has_ollins_files: true,
        has_present_files: true,
        ..NodeFacts::default()
    };
    PlanFacts {
        record: WayBackRecord {
            stage: WayBackStage::Recorded,
            destination: Destination::Postgres,
            attesters: attesters.clone(),
            given_up: BTreeSet::new(),
            keeps_settings: false,
            family: Some(Family::V5),
            runs: BTreeSet::new(),
            key_release: None,
            roles: BTreeSet::new(),
            is_by_hand: false,
        },
        is_resumed: false,
        repeats_plan: false,
        had_database: true,
        folder_attesters: attesters.clone(),
        cluster: Some(ObservedCluster { bound: attesters, rollup_count: 1, ..ObservedCluster::default() }),
        replicas: vec![ReplicaState::Running; 3],
        nodes: NODES.map(|name| (name.to_owned(), node.clone())).into(),
        listed_nodes: NODES.len(),
        unobserved_node: None,
        answers: healthy_answers(),
    }
}

fn healthy_answers() -> Answers {
    let names = || NODES.map(str::to_owned);
    let checks = [NodeCheck::CannotSign, NodeCheck::TakesFiles, NodeCheck::ReadsKeystore, NodeCheck::ReachesSigners];
    let harmless = names().map(|name| (name, ObservedNode { fallback: Fallback::Harmless, ..ObservedNode::default() }));
    Answers {
        keystores: Some(
            names().map(|name| (name, RenderedNode { attesters: [ATTESTER].into(), ..RenderedNode::default() })).into(),
        ),
        old_attesters: names().map(|name| (name, Some([ATTESTER].into()))).into(),
        faults: names().into_iter().flat_map(|name| checks.map(|check| ((name.clone(), check), None))).collect(),
        own_files: Some(OwnFiles {
            description: DESCRIPTION.clone(),
            observed: Observed { nodes: harmless.into(), ..Observed::default() },
            spare: names().into(),
            has_word: false,
            filter: SecretFilter::of(&RenderedCluster::default()),
        }),
        ..Answers::default()
    }
}
