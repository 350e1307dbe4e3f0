//! Decides whether `cluster apply` may bring a cluster back while its way back is unfinished.

use anyhow::{Context, Result, ensure};
use ollin_folder::source::{Destination, WAY_BACK_FOLDER};
use ollin_node_table::is_locked_at;
use ollin_schema::{CommandRefused, RefusalCode};

use crate::session::FolderSession;

impl FolderSession {
    /// Checks that no node can have begun to sign without Ollin. Only then may replicas run that have perhaps forgotten the release.
    pub(crate) async fn require_nodes_on_ollin(&self) -> Result<()> {
        let Some(record) = self.way_back_record() else { return Ok(()) };
        ensure!(self.stage().may_revive_cluster(), "a node may have its keys already");
        ensure!(record.family.is_some(), "the cluster was never created");
        ensure!(
            !self.folder.root().join(WAY_BACK_FOLDER).exists(),
            "the folder {WAY_BACK_FOLDER} has files for a way back by hand"
        );
        for name in self.folder.description().nodes.keys() {
            let node = self.observed.nodes.get(name).with_context(|| format!("{name} cannot be examined"))?;
            // A node that the move has not reached is held up by the lock.
            let has_table = record.destination == Destination::Postgres;
            let has_old_settings = has_table && node.delivered_database().is_none();
            ensure!(self.has_ollins_files(node) || has_old_settings, "{name} has other settings than Ollin's");
            ensure!(
                !self.runs_without_ollin(node) || (has_table && node.database_in_use().is_some()),
                "{name} runs without Ollin"
            );
        }
        if record.destination == Destination::Postgres {
            let url = self.folder.before_move()?.operator_url.context("this folder does not know the nodes' database")?;
            ensure!(is_locked_at(&url).await.context("the nodes' table cannot be examined")?, "the nodes' table is not locked");
        }
        Ok(())
    }

    /// Makes an unfinished way back release the keys again, because the recovered cluster may not know of the release. `obstacle` is
    /// the error of [`Self::require_nodes_on_ollin`] from before the folder took the new id.
    pub(crate) fn release_again_after_recovery(&mut self, obstacle: Option<anyhow::Error>) -> Result<(), CommandRefused> {
        if let Some(obstacle) = obstacle {
            let message = format!(
                "the way back has begun and {obstacle:#}, so the recovered cluster could sign beside a node: keep it stopped, and go \
                 back by hand as docs/go-back.md says"
            );
            return Err(CommandRefused::new(RefusalCode::MovedBack, message));
        }
        self.folder.history.way_back = self.way_back_record().map(|record| record.before_release());
        Ok(())
    }
}
