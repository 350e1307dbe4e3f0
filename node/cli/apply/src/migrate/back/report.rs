//! The question before the way back, and the end of each run.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use alloy_primitives::Address;
use anyhow::{Result, ensure};
use ollin_console::errln;
use ollin_folder::source::{WAY_BACK_FOLDER, node_variables};
use ollin_protocol::units::Slot;
use ollin_schema::{CommandRefused, RefusalCode};
use ollin_text::counted;
use reqwest::Url;
use serde::Serialize;

use super::WayBack;
use super::arguments::WayBackWord;
use crate::observed::{HostName, ObservedNode};
use crate::plan::{ApplyFindings, first_few};
use crate::report::SecretFilter;
use crate::session::confirm;

#[derive(Serialize)]
pub struct WayBackReport {
    pub(super) state: WayBackState,
    pub(super) attesters: BTreeSet<Address>,
    /// The last slot of each rollup in which the cluster may sign, once the attesters are released.
    pub(super) last_slots: BTreeMap<Address, Slot>,
    #[serde(flatten)]
    pub(super) findings: ApplyFindings,
}

#[derive(Clone, Copy, Serialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum WayBackState {
    Checked,
    FilesWritten,
    Unfinished,
    Finished,
}

impl WayBack<'_> {
    /// Prints what will happen, and asks unless this is a dry run or an earlier run has asked.
    ///
    /// # Errors
    /// If the operator does not agree.
    pub async fn ask(&mut self) -> Result<()> {
        let attesters = &self.record.attesters;
        if self.was_created() {
            errln!("The cluster releases {} for good: {}", counted(attesters.len(), "attester"), first_few(attesters));
        } else {
            errln!("The cluster was never created, and is retired without a release.");
        }
        self.session.observed.nodes.keys().for_each(|name| errln!("  {name} {}", self.fate_of(name)));
        if self.arguments.dry_run || self.is_resumed {
            return Ok(());
        }
        if self.arguments.yes {
            ensure!(
                self.arguments.accept == Some(WayBackWord::Release) || !self.was_created(),
                CommandRefused::new(RefusalCode::Unconfirmed, "a release cannot be undone, so --yes needs `--accept release`")
            );
        } else {
            self.findings.warnings.iter().for_each(|warning| errln!("warning: {warning}"));
            confirm("--yes --accept release").await?;
        }
        self.require_unchanged().await
    }

    fn fate_of(&self, name: &str) -> String {
        match (self.databases.get(name), self.keystores.contains_key(name)) {
            (Some(view), _) => {
                let url = Url::parse(&view.url).ok();
                let host = url.as_ref().and_then(Url::host_str).unwrap_or("a socket");
                format!("will sign with its keys, through PostgreSQL at {host} as the role {:?}.", view.role)
            }
            (None, true) => "will sign alone with its keys, without a database.".to_owned(),
            (None, false) if !self.record.keeps_settings => "gets no key, and will sign nothing.".to_owned(),
            (None, false) => "keeps its settings.".to_owned(),
        }
    }

    /// Names the restarts that are due, and retires the cluster if no signing node needs it any more.
    pub async fn finish(mut self) -> WayBackReport {
        let state = if self.arguments.dry_run { WayBackState::Checked } else { self.retire_if_left().await };
        let filter = SecretFilter::of(&self.rendered);
        self.findings.errors.iter_mut().for_each(|error| *error = filter.hide(error));
        let attesters = self.record.returned_attesters();
        let last_slots = self.record.release.unwrap_or_default().last_slots;
        WayBackReport { state, attesters, last_slots, findings: self.findings }
    }

    async fn retire_if_left(&mut self) -> WayBackState {
        let observed = &self.session.observed;
        let cluster_id = self.session.cluster_id();
        for (name, reason) in observed.unreachable.iter().filter(|(name, _)| matches!(name, HostName::Node(_))) {
            self.findings.errors.push(format!("{name} may not have left, because {reason}: repeat this command later"));
        }
        let signing = observed.nodes.iter().filter(|(_, node)| !node.has_files_of(cluster_id));
        let due = Vec::from_iter(signing.filter(|(name, node)| self.rendered.nodes.contains_key(*name) && needs_restart(node)));
        let is_in_use = due.iter().any(|(_, node)| node.variables.is_some());
        self.findings.remaining.extend(due.iter().map(|(name, node)| format!("restart {name}{}", node.restart_advice())));
        if is_in_use {
            self.findings.remaining.push("then run `ollin cluster migrate-back` again, which retires the cluster".to_owned());
        } else if observed
            .cluster
            .as_ref()
            .is_some_and(|cluster| !cluster.bound.is_subset(&(&cluster.drop_in | &cluster.released)))
        {
            self.findings
                .remaining
                .push("the replicas still sign for native attesters: release those, and repeat this".to_owned());
        } else if self.findings.errors.is_empty() {
            if observed.hosts().next().is_some() {
                errln!("Step: retiring the companions and the replicas.");
            }
            self.retire_companions().await;
            self.retire_replicas().await;
            self.findings.warnings.push("this folder still has all keys and secrets of the cluster: keep it offline".to_owned());
        }
        if self.findings.exit_code() == 0 { WayBackState::Finished } else { WayBackState::Unfinished }
    }
}

/// Checks whether a node is stopped, or runs with other variables than its host's generated files give it.
fn needs_restart(node: &ObservedNode) -> bool {
    let Some(running) = &node.variables else { return true };
    let delivered = node_variables(&node.host.files);
    let differs = |name: &str| delivered.get(name).is_some_and(|value| value != running.get(name).map_or("", String::as_str));
    differs("VALIDATOR_HA_DATABASE_URL") || differs("KEY_STORE_DIRECTORY")
}

impl WayBackReport {
    pub fn exit_code(&self) -> u8 {
        self.findings.exit_code()
    }
}

impl fmt::Display for WayBackReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (rollup, slot) in &self.last_slots {
            writeln!(f, "The cluster signs nothing after slot {slot} of rollup {rollup}.")?;
        }
        match self.state {
            WayBackState::Checked => write!(f, "All checks have passed, and nothing was changed.")?,
            WayBackState::FilesWritten => {
                write!(f, "The nodes' files are in the folder {WAY_BACK_FOLDER}. No host was changed.")?
            }
            WayBackState::Unfinished => write!(f, "The way back is not finished yet.")?,
            WayBackState::Finished => write!(f, "The nodes have left, and the cluster is retired.")?,
        }
        write!(f, "{}", self.findings)
    }
}
