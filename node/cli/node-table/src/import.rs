//! The steps of an import from the table: read it, try the import, and only then lock it.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

use alloy_primitives::Address;
use anyhow::Context;
use ollin_client::{AdminClient, CliError, CreationTried};
use ollin_console::errln;
use ollin_protocol::official::Family;
use ollin_schema::{AcceptedRisk, CreateRequest, DropInRequest, DutiesRequest, RefusalCode};
use ollin_text::counted;

use crate::advice;
use crate::official::OfficialTableError;
use crate::postgres::{self, ProvenTable, RollupChoice, TableTakeover};

const UNCHANGED: &str = "Nothing was changed in the database";

/// The operator's order to import a table.
#[derive(Clone)]
pub struct TableImport {
    pub url: String,
    pub chain_id: u64,
    /// The rollup that the operator has named.
    pub rollup: Option<Address>,
    /// The attesters that are imported even if they have no rows.
    pub keystore: BTreeSet<Address>,
    pub is_drop_in: bool,
    pub family: Option<Family>,
    pub accept: Vec<AcceptedRisk>,
}

/// The contents of a table that the connecting role may lock, read while the nodes still sign.
pub struct TablePreview {
    import: TableImport,
    rollup: Address,
    /// The text of an interchange file.
    file: String,
    schema_version: i32,
}

/// A table whose import has been tried, and that may therefore be locked.
pub struct CheckedTable(TablePreview);

/// The result of locking the table.
pub struct LockedTable {
    /// The text of an interchange file with the table's duties.
    pub file: String,
    /// True if nobody could write to the table even before, as may be the case in a copy of the nodes' database.
    pub was_locked: bool,
}

impl TableImport {
    /// Reads the table, and checks by queries that it could be locked. This blocks none of the nodes' statements.
    pub async fn preview(&self) -> Result<TablePreview, CliError> {
        let rollup = self.rollup.map_or(RollupChoice::Only, |rollup| self.choose(rollup));
        let (mut table, schema_version) = postgres::preview(&self.url, rollup).await?;
        table.add_attesters(&self.keystore);
        let (file, _) = table.to_interchange(self.chain_id).map_err(|fault| invalid_table(fault).with_advice(UNCHANGED))?;
        Ok(TablePreview { import: self.clone(), rollup: table.rollup, file: file.to_json(), schema_version })
    }

    /// Returns the request that imports the duties of the locked table.
    pub fn request(&self, locked: LockedTable) -> DutiesRequest {
        DutiesRequest::Import { file: locked.file, accept: self.accept.clone(), drop_in: self.drop_in(None), dry_run: false }
    }

    fn drop_in(&self, schema_version: Option<i32>) -> Option<DropInRequest> {
        self.is_drop_in.then_some(DropInRequest { family: self.family, schema_version, after_of: None })
    }

    fn choose(&self, rollup: Address) -> RollupChoice {
        let may_lack_rows = !self.keystore.is_empty() && self.accept.contains(&AcceptedRisk::Unheard);
        if may_lack_rows { RollupChoice::EvenWithoutRows(rollup) } else { RollupChoice::WithRows(rollup) }
    }
}

impl TablePreview {
    /// Tries the import and the creation at a replica whose rules are raised.
    pub async fn try_import(self, client: &AdminClient) -> Result<CheckedTable, CliError> {
        let (accept, drop_in) = (self.import.accept.clone(), self.import.drop_in(Some(self.schema_version)));
        let request = DutiesRequest::Import { file: self.file.clone(), accept, drop_in, dry_run: true };
        client.duties_with_progress(&request).await.map_err(|refusal| self.explain(refusal))?;
        Ok(CheckedTable(self))
    }

    /// Tries the same before the rules are raised, and whether they can be.
    pub async fn try_creation(&self, client: &AdminClient) -> Result<CreationTried, CliError> {
        let order = CreateRequest { accept: self.import.accept.clone(), family: self.import.family, ..CreateRequest::default() };
        let tried = client.try_creation(order, Some(self.file.clone()), Some(self.schema_version)).await;
        tried.map_err(|refusal| self.explain(refusal.into()))
    }

    /// Checks that the duties can be written to the new file `out`.
    pub fn try_writing(self, out: &Path) -> Result<CheckedTable, CliError> {
        let tried = fs::File::create_new(out).and_then(|_| fs::remove_file(out));
        tried.with_context(|| format!("{} cannot be written", out.display())).map_err(|error| self.explain(error.into()))?;
        Ok(CheckedTable(self))
    }

    fn explain(&self, refusal: CliError) -> CliError {
        // The table may hold only rows of an earlier rollup, because the rows of the cluster's rollup have expired.
        let may_be_other_rollup = refusal.is(&RefusalCode::Import) && self.import.rollup.is_none();
        let refusal = if may_be_other_rollup { refusal.with_advice(&advice::only_rollup(self.rollup)) } else { refusal };
        refusal.with_advice(UNCHANGED)
    }
}

impl CheckedTable {
    /// Revokes all write privileges on the table, so that its nodes can no longer sign, and reads it.
    ///
    /// The privileges stay revoked even if a later step fails. In that case the operator can run the command again.
    pub async fn take_over(self, proven: Option<ProvenTable<'_>>) -> Result<LockedTable, CliError> {
        let TablePreview { import, rollup, .. } = self.0;
        let TableTakeover { mut table, writers, doubts } =
            postgres::take_over(&import.url, import.choose(rollup), proven).await?;
        let (with_rows, without_rows) = (table.stop_lines.len(), table.add_attesters(&import.keystore));
        let was_locked = writers.is_empty();
        if was_locked && proven.is_none() {
            errln!("ollin: this table was locked before. If the nodes still sign, they use another database: do not continue");
        }
        if !was_locked || proven.is_none() {
            let writers = if was_locked { "nobody had any".to_owned() } else { writers.join(", ") };
            errln!(
                "ollin: write privileges on validator_duties are revoked ({writers}): the nodes that use this table can no longer sign"
            );
        }
        for doubt in &doubts {
            errln!("ollin: warning: {doubt}");
        }
        if proven.is_none() {
            errln!(
                "ollin: the import cannot tell the nodes' database from a restored backup or a promoted standby of it. Check that \
                 every node's VALIDATOR_HA_DATABASE_URL leads to this database"
            );
        }
        let (file, unproven) = table
            .to_interchange(import.chain_id)
            .map_err(|fault| invalid_table(fault).with_advice("Their write privileges stay revoked"))?;
        if !import.keystore.is_empty() {
            errln!("ollin: the table names {}, and the keystore {without_rows} more", counted(with_rows, "attester"));
        } else if import.is_drop_in {
            let listed: Vec<_> = file.attesters().keys().map(ToString::to_string).collect();
            errln!(
                "ollin: the table names {}. Version 6 keeps rows for a day only: any other attester of the nodes signs nothing \
                 until `ollin attester add ADDRESS --drop-in --accept unheard`, which also takes --keystore",
                listed.join(", ")
            );
        }
        if unproven > 0 {
            errln!(
                "ollin: no signature confirms the signing root of {}: nothing new is signed up to the stop line {}",
                counted(unproven, "row"),
                file.stop_line()
            );
        }
        Ok(LockedTable { file: file.to_json(), was_locked })
    }
}

fn invalid_table(fault: OfficialTableError) -> CliError {
    CliError::new(
        RefusalCode::Postgres,
        format!("the table is not one that official signers wrote: {:#}", anyhow::Error::new(fault)),
    )
}
