//! Runs the rehearsal of `ollin node check`, and prints its report.

use std::path::Path;
use std::process::ExitCode;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use ollin_console::path::sought_in;
use ollin_console::{out, outln};
use ollin_rehearsal::{NodeRelease, StepResult, ThisMachine, rehearse};
use ollin_schema::RefusalExit;
use tokio::signal::unix::{SignalKind, signal};

use super::{NOT_UNDERSTOOD, NodeCheckArgs, schema_line, understood};
use crate::refusal::EXIT_REFUSED;

/// Returns the release that the value of `--image` names. No image's name starts as a path does, so a folder that happens to
/// have such a name never runs outside a container.
pub(super) fn image(name: &str) -> Result<NodeRelease> {
    if name.starts_with(['/', '.']) { packages(Path::new(name)) } else { Ok(NodeRelease::Image(name.to_owned())) }
}

pub(super) fn packages(folder: &Path) -> Result<NodeRelease> {
    ensure!(
        folder.is_dir(),
        "there is no folder {}{}: name the one that has the node's `node_modules`",
        folder.display(),
        sought_in(folder)
    );
    let folder = folder.canonicalize()?.to_str().context("the folder's path is not UTF-8: move the packages")?.to_owned();
    Ok(NodeRelease::Packages { folder, node_command: vec!["node".to_owned()] })
}

pub(super) async fn run(release: &NodeRelease, NodeCheckArgs { timeout, json, .. }: &NodeCheckArgs) -> Result<ExitCode> {
    let mut interrupt = signal(SignalKind::interrupt())?;
    let mut terminate = signal(SignalKind::terminate())?;
    let stop = async {
        tokio::select! {
            _ = interrupt.recv() => "the check was interrupted".to_owned(),
            _ = terminate.recv() => "the check was terminated".to_owned(),
            () = tokio::time::sleep(Duration::from_secs(*timeout)) => format!("no result within {timeout} s: raise --timeout"),
        }
    };
    let report = rehearse(release, &ThisMachine, stop).await;
    let schema = report.schema_version.zip(report.family);
    let (code, conclusion) = match (report.result, schema) {
        (StepResult::Failed, _) => (EXIT_REFUSED, NOT_UNDERSTOOD.to_owned()),
        (StepResult::Unknown, _) | (_, None) => {
            (RefusalExit::Failed.code(), "The rehearsal is incomplete, so this release may or may not work with Ollin".to_owned())
        }
        (StepResult::Passed | StepResult::Expected, Some(schema)) => (0, understood(schema)),
    };
    if *json {
        outln!("{}", serde_json::to_string_pretty(&report)?);
    } else {
        schema.into_iter().for_each(|schema| outln!("{}", schema_line(schema)));
        out!("{report}");
        outln!("{}: {conclusion}", report.result);
    }
    Ok(code.into())
}
