//! Implements `ollin archive save`, which makes a backup of a replica's archive. The command runs on the replica's host, and only
//! reads the archive's files, so the replica may be running or stopped.

use std::process::ExitCode;
use std::time::Instant;

use clap::{Args, Subcommand};
use ollin_archiver::{ArchiveSnapshot, DiskReserve, ProgressMeter, SnapshotError, SnapshotRequest, format_bytes};
use ollin_console::path::PathArgument;
use ollin_console::{errln, outln, sandbox};
use ollin_schema::RefusalCode;
use serde_json::json;

use crate::refusal::{CliError, exit, require_access};

/// The subcommands of `ollin archive`.
#[derive(Debug, Subcommand)]
pub enum ArchiveCommand {
    /// Make a backup of the archive of a running or stopped replica on this host. To restore it, put it in the place of the
    /// folder `archiver` in the data directory of a stopped replica
    Save(SaveArgs),
}

/// The arguments of `ollin archive save`.
#[derive(Debug, Args)]
pub struct SaveArgs {
    /// New or empty directory for the backup. On the archive's own file system, the backup shares most files by hard links
    #[arg(value_name = "DIR", value_parser = PathArgument::backup())]
    directory: PathArgument,
    /// The replica's data directory
    #[arg(long, value_name = "DIRECTORY", env = "DATA_DIRECTORY", value_parser = PathArgument::input())]
    data_directory: PathArgument,
    /// Print the result, or the error, as one JSON object
    #[arg(long)]
    json: bool,
}

pub(crate) fn run(ArchiveCommand::Save(arguments): &ArchiveCommand) -> ExitCode {
    exit(arguments.json, save(arguments).map(|()| ExitCode::SUCCESS))
}

fn save(SaveArgs { directory, data_directory, json }: &SaveArgs) -> Result<(), CliError> {
    let archive = data_directory.join("archiver");
    require_access(&archive.join("CURRENT"), "archive save")?;
    let request = SnapshotRequest { archive: &archive, destination: directory, reserve: DiskReserve::default() };
    let mut meter = ProgressMeter::default();
    let show_progress = |done, total| {
        let progress = meter.record(Instant::now(), done, total);
        if meter.is_log_due(Instant::now(), &progress) {
            errln!("copied {}", progress.in_bytes());
        }
    };
    let ArchiveSnapshot { summary, files } = request.take(show_progress).map_err(refusal)?;
    let bytes: u64 = files.iter().map(|(_, size)| size).sum();
    errln!("reading the backup's {} to check them", format_bytes(bytes));
    request.verify().map_err(refusal)?;
    let (path, checkpoint) = (directory.display().to_string(), summary.checkpoint);
    if *json {
        outln!("{}", json!({ "done": "saved", "directory": path, "checkpoint": checkpoint.get(), "bytes": bytes }));
    } else {
        outln!("the archive up to checkpoint {checkpoint} is saved in {path}");
    }
    Ok(())
}

fn refusal(error: SnapshotError) -> CliError {
    let code = match &error {
        SnapshotError::NoArchive(_) => RefusalCode::NoArchive,
        SnapshotError::NotEmpty(_) => RefusalCode::NotEmpty,
        SnapshotError::LowDisk(_) => RefusalCode::DiskFull,
        SnapshotError::Unreadable(_) => RefusalCode::Unreadable,
        SnapshotError::Io { destination, error: cause, .. } => {
            return anyhow::anyhow!("{error}{}", sandbox::advice(destination, cause)).into();
        }
        SnapshotError::Changing => return anyhow::Error::new(error).into(),
    };
    CliError::new(code, format!("no backup was made: {error}"))
}
