//! Implements `ollin node check`, which tells whether the database port understands a release of the official node.

mod release_file;

use std::path::Path;
use std::process::ExitCode;

use anyhow::Context;
use clap::Args;
use ollin_console::path::{PathArgument, sought_in};
use ollin_console::{errln, outln};
use ollin_drop_in::{ReleaseCheck, StatementMeaning};

use crate::refusal::{CliError, EXIT_REFUSED, exit};
use release_file::FILE_IN_RELEASE;

/// The arguments of `ollin node check`.
#[derive(Debug, Args)]
pub struct NodeCheckArgs {
    /// The release's file validator-ha-signer/dest/db/schema.js, or a folder that holds the release. The file is read as
    /// text, and is not run
    file: PathArgument,
    /// Print the findings as JSON
    #[arg(long)]
    json: bool,
}

pub(crate) fn check(arguments: &NodeCheckArgs) -> ExitCode {
    exit(arguments.json, check_and_print(arguments).map_err(CliError::from))
}

fn check_and_print(NodeCheckArgs { file, json }: &NodeCheckArgs) -> anyhow::Result<ExitCode> {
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
    errln!("ollin: checking {}", file.display());
    release_file::read(&file)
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
