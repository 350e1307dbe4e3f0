//! The part of the move that concerns the keys in the nodes' own files.

use std::collections::BTreeSet;

use anyhow::{Result, ensure};
use ollin_apply::plan::ApplyStep;
use ollin_apply::report::SecretFilter;
use ollin_apply::wanted::Wanted;
use ollin_console::errln;
use ollin_hosts::fallback::Fallback;
use ollin_hosts::key_guard::KeyGuard;
use ollin_hosts::list::first_few;
use ollin_hosts::observed::{Observed, ObservedNode};
use ollin_node_table::TableMark;
use ollin_schema::{CommandRefused, RefusalCode};

use super::state::NodeMove;

impl NodeMove<'_> {
    /// Checks that no node can sign with its old keys after the move. The table with the `mark` is the one that will be locked.
    pub(super) async fn require_old_keys_closed(&mut self, mark: Option<TableMark>) -> Result<()> {
        self.session.examine_nodes(&self.rendered, mark).await;
        if mark.is_some() {
            self.note_users_of_the_table()?;
        }
        // A node needs its keys until it has stopped, so the operator cannot have taken any away yet.
        let awaits_stop = mark.is_none() && self.awaits_operator();
        let mut expected = self.session.observed.clone();
        for (_, node) in expected.nodes.iter_mut().filter(|(name, _)| self.gets_keystore(name)) {
            if let Some(keys) = node.fallback.old_keys() {
                node.fallback = if awaits_stop { Fallback::Harmless } else { keys.remainder() };
            }
        }
        self.require_harmless(&expected)
    }

    /// Sets the stopped nodes' old keys aside, and sees that they are gone.
    pub(super) async fn set_old_keys_aside(&mut self) -> Result<()> {
        self.session.examine_nodes(&self.rendered, None).await;
        let mut steps = Vec::new();
        for (name, node) in self.nodes_with_keystore() {
            if let Some(keys) = node.fallback.movable_keys() {
                errln!("Step: setting the old keys of {name} aside.");
                self.session.fleet.set_aside(name, keys, self.session.cluster_id()).await?;
                steps.push(ApplyStep::SetKeysAside { node: name.clone(), places: keys.places() });
            }
        }
        if !steps.is_empty() {
            self.session.examine_nodes(&self.rendered, None).await;
        }
        self.report.steps.extend(steps);
        self.require_harmless(&self.session.observed)
    }

    /// Says what Ollin will set aside, for the question and for the dry run.
    pub(super) fn old_key_notices(&self) -> Vec<String> {
        let notice = |(name, node): (&String, &ObservedNode)| {
            let places = first_few(&node.fallback.movable_keys()?.places());
            Some(format!("The move sets the old keys of {name} aside, and deletes none: {places}."))
        };
        self.nodes_with_keystore().filter_map(notice).collect()
    }

    /// Returns a task for each node with old keys that only the operator can take away.
    pub(super) fn old_key_tasks(&self) -> Vec<String> {
        if self.consent.accepts_old_keys {
            return Vec::new();
        }
        let task = |(name, node): (&String, &ObservedNode)| {
            Some(format!("once {name} is stopped, {}", node.fallback.old_keys()?.operator_task(node)?))
        };
        self.nodes_with_keystore().filter_map(task).collect()
    }

    pub(super) fn key_guard<'a>(&'a self, observed: &'a Observed) -> KeyGuard<'a> {
        KeyGuard { description: self.session.folder.description(), observed, has_word: self.consent.accepts_old_keys }
    }

    /// Records the lock for each node whose own files are unknown, and that was seen or is vouched to sign through the table.
    fn note_users_of_the_table(&mut self) -> Result<()> {
        let databases = self.session.folder.before_move()?.databases;
        let uses_table = |name: &&String| {
            let node = self.session.observed.nodes.get(*name);
            let is_examined = node.is_some_and(|node| matches!(node.fallback, Fallback::Harmless | Fallback::Signs(_)));
            let has_database =
                node.is_some_and(|node| node.database_in_use().is_some()) || databases.get(*name).is_some_and(Option::is_some);
            !is_examined && (has_database || self.consent.vouched_nodes.contains(*name))
        };
        let users = self.session.folder.description().nodes.keys().filter(uses_table);
        let seen = users.map(|name| (name.clone(), BTreeSet::new())).collect();
        self.session.note_own_keys(seen);
        Ok(())
    }

    /// Refuses if a node that gets a keystore could still sign by itself in the state `observed`, or if a key would be held back.
    fn require_harmless(&self, observed: &Observed) -> Result<()> {
        let guard = self.key_guard(observed);
        let mut faults = Vec::new();
        for (name, node) in observed.nodes.iter().filter(|(name, _)| self.gets_keystore(name)) {
            let fault = match &node.fallback {
                _ if guard.has_word || guard.own_attesters(name).is_empty() => continue,
                Fallback::Signs(keys) => keys.operator_task(node).unwrap_or_else(|| "run this command again".to_owned()),
                Fallback::Unknown(reason) => format!("correct that its own files cannot be examined ({reason})"),
                Fallback::Unexamined | Fallback::Harmless => "run `ollin cluster apply`".to_owned(),
            };
            faults.push(format!("{name} could sign with its old keys if it lost Ollin's settings: {fault}"));
        }
        if faults.is_empty() {
            let wanted = Wanted::new(&self.session.folder, self.rendered.clone(), None);
            let unseen = ObservedNode::default();
            for name in self.rendered.nodes.keys() {
                let new = wanted.new_attesters(name, observed.nodes.get(name).unwrap_or(&unseen));
                faults.extend(guard.clear(name, &new).err().map(|held| format!("{name} {held}")));
            }
        }
        let message = SecretFilter::of(&self.rendered).hide(&faults.join(".\n"));
        ensure!(faults.is_empty(), CommandRefused::new(RefusalCode::NodeUnsafe, message));
        Ok(())
    }

    fn nodes_with_keystore(&self) -> impl Iterator<Item = (&String, &ObservedNode)> {
        self.session.observed.nodes.iter().filter(|(name, _)| self.gets_keystore(name))
    }

    fn gets_keystore(&self, name: &str) -> bool {
        self.rendered.nodes.get(name).is_some_and(|node| node.has_generated_keystore())
    }
}
