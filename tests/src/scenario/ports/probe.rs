//! A test client that acts as one official node against one cluster, and records checks on the responses.

use anyhow::Result;
use ollin_protocol::official::Family;

use crate::drop_in::{Access, Client, Cluster, Duty, Kind, Site, attester};
use crate::report::Outcome;

/// The id of the replica to which a `Probe` sends its requests.
pub(super) const ASKED: u64 = 2;

pub(super) struct Probe<'a> {
    pub(super) site: &'a Site,
    pub(super) cluster: &'a Cluster,
    pub(super) access: Access,
    pub(super) node: Client,
    outcome: &'a mut Outcome,
}

impl<'a> Probe<'a> {
    pub(super) fn new(site: &'a Site, cluster: &'a Cluster, family: Family, outcome: &'a mut Outcome) -> Result<Self> {
        let access = cluster.access("node-1", &[ASKED]);
        Ok(Self { site, cluster, node: Client::new(access.clone(), family, site.rollup)?, access, outcome })
    }

    /// Returns a new client of the `ASKED` replica that identifies itself as `client_name`.
    pub(super) fn client(&self, client_name: &'static str) -> Result<Client> {
        Client::new(Access { client_name, ..self.access.clone() }, self.node.family, self.site.rollup)
    }

    /// Returns a new client that identifies itself to the `ASKED` replica as a companion.
    pub(super) fn companion(&self) -> Result<Client> {
        self.client("ollin-companion")
    }

    /// Returns how many slots ahead this node's family builds: 1 for versions 5 and 6, and 0 for 4.x.
    pub(super) fn slots_ahead(&self) -> u64 {
        (self.node.family == Family::V5).into()
    }

    /// Returns a duty of test attester `number` in the slot that a node of this family would be building now.
    pub(super) fn duty(&self, number: usize, kind: Kind) -> Duty {
        Duty::new(&attester(number), self.site.clock.slot_now() + self.slots_ahead(), kind)
    }

    pub(super) fn check(&mut self, what: impl std::fmt::Display, holds: bool) {
        self.outcome.check(format!("{}: {what}", self.node.family), holds);
    }

    /// Checks that `result` is an error whose message contains all of `words`.
    pub(super) fn refused<T>(&mut self, what: &str, result: &Result<T>, words: &[&str]) {
        let said = result.as_ref().map_or_else(|fault| format!("{fault:#}"), |_| "taken".to_owned());
        self.check(format!("{what}: {said:.200}"), result.is_err() && words.iter().all(|word| said.contains(word)));
    }
}
