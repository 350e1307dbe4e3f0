//! Runs `ollin cluster init` and `ollin cluster extend`, and prints their results.

use std::fmt::Display;
use std::process::ExitCode;

use ollin_console::outln;
use ollin_init::{ExtendArgs, InitArgs};
use serde::Serialize;

use crate::refusal::{CliError, exit};

pub(crate) async fn run(arguments: &InitArgs) -> ExitCode {
    print(ollin_init::run(arguments).await, arguments.json)
}

pub(crate) fn extend(arguments: &ExtendArgs) -> ExitCode {
    print(ollin_init::extend(arguments), arguments.json)
}

fn print(result: anyhow::Result<impl Display + Serialize>, json: bool) -> ExitCode {
    let printed = result.map(|report| {
        outln!("{}", if json { serde_json::json!(report).to_string() } else { report.to_string() });
        ExitCode::SUCCESS
    });
    exit(json, printed.map_err(|error| CliError::new("init", format!("{error:#}"))))
}
