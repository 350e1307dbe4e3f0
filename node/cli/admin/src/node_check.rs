//! Implements `ollin node check`, which tells whether the database port understands a release of the official node.

use std::fs::File;
use std::io::Read;
use std::path::Path;
use std::process::ExitCode;

use anyhow::{Context, ensure};
use clap::Args;
use ollin_console::outln;
use ollin_console::path::{PathArgument, sought_in};
use ollin_drop_in::{ReleaseCheck, StatementMeaning};

use crate::refusal::{CliError, EXIT_REFUSED, exit};

/// The size limit of the checked file. A release's file has about 7 KiB.
const MAX_FILE_BYTES: u64 = 1 << 20;
const FILE_IN_RELEASE: &str = "validator-ha-signer/dest/db/schema.js";

/// The arguments of `ollin node check`.
#[derive(Debug, Args)]
pub struct NodeCheckArgs {
    /// The release's file validator-ha-signer/dest/db/schema.js. It is read as text, and is not run
    file: PathArgument,
    /// Print the findings as JSON
    #[arg(long)]
    json: bool,
}

pub(crate) fn check(arguments: &NodeCheckArgs) -> ExitCode {
    exit(arguments.json, check_and_print(arguments).map_err(CliError::from))
}

fn check_and_print(NodeCheckArgs { file, json }: &NodeCheckArgs) -> anyhow::Result<ExitCode> {
    let source = read(file)
        .with_context(|| format!("{} cannot be read{} as a release's {FILE_IN_RELEASE}", file.display(), sought_in(file)))?;
    let check = ReleaseCheck::of(&source);
    outln!("{}", if *json { serde_json::to_string_pretty(&check)? } else { lines(&check).join("\n") });
    Ok(if check.supported { ExitCode::SUCCESS } else { ExitCode::from(EXIT_REFUSED) })
}

fn read(file: &Path) -> anyhow::Result<String> {
    let (mut reader, mut bytes) = (File::open(file)?.take(MAX_FILE_BYTES), Vec::new());
    reader.read_to_end(&mut bytes)?;
    ensure!(reader.limit() > 0, "it has {MAX_FILE_BYTES} bytes or more");
    Ok(ollin_text::decode(&bytes)?.to_owned())
}

fn lines(check: &ReleaseCheck) -> Vec<String> {
    let schema = check.schema_version.zip(check.family);
    let mut lines =
        Vec::from_iter(schema.map(|(version, family)| format!("schema version {version}, for a cluster of {family}")));
    lines.extend(check.statements.iter().map(|statement| format!("  {}: {}", statement.name, describe(statement.meaning))));
    lines.extend(check.faults.iter().map(|fault| format!("fault: {fault}")));
    lines.push(match schema.filter(|_| check.supported) {
        Some((version, family)) if version > family.schema_version() => format!(
            "Ollin understands this release. Before a node starts with it, write the line `NAME {version}` with the node's login into \
             each replica's OLLIN_PORTS_SCHEMA_FILE, by default the file `schemas` beside the secrets file"
        ),
        Some(_) => "Ollin understands this release".to_owned(),
        None if check.statements.is_empty() => format!("No SQL statement was found: name the release's file {FILE_IN_RELEASE}"),
        None if schema.is_none() => format!("No schema version was found: name the release's file {FILE_IN_RELEASE}"),
        None => "Do not start this release, because it would miss duties. It needs a later release of Ollin".to_owned(),
    });
    lines
}

const fn describe(meaning: StatementMeaning) -> &'static str {
    match meaning {
        StatementMeaning::Claim => "claim",
        StatementMeaning::Update => "update",
        StatementMeaning::GiveBack => "give-back",
        StatementMeaning::RollupCheck => "check of the rollup, removes nothing",
        StatementMeaning::Heartbeat => "heartbeat, removes nothing",
        StatementMeaning::Cleanup => "cleanup, removes nothing",
        StatementMeaning::Query => "query",
        StatementMeaning::UnansweredQuery => "query that Ollin refuses, which matters only if the node sends it",
        StatementMeaning::NotUnderstood => "not understood",
    }
}
