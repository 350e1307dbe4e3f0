//! One node at one cluster, and the notes of what it is answered.

use anyhow::Result;
use ollin_protocol::official::Family;

use crate::drop_in::{Access, Client, Cluster, Duty, Kind, Site, attester};
use crate::report::Outcome;

/// The replica that is asked.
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

    /// Returns a new client of the asked replica that gives this name.
    pub(super) fn client(&self, client_name: &'static str) -> Result<Client> {
        Client::new(Access { client_name, ..self.access.clone() }, self.node.family, self.site.rollup)
    }

    /// Returns a new client that the asked replica takes for a companion.
    pub(super) fn companion(&self) -> Result<Client> {
        self.client("ollin-companion")
    }

    /// How far ahead the family builds.
    pub(super) fn slots_ahead(&self) -> u64 {
        (self.node.family == Family::V5).into()
    }

    /// A duty of the slot that the family builds now.
    pub(super) fn duty(&self, number: usize, kind: Kind) -> Duty {
        Duty::new(&attester(number), self.site.clock.slot_now() + self.slots_ahead(), kind)
    }

    pub(super) fn check(&mut self, what: impl std::fmt::Display, holds: bool) {
        self.outcome.check(format!("{}: {what}", self.node.family), holds);
    }

    /// Checks that `result` is an error with all these words.
    pub(super) fn refused<T>(&mut self, what: &str, result: &Result<T>, words: &[&str]) {
        let said = result.as_ref().map_or_else(|fault| format!("{fault:#}"), |_| "taken".to_owned());
        self.check(format!("{what}: {said:.200}"), result.is_err() && words.iter().all(|word| said.contains(word)));
    }
}
