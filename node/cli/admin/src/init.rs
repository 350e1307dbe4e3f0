//! Runs the commands that make, apply and examine a cluster's folder, and prints their results.

use std::fmt::Display;
use std::path::Path;
use std::process::ExitCode;

use ollin_apply::arguments::ApplyArgs;
use ollin_console::outln;
use ollin_folder::source::SourceFolder;
use ollin_folder::{ExtendArgs, InitArgs};
use ollin_hosts::LogsArgs;
use ollin_migrate::FolderReport;
use ollin_schema::RefusalCode;
use serde::Serialize;

use crate::member_offer;
use crate::refusal::{CliError, exit};

pub(crate) async fn run(arguments: &InitArgs) -> ExitCode {
    let written = async { ollin_folder::run(arguments, ollin_hosts::read_nodes(arguments).await?).await };
    print(written.await, arguments.json)
}

pub(crate) async fn extend(arguments: &ExtendArgs) -> ExitCode {
    print(ollin_folder::extend(arguments).await, arguments.json)
}

pub(crate) async fn apply(arguments: &ApplyArgs) -> ExitCode {
    let printed = member_offer::apply(arguments).await.inspect(|report| print_report(report, arguments.json));
    exit(arguments.json, printed.map(|report| report.exit_code().into()))
}

pub(crate) async fn logs(arguments: &LogsArgs) -> ExitCode {
    let printed = if arguments.follow {
        ollin_hosts::follow_logs(arguments).await
    } else {
        ollin_hosts::read_logs(arguments).await.map(|log| print_report(&log, arguments.json))
    };
    exit(arguments.json, printed.map(|()| ExitCode::SUCCESS).map_err(CliError::from))
}

/// Runs `ollin doctor` for all hosts. Returns `None` outside a folder of `ollin cluster apply`.
pub async fn examine_folder(json: bool) -> Option<ExitCode> {
    let root = Some(Path::new(".")).filter(|root| SourceFolder::has_been_applied(root))?;
    let diagnosis = async { FolderReport::of(SourceFolder::open(root)?).await };
    let printed = Box::pin(diagnosis).await.inspect(|diagnosis| print_report(diagnosis, json));
    Some(exit(json, printed.map(|diagnosis| diagnosis.exit_code().into()).map_err(CliError::from)))
}

pub(crate) fn print_report(report: &(impl Display + Serialize), json: bool) {
    outln!("{}", if json { serde_json::json!(report).to_string() } else { report.to_string() }.trim_end());
}

fn print(result: anyhow::Result<impl Display + Serialize>, json: bool) -> ExitCode {
    let printed = result.map(|report| {
        print_report(&report, json);
        ExitCode::SUCCESS
    });
    exit(json, printed.map_err(|error| CliError::new(RefusalCode::Init, format!("{error:#}"))))
}
