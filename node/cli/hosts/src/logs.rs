//! Implements `ollin cluster logs`.

use std::path::Path;

use anyhow::{Context, Result};
use clap::Args;
use ollin_folder::source::SourceFolder;
use ollin_schema::{CommandRefused, RefusalCode};
use ollin_text::comma_separated;

use crate::observed::HostName;
use crate::remote::{HostAction, HostFact, HostUse, RemoteHost};
use crate::session::invalid_folder;

/// The arguments of `ollin cluster logs`.
#[derive(Debug, Args)]
pub struct LogsArgs {
    /// A replica's number, or the name of the node whose companion is meant
    #[arg(value_name = "REPLICA|NODE")]
    name: String,
    /// The number of lines to show
    #[arg(long, short = 'n', value_name = "NUMBER", default_value_t = 100)]
    lines: u16,
}

/// Returns the end of a replica's or a companion's log, without characters that could control the terminal.
///
/// # Errors
/// If the current folder has no such host, or the host cannot be reached.
pub async fn read_log(LogsArgs { name, lines }: &LogsArgs) -> Result<String> {
    let folder = SourceFolder::open(Path::new(".")).map_err(invalid_folder)?;
    let description = folder.description();
    let label = |host: &HostName| match host {
        HostName::Replica(id) => id.to_string(),
        HostName::Node(node) => node.clone(),
    };
    let (host, destination) = HostName::with_ssh(description).find(|(host, _)| label(host) == *name).ok_or_else(|| {
        let known = comma_separated(HostName::with_ssh(description).map(|(host, _)| label(&host)));
        CommandRefused::new(RefusalCode::Folder, format!("cluster.toml has no `ssh` for {name:?}, expected one of {known}"))
    })?;
    let remote = RemoteHost::connect(description, &host, destination, HostUse::Read).await;
    let report =
        remote.with_context(|| format!("{destination} cannot be reached"))?.call(HostAction::Log { lines: *lines }).await?;
    Ok(report.fact(HostFact::Log).unwrap_or_default().replace(|found: char| found.is_control() && found != '\n', " "))
}
