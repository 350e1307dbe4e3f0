//! Describes what a node could sign without Ollin's settings. Nobody can list every way in which a node loses them.

use std::collections::BTreeSet;

use alloy_primitives::Address;
use ollin_folder::source::RenderedNode;

use crate::finding::{CheckTopic, Finding};
use crate::list::first_few;
use crate::observed::ObservedNode;
use crate::old_keys::{OldKeys, places_of};

/// The signing of which a node is capable with only its own files.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum Fallback {
    #[default]
    Unexamined,
    /// The node has none of the cluster's keys, or it needs them and its table is seen to be locked.
    Harmless,
    Signs(OldKeys),
    /// The examination has failed, for this reason.
    Unknown(String),
}

impl Fallback {
    pub fn attesters(&self) -> BTreeSet<Address> {
        self.old_keys().iter().flat_map(|keys| keys.sources.values().flatten()).copied().collect()
    }

    pub const fn old_keys(&self) -> Option<&OldKeys> {
        match self {
            Self::Signs(keys) => Some(keys),
            Self::Unexamined | Self::Harmless | Self::Unknown(_) => None,
        }
    }

    /// Checks whether the node has old keys. If its examination has failed, the attesters that were `recorded` for it decide.
    pub fn has_old_keys(&self, recorded: Option<&BTreeSet<Address>>) -> bool {
        match self {
            Self::Signs(_) => true,
            Self::Unknown(_) => recorded.is_some_and(|attesters| !attesters.is_empty()),
            Self::Unexamined | Self::Harmless => false,
        }
    }

    pub fn is_behind_lock(&self) -> bool {
        self.old_keys().is_some_and(|keys| keys.is_behind_lock)
    }

    /// Returns the old keys, if Ollin can set some of them aside.
    pub fn movable_keys(&self) -> Option<&OldKeys> {
        self.old_keys().filter(|keys| !keys.files.is_empty())
    }
}

/// Says whether a node would be harmless without Ollin's settings, and what makes it so.
pub fn fallback_finding(name: &str, node: &ObservedNode, wanted: &RenderedNode) -> Finding {
    let topic = CheckTopic { host: name, subject: "own keys" };
    let unknown = |reason: &str| {
        topic.warn(
            format!("it is unknown whether its own files would let it sign without Ollin's settings ({reason})"),
            "correct that, or move its old keystores, and any keys in its variables, to offline storage",
        )
    };
    match &node.fallback {
        Fallback::Harmless => topic.ok("its own files would not let it sign"),
        Fallback::Unexamined => unknown("`ollin cluster apply` has not given its host any files"),
        Fallback::Unknown(reason) => unknown(reason),
        Fallback::Signs(keys) => {
            let attesters = first_few(&node.fallback.attesters());
            let lacking = if keys.is_behind_lock { "Ollin's settings and its old database" } else { "Ollin's settings" };
            let message = format!("without {lacking}, its own files would let it sign for {attesters} beside the cluster");
            topic.fail(message, &remedy(node, wanted, keys))
        }
    }
}

/// Names the keys that somebody has put into a moved node's own files, where they never sign.
pub fn stray_key_finding(name: &str, node: &ObservedNode) -> Option<Finding> {
    let attesters = BTreeSet::from_iter(node.stray_keys.values().flatten());
    let (keys, places) = (first_few(&attesters), places_of(node, node.stray_keys.keys()));
    let message = format!("nothing signs for {keys}, because the node has not read {places} since its move");
    let remedy = "put that keystore into `keys` in the cluster's folder, and run `ollin cluster apply`. If the key is not to sign here, \
                  take it off the node's host";
    (!attesters.is_empty()).then(|| CheckTopic { host: name, subject: "unused key" }.fail(message, remedy))
}

/// Names the sources to take away. A node stops signing if it loses one that it uses, so no such source is named.
fn remedy(node: &ObservedNode, wanted: &RenderedNode, keys: &OldKeys) -> String {
    if !wanted.has_generated_keystore() {
        return "it needs those keys now, so copy the three VALIDATOR_HA_ variables from Ollin's file into its own files, or let the \
                replicas hold the keys and remove its `own_keystore`"
            .to_owned();
    }
    if node.relies_on_own_keys(wanted) {
        return "it still uses those keys, so first do what `ollin cluster apply` prints for it, and then apply again".to_owned();
    }
    keys.operator_task(node).unwrap_or_else(|| "run `ollin cluster apply`, which sets those keys aside".to_owned())
}

#[cfg(test)]
mod tests {
    use ollin_folder::source::env_file;

    use super::*;

    fn remedy_for(running_with: &str, generated_file: &str) -> String {
        let names = ["/keys/a.json", "VALIDATOR_PRIVATE_KEYS"].map(str::to_owned);
        let keys = OldKeys {
            sources: names.clone().map(|source| (source, [Address::ZERO].into())).into(),
            obstacles: names.map(|source| (source, "a reason".to_owned())).into(),
            ..OldKeys::default()
        };
        let node = ObservedNode {
            variables: Some(env_file::parse(running_with)),
            fallback: Fallback::Signs(keys),
            mounts: [("/keys".to_owned(), "/srv/node/keys".to_owned())].into(),
            ..ObservedNode::default()
        };
        let wanted = RenderedNode {
            signing_files: [(generated_file.to_owned(), Vec::new())].into(),
            environment: env_file::parse("KEY_STORE_DIRECTORY=/etc/ollin-node/ollin-keys"),
            ..RenderedNode::default()
        };
        fallback_finding("a", &node, &wanted).cure.unwrap()
    }

    #[test]
    fn the_remedy_names_the_files_and_variables_but_never_one_in_use() {
        const GENERATED: &str = "ollin-keys/keystore.json";
        let on_ollin = "KEY_STORE_DIRECTORY=/etc/ollin-node/ollin-keys";
        assert!(remedy_for(on_ollin, GENERATED).starts_with("move /srv/node/keys/a.json, the variable VALIDATOR_PRIVATE_KEYS "));
        for (running_with, file) in [("KEY_STORE_DIRECTORY=/keys", GENERATED), ("", GENERATED), (on_ollin, "node.env")] {
            let remedy = remedy_for(running_with, file);
            assert!(!remedy.contains("a.json") && !remedy.contains("PRIVATE_KEYS"), "{running_with}, {file}: {remedy}");
        }
    }
}
