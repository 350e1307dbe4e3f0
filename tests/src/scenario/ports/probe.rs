//! A test client that acts as one official node against one cluster, and records checks on the responses.

use anyhow::Result;
use ollin_protocol::official::Family;

use crate::cluster::TestCluster;
use crate::drop_in::{NodeAccess, SignerClient, TestDuty, TestDutyKind, attester};
use crate::report::ScenarioOutcome;
use crate::test_chain::TestChain;

/// The id of the replica to which a `PortProbe` sends its requests.
pub(super) const PROBED_REPLICA: u64 = 2;

pub(super) struct PortProbe<'a> {
    pub(super) site: &'a TestChain,
    pub(super) cluster: &'a TestCluster,
    pub(super) access: NodeAccess,
    pub(super) node: SignerClient,
    outcome: &'a mut ScenarioOutcome,
}

impl<'a> PortProbe<'a> {
    pub(super) fn new(
        site: &'a TestChain,
        cluster: &'a TestCluster,
        family: Family,
        outcome: &'a mut ScenarioOutcome,
    ) -> Result<Self> {
        let access = cluster.access("node-1", &[PROBED_REPLICA]);
        Ok(Self { site, cluster, node: SignerClient::new(access.clone(), family, site.rollup)?, access, outcome })
    }

    /// Returns a new client of the `PROBED_REPLICA` replica that identifies itself as `client_name`.
    pub(super) fn client(&self, client_name: &'static str) -> Result<SignerClient> {
        SignerClient::new(NodeAccess { client_name, ..self.access.clone() }, self.node.family, self.site.rollup)
    }

    /// Returns a new client that identifies itself to the `PROBED_REPLICA` replica as a companion.
    pub(super) fn companion(&self) -> Result<SignerClient> {
        self.client("ollin-companion")
    }

    /// Returns how many slots ahead this node's family builds: 1 for versions 5 and 6, and 0 for 4.x.
    pub(super) fn slots_ahead(&self) -> u64 {
        (self.node.family == Family::V5).into()
    }

    /// Returns a duty of test attester `number` in the slot that a node of this family would be building now.
    pub(super) fn duty(&self, number: usize, kind: TestDutyKind) -> TestDuty {
        TestDuty::new(&attester(number), self.site.clock.slot_now() + self.slots_ahead(), kind)
    }

    pub(super) fn check(&mut self, what: impl std::fmt::Display, holds: bool) {
        self.outcome.check(format!("{}: {what}", self.node.family), holds);
    }

    /// Checks that `result` is an error whose message contains all of `words`.
    pub(super) fn check_refused<T>(&mut self, what: &str, result: &Result<T>, words: &[&str]) {
        let said = result.as_ref().map_or_else(|fault| format!("{fault:#}"), |_| "taken".to_owned());
        self.check(format!("{what}: {said:.200}"), result.is_err() && words.iter().all(|word| said.contains(word)));
    }
}
