//! Decides the steps from the wanted and the observed state. This module does no IO.

mod bypasses;
mod companions;
mod members;
mod nodes;
mod old_keys;
mod refusals;
mod renewal;
mod replicas;
mod step;
#[cfg(test)]
mod tests;

use clap::{Args, ValueEnum};
use ollin_hosts::examination::ExaminedHosts;
use ollin_hosts::observed::{HostName, Observed};
use ollin_schema::CommandRefused;
pub use refusals::require_cluster;
use serde::Serialize;
pub use step::ApplyStep;
pub(crate) use step::records_for;

use crate::wanted::Wanted;

/// The operator's permissions for steps that can do harm.
#[derive(Clone, Debug, Default, Args)]
pub(crate) struct Consent {
    /// Give your word for a step that cannot be undone. Repeatable
    #[arg(long, value_name = "WORD")]
    pub(crate) accept: Vec<AcceptWord>,
    /// Allow the removal of these logins, or of the keys with these addresses, although they are in use
    #[arg(long, value_name = "NAME,...", value_delimiter = ',')]
    pub(crate) remove: Vec<String>,
    /// Replace files that were changed on the hosts
    #[arg(long)]
    pub(crate) overwrite: bool,
    /// Start stopped replicas although no running majority lists them. Never use this on hosts that `cluster recover` has given
    /// up, because they would sign beside the new cluster
    #[arg(long)]
    pub(crate) start_stopped: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum AcceptWord {
    /// Nothing else signs with the new keys, so bind them
    Unheard,
    /// No official node signs without Ollin any more, so give the nodes Ollin's database
    OldNodesStopped,
    /// A node that may still have old keys never signs with them, because its host is lost. Give them to other nodes anyway
    OldKeys,
    /// With a fetch: this copy has all hosts, nodes, publishers and keys, so use it although the hosts cannot complete it
    FolderComplete,
    /// `cluster recover` has run on one host, and the lost replicas will never run with their old data, so follow the new cluster
    Recovered,
}

/// The steps of a run, and what they leave undone.
#[derive(Debug, Default)]
pub(crate) struct ApplyPlan {
    pub(crate) steps: Vec<ApplyStep>,
    pub(crate) findings: ApplyFindings,
    /// The reason why a restart is missing from the steps, if it may pass by itself.
    pub(crate) temporary_obstacle: Option<String>,
}

#[derive(Clone, Debug, Default, Serialize)]
pub struct ApplyFindings {
    /// The reasons why some host cannot be brought up to date.
    pub errors: Vec<String>,
    /// The work that only the operator may do.
    pub remaining: Vec<String>,
    pub warnings: Vec<String>,
    /// The changes of the members among the remaining work, each as the arguments of `ollin cluster`.
    #[serde(skip)]
    pub member_commands: Vec<String>,
}

/// The inputs of one decision.
#[derive(Clone, Copy)]
pub(crate) struct Planner<'a> {
    wanted: &'a Wanted,
    /// The examined hosts, or the state that is expected of them after some steps.
    observed: &'a Observed,
    consent: &'a Consent,
}

impl<'a> Planner<'a> {
    pub(crate) fn new(wanted: &'a Wanted, hosts: &'a ExaminedHosts, consent: &'a Consent) -> Self {
        Self { wanted, observed: hosts, consent }
    }

    /// Returns the steps, on the assumption that each one succeeds.
    pub(crate) fn plan(self) -> Result<ApplyPlan, CommandRefused> {
        self.check()?;
        let (steps, expected) = self.predict();
        let afterwards = Planner { observed: &expected, ..self };
        Ok(ApplyPlan { steps, findings: afterwards.findings(), temporary_obstacle: afterwards.temporary_obstacle() })
    }

    /// Returns the steps, and the state after them.
    fn predict(self) -> (Vec<ApplyStep>, Observed) {
        let mut expected = self.observed.clone();
        let mut steps = Vec::new();
        while let Some(step) = (Planner { observed: &expected, ..self }).next_step().filter(|step| !steps.contains(step)) {
            step.predict(self.wanted, &mut expected);
            steps.push(step);
        }
        (steps, expected)
    }

    /// Returns the most urgent step. Files that need no restart come first, because one of them may revoke a secret.
    fn next_step(self) -> Option<ApplyStep> {
        self.deliver_to_replica()
            .or_else(|| self.end_drain())
            .or_else(|| self.start_replica())
            .or_else(|| self.confirm_restart())
            .or_else(|| self.restart_replica())
            .or_else(|| self.record_folder())
            .or_else(|| self.bind_attesters())
            .or_else(|| self.set_keys_aside(|keys| !keys.is_some_and(|keys| keys.is_excused)))
            .or_else(|| self.list_files())
            .or_else(|| self.finish_companion())
            .or_else(|| self.upgrade_companion())
            .or_else(|| self.deliver_to_node())
            .or_else(|| self.update_companion())
            // A failure of this step must not keep a node behind the locked table from its new files.
            .or_else(|| self.set_keys_aside(|_| true))
    }

    fn findings(self) -> ApplyFindings {
        let mut findings = ApplyFindings { warnings: self.wanted.rendered.warnings.clone(), ..ApplyFindings::default() };
        for (name, reason) in &self.observed.unreachable {
            if matches!(name, HostName::Node(_)) && self.wanted.only_repairs() {
                continue;
            }
            if matches!(name, HostName::Replica(id) if !self.is_in_use(*id) && !self.wanted.is_being_renewed(*id)) {
                findings
                    .warnings
                    .push(format!("{name} is removed, and may still hold keys: wipe it, and delete it from cluster.toml"));
            } else {
                let way_out = match name {
                    HostName::Replica(id) if self.observed.cluster.is_some() => {
                        format!(". If that host is gone for good, replace it, or run `ollin cluster remove {id}`")
                    }
                    HostName::Replica(_) | HostName::Node(_) => String::new(),
                };
                findings.errors.push(format!("{name} is not up to date: {reason}{way_out}"));
            }
        }
        self.replica_findings(&mut findings);
        if self.wanted.only_repairs() {
            findings.remaining.push("finish the way back with `ollin cluster migrate-back`".to_owned());
        } else {
            self.cluster_findings(&mut findings);
            self.old_key_findings(&mut findings);
            self.bypass_findings(&mut findings);
            self.node_findings(&mut findings);
        }
        findings
    }

    fn lacks_release(self, name: &HostName) -> bool {
        self.wanted.release.is_some() && self.wanted.release != self.observed.host(name).installed_release
    }

    /// Returns `step`, or before it the step that sends the release to its host.
    fn after_release(self, host: HostName, step: ApplyStep) -> ApplyStep {
        if self.lacks_release(&host) { ApplyStep::SendRelease { host } } else { step }
    }
}
