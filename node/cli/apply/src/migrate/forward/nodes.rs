//! The part of `ollin cluster migrate` that concerns the hosts. It proves before the lock that every node can make the move.

use std::collections::BTreeSet;

use alloy_primitives::Address;
use anyhow::{Result, bail, ensure};
use ollin_console::errln;
use ollin_folder::source::{BeforeMove, RenderedCluster};
use ollin_node_table::TableMark;
use ollin_protocol::official::Family;
use ollin_schema::{CommandRefused, RefusalCode};

use crate::arguments::ApplyArgs;
use crate::execute::StepExecutor;
use crate::finding::{Finding, FindingVerdict};
use crate::node_check::NodeChecks;
use crate::node_release::rehearse_nodes;
use crate::observed::HostName;
use crate::plan::ApplyStep;
use crate::record::new_run_id;
use crate::report::{ApplyReport, SecretFilter};
use crate::session::FolderSession;
use crate::wanted::{FileScope, Wanted};

pub struct NodeMove {
    pub session: FolderSession,
    rendered: RenderedCluster,
    consent: MoveConsent,
    /// The deliveries before the creation.
    early_steps: Vec<ApplyStep>,
}

/// The operator's words for one move.
pub struct MoveConsent {
    /// The nodes for which a check may stay without a result.
    pub vouched_nodes: BTreeSet<String>,
    pub given_up_attesters: BTreeSet<Address>,
    pub accepts_coinbases: bool,
    pub accepts_failed_rehearsal: bool,
}

impl NodeMove {
    /// Begins a move, and changes nothing.
    ///
    /// # Errors
    /// If the folder is invalid, or the way back has begun.
    pub async fn new(mut session: FolderSession, consent: MoveConsent) -> Result<Self> {
        session.require_no_way_back()?;
        for name in &consent.vouched_nodes {
            let refusal =
                CommandRefused::new(RefusalCode::Folder, format!("--vouch-for names {name:?}, which cluster.toml lacks"));
            ensure!(session.folder.description().nodes.contains_key(name), refusal);
        }
        Ok(Self { rendered: session.render().await?, session, consent, early_steps: Vec::new() })
    }

    /// Returns the URL of the table to lock, or `None` if the nodes were seen to have no database. A missing flag never means that.
    ///
    /// # Errors
    /// If no URL is `given`, and no node has been seen.
    pub fn database(&self, given: Option<&str>) -> Result<Option<String>> {
        let nodes = &self.session.folder.description().nodes;
        let BeforeMove { databases: mut seen, operator_url, .. } = self.session.folder.before_move()?;
        let given = given.or(operator_url.as_deref());
        seen.retain(|name, _| nodes.contains_key(name));
        let cluster_id = self.session.cluster_id();
        let running = self.session.observed.nodes.values().filter(|node| node.runs_without(cluster_id));
        let own = running.filter_map(|node| node.database_in_use()).chain(seen.values().filter_map(Option::as_deref)).next();
        if own.is_none() && !seen.is_empty() && (given.is_none() || seen.len() == nodes.len()) {
            return Ok(None);
        }
        let message = "no node was seen running, so their database is unknown: start a node, or give --from-postgres";
        Ok(Some(given.or(own).ok_or_else(|| CommandRefused::new(RefusalCode::NodeUnsafe, message))?.to_owned()))
    }

    /// Checks that the nodes can sign through the cluster as soon as it is created.
    ///
    /// # Errors
    /// A refusal that lists the failed checks.
    pub async fn require_ready(&mut self, family: Option<Family>, of_table: &BTreeSet<Address>) -> Result<()> {
        let report = self.session.apply(&ApplyArgs::unattended().as_dry_run()).await?;
        if report.has_steps() || report.exit_code() != 0 {
            errln!("{report}");
            bail!(CommandRefused::new(RefusalCode::NotApplied, "the hosts are not ready: run `ollin cluster apply` first"));
        }
        errln!("Comparing the nodes' keys with the folder's.");
        let keys = self.checks().compare_keys().await?;
        let mut findings = [keys.unread.clone(), keys.lost_attesters(of_table, &self.consent.given_up_attesters)].concat();
        findings.extend(keys.lost_publishers());
        if !self.consent.accepts_coinbases {
            findings.extend(keys.changed_coinbases());
        }
        self.require(RefusalCode::NodeKeys, findings)?;
        errln!("Trying each node's connection to each replica.");
        self.require(RefusalCode::NodeAccess, [self.checks().unobserved(), self.checks().access().await].concat())?;
        // While all nodes are stopped, each second costs duties. A run that has recorded their keys has also rehearsed them.
        let are_all_stopped = self.session.observed.nodes.values().all(|node| node.variables.is_none());
        if !are_all_stopped || self.session.folder.before_move()?.keys.is_empty() {
            rehearse_nodes(&self.session.folder, family, &self.consent).await?;
        }
        self.session.folder.edit_before_move(|record| record.keys.extend(keys.in_use))
    }

    /// Returns the attesters that the nodes will have, including those in keystores that the operator writes.
    ///
    /// # Errors
    /// If the folder's record is damaged.
    pub fn attesters_after_move(&self) -> Result<BTreeSet<Address>> {
        let mut own = self.session.folder.before_move()?.keys;
        own.retain(|name, _| self.rendered.nodes.get(name).is_some_and(|node| !node.has_generated_keystore()));
        Ok(own.into_values().flat_map(|keys| keys.coinbases.into_keys()).chain(self.rendered.attesters.iter().copied()).collect())
    }

    /// Checks that every node is stopped, or signs through the marked table.
    ///
    /// # Errors
    /// A refusal that names the other nodes.
    pub async fn require_safe(&self, mark: Option<TableMark>) -> Result<()> {
        self.require(RefusalCode::NodeUnsafe, [self.checks().unobserved(), self.checks().signers(mark).await].concat())
    }

    /// Checks that no node is seen to bypass the locked table. All were proven before the lock, so a host that has failed since
    /// does not keep the others from signing. Without a mark, a node must have the URL that it had then.
    ///
    /// # Errors
    /// A refusal that names such nodes.
    pub async fn require_still_safe(&self, mark: Option<TableMark>) -> Result<()> {
        let recorded = self.session.folder.before_move()?.databases;
        let has_changed = |name: &String| {
            let node = &self.session.observed.nodes[name];
            node.variables.is_some()
                && recorded.get(name).and_then(Option::as_deref).is_none_or(|url| node.database_in_use() != Some(url))
        };
        let mut findings = self.checks().signers(mark).await;
        findings.retain(|finding| finding.verdict == FindingVerdict::Fail && (mark.is_some() || has_changed(&finding.host)));
        self.require(RefusalCode::NodeUnsafe, findings)
    }

    /// Returns a task for each node that still runs with its old keys.
    pub fn stop_tasks(&self) -> Vec<String> {
        let running = self.session.observed.nodes.iter().filter(|(_, node)| node.runs_without(self.session.cluster_id()));
        running.map(|(name, node)| format!("{name} has no database that could be locked, so {}", node.stop_advice())).collect()
    }

    /// Gives the stopped nodes their files before the creation, so that none can come back with its old keys after the first floor.
    ///
    /// # Errors
    /// If a delivery fails, or a node has been started meanwhile.
    pub async fn deliver_to_stopped_nodes(&mut self) -> Result<()> {
        let run = new_run_id();
        let folder = &mut self.session.folder;
        folder.history.runs.insert(run.clone());
        folder.history.has_begun_migration = true;
        folder.edit_before_move(|record| record.awaits_creation = true)?;
        folder.save()?;
        let FolderSession { folder, fleet, observed, .. } = &self.session;
        let wanted = &Wanted::new(folder, self.rendered.clone(), None);
        let timeout = ApplyArgs::unattended().timeout();
        let executor =
            StepExecutor { fleet, wanted, rendered: &self.rendered, observed, release: None, run: &run, finished: &[], timeout };
        for name in observed.nodes.keys().filter(|name| self.rendered.nodes.contains_key(*name)) {
            let files = wanted.node_differences(name, FileScope::All, &observed.nodes[name]);
            let step = ApplyStep::Deliver { host: HostName::Node(name.clone()), files, scope: FileScope::All };
            executor.execute(&step).await?;
            self.early_steps.push(step);
        }
        self.session.observe_again().await;
        self.require_safe(None).await?;
        self.session.folder.history.is_old_database_closed = true;
        self.session.folder.save()
    }

    /// Applies the folder after the creation, and reports all steps of this move.
    ///
    /// # Errors
    /// As for `ollin cluster apply`.
    pub async fn apply(&mut self, arguments: &ApplyArgs) -> Result<ApplyReport> {
        let mut report = self.session.apply(arguments).await?;
        report.steps.splice(..0, self.early_steps.drain(..));
        Ok(report)
    }

    const fn checks(&self) -> NodeChecks<'_> {
        NodeChecks { session: &self.session, rendered: &self.rendered }
    }

    fn require(&self, code: RefusalCode, findings: Vec<Finding>) -> Result<()> {
        for finding in findings.iter().filter(|finding| finding.verdict == FindingVerdict::Warn) {
            errln!("warning: {finding}");
        }
        let faults = Vec::from_iter(findings.into_iter().filter_map(|finding| self.consent.objection(&finding)));
        ensure!(faults.is_empty(), CommandRefused::new(code, SecretFilter::of(&self.rendered).hide(&faults.join(".\n"))));
        Ok(())
    }
}

impl MoveConsent {
    /// Returns the message of a finding that stops the move. The operator's word overrides only what is unknown.
    fn objection(&self, finding: &Finding) -> Option<String> {
        match finding.verdict {
            FindingVerdict::Ok | FindingVerdict::Note | FindingVerdict::Warn => None,
            FindingVerdict::Unknown if self.vouched_nodes.contains(&finding.host) => None,
            FindingVerdict::Unknown => Some(format!(
                "{finding}. If you know that it is stopped for good or signs through the table to be locked, and that it can use its new files, \
                 add `--vouch-for {}`",
                finding.host
            )),
            FindingVerdict::Fail => Some(finding.to_string()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::finding::CheckTopic;

    #[test]
    fn the_word_for_a_node_overrides_neither_a_seen_fault_nor_another_node() {
        let consent = MoveConsent {
            vouched_nodes: ["a".to_owned()].into(),
            given_up_attesters: BTreeSet::new(),
            accepts_coinbases: false,
            accepts_failed_rehearsal: false,
        };
        let [vouched, other] = ["a", "b"].map(|host| CheckTopic { host, subject: "signing" });
        assert_eq!(consent.objection(&vouched.unknown("why", "remedy")), None);
        assert_eq!(consent.objection(&vouched.fail("why", "remedy")).unwrap(), "a: why: remedy");
        assert!(consent.objection(&other.unknown("why", "remedy")).unwrap().contains("--vouch-for b"));
    }
}
