//! The state of a run of `ollin cluster migrate`, with the steps that both ways of moving share.

use std::collections::BTreeSet;
use std::io::{IsTerminal, stdin};

use alloy_primitives::Address;
use anyhow::Result;
use ollin_apply::arguments::ApplyArgs;
use ollin_apply::command::apply_to_hosts;
use ollin_apply::plan::AcceptWord;
use ollin_apply::report::ApplyReport;
use ollin_client::{AdminClient, CliError};
use ollin_console::errln;
use ollin_folder::source::RenderedCluster;
use ollin_hosts::session::{FolderSession, confirm};
use ollin_schema::ClusterCreated;
use ollin_text::counted;

use super::arguments::{MoveArgs, MoveConsent};
use crate::node_check::NodeChecks;

/// The state of one run, which both ways of moving share.
pub(super) struct NodeMove<'a> {
    pub(super) arguments: &'a MoveArgs,
    pub(super) consent: MoveConsent,
    pub(super) client: &'a AdminClient,
    pub(super) session: FolderSession,
    pub(super) rendered: RenderedCluster,
    pub(super) pass: CheckPass,
    /// The cluster, if this run has created it.
    pub(super) created: Option<ClusterCreated>,
    /// The steps at the hosts, and the operator's tasks.
    pub(super) report: ApplyReport,
}

/// The occasion of the checks.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum CheckPass {
    First,
    /// The checks have just passed, and nobody was asked.
    Repeated,
    AfterQuestion,
}

/// The proof that the operator agrees to the move.
pub(super) struct MoveAgreed(());

impl NodeMove<'_> {
    /// Returns the attesters that the nodes will have, including those in keystores that the operator writes.
    pub(super) fn attesters_after_move(&self) -> Result<BTreeSet<Address>> {
        self.session.attesters_after_move(&self.rendered)
    }

    /// Asks the operator at a terminal, and then observes the hosts again.
    pub(super) async fn ask(&mut self) -> Result<MoveAgreed> {
        self.pass = CheckPass::Repeated;
        if stdin().is_terminal() && !self.arguments.yes {
            confirm("--yes").await?;
            self.pass = CheckPass::AfterQuestion;
        }
        errln!("Repeating the checks.");
        self.session.observe_again().await;
        self.rendered = self.session.render().await?;
        Ok(MoveAgreed(()))
    }

    pub(super) async fn raise_rules(&self, _: MoveAgreed) -> Result<(), CliError> {
        raise_rules(self.client).await.map_err(|error| error.with_advice("Run this command again when all replicas answer"))
    }

    /// Creates the cluster. `attesters` is empty if an import has named them.
    pub(super) async fn create(&mut self, attesters: &BTreeSet<Address>) -> Result<(), CliError> {
        self.created = Some(create_cluster(self.arguments, self.client, attesters).await?);
        Ok(())
    }

    /// Gives the nodes their files, and collects what the operator must do.
    pub(super) async fn deliver(&mut self) -> Result<(), CliError> {
        if self.session.observed.nodes.values().any(|node| !self.session.has_ollins_files(node)) || self.created.is_some() {
            errln!("Step: bringing the nodes' hosts up to date.");
        }
        let arguments = if self.created.is_some() {
            self.session.await_created_cluster().await;
            ApplyArgs::for_move()
        } else {
            // In a cluster that has been signing, the folder may have gained other changes, which need the operator's approval.
            ApplyArgs::for_move().asking_beyond_the_move()
        };
        let arguments = arguments.accepting(self.consent.accepts_old_keys.then_some(AcceptWord::OldKeys));
        let early_steps = std::mem::take(&mut self.report.steps);
        self.report = apply_to_hosts(&mut self.session, &arguments).await?;
        self.report.steps.splice(..0, early_steps);
        for (name, _) in self.session.folder.description().nodes.iter().filter(|(_, node)| node.ssh.is_none()) {
            self.report
                .add_task(format!("{name} can sign only with the files in its folder: restart it with them, if you have not"));
        }
        let bound = self.created.iter().flat_map(|created| &created.attesters);
        for attester in bound.filter(|attester| self.consent.given_up_attesters.contains(*attester)) {
            self.report.add_task(format!(
                "the import has bound {attester}: if no node is to have it, run `ollin attester release {attester}`"
            ));
        }
        Ok(())
    }

    pub(super) const fn checks(&self) -> NodeChecks<'_> {
        NodeChecks { session: &self.session, rendered: &self.rendered }
    }
}

/// Raises the rules to the newest that all replicas know, which cannot be undone.
///
/// # Errors
/// If a replica does not answer.
pub async fn raise_rules(client: &AdminClient) -> Result<(), CliError> {
    let rules = client.status().await?.rules;
    if rules.version < rules.supported.1 {
        errln!("Step: raising the rules.");
    }
    while !client.raise_rules().await?.already {}
    Ok(())
}

/// Creates the cluster of a move. `attesters` is empty if an import has named them.
///
/// # Errors
/// The replica's refusal.
pub async fn create_cluster(
    arguments: &MoveArgs,
    client: &AdminClient,
    attesters: &BTreeSet<Address>,
) -> Result<ClusterCreated, CliError> {
    errln!("Step: creating the cluster.");
    let created = client.create_with_progress(&arguments.create_request(attesters)).await?;
    errln!(
        "The cluster is created with {}, and signs after slot {}.",
        counted(created.attesters.len(), "attester"),
        created.floor
    );
    Ok(created)
}
