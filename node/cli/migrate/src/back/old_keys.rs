//! The part of the way back that concerns the keys in the nodes' own files.
//!
//! Those keys stay aside after a cluster has signed, because some may have gone elsewhere since. A move that is given up puts them back.

use anyhow::Result;
use ollin_apply::report::SecretFilter;
use ollin_console::errln;
use ollin_hosts::key_guard::{Attesters, HeldBack, KeyGuard, KeysCleared};
use ollin_hosts::observed::{HostName, Observed};
use ollin_hosts::old_keys::OldKeys;
use ollin_hosts::remote::HostAction;

use super::arguments::WayBackWord;
use super::refusal::refusal;
use super::state::WayBack;

impl WayBack<'_> {
    /// Checks that no node gets a key with which another could sign by itself, once Ollin has set aside what it can.
    pub(super) async fn check_old_keys(&mut self) -> Result<()> {
        if self.session.folder.description().nodes.len() < 2 {
            return Ok(());
        }
        self.session.examine_nodes(&self.rendered, self.table.as_ref().map(|table| table.mark)).await;
        let mut expected = self.session.observed.clone();
        for (name, keys) in self.keys_in_the_way() {
            expected.nodes.entry(name.clone()).and_modify(|node| node.fallback = keys.remainder());
        }
        for name in self.returned_keys.keys() {
            let Err(held) = self.clear_keys(name, &expected) else { continue };
            let tasks = expected
                .nodes
                .iter()
                .filter(|(other, _)| *other != name)
                .filter_map(|(other, node)| Some(format!(".\n{other}: {}", node.fallback.old_keys()?.operator_task(node)?)));
            let message = format!("{name} {held}{}", String::from_iter(tasks));
            return Err(refusal(SecretFilter::of(&self.rendered).hide(&message)).into());
        }
        Ok(())
    }

    /// Returns the old keys that Ollin must set aside, because another node gets one of their attesters.
    pub(super) fn keys_in_the_way(&self) -> Vec<(&String, &OldKeys)> {
        let mut found = Vec::new();
        for (name, node) in &self.session.observed.nodes {
            let own = node.fallback.attesters();
            let is_shared = self.returned_keys.iter().any(|(other, returned)| other != name && !returned.is_disjoint(&own));
            let is_spare = self.rendered.nodes.get(name).is_some_and(|wanted| !node.relies_on_own_keys(wanted));
            found.extend(node.fallback.movable_keys().filter(|_| is_shared && is_spare).map(|keys| (name, keys)));
        }
        found
    }

    pub(super) async fn set_old_keys_aside(&mut self) -> Result<()> {
        let due = self.keys_in_the_way();
        if due.is_empty() {
            return Ok(());
        }
        for (name, keys) in due {
            errln!("Step: setting the old keys of {name} aside.");
            self.session.fleet.set_aside(name, keys, self.session.cluster_id()).await?;
        }
        self.check_old_keys().await
    }

    /// Undoes the setting aside at a node that gets its keys back from a move that is given up.
    pub(super) async fn put_old_keys_back(&self, name: &str) -> Result<()> {
        if self.was_created() || !self.returned_keys.contains_key(name) {
            return Ok(());
        }
        let action = HostAction::PutBack { cluster_id: self.session.cluster_id() };
        self.session.fleet.host(&HostName::Node(name.to_owned()))?.call(action).await.map(drop)
    }

    pub(super) fn clear_keys(&self, name: &str, observed: &Observed) -> Result<KeysCleared, HeldBack> {
        let has_word = self.arguments.accept.contains(&WayBackWord::OldKeys);
        let new = Attesters::These(self.returned_keys.get(name).cloned().unwrap_or_default());
        KeyGuard { description: self.session.folder.description(), observed, has_word }.clear(name, &new)
    }
}
