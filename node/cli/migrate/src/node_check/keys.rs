//! Compares the keys that each node uses with the keystore that it gets.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use alloy_primitives::Address;
use anyhow::Result;
use futures::future::join_all;
use ollin_folder::source::{BeforeMove, Files, NODE_KEYS, NodeKeys, RenderedNode, node_variables};
use ollin_hosts::finding::{CheckTopic, Finding};
use ollin_hosts::list::first_few;
use ollin_hosts::observed::ObservedNode;
use ollin_hosts::probe::{NodeState, ProbeRequest};
use ollin_keystore::document::KeystoreFolder;
use ollin_text::counted;

use super::{NodeChecks, REPAIR_HOST};

const LOST_REMEDY: &str =
    "add each missing keystore to the folder's keys, and apply. To give an attester up, name it with --remove";

#[derive(Default)]
pub(crate) struct KeyComparison {
    pub(crate) in_use: BTreeMap<String, NodeKeys>,
    /// The generated keystores. Every other node keeps the keys that it has.
    generated: BTreeMap<String, NodeKeys>,
    copied_coinbases: BTreeSet<(Address, Address)>,
    /// The attesters that some node has afterwards.
    kept: BTreeSet<Address>,
    /// True if a node keeps keys that could not be read.
    is_incomplete: bool,
    pub(crate) unread: Vec<Finding>,
}

impl NodeChecks<'_> {
    pub(crate) async fn compare_keys(self) -> Result<KeyComparison> {
        let record = self.session.folder.before_move()?;
        let nodes = &self.session.observed.nodes;
        let results = join_all(nodes.iter().map(|(name, node)| self.keys_in_use(name, node, &record))).await;
        let mut comparison = KeyComparison { copied_coinbases: record.copied_coinbases, ..KeyComparison::default() };
        for (name, result) in nodes.keys().zip(results) {
            let topic = CheckTopic { host: name, subject: "keys" };
            match result {
                Ok(keys) => drop(comparison.in_use.insert(name.clone(), keys)),
                Err(error) => comparison.unread.push(topic.unknown(format!("its keys are unknown ({error:#})"), REPAIR_HOST)),
            }
        }
        for (name, node) in &self.rendered.nodes {
            if node.has_generated_keystore() {
                comparison.generated.insert(name.clone(), generated_keys(node)?);
            }
            match comparison.generated.get(name).or(comparison.in_use.get(name)) {
                Some(keys) => comparison.kept.extend(keys.coinbases.keys()),
                None => comparison.is_incomplete = true,
            }
        }
        Ok(comparison)
    }

    pub(crate) async fn keys_in_use(self, name: &str, node: &ObservedNode, record: &BeforeMove) -> Result<NodeKeys> {
        let read = async |state: NodeState<'_>| {
            self.session.fleet.probe::<NodeKeys>(name, state, &ProbeRequest::Keys { signer_url: None }).await?.into_result()
        };
        if node.variables.is_some() {
            return read(NodeState::Running).await;
        }
        let Some(mut keys) = record.keys.get(name).cloned() else { return read(NodeState::Staged(&Files::new())).await };
        // A stopped node's files may have changed since it was last seen. The operator may also have taken them away.
        let has_own_keystore = !node_variables(&node.host.files).contains_key("KEY_STORE_DIRECTORY");
        if has_own_keystore && let Ok(present) = read(NodeState::Staged(&Files::new())).await {
            keys.coinbases.extend(present.coinbases);
            keys.publishers.extend(present.publishers);
        }
        Ok(keys)
    }
}

impl KeyComparison {
    /// Names the attesters of the nodes and of the table that no node would have, apart from those that are `given_up`.
    pub(crate) fn lost_attesters(&self, of_table: &BTreeSet<Address>, given_up: &BTreeSet<Address>) -> Vec<Finding> {
        let of_nodes = self.in_use.iter().map(|(name, keys)| (name.as_str(), keys.coinbases.keys().copied().collect()));
        let of_table = (!self.is_incomplete).then(|| ("the table", of_table.clone()));
        let mut settled = &self.kept | given_up;
        let mut findings = Vec::new();
        for (host, attesters) in of_nodes.chain(of_table) {
            let lost = &attesters - &settled;
            if !lost.is_empty() {
                let message =
                    format!("it has {} that no node would have ({})", counted(lost.len(), "attester"), first_few(&lost));
                findings.push(CheckTopic { host, subject: "keys" }.fail(message, LOST_REMEDY));
            }
            settled.extend(lost);
        }
        findings
    }

    /// Names the coinbases that a node has and the folder has never had. A change that was made in the folder is intended.
    pub(crate) fn changed_coinbases(&self) -> Vec<Finding> {
        let finding = |(topic, used, new): (CheckTopic<'_>, &NodeKeys, &NodeKeys)| {
            let changes = BTreeSet::from_iter(used.coinbases.iter().filter_map(|(attester, old)| {
                let new = new.coinbases.get(attester).filter(|new| *new != old)?;
                let is_known = self.copied_coinbases.contains(&(*attester, *old));
                (!is_known).then(|| format!("the rewards of {attester} would go to {new} instead of {old}"))
            }));
            let remedy =
                "correct the `coinbase` in the folder's keys, and apply. If the folder is right, add `--accept coinbases`";
            (!changes.is_empty()).then(|| topic.fail(first_few(&changes), remedy))
        };
        self.pairs().filter_map(finding).collect()
    }

    /// Names each of `attesters` whose generated keystore has another coinbase than a node uses, or than it had `before` the move.
    pub(crate) fn coinbases_after_leaving(
        &self,
        attesters: &BTreeSet<Address>,
        before: &BTreeMap<String, NodeKeys>,
    ) -> Vec<String> {
        let generated = BTreeMap::from_iter(self.generated.values().flat_map(|keys| &keys.coinbases));
        let change = |(attester, new): (&Address, &Address)| {
            let other_in = |nodes: &BTreeMap<String, NodeKeys>| {
                nodes.values().filter_map(|keys| keys.coinbases.get(attester)).find(|old| *old != new).copied()
            };
            let unapplied =
                other_in(&self.in_use).map(|old| format!("The rewards of {attester} will go to {new} instead of {old}."));
            let applied = || {
                other_in(before)
                    .map(|old| format!("The rewards of {attester} keep going to {new}. Before the move they went to {old}."))
            };
            unapplied.or_else(applied)
        };
        generated.into_iter().filter(|(attester, _)| attesters.contains(*attester)).filter_map(change).collect()
    }

    pub(crate) fn lost_publishers(&self) -> Vec<Finding> {
        let finding = |(topic, used, new): (CheckTopic<'_>, &NodeKeys, &NodeKeys)| {
            let lost = &used.publishers - &new.publishers;
            let message = format!("it would no longer pay with {}", first_few(&lost));
            (!lost.is_empty()).then(|| topic.warn(message, "check that its publishers in publishers.txt are funded"))
        };
        self.pairs().filter_map(finding).collect()
    }

    /// Says of each running node of a created cluster whether it has the folder's keystore.
    pub(crate) fn differences(&self) -> Vec<Finding> {
        let finding = |(topic, used, new): (CheckTopic<'_>, &NodeKeys, &NodeKeys)| {
            let attesters = used.coinbases.keys().chain(new.coinbases.keys());
            let differing = BTreeSet::from_iter(attesters.filter(|key| used.coinbases.get(*key) != new.coinbases.get(*key)));
            if differing.is_empty() {
                return topic.ok("it has the folder's attesters and coinbases");
            }
            topic.warn(
                format!("its keystore differs from the folder's for {}", first_few(&differing)),
                "run `ollin cluster apply`",
            )
        };
        self.pairs().map(finding).collect()
    }

    fn pairs(&self) -> impl Iterator<Item = (CheckTopic<'_>, &NodeKeys, &NodeKeys)> {
        self.in_use
            .iter()
            .filter_map(|(host, used)| Some((CheckTopic { host, subject: "keys" }, used, self.generated.get(host)?)))
    }
}

fn generated_keys(node: &RenderedNode) -> Result<NodeKeys> {
    let prefix = format!("{NODE_KEYS}/");
    let files = node.signing_files.iter().filter_map(|(path, file)| Some((path.strip_prefix(&prefix)?.to_owned(), file.clone())));
    let mut keys = NodeKeys { publishers: node.publishers.clone(), ..NodeKeys::default() };
    if !node.attesters.is_empty() {
        keys.coinbases.extend(KeystoreFolder::parse(Path::new(NODE_KEYS), &files.collect())?.coinbases()?);
    }
    Ok(keys)
}

#[cfg(test)]
mod tests {
    use super::*;

    const ATTESTER: Address = Address::repeat_byte(1);
    const OTHER: Address = Address::repeat_byte(2);

    fn comparison([copied, on_node, in_folder]: [u8; 3]) -> KeyComparison {
        let keys = |byte| NodeKeys { coinbases: [(ATTESTER, Address::repeat_byte(byte))].into(), ..NodeKeys::default() };
        KeyComparison {
            in_use: [("a".to_owned(), keys(on_node))].into(),
            generated: [("a".to_owned(), keys(in_folder))].into(),
            copied_coinbases: [(ATTESTER, Address::repeat_byte(copied))].into(),
            kept: [ATTESTER].into(),
            ..KeyComparison::default()
        }
    }

    #[test]
    fn a_coinbase_may_change_in_the_folder_but_not_only_on_the_node() {
        assert!(comparison([7, 7, 8]).changed_coinbases().is_empty(), "changed in the folder");
        assert!(comparison([7, 8, 8]).changed_coinbases().is_empty(), "changed alike in both");
        assert_eq!(comparison([7, 8, 7]).changed_coinbases().len(), 1, "changed on the node");
        assert_eq!(comparison([7, 8, 9]).changed_coinbases().len(), 1, "changed differently in both");
    }

    #[test]
    fn the_way_back_names_a_coinbase_that_differs_from_the_present_one_or_from_that_before_the_move() {
        let named = |before, on_node, in_folder| {
            comparison([0, on_node, in_folder])
                .coinbases_after_leaving(&[ATTESTER].into(), &comparison([0, before, 0]).in_use)
                .concat()
        };
        assert_eq!(named(7, 7, 7), "");
        assert!(named(7, 7, 8).contains(&format!("instead of {}", Address::repeat_byte(7))), "never applied");
        assert!(named(7, 8, 8).contains(&format!("they went to {}", Address::repeat_byte(7))), "changed since the move");
    }

    #[test]
    fn an_attester_that_only_the_table_has_is_lost_unless_it_is_named() {
        let of_table = [ATTESTER, OTHER].into();
        assert!(comparison([7; 3]).lost_attesters(&of_table, &BTreeSet::new())[0].message.contains(&OTHER.to_string()));
        assert!(comparison([7; 3]).lost_attesters(&of_table, &[OTHER].into()).is_empty());
    }
}
