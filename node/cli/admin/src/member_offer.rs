//! Lets `ollin cluster apply` offer, at a terminal, to run the changes of the members that it would otherwise only print.

use std::io::{IsTerminal, stdin};

use clap::Parser;
use ollin_apply::arguments::ApplyArgs;
use ollin_apply::report::ApplyReport;
use ollin_console::errln;
use ollin_hosts::session::confirm;

use crate::cli::MembersCommand;
use crate::members;
use crate::refusal::CliError;

/// A printed command after `ollin cluster`. It is parsed like a typed one, so that the offer does exactly what it shows.
#[derive(Parser)]
#[command(no_binary_name = true)]
struct PrintedCommand {
    #[command(subcommand)]
    command: MembersCommand,
}

/// Applies the folder. If the operator agrees to the changes of the members that remain, makes them and applies again.
pub(crate) async fn apply(arguments: &ApplyArgs) -> Result<ApplyReport, CliError> {
    let mut report = ollin_apply::command::run(arguments).await?;
    let commands = std::mem::take(&mut report.findings.member_commands);
    if commands.is_empty() || !arguments.is_interactive() || !stdin().is_terminal() {
        return Ok(report);
    }
    report.findings.warnings.iter().for_each(|warning| errln!("warning: {warning}"));
    errln!("These changes of the members are due:");
    commands.iter().for_each(|command| errln!("    ollin cluster {command}"));
    if confirm("").await.is_err() {
        return Ok(report);
    }
    let arguments = arguments.enter_folder().map_err(anyhow::Error::new)?;
    for line in commands {
        let PrintedCommand { command } = PrintedCommand::try_parse_from(line.split(' ')).map_err(anyhow::Error::new)?;
        let changed = members::change(&command).await;
        changed.map_err(|error| {
            error.after_change(&format!("The steps before `ollin cluster {line}` stay in effect: apply again"))
        })?;
    }
    // The lists of the companions and of Prometheus follow the members. Warnings from before the change are printed above.
    report.findings.warnings.clear();
    let later = ollin_apply::command::run(&arguments)
        .await
        .map_err(|error| CliError::from(error).after_change("The members are changed"))?;
    Ok(report.followed_by(later))
}
