//! The checks of the nodes and the replicas before a move.

use std::collections::BTreeSet;

use anyhow::{Result, bail, ensure};
use ollin_apply::arguments::ApplyArgs;
use ollin_apply::command::apply_to_hosts;
use ollin_apply::report::SecretFilter;
use ollin_client::CreationTried;
use ollin_console::errln;
use ollin_hosts::finding::{Finding, FindingVerdict};
use ollin_node_table::{MarkedTable, TableMark};
use ollin_schema::{CommandRefused, RefusalCode};

use super::replicas;
use super::state::{CheckPass, NodeMove};
use crate::node_release::rehearse_nodes;

/// The proof that the nodes can sign through the cluster as soon as it is created.
pub(super) struct NodesReady(());

/// The proof that all checks of the move have passed.
pub(super) struct MoveChecked(());

impl NodesReady {
    pub(super) const fn with_trial(self, _: CreationTried) -> MoveChecked {
        MoveChecked(())
    }
}

impl NodeMove<'_> {
    /// Checks that no node can sign beside the cluster, and that all can sign through it as soon as it is created. `table` is the one
    /// to be locked.
    pub(super) async fn require_ready(&mut self, table: Option<&MarkedTable<'_>>) -> Result<NodesReady> {
        let family = table.map(|table| table.schema.family).or(self.arguments.family);
        let mark = table.map(|table| table.mark);
        let of_table = &table.map_or_else(BTreeSet::new, |table| table.attesters.clone());
        if table.is_some() {
            self.announce("Checking that each node is stopped, or signs through this table.");
            self.require_safe(mark).await?;
        }
        let report = apply_to_hosts(&mut self.session, &ApplyArgs::for_move().as_dry_run()).await?;
        if report.has_steps() || report.exit_code() != 0 {
            errln!("{report}");
            bail!(CommandRefused::new(RefusalCode::NotApplied, "the hosts are not ready: run `ollin cluster apply` first"));
        }
        self.announce("Comparing the nodes' keys with the folder's.");
        let keys = self.checks().compare_keys().await?;
        let mut findings = [keys.unread.clone(), keys.lost_attesters(of_table, &self.consent.given_up_attesters)].concat();
        findings.extend(keys.lost_publishers());
        if !self.consent.accepts_coinbases {
            findings.extend(keys.changed_coinbases());
        }
        self.require(RefusalCode::NodeKeys, findings)?;
        self.announce("Trying each node's connection to each replica.");
        self.require(
            RefusalCode::NodeAccess,
            [self.checks().unobserved(), self.checks().access().await, self.checks().private_peers(family)].concat(),
        )?;
        self.announce("Asking each replica's doctor.");
        self.require(RefusalCode::NodeAccess, replicas::examine(self.checks()).await)?;
        // While all nodes are stopped, each second costs duties. A run that has recorded their keys has also rehearsed them.
        let are_all_stopped = self.session.observed.nodes.values().all(|node| node.variables.is_none());
        let is_rehearsed = are_all_stopped && !self.session.folder.before_move()?.keys.is_empty();
        if !is_rehearsed && self.pass != CheckPass::Repeated {
            rehearse_nodes(&self.session.folder, family, &self.consent).await?;
        }
        self.session.folder.edit_before_move(|record| record.keys.extend(keys.in_use))?;
        if table.is_none() && self.stop_tasks().is_empty() {
            self.require_safe(None).await?;
        }
        self.require_old_keys_closed(mark).await?;
        Ok(NodesReady(()))
    }

    /// Prints a line of the checks' progress, unless their first pass has printed it.
    pub(super) fn announce(&self, line: &str) {
        if self.pass == CheckPass::First {
            errln!("{line}");
        }
    }

    /// Checks that every node is stopped, or signs through the marked table.
    pub(super) async fn require_safe(&self, mark: Option<TableMark>) -> Result<()> {
        self.require(RefusalCode::NodeUnsafe, [self.checks().unobserved(), self.checks().signers(mark).await].concat())
    }

    /// Checks that no node is seen to bypass the locked table. All were proven before the lock, so a host that has failed since
    /// does not keep the others from signing. Without a mark, a node must have the URL that it had then.
    pub(super) async fn require_still_safe(&self, mark: Option<TableMark>) -> Result<()> {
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

    fn require(&self, code: RefusalCode, findings: Vec<Finding>) -> Result<()> {
        for finding in
            findings.iter().filter(|finding| finding.verdict == FindingVerdict::Warn && self.pass != CheckPass::Repeated)
        {
            errln!("warning: {finding}");
        }
        let faults = Vec::from_iter(findings.into_iter().filter_map(|finding| self.consent.objection(&finding)));
        ensure!(faults.is_empty(), CommandRefused::new(code, SecretFilter::of(&self.rendered).hide(&faults.join(".\n"))));
        Ok(())
    }
}
