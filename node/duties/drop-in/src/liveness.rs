//! Records when each official node was last heard, so that a dead node is found before its next duty. No claim is refused for this.
//!
//! A running node deletes its stuck duties periodically, and that statement names the period. All replicas share the record, because
//! a node may use only one of them.

mod abilities;
mod file;
mod watch;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use alloy_primitives::Address;
use ollin_consensus::{LoginName, NodeId};
use ollin_link::ServiceId;
use serde::{Deserialize, Serialize};

use crate::exchange::SharedRecord;
use crate::standby::NodeIdentity;
use crate::{ExceededCeiling, NodeProblem};
pub(crate) use abilities::NodeAbilities;
pub(crate) use watch::watch_forever;

/// The official node's default for `VALIDATOR_HA_MAX_STUCK_DUTIES_AGE_MS`, which is also the period.
const DEFAULT_PERIOD_S: u64 = 144;
const MAX_PERIOD_S: u64 = 86_400;
/// The number of periods after which a node counts as silent.
const SILENT_PERIODS: u64 = 3;
/// The maximum number of nodes. It exceeds what a secrets file holds, and limits the ids that clients without a login make up.
const MAX_NODES: usize = 2_048;

/// The last request of each login, or of each node id if the ports need no login. Times are in Unix seconds. The encoding is stored
/// and is sent between replicas, so a change needs a new version of both.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct HeardNodes(BTreeMap<String, HeardNode>);

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct HeardNode {
    id: NodeId,
    login: Option<LoginName>,
    heard_at: u64,
    period: Option<StatedPeriod>,
}

/// The period that a node's last periodic statement has named. Of two values, the later one is the greater.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
struct StatedPeriod {
    stated_at: u64,
    seconds: u64,
}

/// The state of an official node that some replica has heard.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NodeLiveness {
    pub id: NodeId,
    pub login: Option<LoginName>,
    /// The Unix time of the node's last request, in seconds.
    pub heard_at: u64,
    pub period_s: u64,
    pub is_alive: bool,
    /// The rollups that the node has named since its start. Without any, it counts for all.
    pub rollups: BTreeSet<Address>,
    pub peers: Option<u32>,
    pub problem: Option<NodeProblem>,
    /// True if the node's public port has stopped answering, although the node has just asked for a signature.
    pub has_silent_port: bool,
    pub exceeded_ceiling: Option<ExceededCeiling>,
}

/// The unreleased drop-in attesters for which no working node may sign.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct UnservedAttesters {
    /// The attesters without a node on any served rollup.
    pub on_all_rollups: BTreeSet<Address>,
    /// The attesters without a node on each rollup, whether or not they have duties there.
    pub by_rollup: BTreeMap<Address, BTreeSet<Address>>,
}

impl NodeLiveness {
    /// Lets the node count as able although its public port is silent, because it has just asked for a signature.
    fn note_recent_claim(&mut self) {
        self.has_silent_port = self.problem.take_if(|problem| *problem == NodeProblem::NotAnswering).is_some();
    }
}

impl UnservedAttesters {
    fn is_empty(&self) -> bool {
        self.on_all_rollups.is_empty() && self.by_rollup.values().all(BTreeSet::is_empty)
    }
}

impl HeardNodes {
    /// Records a request at the time `now`. Only the periodic statement has a `period`.
    pub(crate) fn record(&mut self, NodeIdentity { id, login }: NodeIdentity, now: Duration, period: Option<Duration>) {
        let period = period.map(|period| StatedPeriod {
            stated_at: now.as_secs(),
            seconds: period.as_secs() + u64::from(period.subsec_nanos() > 0),
        });
        self.add(HeardNode { id, login, heard_at: now.as_secs(), period });
    }

    /// Forgets the nodes whose login `exists` no longer, and returns the state of the others.
    fn judge(&mut self, now: u64, exists: impl Fn(Option<&LoginName>) -> bool) -> Vec<NodeLiveness> {
        self.0.retain(|_, node| exists(node.login.as_ref()));
        let judge = |node: &mut HeardNode| {
            // A time from a clock that was ahead must not keep a dead node alive once that clock is set.
            if node.heard_at > now.saturating_add(DEFAULT_PERIOD_S) {
                node.heard_at = now;
            }
            let period_s = node.period.map_or(DEFAULT_PERIOD_S, |period| period.seconds.clamp(1, MAX_PERIOD_S));
            let is_alive = now.saturating_sub(node.heard_at) <= SILENT_PERIODS * period_s;
            NodeLiveness {
                id: node.id.clone(),
                login: node.login.clone(),
                heard_at: node.heard_at,
                period_s,
                is_alive,
                rollups: BTreeSet::new(),
                peers: None,
                problem: None,
                has_silent_port: false,
                exceeded_ceiling: None,
            }
        };
        self.0.values_mut().map(judge).collect()
    }

    fn add(&mut self, new: HeardNode) {
        let name = new.login.as_ref().map_or_else(|| new.id.to_string(), ToString::to_string);
        if let Some(known) = self.0.get_mut(&name) {
            known.period = known.period.max(new.period);
            if (new.heard_at, &new.id) > (known.heard_at, &known.id) {
                *known = HeardNode { period: known.period, ..new };
            }
        } else if self.0.len() < MAX_NODES {
            self.0.insert(name, new);
        }
    }
}

impl SharedRecord for HeardNodes {
    const SERVICE: ServiceId = ServiceId::HeardNodes;

    fn merge(&mut self, other: Self) {
        other.0.into_values().for_each(|node| self.add(node));
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use std::assert_matches;

    use ollin_fuzz::Fuzz;

    use ollin_link::Message;

    use super::*;

    pub(super) fn heard(id: &str, at: u64, period_s: Option<u64>) -> HeardNodes {
        let node = NodeIdentity { id: id.to_owned().try_into().unwrap(), login: "login".to_owned().try_into().ok() };
        let mut nodes = HeardNodes::default();
        nodes.record(node, Duration::from_secs(at), period_s.map(Duration::from_secs));
        nodes
    }

    /// Returns one live node, whose login is `login`.
    pub(crate) fn live_nodes() -> Vec<NodeLiveness> {
        heard("node", 0, None).judge(0, |_| true)
    }

    fn alive_at(nodes: &mut HeardNodes, times: [u64; 2]) -> [bool; 2] {
        times.map(|now| nodes.judge(now, |_| true)[0].is_alive)
    }

    #[test]
    fn a_node_is_silent_three_of_its_own_periods_after_its_last_request_to_any_replica() {
        assert_eq!(alive_at(&mut heard("node", 1_000, None), [1_432, 1_433]), [true, false]);
        let mut nodes = heard("node", 1_000, Some(10));
        nodes.merge(heard("renamed", 1_005, None));
        nodes.merge(heard("node", 900, Some(600)));
        assert_eq!(alive_at(&mut nodes, [1_035, 1_036]), [true, false]);
        assert_matches!(&nodes.judge(100_000, |_| true)[..], [node] if node.id.to_string() == "renamed" && !node.is_alive);
        assert_eq!(nodes.judge(100_000, |_| false), [], "the login was removed");
    }

    #[test]
    fn a_recent_claim_excuses_a_silent_port_and_no_other_problem() {
        for (problem, remaining) in [(NodeProblem::NotAnswering, None), (NodeProblem::NoPeers, Some(NodeProblem::NoPeers))] {
            let mut node = NodeLiveness { problem: Some(problem), ..live_nodes().remove(0) };
            node.note_recent_claim();
            assert_eq!((node.problem, node.has_silent_port), (remaining, remaining.is_none()));
        }
    }

    #[test]
    fn a_time_in_the_future_does_not_keep_a_node_alive() {
        assert_eq!(alive_at(&mut heard("node", 90_000, Some(10)), [1_000, 1_031]), [true, false]);
    }

    #[test]
    fn a_fuzzed_record_of_heard_nodes_changes_nothing_when_it_is_merged_again() {
        Fuzz::new("heard-nodes").seeds([Message::to_message(&heard("node", 1_000, Some(10))).to_vec()]).run(|bytes| {
            let Some(received) = HeardNodes::from_message(bytes) else { return };
            let mut nodes = HeardNodes::default();
            nodes.merge(received.clone());
            let once = nodes.clone();
            nodes.merge(received);
            assert_eq!(nodes, once);
            assert_eq!(nodes.judge(1_000, |_| true).len(), once.0.len());
        });
    }
}
