//! Ends a cluster whose nodes have gone back by hand. It changes neither the nodes nor their table.

use anyhow::Result;
use ollin_console::errln;
use ollin_folder::source::FileChanges;
use ollin_text::counted;

use super::state::WayBack;

impl WayBack<'_> {
    /// Records the way back, and releases the keys if a quorum can. Retiring the replicas ends the signing in any case.
    pub(super) async fn release_after_leaving_by_hand(&mut self) -> Result<()> {
        errln!("A node has gone back by hand, so this command changes neither the nodes nor their table.");
        if let Some(cluster) = &self.session.observed.cluster {
            // The first run may have found no quorum, and then knew only the folder's attesters.
            self.record.attesters = &cluster.drop_in - &(&cluster.released - &self.record.attesters);
            self.record.family = cluster.family;
        }
        let unreleased = self.unreleased().len();
        if unreleased > 0 {
            errln!("The cluster releases {} for good.", counted(unreleased, "attester"));
        }
        if !self.record.is_by_hand {
            errln!("Each replica that can be reached is retired, so a node that still uses Ollin stops signing at once.");
        }
        let has_word = self.record.is_by_hand;
        self.record.is_by_hand = true;
        if self.arguments.dry_run {
            return Ok(());
        }
        if !has_word {
            self.require_word(true).await?;
        }
        // Release 0.7.0 then delivers no keys either.
        self.record.keeps_settings = true;
        self.save_record()?;
        // A host that fails now is named when it cannot be retired.
        let hosts = self.session.observed.hosts().map(|(name, _)| (name, FileChanges::new())).collect();
        self.write_all(hosts, self.record.stage).await;
        if unreleased > 0
            && let Err(error) = self.release_keys().await
        {
            self.findings
                .warnings
                .push(format!("the keys are not released ({error:#}), so never start a replica with its old data"));
        }
        let staying = self.session.observed.nodes.iter().filter(|(_, node)| self.session.has_ollins_files(node));
        self.findings.remaining.extend(staying.map(|(name, _)| {
            format!("{name} still has Ollin's settings: give it its files by hand as docs/go-back.md says, or remove it from cluster.toml")
        }));
        Ok(())
    }
}
