//! Runs `ollin cluster init`, and prints its result.

use std::process::ExitCode;

use ollin_console::outln;
use ollin_init::InitArgs;

use crate::refusal::{CliError, exit};

pub(crate) async fn run(arguments: &InitArgs) -> ExitCode {
    let printed = ollin_init::run(arguments).await.map(|report| {
        outln!("{}", if arguments.json { serde_json::json!(report).to_string() } else { report.to_string() });
        ExitCode::SUCCESS
    });
    exit(arguments.json, printed.map_err(|error| CliError::new("init", format!("{error:#}"))))
}
