//! Decides whether a node may get a key. It may only if no other node can sign with that key by itself. This module does no IO.
//!
//! A node's host gets files only with a [`KeysCleared`], which only this module can create.

use std::collections::BTreeSet;
use std::fmt;

use alloy_primitives::Address;
use anyhow::{Result, ensure};
use ollin_folder::source::{Description, FileChanges};

use crate::fallback::Fallback;
use crate::list::first_few;
use crate::observed::Observed;
use crate::record::is_keystore;

#[derive(Clone, Copy)]
pub struct KeyGuard<'a> {
    pub description: &'a Description,
    pub observed: &'a Observed,
    /// True if the operator has given `--accept old-keys`.
    pub has_word: bool,
}

/// The attesters that a node has, or that it gets.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Attesters {
    These(BTreeSet<Address>),
    Unknown,
}

/// The proof that a delivery gives a node no key with which another node can sign by itself.
pub struct KeysCleared {
    service: String,
}

/// The reason why a node may not get some keys.
#[derive(Debug, thiserror::Error)]
pub struct HeldBack {
    pub attesters: Attesters,
    /// A clause for each node that may sign for those attesters by itself.
    holders: BTreeSet<String>,
}

impl KeyGuard<'_> {
    /// Permits a delivery that gives the node `name` the attesters `new`, which it has not had so far.
    pub fn clear(self, name: &str, new: &Attesters) -> Result<KeysCleared, HeldBack> {
        let mut held = HeldBack { attesters: Attesters::These(BTreeSet::new()), holders: BTreeSet::new() };
        for other in self.description.nodes.keys().filter(|other| *other != name) {
            let shared = self.own_attesters(other).shared_with(new);
            if !shared.is_empty() {
                held.attesters.extend(shared);
                held.holders.insert(self.describe(other));
            }
        }
        if held.holders.is_empty() || self.has_word { Ok(KeysCleared::of(self.description, name)) } else { Err(held) }
    }

    /// Returns the attesters for which a node may be able to sign by itself. The record decides for one that was not examined.
    pub fn own_attesters(self, name: &str) -> Attesters {
        match self.observed.nodes.get(name).map(|node| &node.fallback) {
            Some(Fallback::Signs(keys)) if keys.is_excused => Attesters::These(BTreeSet::new()),
            Some(seen @ (Fallback::Harmless | Fallback::Signs(_))) => Attesters::These(seen.attesters()),
            Some(Fallback::Unexamined | Fallback::Unknown(_)) | None => {
                self.observed.recorded_own_keys.get(name).cloned().map_or(Attesters::Unknown, Attesters::These)
            }
        }
    }

    fn describe(self, name: &str) -> String {
        match self.observed.nodes.get(name).map(|node| &node.fallback) {
            Some(Fallback::Harmless | Fallback::Signs(_)) => format!("the own files of {name} have those keys"),
            Some(Fallback::Unknown(reason)) => format!("the own files of {name} are unknown ({reason})"),
            Some(Fallback::Unexamined) | None => format!("{name} cannot be examined, and may still have those keys"),
        }
    }
}

impl KeysCleared {
    /// Permits a delivery that writes no keystore.
    pub fn without_keystore(description: &Description, name: &str, changes: &FileChanges) -> Result<Self> {
        let writes_keystore = changes.iter().any(|(path, file)| is_keystore(path) && file.is_some());
        ensure!(!writes_keystore, "{name} would get a keystore whose attesters were not checked");
        Ok(Self::of(description, name))
    }

    /// Returns the Compose service or the unit of the node that may get the files.
    pub fn service(&self) -> &str {
        &self.service
    }

    fn of(description: &Description, name: &str) -> Self {
        Self { service: description.nodes[name].service.clone() }
    }
}

impl Attesters {
    pub fn is_empty(&self) -> bool {
        matches!(self, Self::These(attesters) if attesters.is_empty())
    }

    fn shared_with(&self, other: &Self) -> Self {
        match (self, other) {
            (Self::These(left), Self::These(right)) => Self::These(left & right),
            (Self::Unknown, known) | (known, Self::Unknown) => known.clone(),
        }
    }

    fn extend(&mut self, further: Self) {
        match (&mut *self, further) {
            (Self::These(own), Self::These(further)) => own.extend(further),
            (Self::Unknown, _) | (_, Self::Unknown) => *self = Self::Unknown,
        }
    }
}

impl fmt::Display for HeldBack {
    /// Writes the words that follow the name of the node that would get the keys.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let keys = match &self.attesters {
            Attesters::These(attesters) => first_few(attesters),
            Attesters::Unknown => "its attesters".to_owned(),
        };
        write!(
            f,
            "does not get {keys} yet, because {}: let Ollin examine that node, and take away what it names. If that node's host is \
             lost for good, add `--accept old-keys`",
            first_few(&self.holders)
        )
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::observed::ObservedNode;
    use crate::old_keys::OldKeys;

    fn keys(bytes: &[u8]) -> BTreeSet<Address> {
        bytes.iter().copied().map(Address::repeat_byte).collect()
    }

    fn description() -> Description {
        serde_json::from_value(json!({ "use": "signing", "runtime": "systemd", "hosts": {}, "nodes": { "a": {}, "b": {} } }))
            .unwrap()
    }

    /// Returns what is held back of the attesters 1 and 2 for the node `b`, for a state of `a` and its record.
    fn held(seen: Option<Fallback>, recorded: Option<&[u8]>) -> Option<Attesters> {
        let mut observed = Observed::default();
        observed.nodes.extend(seen.map(|fallback| ("a".to_owned(), ObservedNode { fallback, ..ObservedNode::default() })));
        observed.recorded_own_keys.extend(recorded.map(|bytes| ("a".to_owned(), keys(bytes))));
        let guard = KeyGuard { description: &description(), observed: &observed, has_word: false };
        let new = Attesters::These(keys(&[1, 2]));
        assert!(KeyGuard { has_word: true, ..guard }.clear("b", &new).is_ok(), "the operator's word");
        assert!(guard.clear("b", &Attesters::These(keys(&[]))).is_ok(), "a node keeps the keys that it has");
        guard.clear("b", &new).err().map(|held| held.attesters)
    }

    #[test]
    fn what_is_seen_of_a_node_outweighs_its_record() {
        let old = OldKeys { sources: [("/a.json".to_owned(), keys(&[1, 3]))].into(), is_behind_lock: true, ..OldKeys::default() };
        assert_eq!(held(Some(Fallback::Signs(old.clone())), Some(&[])), Some(Attesters::These(keys(&[1]))));
        assert_eq!(held(Some(Fallback::Signs(OldKeys { is_excused: true, ..old })), None), None, "nothing would sign");
        assert_eq!(held(Some(Fallback::Harmless), Some(&[1])), None);
    }

    #[test]
    fn the_record_decides_for_a_node_that_cannot_be_examined() {
        for seen in [None, Some(Fallback::Unexamined), Some(Fallback::Unknown("no answer".to_owned()))] {
            assert_eq!(held(seen.clone(), Some(&[])), None, "its keys were seen to be gone");
            assert_eq!(held(seen.clone(), Some(&[2, 3])), Some(Attesters::These(keys(&[2]))), "it had one of them");
            assert_eq!(held(seen, None), Some(Attesters::These(keys(&[1, 2]))), "it may have any");
        }
    }

    #[test]
    fn a_keystore_cannot_pass_by_the_guard() {
        let passes = |path: &str| {
            KeysCleared::without_keystore(&description(), "a", &[(path.to_owned(), Some(Vec::new()))].into()).is_ok()
        };
        assert!(passes("companion/secret"));
        assert!(!passes("ollin-keys/keystore.json"));
    }
}
