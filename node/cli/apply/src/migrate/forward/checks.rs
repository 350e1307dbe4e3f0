//! The checks of the nodes and the replicas before a move.

use std::collections::BTreeSet;

use alloy_primitives::Address;
use anyhow::{Result, bail, ensure};
use ollin_client::Trial;
use ollin_console::errln;
use ollin_node_table::TableMark;
use ollin_protocol::official::Family;
use ollin_schema::{CommandRefused, RefusalCode};

use super::{NodeMove, replicas};
use crate::arguments::ApplyArgs;
use crate::finding::{Finding, FindingVerdict};
use crate::node_release::rehearse_nodes;
use crate::report::SecretFilter;

/// The proof that the nodes can sign through the cluster as soon as it is created.
pub(super) struct NodesReady(());

/// The proof that all checks of the move have passed.
pub(super) struct MoveChecked(());

impl NodeMove<'_> {
    /// Checks that the nodes can sign through the cluster as soon as it is created.
    pub(super) async fn require_ready(&mut self, family: Option<Family>, of_table: &BTreeSet<Address>) -> Result<NodesReady> {
        let report = self.session.apply(&ApplyArgs::for_move().as_dry_run()).await?;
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
        errln!("Asking each replica's doctor.");
        self.require(RefusalCode::NodeAccess, replicas::examine(self.checks()).await)?;
        // While all nodes are stopped, each second costs duties. A run that has recorded their keys has also rehearsed them.
        let are_all_stopped = self.session.observed.nodes.values().all(|node| node.variables.is_none());
        if !are_all_stopped || self.session.folder.before_move()?.keys.is_empty() {
            rehearse_nodes(&self.session.folder, family, &self.consent).await?;
        }
        self.session.folder.edit_before_move(|record| record.keys.extend(keys.in_use))?;
        Ok(NodesReady(()))
    }

    /// Completes the checks with the replica's trial of the creation.
    pub(super) fn with_trial(&mut self, _: NodesReady, trial: &Trial<()>) -> MoveChecked {
        if let Trial::Unsupported = trial {
            self.is_creation_untried = true;
            errln!(
                "warning: the replicas run an earlier release, which cannot try the creation. The move may still be refused for the \
                 family, the clock or another signer: give them this release with `ollin cluster apply`"
            );
        }
        MoveChecked(())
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
        for finding in findings.iter().filter(|finding| finding.verdict == FindingVerdict::Warn) {
            errln!("warning: {finding}");
        }
        let faults = Vec::from_iter(findings.into_iter().filter_map(|finding| self.consent.objection(&finding)));
        ensure!(faults.is_empty(), CommandRefused::new(code, SecretFilter::of(&self.rendered).hide(&faults.join(".\n"))));
        Ok(())
    }
}
