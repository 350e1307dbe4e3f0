//! The move of nodes that have no table to lock. The first run checks them while they sign, and the second finds them stopped.

use anyhow::Result;
use ollin_apply::arguments::ApplyArgs;
use ollin_apply::execute::StepExecutor;
use ollin_apply::plan::ApplyStep;
use ollin_apply::wanted::{FileScope, Wanted};
use ollin_client::CliError;
use ollin_console::errln;
use ollin_hosts::observed::HostName;
use ollin_hosts::record::new_run_id;
use ollin_hosts::session::FolderSession;
use ollin_schema::{AcceptedRisk, RefusalCode};

use super::checks::MoveChecked;
use super::state::{MoveAgreed, NodeMove};
use crate::order::MoveSteps;

pub(super) struct StoppedNodesMove<'a, 'b>(pub(super) &'a mut NodeMove<'b>);

/// The proof that the checks have passed, that the nodes are stopped, and that the operator knows of no other signer.
pub(super) struct StopConfirmed(());

/// The proof that the nodes are stopped, and that the folder has recorded that.
pub(super) struct NodesStopped(());

impl MoveSteps for StoppedNodesMove<'_, '_> {
    type Checked = MoveChecked;
    type Agreed = MoveAgreed;
    type Confirmed = StopConfirmed;
    type Closed = NodesStopped;

    const ADVICE_WHILE_CLOSED: &'static str =
        "No node signs now: correct that and run this command again, or run `ollin cluster migrate-back`";

    async fn check(&mut self) -> Result<MoveChecked, CliError> {
        let run = &mut *self.0;
        run.announce("The nodes have no database, so nothing is locked or imported.");
        let ready = run.require_ready(None).await?;
        if run.client.status().await?.l1.head.is_none() {
            return Err(CliError::new(RefusalCode::L1, "the replicas have not reached L1: run `ollin doctor`"));
        }
        // Until the operator has given their word, the trial assumes the words of the command that this run prints.
        let arguments = if run.awaits_operator() { &run.arguments.after_stop() } else { run.arguments };
        let trial = run.client.try_creation(arguments.create_request(&run.attesters_after_move()?), None, None).await?;
        run.old_key_notices().iter().for_each(|notice| run.announce(notice));
        Ok(ready.with_trial(trial))
    }

    async fn ask(&mut self, _: MoveChecked) -> Result<Option<MoveAgreed>, CliError> {
        self.0.session.folder.save()?;
        Ok(if self.0.awaits_operator() { None } else { Some(self.0.ask().await?) })
    }

    async fn confirm(&mut self, agreed: MoveAgreed, _: MoveChecked) -> Result<StopConfirmed, CliError> {
        // The checks let a node run, because the first run needs that.
        self.0.require_safe(None).await?;
        self.0.raise_rules(agreed).await?;
        Ok(StopConfirmed(()))
    }

    async fn close(&mut self, _: StopConfirmed) -> Result<NodesStopped, CliError> {
        let folder = &mut self.0.session.folder;
        folder.history.has_begun_migration = true;
        folder.edit_before_move(|record| record.awaits_creation = true)?;
        folder.save().map_err(|error| CliError::from(error).after_change(Self::ADVICE_WHILE_CLOSED))?;
        Ok(NodesStopped(()))
    }

    async fn check_still_closed(&mut self) -> Result<NodesStopped, CliError> {
        errln!("An earlier run has made the checks.");
        // An outdated copy could give the nodes and the cluster a key that has been taken out since.
        self.0.session.require_current_copy()?;
        self.0.require_safe(None).await?;
        if !self.0.arguments.risks().contains(&AcceptedRisk::Unheard) {
            let command = self.0.arguments.after_stop().command_line()?;
            return Err(CliError::new(RefusalCode::Unheard, format!("if nothing else signs with these keys, run `{command}`")));
        }
        Ok(NodesStopped(()))
    }

    /// Takes the nodes' old keys, and gives them their files. None can thus come back with those keys after the first floor.
    async fn hand_over(&mut self, stopped: NodesStopped) -> Result<NodesStopped, CliError> {
        let run = &mut *self.0;
        run.set_old_keys_aside().await?;
        if run.session.observed.nodes.values().any(|node| !run.session.has_ollins_files(node)) {
            errln!("Step: giving the stopped nodes their files.");
        }
        run.deliver_to_stopped_nodes().await?;
        run.session.observe_again().await;
        run.require_safe(None).await?;
        run.session.folder.history.is_old_database_closed = true;
        run.session.folder.save()?;
        Ok(stopped)
    }

    async fn create(&mut self, _: NodesStopped) -> Result<(), CliError> {
        self.0.create(&self.0.attesters_after_move()?).await
    }

    async fn deliver(&mut self) -> Result<(), CliError> {
        self.0.deliver().await
    }
}

impl NodeMove<'_> {
    /// Returns a task for each node that still runs with its old keys.
    pub(super) fn stop_tasks(&self) -> Vec<String> {
        let running = self.session.observed.nodes.iter().filter(|(_, node)| self.session.runs_without_ollin(node));
        running.map(|(name, node)| format!("{name} has no database that could be locked, so {}", node.stop_advice())).collect()
    }

    /// Checks whether the operator must still stop a node, or give their word that nothing else signs.
    pub(super) fn awaits_operator(&self) -> bool {
        !self.stop_tasks().is_empty() || !self.arguments.risks().contains(&AcceptedRisk::Unheard)
    }

    async fn deliver_to_stopped_nodes(&mut self) -> Result<()> {
        let run = new_run_id();
        self.session.folder.history.runs.insert(run.clone());
        self.session.folder.save()?;
        let FolderSession { folder, fleet, observed, .. } = &self.session;
        let wanted = &Wanted::new(folder, self.rendered.clone(), None);
        let timeout = ApplyArgs::for_move().timeout();
        let executor = StepExecutor {
            fleet,
            wanted,
            rendered: &self.rendered,
            observed,
            guard: self.key_guard(observed),
            release: None,
            run: &run,
            finished: &[],
            timeout,
        };
        let mut steps = Vec::new();
        for name in observed.nodes.keys().filter(|name| self.rendered.nodes.contains_key(*name)) {
            let files = wanted.node_differences(name, FileScope::All, &observed.nodes[name]);
            let step = ApplyStep::Deliver { host: HostName::Node(name.clone()), files, scope: FileScope::All };
            executor.execute(&step).await?;
            steps.push(step);
        }
        self.report.steps.extend(steps);
        Ok(())
    }
}
