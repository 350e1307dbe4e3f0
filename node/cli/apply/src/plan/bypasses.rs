//! The rules that keep a node from starting with Ollin's settings while another may sign without them.

use std::collections::BTreeSet;

use super::{AcceptWord, ApplyFindings, Planner, first_few};
use crate::bypass::Bypass;
use crate::fallback::{Fallback, fallback_finding};
use crate::observed::{HostName, ObservedNode};

impl Planner<'_> {
    /// Checks whether a node must neither get Ollin's settings nor be told to start with them. The folder's note that the old
    /// database is closed does not count, because somebody may have opened it since.
    pub(super) fn is_held_back(self, node: &ObservedNode) -> bool {
        let signs_through_cluster = self.uses_cluster(node) && node.database_in_use().is_some();
        let has_bypass = self.observed.nodes.values().any(|other| other.bypass.is_some());
        has_bypass && !signs_through_cluster && !self.has_word_for_old_nodes()
    }

    /// Checks whether a node has left Ollin, so that none of its files may change.
    pub(super) fn stays_away(self, node: &ObservedNode) -> bool {
        node.has_left_by_hand() && (node.bypass.is_some() || self.observed.cluster.is_none()) && !self.may_take_back()
    }

    /// Checks whether a node with the files of a way back may get others. Those of a new cluster's nodes are of an earlier cluster.
    fn may_take_back(self) -> bool {
        self.has_word_for_old_nodes() || self.observed.is_new()
    }

    /// Checks whether a node would get an attester for which another node's own files would let that one sign too.
    pub(super) fn would_share_old_keys(self, name: &String) -> bool {
        let node = &self.observed.nodes[name];
        let wanted = &self.wanted.rendered.nodes[name];
        // A keystore that the operator writes may have any attester.
        let may_get_any = !wanted.has_generated_keystore() && !self.wanted.has_moved(node) && !self.uses_cluster(node);
        let is_new =
            |attester: &_| may_get_any || (wanted.attesters.contains(attester) && !node.host.record.accounts.contains(attester));
        let mut others = self.observed.nodes.iter().filter(|(other, _)| *other != name);
        others.any(|(_, other)| other.fallback.attesters().iter().any(is_new))
            && !self.consent.accept.contains(&AcceptWord::OldKeys)
    }

    pub(super) fn has_word_for_old_nodes(self) -> bool {
        self.consent.accept.contains(&AcceptWord::OldNodesStopped)
    }

    /// Names the nodes that may sign outside the cluster unseen, while another waits for its start. That is no refusal, because one
    /// lost host would then keep all nodes from signing.
    fn unseen_nodes_warning(self) -> Option<String> {
        let unseen = BTreeSet::from_iter(self.observed.unreachable.keys().filter(|host| matches!(host, HostName::Node(_))));
        let (name, _) = self.nodes().find(|(_, node)| !self.uses_cluster(node))?;
        (!unseen.is_empty() && self.observed.cluster.is_some())
            .then(|| format!("before you start {name}, make sure that {} does not sign without Ollin", first_few(&unseen)))
    }

    pub(super) fn bypass_findings(self, findings: &mut ApplyFindings) {
        for (name, node) in self.nodes().filter(|(_, node)| matches!(node.fallback, Fallback::Signs(_)) && node.bypass.is_none())
        {
            findings.warnings.push(fallback_finding(name, node, &self.wanted.rendered.nodes[name]).to_string());
        }
        findings.warnings.extend(self.unseen_nodes_warning());
        for (name, node) in &self.observed.nodes {
            let Some(bypass) = node.bypass.as_ref().or(self.stays_away(node).then_some(&Bypass::HasLeft)) else { continue };
            if self.has_word_for_old_nodes() {
                let warning = format!("{name} {bypass}: it must be stopped before any node starts with Ollin's settings");
                findings.warnings.extend(node.runs_without(&self.wanted.cluster_id).then_some(warning));
                continue;
            }
            findings.errors.push(format!(
                "{name} {bypass}, so a node with Ollin's settings could sign its duties a second time. If the nodes have left Ollin, \
                 stop the replicas for good, as docs/go-back.md says. Otherwise {}, and stop every other node that runs without Ollin. \
                 Three slots later, apply with `--accept old-nodes-stopped`",
                node.stop_advice()
            ));
        }
    }
}
