//! Implements `ollin duties` and `ollin attester`. Each command sends a request to a replica or reads local files, and prints the
//! result.
//!
//! Exit codes:
//!
//! - 0: the command succeeded, or found nothing wrong.
//! - 1: the command failed (no replica answers, a file cannot be read), or its outcome is unknown.
//! - 2: the command line is invalid.
//! - 3: the command was refused and changed nothing, or a file is invalid.

mod advice;
mod attester;
mod attester_list;
mod connection;
mod dry_run;
mod given_up;
pub(crate) mod migrate;
pub(crate) mod migrate_back;
mod missed;
pub(crate) mod node_probe;
mod official;
mod offline;
mod postgres;
mod source;
mod text;
pub(crate) mod verify;

use std::collections::BTreeSet;
use std::fs;
use std::io::Write as _;
use std::path::Path;
use std::process::ExitCode;

use alloy_primitives::Address;
use anyhow::{Context, anyhow};
use ollin_console::address::{AddressArgument, AddressList};
use ollin_console::path::sought_in;
use ollin_console::{errln, out, outln};
use ollin_guard::interchange::Interchange;
use ollin_protocol::units::Slot;
use ollin_schema::{AcceptedRisk, DropInRequest, DutiesRequest, DutiesResponse, RefusalCode};
use ollin_text::{counted, counted_as};
use serde::Serialize;

use crate::cli::AdminAccess;
use crate::cli::duties::{
    AttesterCommand, DutiesCommand, ExportArgs, ImportArgs, ListDutiesArgs, SourceArgs, UnfreezeArgs, VerifyArgs,
};
use crate::http::{connect, fetch_status};
use crate::refusal::{CliError, EXIT_REFUSED, exit};
use crate::status_text::render_next_duties;
use official::{OfficialDutyTable, OfficialTableError};
use postgres::{ProvenTable, RollupChoice, TableTakeover};
use source::DutySource;
use text::text;
use verify::verify;

pub(crate) async fn duties(command: &DutiesCommand) -> ExitCode {
    match command {
        DutiesCommand::List(arguments) => exit(arguments.source.admin.json, list(arguments).await),
        DutiesCommand::Export(arguments) => exit(arguments.source.admin.json, export(arguments).await),
        DutiesCommand::Import(arguments) => exit(arguments.admin.json, import(arguments).await),
        DutiesCommand::Verify(arguments) => exit(arguments.json, verify_and_print(arguments).map_err(CliError::from)),
        DutiesCommand::Missed(arguments) => exit(arguments.source.admin.json, missed::run(arguments).await),
        DutiesCommand::Next(arguments) => exit(arguments.admin.json, next(&arguments.admin).await),
    }
}

pub(crate) async fn attester(command: &AttesterCommand) -> ExitCode {
    match command {
        AttesterCommand::List(arguments) => exit(arguments.admin.json, attester_list::run(arguments).await),
        AttesterCommand::Add(arguments) => exit(arguments.admin.json, attester::add(arguments).await),
        AttesterCommand::Release(arguments) => exit(arguments.admin.json, attester::release(arguments).await),
        AttesterCommand::Unfreeze(UnfreezeArgs { attester, last_seen, reason, admin }) => {
            let last_seen = Slot::new(*last_seen);
            let request = DutiesRequest::Unfreeze { attester: attester.get(), last_seen, reason: reason.clone() };
            exit(admin.json, request_and_print(admin, request).await)
        }
    }
}

async fn list(ListDutiesArgs { source, attester, slot, limit }: &ListDutiesArgs) -> Result<ExitCode, CliError> {
    let list = DutySource::open(source).await?.list(attester.map(AddressArgument::get), slot.map(Slot::new), *limit).await?;
    print_response(&source.admin, &DutiesResponse::List(list))
}

async fn next(admin: &AdminAccess) -> Result<ExitCode, CliError> {
    let status = fetch_status(admin).await?;
    let next = status.next_duties.context(
        "the replica does not show its coming duties: ask its admin port, or its public port with the metrics key. Releases up to \
         0.4.0 do not know them",
    )?;
    if admin.json {
        outln!("{}", serde_json::to_string_pretty(&next).context("the answer as JSON")?);
    } else {
        out!("{}", render_next_duties(&next));
    }
    Ok(ExitCode::SUCCESS)
}

async fn export(arguments: &ExportArgs) -> Result<ExitCode, CliError> {
    let ExportArgs { source: source @ SourceArgs { admin, .. }, attesters, out } = arguments;
    let attesters = AddressList::join(attesters)?;
    let file = DutySource::open(source).await?.export(&attesters).await?;
    // Parse the exported file, to be sure that the importing cluster will be able to read it.
    let interchange = Interchange::parse(file.as_bytes()).context("the exported file")?;
    let unreleased: Vec<&Address> = interchange
        .attesters()
        .iter()
        .filter(|(_, attester_entry)| !attester_entry.released)
        .map(|(attester, _)| attester)
        .collect();
    if !unreleased.is_empty() {
        errln!(
            "ollin: {} of these attesters are not released: this cluster still signs for them, so the file does not prevent double signing",
            unreleased.len()
        );
        errln!("ollin: to move a key, release it first: ollin attester release {}", unreleased[0]);
    }
    let Some(out) = out else {
        out!("{file}");
        return Ok(ExitCode::SUCCESS);
    };
    write_interchange(out, &file, admin)
}

/// Writes the interchange document `file` to the path `out`, which must not exist yet, and prints a summary of its contents.
fn write_interchange(out: &Path, file: &str, admin: &AdminAccess) -> Result<ExitCode, CliError> {
    let interchange = Interchange::parse(file.as_bytes()).context("the file to write")?;
    let mut open = fs::OpenOptions::new();
    let written = open.write(true).create_new(true).open(out).and_then(|mut opened| {
        opened.write_all(file.as_bytes())?;
        opened.sync_all()
    });
    written.with_context(|| format!("{} cannot be written", out.display()))?;
    let (duties, stop_line) = (interchange.duties().len(), interchange.stop_line());
    if admin.json {
        outln!("{}", serde_json::json!({ "file": out, "duties": duties, "stop_line": stop_line }));
    } else {
        outln!(
            "{} of {}, stop line {stop_line}: {}",
            counted_as(duties, "duty", "duties"),
            counted(interchange.attesters().len(), "attester"),
            out.display()
        );
    }
    Ok(ExitCode::SUCCESS)
}

async fn import(arguments: &ImportArgs) -> Result<ExitCode, CliError> {
    let ImportArgs { file, admin, .. } = arguments;
    let keystore = keystore_attesters(arguments)?;
    if arguments.dry_run {
        return dry_run::run(
            arguments,
            arguments.from_postgres.as_deref().context("--dry-run needs --from-postgres")?,
            &keystore,
        )
        .await;
    }
    let text = match file {
        Some(file) => read_interchange(file)?,
        None => take_over_table(checked_table(arguments, &keystore).await?, None).await?.file,
    };
    if let Some(out) = &arguments.out {
        return write_interchange(out, &text, admin);
    }
    let (accept, drop_in) = import_options(arguments, None);
    request_and_print(admin, DutiesRequest::Import { file: text, accept, drop_in, dry_run: false }).await
}

fn keystore_attesters(arguments: &ImportArgs) -> Result<BTreeSet<Address>, CliError> {
    let attesters = arguments.keystore.as_deref().map_or(Ok(BTreeSet::new()), ollin_keystore::attester_addresses);
    attesters.map_err(|fault| CliError::new(RefusalCode::Keystore, format!("--keystore cannot be used: {:#}", anyhow!(fault))))
}

/// Reads the text of an interchange file. An empty file and the output of `pg_dump` are refused here, with advice.
fn read_interchange(file: &Path) -> Result<String, CliError> {
    let text = ollin_text::read(file).with_context(|| format!("{} cannot be read{}", file.display(), sought_in(file)))?;
    let fault = if text.trim().is_empty() {
        "is empty"
    } else if text.lines().any(|line| line.starts_with("-- PostgreSQL database")) {
        "is a dump of a database, and importing a dump would not stop the nodes that sign by that database"
    } else {
        return Ok(text);
    };
    Err(CliError::new(RefusalCode::File, format!("{} {fault}", file.display())).with_advice(advice::NO_FILE))
}

fn import_options(arguments: &ImportArgs, schema_version: Option<i32>) -> (Vec<AcceptedRisk>, Option<DropInRequest>) {
    let drop_in = DropInRequest { family: arguments.family, schema_version, after_of: None };
    (arguments.accept.clone(), arguments.drop_in.then_some(drop_in))
}

/// The result of locking the official nodes' table.
struct LockedTable {
    /// The text of an interchange file with the table's duties.
    file: String,
    /// True if nobody could write to the table even before, as may be the case in a copy of the nodes' database.
    was_locked: bool,
}

/// A table whose import has been tried, and that may therefore be locked.
struct CheckedTable<'a> {
    url: &'a str,
    chain_id: u64,
    rollup: RollupChoice,
    keystore: &'a BTreeSet<Address>,
    is_drop_in: bool,
}

/// Tries the import of the table with the attesters in `keystore`, and changes nothing.
async fn checked_table<'a>(arguments: &'a ImportArgs, keystore: &'a BTreeSet<Address>) -> Result<CheckedTable<'a>, CliError> {
    let (Some(url), Some(chain_id)) = (&arguments.from_postgres, arguments.l1_chain_id) else {
        return Err(anyhow!("expected an interchange file, or --from-postgres with --l1-chain-id").into());
    };
    let may_lack_rows = !keystore.is_empty() && arguments.accept.contains(&AcceptedRisk::Unheard);
    let choose = if may_lack_rows { RollupChoice::EvenWithoutRows } else { RollupChoice::WithRows };
    let rollup = arguments.rollup.map(AddressArgument::get).map_or(RollupChoice::Only, choose);
    let (mut table, schema_version) = postgres::preview(url, rollup).await?;
    table.add_attesters(keystore);
    let rehearsed = validate_import(arguments, &table, chain_id, schema_version).await;
    rehearsed.map_err(|refusal| refusal.with_advice("Nothing was changed in the database"))?;
    Ok(CheckedTable { url, chain_id, rollup: choose(table.rollup), keystore, is_drop_in: arguments.drop_in })
}

/// Revokes all write privileges on the official nodes' PostgreSQL table `validator_duties`, so that those nodes can no longer
/// sign. Returns the table's contents, with the keystore's attesters, as the text of an interchange file.
///
/// The privileges stay revoked even if a later step fails. In that case the operator can run the command again.
async fn take_over_table(checked: CheckedTable<'_>, proven: Option<ProvenTable<'_>>) -> Result<LockedTable, CliError> {
    let CheckedTable { url, chain_id, rollup, keystore, is_drop_in } = checked;
    let TableTakeover { mut table, writers, doubts } = postgres::take_over(url, rollup, proven).await?;
    let (with_rows, without_rows) = (table.stop_lines.len(), table.add_attesters(keystore));
    let was_locked = writers.is_empty();
    if was_locked && proven.is_none() {
        errln!("ollin: this table was locked before. If the nodes still sign, they use another database: do not continue");
    }
    let writers = if writers.is_empty() { "nobody had any".to_owned() } else { writers.join(", ") };
    errln!(
        "ollin: write privileges on validator_duties are revoked ({writers}): the nodes that use this table can no longer sign"
    );
    for doubt in &doubts {
        errln!("ollin: warning: {doubt}");
    }
    if proven.is_none() {
        errln!(
            "ollin: the import cannot tell the nodes' database from a restored backup or a promoted standby of it. Check that every \
         node's VALIDATOR_HA_DATABASE_URL leads to this database"
        );
    }
    let (file, unproven) = table
        .to_interchange(chain_id)
        .map_err(|fault| invalid_table_refusal(fault).with_advice("Their write privileges stay revoked"))?;
    if !keystore.is_empty() {
        errln!("ollin: the table names {}, and the keystore {without_rows} more", counted(with_rows, "attester"));
    } else if is_drop_in {
        let listed: Vec<_> = file.attesters().keys().map(ToString::to_string).collect();
        errln!(
            "ollin: the table names {}. Version 6 keeps rows for a day only: any other attester of the nodes signs nothing until \
             `ollin attester add ADDRESS --drop-in --accept unheard`, which also takes --keystore",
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

/// Checks that `table` can be imported. A refusal must be found now, because the real import locks the official
/// nodes out of their PostgreSQL table.
async fn validate_import(
    arguments: &ImportArgs,
    table: &OfficialDutyTable,
    chain_id: u64,
    schema_version: i32,
) -> Result<(), CliError> {
    let (file, _) = table.to_interchange(chain_id).map_err(invalid_table_refusal)?;
    if let Some(out) = &arguments.out {
        let tried = fs::File::create_new(out).and_then(|_| fs::remove_file(out));
        return Ok(tried.with_context(|| format!("{} cannot be written", out.display()))?);
    }
    let (accept, drop_in) = import_options(arguments, Some(schema_version));
    match send_request(&arguments.admin, &DutiesRequest::Import { file: file.to_json(), accept, drop_in, dry_run: true }).await {
        // The table may hold only rows of an earlier rollup, because the rows of the cluster's rollup have expired. Suggest
        // `--rollup` for that case.
        Err(refusal) if refusal.is(&RefusalCode::Import) && arguments.rollup.is_none() => {
            Err(refusal.with_advice(&advice::only_rollup(table.rollup)))
        }
        answer => answer.map(drop),
    }
}

fn invalid_table_refusal(fault: OfficialTableError) -> CliError {
    CliError::new(
        RefusalCode::Postgres,
        format!("the table is not one that official signers wrote: {:#}", anyhow::Error::new(fault)),
    )
}

fn verify_and_print(arguments: &VerifyArgs) -> anyhow::Result<ExitCode> {
    let paths: Vec<_> = arguments.paths.iter().map(|path| path.to_path_buf()).collect();
    let verified = verify(&paths, arguments.head.as_ref())?.requiring_files_of(&AddressList::join(&arguments.rollups)?);
    if arguments.json {
        outln!("{}", serde_json::to_string_pretty(&verified)?);
    } else {
        out!("{}", verified.text());
    }
    Ok(if verified.valid { ExitCode::SUCCESS } else { ExitCode::from(EXIT_REFUSED) })
}

pub(crate) async fn request_and_print(admin: &AdminAccess, request: DutiesRequest) -> Result<ExitCode, CliError> {
    print_response(admin, &send_request(admin, &request).await?)
}

fn print_response(admin: &AdminAccess, answer: &DutiesResponse) -> Result<ExitCode, CliError> {
    if admin.json {
        outln!("{}", response_json(answer)?);
    } else {
        out!("{}", text(answer));
    }
    Ok(ExitCode::SUCCESS)
}

async fn send_request(admin: &AdminAccess, request: &DutiesRequest) -> Result<DutiesResponse, CliError> {
    connect(admin).await?.duties_with_progress(request).await
}

/// Returns the body of a response as JSON, without the tag that names the enum variant.
fn response_json(answer: &DutiesResponse) -> anyhow::Result<String> {
    fn pretty(value: &impl Serialize) -> anyhow::Result<String> {
        Ok(serde_json::to_string_pretty(value)?)
    }
    match answer {
        DutiesResponse::List(list) => pretty(list),
        DutiesResponse::Exported(file) => Ok(file.clone()),
        DutiesResponse::RollupAdded(added) => pretty(added),
        DutiesResponse::Imported(imported) => pretty(imported),
        DutiesResponse::AttestersAdded(moved) | DutiesResponse::AttestersReleased(moved) => pretty(moved),
        DutiesResponse::CreationTried {} => Ok("{}".to_owned()),
        DutiesResponse::Missed(missed) => pretty(missed),
        DutiesResponse::Added(moved) | DutiesResponse::Released(moved) | DutiesResponse::Unfrozen(moved) => pretty(moved),
    }
}
