//! The rules that take the old keys from the nodes, and that keep a key from a node while another can sign with it by itself.

use std::collections::{BTreeMap, BTreeSet};

use alloy_primitives::Address;
use ollin_hosts::fallback::{Fallback, fallback_finding, stray_key_finding};
use ollin_hosts::key_guard::{Attesters, HeldBack, KeyGuard};
use ollin_hosts::observed::ObservedNode;
use ollin_hosts::old_keys::OldKeys;
use ollin_hosts::record::is_keystore;

use super::{AcceptWord, ApplyFindings, ApplyStep, Planner};

impl<'a> Planner<'a> {
    pub(crate) fn key_guard(self) -> KeyGuard<'a> {
        let has_word = self.consent.accept.contains(&AcceptWord::OldKeys);
        KeyGuard { description: &self.wanted.description, observed: self.observed, has_word }
    }

    /// Returns the reason why a node may not get all its attesters now.
    pub(super) fn held_back(self, name: &str) -> Option<HeldBack> {
        self.key_guard().clear(name, &self.wanted.new_attesters(name, &self.observed.nodes[name])).err()
    }

    /// Returns the attesters that stay held back after all steps, with the reason, for each node that can get its others meanwhile.
    pub(crate) fn partly_held_back(self) -> BTreeMap<String, (BTreeSet<Address>, String)> {
        let is_any_held = self.observed.cluster.is_some() && self.nodes().any(|(name, _)| self.held_back(name).is_some());
        if !is_any_held || self.check().is_err() {
            return BTreeMap::new();
        }
        let (_, expected) = self.predict();
        let afterwards = Planner { observed: &expected, ..self };
        let part = |(name, node): (&String, &ObservedNode)| {
            let held = afterwards.held_back(name)?;
            let Attesters::These(attesters) = &held.attesters else { return None };
            let has_others = !self.wanted.rendered.nodes[name].attesters.is_subset(attesters);
            // The record does not list the attesters in a keystore that the operator has written.
            let signs_with_own_keystore = self.wanted.has_moved(node) && !node.host.files.keys().any(|path| is_keystore(path));
            (has_others && has_known_keystore(node) && !signs_with_own_keystore)
                .then(|| (name.clone(), (attesters.clone(), format!("{name} {held}"))))
        };
        self.nodes().filter_map(part).collect()
    }

    /// Takes the old keys from a node that does not need them, if they are `due`. That needs no restart.
    pub(super) fn set_keys_aside(self, due: fn(Option<&OldKeys>) -> bool) -> Option<ApplyStep> {
        self.observed.cluster.as_ref()?;
        self.nodes().filter(|(name, node)| due(node.fallback.old_keys()) && self.can_lose_own_keys(name, node)).find_map(
            |(name, node)| {
                let places = match &node.fallback {
                    Fallback::Signs(_) => node.fallback.movable_keys()?.places(),
                    // An earlier step of this run lets the host show its keys for the first time.
                    Fallback::Unexamined if self.may_show_old_keys(name, node) => BTreeSet::new(),
                    Fallback::Unexamined | Fallback::Harmless | Fallback::Unknown(_) => return None,
                };
                Some(ApplyStep::SetKeysAside { node: name.clone(), places })
            },
        )
    }

    fn may_show_old_keys(self, name: &str, node: &ObservedNode) -> bool {
        !node.host.record.files.is_empty() && self.wanted.has_moved(node) && !self.key_guard().own_attesters(name).is_empty()
    }

    fn can_lose_own_keys(self, name: &str, node: &ObservedNode) -> bool {
        let wanted = &self.wanted.rendered.nodes[name];
        let has_word = self.has_word_for_old_nodes();
        // A node that may have signed alone a moment ago would look harmless without its keys.
        let may_sign_alone = node.bypass.is_some() && (node.variables.is_some() || !has_word);
        let is_closed = self.wanted.has_moved(node) || self.wanted.history.is_old_database_closed || has_word;
        // A node on a locked table signs nothing, and keeps crashing, so it is as often seen stopped as running.
        let has_locked_table = if node.variables.is_some() {
            node.runs_without(&self.wanted.cluster_id) && node.database_in_use().is_some()
        } else {
            node.fallback.is_behind_lock()
        };
        wanted.has_generated_keystore() && is_closed && !may_sign_alone && (has_locked_table || !node.relies_on_own_keys(wanted))
    }

    pub(super) fn old_key_findings(self, findings: &mut ApplyFindings) {
        let has_old_keys =
            |name: &str, node: &ObservedNode| node.fallback.has_old_keys(self.observed.recorded_own_keys.get(name));
        for (name, node) in self.nodes().filter(|(name, node)| has_old_keys(name, node) && node.bypass.is_none()) {
            let wanted = &self.wanted.rendered.nodes[name];
            // A node whose keystore the operator writes needs its keys.
            let is_task = wanted.has_generated_keystore() && !self.key_guard().has_word;
            let list = if is_task { &mut findings.remaining } else { &mut findings.warnings };
            list.push(fallback_finding(name, node, wanted).to_string());
        }
        findings.remaining.extend(self.nodes().filter_map(|(name, node)| Some(stray_key_finding(name, node)?.to_string())));
    }
}

/// Checks that the host's record lists all attesters that the node has. A smaller keystore could otherwise take one away.
fn has_known_keystore(node: &ObservedNode) -> bool {
    let record = &node.host.record;
    let is_known = |path: &String| record.knows(&node.host.files, path) && record.files[path].len() == 1;
    node.host.files.keys().filter(|path| is_keystore(path)).all(is_known)
}
