//! Unlocks the table again if a restored backup has brought the move's lock back.

use std::collections::BTreeMap;

use alloy_primitives::Address;
use anyhow::{Context, Result};
use ollin_client::CliError;
use ollin_console::errln;
use ollin_folder::source::{Destination, ReleaseLimits, SLOTS_AHEAD};
use ollin_node_table::{DatabaseSession, MarkedTable, TableLock};
use ollin_protocol::units::Slot;

use super::refusal::refusal;
use super::state::WayBack;
use crate::text::{database_name, now};

const BY_HAND: &str = "unlock it with steps 3 and 4 of \"Without a quorum\" in docs/go-back.md";

impl WayBack<'_> {
    /// Examines the table of nodes that all have their files, or that have left by hand. It reports faults in the findings.
    pub(super) async fn keep_table_open(&mut self) {
        let is_nodes_table = self.knows_databases || self.arguments.to_postgres.is_some();
        if self.record.destination != Destination::Postgres || !is_nodes_table {
            return;
        }
        let Ok(url) = self.arguments.database_url(&self.session.folder) else { return };
        let unexamined = |fault: String| format!("it is unknown whether {} is still unlocked ({fault})", database_name(&url));
        let mut database = match DatabaseSession::open(&url).await {
            Ok(database) => database,
            Err(error) => return self.findings.warnings.push(unexamined(format!("{error:#}"))),
        };
        let table = match MarkedTable::open(&mut database.client).await {
            Ok(table) => table,
            Err(error) => return self.findings.warnings.push(unexamined(error.to_string())),
        };
        // The nodes may have gone to a new database, and their old one must stay locked.
        let recorded = self.session.folder.before_move().ok().and_then(|record| record.operator_url);
        let is_proven = self.knows_databases && recorded.as_ref() == Some(&url);
        if !is_proven && self.has_own_lock(&table) {
            let name = database_name(&url);
            return self
                .findings
                .remaining
                .push(format!("{name} has the move's lock: if the nodes use that database, {BY_HAND}"));
        }
        if let Err(error) = self.undo_lock(table).await {
            self.findings.errors.push(format!("the table in {} is locked, so no node signs: {error}", database_name(&url)));
        }
    }

    async fn undo_lock(&mut self, mut table: MarkedTable<'_>) -> Result<(), CliError> {
        // A later move keeps the minimum slots, and a backup from before the way back lacks them.
        if table.lock == TableLock::Unnamed && !self.session.own_cluster_ids().any(|id| table.has_minimum_of(id)) {
            return Err(refusal(format!("unless a later move has made that lock, {BY_HAND}")).into());
        }
        if !self.has_own_lock(&table) {
            return Ok(());
        }
        if self.record.is_by_hand {
            return Err(refusal(BY_HAND).into());
        }
        let reopening = self.reopening(self.slots_after_restore()?);
        if self.arguments.dry_run {
            self.findings.warnings.push("the table has the move's lock again, which a run without --dry-run undoes".to_owned());
            return table.try_reopening(&reopening).await;
        }
        errln!("Step: undoing the move's lock, which a restored backup has brought back.");
        table.reopen(&reopening).await?;
        self.findings.remaining.push(format!(
            "restart each node that has stopped because of the lock. The backup lacks the nodes' latest duties, so the table refuses \
             the current slot and the next {SLOTS_AHEAD}"
        ));
        Ok(())
    }

    pub(super) fn has_own_lock(&self, table: &MarkedTable<'_>) -> bool {
        matches!(&table.lock, TableLock::OfCluster(id) if self.session.own_cluster_ids().any(|own| own == id))
    }

    /// Returns the slots that a restored table must refuse. It has lost the rows of all duties since the way back.
    pub(super) fn slots_after_restore(&self) -> Result<BTreeMap<Address, Slot>> {
        let unknown = || refusal(format!("the move's lock is back, and the record lacks the times of the slots, so {BY_HAND}"));
        let is_complete = |limits: &&ReleaseLimits| !limits.slot_times.is_empty() && !self.record.roles.is_empty();
        Ok(self.record.key_release.as_ref().filter(is_complete).with_context(unknown)?.covering(now()).last_slots)
    }
}
