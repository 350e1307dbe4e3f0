//! Implements `ollin duties` and `ollin attester`. Each command sends a request to a replica or reads local files, and prints the
//! result.
//!
//! Exit codes:
//!
//! - 0: the command succeeded, or found nothing wrong.
//! - 1: the command failed (no replica answers, a file cannot be read), or its outcome is unknown.
//! - 2: the command line is invalid.
//! - 3: the command was refused and changed nothing, or a file is invalid.

mod attester;
mod attester_list;
mod given_up;
pub(crate) mod migrate;
mod missed;
pub(crate) mod node_probe;
mod offline;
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
use ollin_node_table::{ReplayRequest, TableImport, replay};
use ollin_protocol::units::Slot;
use ollin_schema::{DropInRequest, DutiesRequest, DutiesResponse, RefusalCode};
use ollin_text::{counted, counted_as, limit};
use serde::Serialize;

use crate::cli::AdminAccess;
use crate::cli::duties::{
    AttesterCommand, DutiesCommand, ExportArgs, ImportArgs, ListDutiesArgs, SourceArgs, UnfreezeArgs, VerifyArgs,
};
use crate::http::connect;
use crate::refusal::{CliError, EXIT_REFUSED, exit};
use crate::status_text::render_next_duties;
use source::DutySource;
use text::text;
use verify::verify;

/// The advice that is shown when the file given for an import is not an interchange file.
const NO_FILE: &str = "Write an interchange file with `ollin duties export --out FILE`, or take the official nodes' table over with \
    `ollin duties import` and its URL in OLLIN_FROM_POSTGRES or --from-postgres. That also says what to do if the table is empty";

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
    let status = connect(admin).await?.status().await?;
    let next = status
        .next_duties
        .context("the replica does not show its coming duties: ask its admin port, or its public port with the metrics key")?;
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
        return replay_table(
            arguments,
            arguments.from_postgres.as_deref().context("--dry-run needs --from-postgres")?,
            &keystore,
        )
        .await;
    }
    if let Some(file) = file {
        let drop_in = arguments.drop_in.then_some(DropInRequest { family: arguments.family, ..DropInRequest::default() });
        let request =
            DutiesRequest::Import { file: read_interchange(file)?, accept: arguments.accept.clone(), drop_in, dry_run: false };
        return request_and_print(admin, request).await;
    }
    let import = table_import(arguments, keystore)?;
    let preview = import.preview().await?;
    if let Some(out) = &arguments.out {
        return write_interchange(out, &preview.try_writing(out)?.take_over(None).await?.file, admin);
    }
    let client = connect(admin).await?;
    let locked = preview.try_import(&client).await?.take_over(None).await?;
    print_response(admin, &client.duties_with_progress(&import.request(locked)).await?)
}

async fn replay_table(arguments: &ImportArgs, url: &str, keystore: &BTreeSet<Address>) -> Result<ExitCode, CliError> {
    let (rollup, l1_rpc_urls) = (arguments.rollup.map(AddressArgument::get), arguments.l1_rpc_urls.as_deref());
    let report =
        replay(&ReplayRequest { url, rollup, family: arguments.family, keystore, l1_rpc_urls, may_be_empty: false }).await?;
    if arguments.admin.json {
        outln!("{}", serde_json::to_string_pretty(&report).map_err(anyhow::Error::new)?);
    } else {
        outln!("{report}");
    }
    Ok(if report.has_refusals() { ExitCode::from(EXIT_REFUSED) } else { ExitCode::SUCCESS })
}

fn table_import(arguments: &ImportArgs, keystore: BTreeSet<Address>) -> Result<TableImport, CliError> {
    let (Some(url), Some(chain_id)) = (&arguments.from_postgres, arguments.l1_chain_id) else {
        return Err(anyhow!("expected an interchange file, or --from-postgres with --l1-chain-id").into());
    };
    Ok(TableImport {
        url: url.clone(),
        chain_id,
        rollup: arguments.rollup.map(AddressArgument::get),
        keystore,
        is_drop_in: arguments.drop_in,
        family: arguments.family,
        accept: arguments.accept.clone(),
    })
}

fn keystore_attesters(arguments: &ImportArgs) -> Result<BTreeSet<Address>, CliError> {
    let attesters = arguments.keystore.as_deref().map_or(Ok(BTreeSet::new()), ollin_keystore::attester_addresses);
    attesters.map_err(|fault| CliError::new(RefusalCode::Keystore, format!("--keystore cannot be used: {:#}", anyhow!(fault))))
}

const _: () = assert!(limit::INTERCHANGE.bytes() == ollin_guard::interchange::MAX_BYTES);

/// Reads the text of an interchange file. An empty file and the output of `pg_dump` are refused here, with advice.
fn read_interchange(file: &Path) -> Result<String, CliError> {
    let text = ollin_text::read(file, limit::INTERCHANGE)
        .with_context(|| format!("{} cannot be read{}", file.display(), sought_in(file)))?;
    let fault = if text.trim().is_empty() {
        "is empty"
    } else if text.lines().any(|line| line.starts_with("-- PostgreSQL database")) {
        "is a dump of a database, and importing a dump would not stop the nodes that sign by that database"
    } else {
        return Ok(text);
    };
    Err(CliError::new(RefusalCode::File, format!("{} {fault}", file.display())).with_advice(NO_FILE))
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
    print_response(admin, &connect(admin).await?.duties_with_progress(&request).await?)
}

fn print_response(admin: &AdminAccess, answer: &DutiesResponse) -> Result<ExitCode, CliError> {
    if admin.json {
        outln!("{}", response_json(answer)?);
    } else {
        out!("{}", text(answer));
    }
    Ok(ExitCode::SUCCESS)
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
        DutiesResponse::Added(moved)
        | DutiesResponse::Released(moved)
        | DutiesResponse::Unfrozen(moved)
        | DutiesResponse::ProposalsResumed(moved) => pretty(moved),
    }
}
