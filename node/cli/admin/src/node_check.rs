//! Implements `ollin node check`, which tells whether Ollin understands a release of the official node.

mod rehearsal;
mod release_file;

use std::path::Path;
use std::process::ExitCode;

use anyhow::Context;
use clap::builder::NonEmptyStringValueParser;
use clap::{ArgGroup, Args, value_parser};
use ollin_console::path::{PathArgument, sought_in};
use ollin_console::{errln, outln};
use ollin_drop_in::{ReleaseCheck, StatementMeaning};
use ollin_protocol::official::Family;

use crate::refusal::{CliError, EXIT_REFUSED, exit};
use release_file::FILE_IN_RELEASE;

const NOT_UNDERSTOOD: &str = "Do not start this release, because it would miss duties. It needs a later release of Ollin";

/// The arguments of `ollin node check`.
#[derive(Debug, Args)]
#[command(group = ArgGroup::new("release").required(true))]
pub struct NodeCheckArgs {
    /// The release's file validator-ha-signer/dest/db/schema.js, or a folder that holds the release. The file is read as
    /// text, and is not run, so only its SQL statements are checked
    #[arg(group = "release")]
    file: Option<PathArgument>,
    /// Let the signer classes of this Docker image claim and sign every kind of duty, with throw-away keys and without a network.
    /// A value that starts with / or . is taken as --packages
    #[arg(long, group = "release", value_parser = NonEmptyStringValueParser::new())]
    image: Option<String>,
    /// Do the same with the packages in this folder's node_modules. They run with your `node` and your rights
    #[arg(long, group = "release", value_name = "FOLDER")]
    packages: Option<PathArgument>,
    /// Give up after this time, with the result "unknown"
    #[arg(long, value_name = "SECONDS", default_value_t = 50, value_parser = value_parser!(u64).range(1..=3600), conflicts_with = "file")]
    timeout: u64,
    /// Print the findings as JSON
    #[arg(long)]
    json: bool,
}

pub(crate) async fn check(arguments: &NodeCheckArgs) -> ExitCode {
    exit(arguments.json, check_and_print(arguments).await.map_err(CliError::from))
}

async fn check_and_print(arguments: &NodeCheckArgs) -> anyhow::Result<ExitCode> {
    match (&arguments.image, &arguments.packages) {
        (Some(image), _) => rehearsal::run(&rehearsal::image(image)?, arguments).await,
        (None, Some(folder)) => rehearsal::run(&rehearsal::packages(folder)?, arguments).await,
        (None, None) => check_file(arguments.file.as_ref().context("name a release with --image")?, arguments),
    }
}

fn check_file(file: &Path, NodeCheckArgs { json, .. }: &NodeCheckArgs) -> anyhow::Result<ExitCode> {
    let source = read(file).with_context(|| {
        let place = if file.exists() { String::new() } else { sought_in(file) };
        format!("{} cannot be read{place} as a release's {FILE_IN_RELEASE}", file.display())
    })?;
    let check = ReleaseCheck::of(&source);
    outln!("{}", if *json { serde_json::to_string_pretty(&check)? } else { lines(&check).join("\n") });
    Ok(if check.supported { ExitCode::SUCCESS } else { ExitCode::from(EXIT_REFUSED) })
}

fn read(path: &Path) -> anyhow::Result<String> {
    if !path.is_dir() {
        return release_file::read(path);
    }
    let file = release_file::find_in(path)?;
    errln!("ollin: checking {} as text. With --packages, the release's classes sign too", file.display());
    release_file::read(&file)
}

fn lines(check: &ReleaseCheck) -> Vec<String> {
    let schema = check.schema_version.zip(check.family);
    let mut lines = Vec::from_iter(schema.map(schema_line));
    lines.extend(check.statements.iter().map(|statement| format!("  {}: {}", statement.name, describe(statement.meaning))));
    lines.extend(check.faults.iter().map(|fault| format!("fault: {fault}")));
    lines.push(match schema.filter(|_| check.supported) {
        Some(schema) => understood(schema),
        None if check.statements.is_empty() => format!("No SQL statement was found: name the release's file {FILE_IN_RELEASE}"),
        None if schema.is_none() => format!("No schema version was found: name the release's file {FILE_IN_RELEASE}"),
        None => NOT_UNDERSTOOD.to_owned(),
    });
    lines
}

fn schema_line((version, family): (i32, Family)) -> String {
    format!("schema version {version}, for a cluster of {family}")
}

fn understood((version, family): (i32, Family)) -> String {
    if version > family.schema_version() {
        format!(
            "Ollin understands this release. Before a node starts with it, write the line `NAME {version}` with the node's login into \
             each replica's OLLIN_PORTS_SCHEMA_FILE, by default the file `schemas` beside the secrets file"
        )
    } else {
        "Ollin understands this release".to_owned()
    }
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
