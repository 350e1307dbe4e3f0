//! Records each login's rollups and its companion's last report. All replicas share the record.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use alloy_primitives::Address;
use ollin_consensus::LoginName;
use ollin_l1::ExpectedTip;
use ollin_link::ServiceId;
use serde::{Deserialize, Serialize};

use super::{MAX_NODES, NodeLiveness};
use crate::exchange::SharedRecord;
use crate::node_report::NodeReport;

/// The time for which a report counts. It outlasts two reports that were lost.
const REPORT_LIFETIME: Duration = Duration::from_secs(60);
/// The maximum number of rollups of one login. A node has one, but several nodes may share a login.
const MAX_ROLLUPS: usize = 8;

/// The record, whose times count from the Unix epoch. A change of its encoding needs a new version of the service.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct NodeAbilities(BTreeMap<LoginName, NodeAbility>);

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
struct NodeAbility {
    started_at: Duration,
    /// The time at which the node last named each rollup since its start.
    named: BTreeMap<Address, Duration>,
    report: Option<(Duration, NodeReport)>,
}

impl NodeAbilities {
    pub(crate) fn record_start(&mut self, login: LoginName, now: Duration) {
        self.add(login, NodeAbility { started_at: now, ..NodeAbility::default() });
    }

    pub(crate) fn record_rollup(&mut self, login: LoginName, rollup: Address, now: Duration) {
        self.add(login, NodeAbility { named: [(rollup, now)].into(), ..NodeAbility::default() });
    }

    pub(crate) fn record_report(&mut self, login: LoginName, report: NodeReport, now: Duration) {
        let named = report.rollup.map(|rollup| (rollup, now)).into_iter().collect();
        self.add(login, NodeAbility { named, report: Some((now, report)), started_at: Duration::ZERO });
    }

    /// Forgets the logins that no longer exist. An entry with a time in the future goes too, because nothing could replace it.
    pub(super) fn prune(&mut self, now: Duration, exists: impl Fn(&LoginName) -> bool) {
        self.0.retain(|login, known| {
            let mut times = known.named.values().copied().chain(known.report.map(|(at, _)| at)).chain([known.started_at]);
            exists(login) && times.all(|at| at.saturating_sub(now) < REPORT_LIFETIME)
        });
    }

    /// Adds its rollups and its problem to each node. A node may trail L1 by `max_l1_lag`, and `checkpoints` has each rollup's newest.
    pub(super) fn describe(
        &self,
        nodes: &mut [NodeLiveness],
        now: Duration,
        max_l1_lag: Duration,
        checkpoints: &BTreeMap<Address, ExpectedTip>,
    ) {
        let recent = |known: &NodeAbility| known.report.filter(|(at, _)| now.saturating_sub(*at) < REPORT_LIFETIME);
        let all = Vec::from_iter(self.0.values().filter_map(recent).map(|(_, report)| report));
        for node in nodes {
            let Some(known) = node.login.as_ref().and_then(|login| self.0.get(login)) else { continue };
            node.rollups = BTreeSet::from_iter(known.named.keys().copied());
            node.peers = recent(known).and_then(|(_, report)| report.peers);
            node.problem = recent(known).and_then(|(at, report)| {
                report.problem(
                    &all,
                    at.saturating_sub(max_l1_lag).as_secs(),
                    report.rollup.and_then(|rollup| checkpoints.get(&rollup)),
                )
            });
        }
    }

    fn add(&mut self, login: LoginName, new: NodeAbility) {
        if self.0.len() >= MAX_NODES && !self.0.contains_key(&login) {
            return;
        }
        let known = self.0.entry(login).or_default();
        known.started_at = known.started_at.max(new.started_at);
        known.report = known.report.max(new.report);
        for (rollup, at) in new.named {
            known.named.entry(rollup).and_modify(|earlier| *earlier = at.max(*earlier)).or_insert(at);
        }
        known.named.retain(|_, at| *at >= known.started_at);
        while known.named.len() > MAX_ROLLUPS {
            known.named.pop_last();
        }
    }
}

impl SharedRecord for NodeAbilities {
    const SERVICE: ServiceId = ServiceId::NodeAbilities;

    fn merge(&mut self, other: Self) {
        other.0.into_iter().for_each(|(login, ability)| self.add(login, ability));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::NodeProblem;
    use crate::node_report::NodeSync;

    #[test]
    fn a_rollup_counts_until_the_next_start_and_a_report_for_a_minute() {
        let login = || LoginName::try_from("login".to_owned()).unwrap();
        let at = Duration::from_secs;
        let describe = |abilities: &NodeAbilities, now| {
            let mut nodes = crate::liveness::tests::live_nodes();
            abilities.describe(&mut nodes, at(now), at(30), &BTreeMap::new());
            (nodes[0].rollups.len(), nodes[0].problem)
        };
        let mut abilities = NodeAbilities::default();
        abilities.record_rollup(login(), Address::ZERO, at(100));
        abilities.record_report(login(), NodeReport { sync: Some(NodeSync::L1Time(1)), ..NodeReport::default() }, at(100));
        assert_eq!([159, 160].map(|now| describe(&abilities, now)), [(1, Some(NodeProblem::LacksL1)), (1, None)]);
        let other_replicas = abilities.clone();
        abilities.record_start(login(), at(200));
        abilities.merge(other_replicas);
        assert_eq!(describe(&abilities, 200), (0, None));
        abilities.prune(at(100), |_| true);
        assert_eq!(abilities, NodeAbilities::default(), "the start lies in the future");
    }
}
