//! The part of the way back that concerns the keys in the nodes' own files.
//!
//! Those keys stay aside after a cluster has signed, because some may have gone elsewhere since. A move that is given up puts them back.

use anyhow::Result;
use ollin_console::errln;
use ollin_hosts::key_guard::{Attesters, HeldBack, KeyGuard, KeysCleared};
use ollin_hosts::observed::{HostName, Observed};
use ollin_hosts::remote::HostAction;

use super::arguments::WayBackWord;
use super::state::WayBack;

impl WayBack<'_> {
    /// Sets the old keys of the plan aside, and sees that none stands in the way any more.
    pub(super) async fn set_old_keys_aside(&mut self) -> Result<()> {
        if self.plan.keys_in_the_way.is_empty() {
            return Ok(());
        }
        for (name, keys) in &self.plan.keys_in_the_way {
            errln!("Step: setting the old keys of {name} aside.");
            self.session.fleet.set_aside(name, keys, self.session.cluster_id()).await?;
        }
        self.examine_own_files().await.keys_in_the_way(&self.plan.returned_keys)?;
        Ok(())
    }

    /// Undoes the setting aside at a node that gets its keys back from a move that is given up.
    pub(super) async fn put_old_keys_back(&self, name: &str) -> Result<()> {
        if self.was_created() || !self.plan.returned_keys.contains_key(name) {
            return Ok(());
        }
        let action = HostAction::PutBack { cluster_id: self.session.cluster_id() };
        self.session.fleet.host(&HostName::Node(name.to_owned()))?.call(action).await.map(drop)
    }

    pub(super) fn clear_keys(&self, name: &str, observed: &Observed) -> Result<KeysCleared, HeldBack> {
        let has_word = self.arguments.accept.contains(&WayBackWord::OldKeys);
        let new = Attesters::These(self.plan.returned_keys.get(name).cloned().unwrap_or_default());
        KeyGuard { description: self.session.folder.description(), observed, has_word }.clear(name, &new)
    }
}
