//! The report that a companion reads from its node's public port, and the reasons why a node cannot work.
//!
//! A companion sends its report as a `SET` statement, which replicas of earlier releases accept and ignore.

use alloy_primitives::Address;
use serde::{Deserialize, Serialize};

const STATEMENT_START: &str = "SET ollin.node_report = '";
/// The number of checkpoints by which a node may trail L1. A node skips one whose attestations are invalid.
const MAX_CHECKPOINT_LAG: u64 = 1;

/// A node's state. A field is `None` if the node does not tell it. Replicas send this encoding to each other, so a change needs a
/// new version of that service.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct NodeReport {
    /// True if the node has stopped answering. A port that has never answered is not reported, because its URL may be wrong.
    pub(crate) has_stopped_answering: bool,
    pub(crate) rollup: Option<Address>,
    /// The Unix time of the last L1 block that the node has read. Nodes of 4.x do not tell it.
    pub(crate) l1_time: Option<u64>,
    pub(crate) checkpoint: Option<u64>,
    pub(crate) peers: Option<u32>,
    /// True if the node has had peers, or is on a public network. A network of one node has none.
    pub(crate) needs_peers: bool,
}

/// The reason why a running official node cannot perform duties.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum NodeProblem {
    #[error("its public port has stopped answering: read its log")]
    NotAnswering,
    #[error("it does not follow L1: check its L1 endpoints and blob sources, or let it sync")]
    LacksL1,
    #[error("it has no peers: check its p2p port and its bootnodes")]
    NoPeers,
}

impl NodeProblem {
    /// Returns the code that the status and the metrics show.
    pub fn code(self) -> &'static str {
        match self {
            Self::NotAnswering => "not_answering",
            Self::LacksL1 => "behind_l1",
            Self::NoPeers => "no_peers",
        }
    }
}

impl NodeReport {
    pub(crate) fn to_statement(self) -> String {
        format!("{STATEMENT_START}{}'", serde_json::json!(self))
    }

    pub(crate) fn from_statement(text: &str) -> Option<Self> {
        serde_json::from_str(text.strip_prefix(STATEMENT_START)?.strip_suffix('\'')?).ok()
    }

    /// Judges the node among the reports of `all` nodes. `l1_checkpoint` is the newest checkpoint that it has had time to read.
    pub(crate) fn problem(&self, all: &[Self], min_l1_time: u64, l1_checkpoint: Option<u64>) -> Option<NodeProblem> {
        let others = || all.iter().filter(|other| other.rollup.is_some() && other.rollup == self.rollup);
        let lacks_checkpoints = self.checkpoint.is_some_and(|own| l1_checkpoint > Some(own.saturating_add(MAX_CHECKPOINT_LAG)));
        if self.has_stopped_answering {
            Some(NodeProblem::NotAnswering)
        } else if self.l1_time.map_or(lacks_checkpoints, |time| time < min_l1_time) {
            Some(NodeProblem::LacksL1)
        } else {
            (self.peers == Some(0) && (self.needs_peers || others().any(|other| other.peers > Some(0))))
                .then_some(NodeProblem::NoPeers)
        }
    }
}

#[cfg(test)]
mod tests {
    use ollin_fuzz::Fuzz;

    use super::*;

    #[test]
    fn a_node_is_judged_by_what_it_tells_and_by_the_other_nodes_of_its_rollup() {
        let alone = NodeReport { rollup: Some(Address::ZERO), checkpoint: Some(5), peers: Some(0), ..NodeReport::default() };
        assert_eq!([NodeReport::default(), alone].map(|report| report.problem(&[report], 100, None)), [None; 2]);
        let at = |time| NodeReport { l1_time: Some(time), ..alone }.problem(&[], 100, Some(90));
        assert_eq!([99, 100].map(at), [Some(NodeProblem::LacksL1), None]);
        assert_eq!([7, 6].map(|number| alone.problem(&[], 100, Some(number))), [Some(NodeProblem::LacksL1), None]);
        let beside =
            |byte| alone.problem(&[NodeReport { rollup: Some(Address::repeat_byte(byte)), peers: Some(1), ..alone }], 100, None);
        assert_eq!([0, 1].map(beside), [Some(NodeProblem::NoPeers), None]);
    }

    #[test]
    fn a_fuzzed_report_of_a_node_is_ignored_or_survives_a_round_trip() {
        Fuzz::new("node-report").seeds([NodeReport::default().to_statement().into_bytes()]).run(|bytes| {
            let Some(report) = NodeReport::from_statement(&String::from_utf8_lossy(bytes)) else { return };
            assert_eq!(NodeReport::from_statement(&report.to_statement()), Some(report));
        });
    }
}
