//! Names the setting that a node of 5 or 6 needs if its peers demand a signed challenge.

use ollin_hosts::finding::{CheckTopic, Finding};
use ollin_hosts::observed::{Observed, settings_in};
use ollin_protocol::official::Family;

use super::NodeChecks;

const SETTING: &str = "OLLIN_ALLOW_ETH_SIGN";

impl NodeChecks<'_> {
    /// Warns of each node with preferred peers while a replica refuses `eth_sign`. `family` is `None` until a replica has found it.
    pub(crate) fn private_peers(self, family: Option<Family>) -> Vec<Finding> {
        let allows =
            |files| settings_in(files).get(SETTING).is_some_and(|value| !["false", "0"].contains(&&*value.to_lowercase()));
        if self.rendered.replicas.values().all(allows) { Vec::new() } else { warnings(&self.session.observed, family) }
    }
}

fn warnings(observed: &Observed, family: Option<Family>) -> Vec<Finding> {
    // The setting has no effect for a family whose duties have the form of a challenge.
    if family.is_some_and(|family| !family.allows_unclaimed_messages()) {
        return Vec::new();
    }
    let message = "it has P2P_PREFERRED_PEERS, and the replicas refuse the `eth_sign` with which a node of 5 or 6 answers a peer's challenge";
    let remedy =
        format!("if one of those peers has P2P_ALLOW_ONLY_VALIDATORS, write {SETTING} = \"true\" under [settings], and apply");
    let nodes = observed.nodes.iter().filter(|(_, node)| node.has_preferred_peers);
    nodes.map(|(name, _)| CheckTopic { host: name, subject: "peers" }.warn(message, &remedy)).collect()
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use super::*;
    use ollin_hosts::observed::ObservedNode;

    #[test]
    fn the_setting_is_named_for_a_node_with_preferred_peers_unless_it_is_of_version_4() {
        let node =
            |name: &str, has_preferred_peers| (name.to_owned(), ObservedNode { has_preferred_peers, ..ObservedNode::default() });
        let observed = Observed { nodes: [node("a", true), node("b", false)].into(), ..Observed::default() };
        let named = |family| Vec::from_iter(warnings(&observed, family).iter().map(ToString::to_string));
        let of_version_5 = named(Some(Family::V5));
        assert_matches!(&of_version_5[..], [only] if only.starts_with("a: ") && only.contains(SETTING));
        assert_eq!(named(None).len(), 1);
        assert!(named(Some(Family::V4)).is_empty());
    }
}
