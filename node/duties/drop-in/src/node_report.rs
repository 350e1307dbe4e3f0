//! The report that a companion reads from its node's public port, and the reasons why a node cannot work.
//!
//! A companion sends its report as a `SET` statement.

use alloy_primitives::Address;
use ollin_l1::ExpectedTip;
use serde::{Deserialize, Serialize};

const STATEMENT_START: &str = "SET ollin.node_report = '";

/// A node's state. A field is `None` if the node does not tell it. Replicas send this encoding to each other, so a change needs a
/// new version of that service.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct NodeReport {
    /// True if the node has stopped answering. A port that has never answered is not reported, because its URL may be wrong.
    pub(crate) has_stopped_answering: bool,
    pub(crate) rollup: Option<Address>,
    #[serde(rename = "l1_time")]
    pub(crate) sync: Option<NodeSync>,
    pub(crate) checkpoint: Option<u64>,
    pub(crate) peers: Option<u32>,
    /// True if the node has had peers, or is on a public network. A network of one node has none.
    pub(crate) needs_peers: bool,
}

/// The progress of a node's sync. It is encoded as a time, with zero for a stuck state.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(from = "u64", into = "u64")]
pub(crate) enum NodeSync {
    /// The node's world state does not follow the blocks that the node has.
    StuckState,
    /// The Unix time of the last L1 block that the node has read. Nodes of 4.x do not tell it.
    L1Time(u64),
}

impl From<u64> for NodeSync {
    fn from(time: u64) -> Self {
        if time == 0 { Self::StuckState } else { Self::L1Time(time) }
    }
}

impl From<NodeSync> for u64 {
    fn from(sync: NodeSync) -> Self {
        match sync {
            NodeSync::StuckState => 0,
            NodeSync::L1Time(time) => time.max(1),
        }
    }
}

/// The reason why a running official node cannot perform duties.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum NodeProblem {
    #[error("its public port has stopped answering: read its log, and check OLLIN_NODE_URL and the node's AZTEC_HOST")]
    NotAnswering,
    #[error("it does not follow L1: check its L1 endpoints and blob sources, or let it sync")]
    LacksL1,
    #[error("its world state does not follow the rollup's blocks: read its log, and let it sync anew if it does not catch up")]
    StuckState,
    #[error("it has no peers: check its p2p port and its bootnodes")]
    NoPeers,
}

impl NodeProblem {
    /// Returns the code that the status and the metrics show.
    pub fn code(self) -> &'static str {
        match self {
            Self::NotAnswering => "not_answering",
            Self::LacksL1 => "behind_l1",
            Self::StuckState => "stuck_state",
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

    /// Judges the node among the reports of `all` nodes.
    pub(crate) fn problem(&self, all: &[Self], min_l1_time: u64, expected: Option<&ExpectedTip>) -> Option<NodeProblem> {
        let others = || all.iter().filter(|other| other.rollup.is_some() && other.rollup == self.rollup);
        // The L1 time also advances in a node that fails to fetch the checkpoints, so both count.
        let lacks_checkpoints = self.checkpoint.zip(expected).is_some_and(|(own, expected)| !expected.allows(own));
        let lacks_l1_blocks = matches!(self.sync, Some(NodeSync::L1Time(time)) if time < min_l1_time);
        if self.has_stopped_answering {
            Some(NodeProblem::NotAnswering)
        } else if self.sync == Some(NodeSync::StuckState) {
            Some(NodeProblem::StuckState)
        } else if lacks_l1_blocks || lacks_checkpoints {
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

    use ollin_link::Message;

    use super::*;

    #[test]
    fn a_node_is_judged_by_what_it_tells_and_by_the_other_nodes_of_its_rollup() {
        let alone = NodeReport { rollup: Some(Address::ZERO), checkpoint: Some(5), peers: Some(0), ..NodeReport::default() };
        assert_eq!([NodeReport::default(), alone].map(|report| report.problem(&[report], 100, None)), [None; 2]);
        let at = |time| NodeReport { sync: Some(NodeSync::L1Time(time)), ..alone }.problem(&[], 100, None);
        assert_eq!([99, 100].map(at), [Some(NodeProblem::LacksL1), None]);
        for sync in [None, Some(NodeSync::L1Time(100))] {
            let with_tip =
                |newest| NodeReport { sync, ..alone }.problem(&[], 100, Some(&ExpectedTip { newest, after_prune: None }));
            assert_eq!([7, 6].map(with_tip), [Some(NodeProblem::LacksL1), None]);
        }
        let beside =
            |byte| alone.problem(&[NodeReport { rollup: Some(Address::repeat_byte(byte)), peers: Some(1), ..alone }], 100, None);
        assert_eq!([0, 1].map(beside), [Some(NodeProblem::NoPeers), None]);
    }

    #[test]
    fn a_stuck_state_travels_in_the_encodings_of_0_6_0() {
        let stuck = NodeReport { sync: Some(NodeSync::StuckState), checkpoint: Some(5), ..NodeReport::default() };
        assert!(stuck.to_statement().contains(r#""l1_time":0"#));
        assert_eq!(stuck.to_message()[..], [1, 0, 0, 1, 0, 1, 5, 0, 0]);
        let received = |report: NodeReport| NodeReport::from_statement(&report.to_statement()).unwrap().problem(&[], 100, None);
        assert_eq!(received(stuck), Some(NodeProblem::StuckState));
        assert_eq!(received(NodeReport { sync: Some(NodeSync::L1Time(0)), ..stuck }), Some(NodeProblem::LacksL1));
    }

    #[test]
    fn a_fuzzed_report_of_a_node_is_ignored_or_survives_a_round_trip() {
        Fuzz::new("node-report").seeds([NodeReport::default().to_statement().into_bytes()]).run(|bytes| {
            let Some(report) = NodeReport::from_statement(&String::from_utf8_lossy(bytes)) else { return };
            assert_eq!(NodeReport::from_statement(&report.to_statement()), Some(report));
        });
    }
}
