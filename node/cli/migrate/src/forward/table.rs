//! The move of nodes that share a table. The lock on that table ends their old way of signing.

use std::collections::BTreeSet;

use alloy_primitives::Address;
use anyhow::{Context, anyhow};
use ollin_client::CliError;
use ollin_console::address::AddressArgument;
use ollin_console::errln;
use ollin_keystore::KeystoreError;
use ollin_node_table::{
    CheckedTable, DatabaseSession, DryRunReport, LockedTable, MarkedTable, ProvenTable, ReplayRequest, TableImport, TableLock,
    replay,
};
use ollin_schema::RefusalCode;
use ollin_text::{comma_separated, counted};

use super::checks::MoveChecked;
use super::state::{CheckPass, MoveAgreed, NodeMove};
use crate::order::MoveSteps;
use crate::text::database_name;

pub(super) struct TableMove<'a, 'b> {
    pub(super) run: &'a mut NodeMove<'b>,
    pub(super) url: String,
    /// The table, or `None` if its database has failed after the import.
    pub(super) table: Option<MarkedTable<'a>>,
}

/// The proof that the checks have passed, and that the operator agrees.
pub(super) struct LockConfirmed(CheckedTable);

/// The proof that the table is locked. It has the table's duties if this run has read them, and has not imported them yet.
pub(super) struct TableClosed(Option<LockedTable>);

impl MoveSteps for TableMove<'_, '_> {
    type Checked = MoveChecked;
    type Agreed = MoveAgreed;
    type Confirmed = LockConfirmed;
    type Closed = TableClosed;

    const ADVICE_WHILE_CLOSED: &'static str = "The table is locked, and no node signs: correct that and run this command again, or \
                                               give up the move with `ollin cluster migrate-back`";

    async fn check(&mut self) -> Result<MoveChecked, CliError> {
        let checked = self.check_all().await.map_err(|error| self.with_state(error))?;
        self.run.announce(&self.announcement()?);
        Ok(checked)
    }

    async fn ask(&mut self, _: MoveChecked) -> Result<Option<MoveAgreed>, CliError> {
        Ok(Some(self.run.ask().await?))
    }

    async fn confirm(&mut self, agreed: MoveAgreed, _: MoveChecked) -> Result<LockConfirmed, CliError> {
        let tried = async {
            self.run.raise_rules(agreed).await?;
            self.import()?.preview().await?.try_import(self.run.client).await
        };
        tried.await.map(LockConfirmed).map_err(|error| self.with_state(error))
    }

    async fn close(&mut self, LockConfirmed(table): LockConfirmed) -> Result<TableClosed, CliError> {
        errln!("Step: locking the table.");
        let locked = self.lock(table).await.map_err(|error| error.with_advice("Run this command again"))?;
        Ok(TableClosed(Some(locked)))
    }

    async fn check_still_closed(&mut self) -> Result<TableClosed, CliError> {
        errln!("An earlier run has made the checks. The table is locked, so no node signs.");
        if self.table.as_ref().is_some_and(|table| table.lock == TableLock::Open) {
            let message = "this table is not the locked one: name that with --from-postgres";
            return Err(CliError::new(RefusalCode::Postgres, message));
        }
        self.run.require_still_safe(self.table.as_ref().map(|table| table.mark)).await?;
        Ok(TableClosed(None))
    }

    async fn hand_over(&mut self, TableClosed(read): TableClosed) -> Result<TableClosed, CliError> {
        let import = self.import()?;
        let locked = match read {
            Some(locked) => locked,
            // Taking over a locked table again only reads it.
            None => self.lock(import.preview().await?.try_import(self.run.client).await?).await?,
        };
        errln!("Step: importing the table.");
        self.run.client.duties_with_progress(&import.request(locked)).await?;
        Ok(TableClosed(None))
    }

    async fn create(&mut self, _: TableClosed) -> Result<(), CliError> {
        self.run.create(&BTreeSet::new()).await
    }

    async fn deliver(&mut self) -> Result<(), CliError> {
        self.run.deliver().await
    }
}

impl<'a> TableMove<'a, '_> {
    /// Lists the duties that Ollin would have refused. It uses the replicas' L1 endpoints if this machine reaches them.
    pub(super) async fn replay(&self) -> Result<DryRunReport, CliError> {
        let arguments = self.run.arguments;
        let request = ReplayRequest {
            url: &self.url,
            rollup: arguments.rollup.map(AddressArgument::get),
            family: arguments.family,
            keystore: &self.attesters()?,
            l1_rpc_urls: arguments.l1_rpc_urls.as_deref(),
            // The checks have refused an empty table already, unless the operator has given their word for it.
            may_be_empty: true,
        };
        if request.l1_rpc_urls.is_none()
            && let Some(urls) = self.setting("ETHEREUM_HOSTS")?
            && let Ok(report) = replay(&ReplayRequest { l1_rpc_urls: Some(&urls), ..request }).await
        {
            return Ok(report);
        }
        replay(&request).await
    }

    async fn check_all(&mut self) -> Result<MoveChecked, CliError> {
        let table = self.table.as_mut().context("the table has not been examined")?;
        if self.run.pass != CheckPass::First {
            let mut database = DatabaseSession::open(&self.url).await?;
            let present = MarkedTable::open(&mut database.client).await?;
            if present.lock != table.lock {
                return Err(CliError::new(
                    RefusalCode::Postgres,
                    "the table's lock has changed meanwhile: run this command again",
                ));
            }
            table.attesters = present.attesters;
            table.schema = present.schema;
        }
        let ready = self.run.require_ready(Some(table)).await?;
        self.run.announce("Trying the lock, the import and the creation.");
        let trial = self.import()?.preview().await?.try_creation(self.run.client).await?;
        Ok(ready.with_trial(trial))
    }

    /// Records the move in the folder, locks the table, and returns its duties.
    async fn lock(&mut self, checked: CheckedTable) -> Result<LockedTable, CliError> {
        let MarkedTable { mark, lock, .. } = self.table.as_ref().context("the table has not been examined")?;
        let folder = &mut self.run.session.folder;
        let is_resumed = folder.history.has_begun_migration || matches!(lock, TableLock::OfCluster(_));
        folder.history.has_begun_migration = true;
        folder.edit_before_move(|record| record.operator_url = Some(self.url.clone()))?;
        folder.save()?;
        let cluster_id = (*lock != TableLock::Unnamed).then_some(folder.cluster().cluster_id.as_str());
        let locked = checked.take_over(Some(ProvenTable { mark: *mark, cluster_id })).await?;
        // If somebody else has locked the table, its keys may sign elsewhere. The nodes then move only at the operator's word.
        folder.history.is_old_database_closed = is_resumed || !locked.was_locked;
        folder.save().map_err(|error| CliError::from(error).after_change("The table is locked, and no node signs"))?;
        Ok(locked)
    }

    /// Says what the lock means, for the question and for the dry run.
    fn announcement(&self) -> Result<String, CliError> {
        let mut lines = vec![
            format!(
                "The move locks the table in {}, and imports {}.",
                database_name(&self.url),
                counted(self.all_attesters()?, "attester")
            ),
            format!(
                "Nothing is signed from then on, until you have restarted {}.",
                comma_separated(self.run.session.folder.description().nodes.keys())
            ),
        ];
        lines.extend(self.run.old_key_notices());
        lines.extend(self.run.rendered.remote_signer_notices());
        Ok(lines.join("\n"))
    }

    fn all_attesters(&self) -> Result<usize, CliError> {
        Ok(self.attesters()?.union(&self.marked()?.attesters).count())
    }

    /// Says in an error before the lock whether the nodes still sign.
    fn with_state(&self, error: CliError) -> CliError {
        match self.table.as_ref().map(|table| &table.lock) {
            Some(TableLock::Open) | None => error.with_advice("Nothing was locked"),
            Some(TableLock::Unnamed | TableLock::OfCluster(_)) => error.after_change(Self::ADVICE_WHILE_CLOSED),
        }
    }

    fn marked(&self) -> anyhow::Result<&MarkedTable<'a>> {
        self.table.as_ref().context("the table has not been examined")
    }

    /// Returns the order of the import, with the folder's values in place of missing flags.
    fn import(&self) -> Result<TableImport, CliError> {
        let arguments = self.run.arguments;
        let of_folder = self.setting("L1_CHAIN_ID")?.and_then(|id| id.parse().ok());
        Ok(TableImport {
            url: self.url.clone(),
            chain_id: arguments.l1_chain_id.or(of_folder).context("give --l1-chain-id, which is 1 for mainnet")?,
            rollup: arguments.rollup.map(AddressArgument::get),
            keystore: self.attesters()?,
            is_drop_in: true,
            family: arguments.family,
            accept: arguments.risks(),
        })
    }

    /// Returns the attesters that are imported even if they have no rows.
    fn attesters(&self) -> Result<BTreeSet<Address>, CliError> {
        let named = self.run.arguments.keystore.as_deref();
        let of_flag = named.map_or(Ok(BTreeSet::new()), ollin_keystore::attester_addresses);
        let unusable = |fault: KeystoreError| {
            CliError::new(RefusalCode::Keystore, format!("--keystore cannot be used: {:#}", anyhow!(fault)))
        };
        Ok(&of_flag.map_err(unusable)? | &self.run.attesters_after_move()?)
    }

    fn setting(&self, name: &str) -> anyhow::Result<Option<String>> {
        let folder = &self.run.session.folder;
        let first = folder.description().hosts.keys().next().context("cluster.toml lists no host")?;
        Ok(folder.host_variables(*first)?.remove(name))
    }
}
