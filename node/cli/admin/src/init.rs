//! Runs `ollin cluster init`, `extend` and `apply`, and prints their results.

use std::fmt::Display;
use std::process::ExitCode;

use ollin_apply::ApplyArgs;
use ollin_console::outln;
use ollin_init::{ExtendArgs, InitArgs};
use ollin_schema::{CommandRefused, RefusalCode};
use serde::Serialize;

use crate::refusal::{CliError, exit};

pub(crate) async fn run(arguments: &InitArgs) -> ExitCode {
    print(ollin_init::run(arguments).await, arguments.json)
}

pub(crate) async fn extend(arguments: &ExtendArgs) -> ExitCode {
    print(ollin_init::extend(arguments).await, arguments.json)
}

pub(crate) async fn apply(arguments: &ApplyArgs) -> ExitCode {
    let printed = ollin_apply::run(arguments).await.map(|report| {
        outln!("{}", if arguments.json { serde_json::json!(report).to_string() } else { report.to_string() });
        ExitCode::from(report.exit_code())
    });
    exit(arguments.json, printed.map_err(apply_error))
}

pub(crate) fn apply_error(error: anyhow::Error) -> CliError {
    error.downcast::<CommandRefused>().map_or_else(CliError::from, CliError::from)
}

fn print(result: anyhow::Result<impl Display + Serialize>, json: bool) -> ExitCode {
    let printed = result.map(|report| {
        outln!("{}", if json { serde_json::json!(report).to_string() } else { report.to_string() });
        ExitCode::SUCCESS
    });
    exit(json, printed.map_err(|error| CliError::new(RefusalCode::Init, format!("{error:#}"))))
}
