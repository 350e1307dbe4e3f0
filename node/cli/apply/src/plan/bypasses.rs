//! The rules that keep a node from starting with Ollin's settings while another may sign without them.

use ollin_hosts::bypass::Bypass;
use ollin_hosts::observed::ObservedNode;

use super::{AcceptWord, ApplyFindings, Planner};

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

    pub(super) fn has_word_for_old_nodes(self) -> bool {
        self.consent.accept.contains(&AcceptWord::OldNodesStopped)
    }

    pub(super) fn bypass_findings(self, findings: &mut ApplyFindings) {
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
