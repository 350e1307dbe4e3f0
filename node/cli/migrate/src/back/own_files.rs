//! Decides which old keys the way back sets aside, and whether any others stand in its way. This module does no IO.

use std::collections::{BTreeMap, BTreeSet};

use alloy_primitives::Address;
use ollin_apply::report::SecretFilter;
use ollin_folder::source::Description;
use ollin_hosts::key_guard::{Attesters, KeyGuard};
use ollin_hosts::observed::Observed;
use ollin_hosts::old_keys::OldKeys;
use ollin_schema::CommandRefused;

use super::refusal::refusal;

/// The nodes after the examination of their own files.
pub(crate) struct OwnFiles {
    pub(crate) description: Description,
    pub(crate) observed: Observed,
    /// The nodes that do not rely on their old keys.
    pub(crate) spare: BTreeSet<String>,
    /// True if the operator has given `--accept old-keys`.
    pub(crate) has_word: bool,
    pub(crate) filter: SecretFilter,
}

impl OwnFiles {
    /// Returns the old keys that Ollin must set aside, because another node gets one of their attesters. Refuses if a node would
    /// even then get a key with which another could sign by itself.
    pub(super) fn keys_in_the_way(
        &self,
        returned_keys: &BTreeMap<String, BTreeSet<Address>>,
    ) -> Result<BTreeMap<String, OldKeys>, CommandRefused> {
        let mut found = BTreeMap::new();
        let mut expected = self.observed.clone();
        for (name, node) in expected.nodes.iter_mut().filter(|(name, _)| self.spare.contains(*name)) {
            let own = node.fallback.attesters();
            let is_shared = returned_keys.iter().any(|(other, returned)| other != name && !returned.is_disjoint(&own));
            if is_shared && let Some(keys) = node.fallback.movable_keys().cloned() {
                node.fallback = keys.remainder();
                found.insert(name.clone(), keys);
            }
        }
        let guard = KeyGuard { description: &self.description, observed: &expected, has_word: self.has_word };
        for (name, returned) in returned_keys {
            let Err(held) = guard.clear(name, &Attesters::These(returned.clone())) else { continue };
            let others = expected.nodes.iter().filter(|(other, _)| *other != name);
            let tasks = others
                .filter_map(|(other, node)| Some(format!(".\n{other}: {}", node.fallback.old_keys()?.operator_task(node)?)));
            return Err(refusal(self.filter.hide(&format!("{name} {held}{}", String::from_iter(tasks)))));
        }
        Ok(found)
    }
}
