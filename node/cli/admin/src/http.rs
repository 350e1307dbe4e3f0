//! Connects a command to its replica, and implements `ollin status` and `ollin cluster create`.

mod restart_wait;
mod target;
mod unconnected;

use std::io::{IsTerminal, stdout};
use std::process::ExitCode;
use std::time::Duration;

use anyhow::{Context, anyhow};
use ollin_console::address::AddressList;
use ollin_console::{errln, out, outln, output, secret};
use ollin_folder::source::SourceFolder;
use ollin_hosts::find_outages;
use ollin_judgement::{Facts, Judgement, not_created_message};
use ollin_migrate::WayBackProgress;
use ollin_schema::view::{ClusterPhase, ClusterStatus};
use ollin_schema::{CommandRefused, CompanionSetup, CreateRequest, RefusalCode};
use serde::Serialize;
use target::TargetPort;
pub(crate) use target::{AdminConnection, connect, connect_beside, uses_folder};

use crate::cli::{ClusterStatusArgs, CreateArgs};
use crate::refusal::{CliError, exit};
use crate::status_text::{self, ColourMode, Verbosity};

/// The number of attesters up to which `ollin cluster create` prints their addresses.
const MAX_NAMED_ATTESTERS: usize = 5;
/// The refresh interval of `ollin status --watch`.
const WATCH_INTERVAL: Duration = Duration::from_secs(1);

/// The document of `ollin status --json`.
#[derive(Serialize)]
struct FolderStatus<'a> {
    #[serde(flatten)]
    status: &'a ClusterStatus,
    #[serde(skip_serializing_if = "Option::is_none")]
    way_back: Option<WayBackProgress>,
}

/// Runs `ollin status` once, or with `--watch` until it is interrupted or its reader has gone. The exit code of a single run
/// reflects the cluster's health.
pub(crate) async fn status(arguments: &ClusterStatusArgs) -> ExitCode {
    show_status(arguments).await.unwrap_or_else(|error| {
        // The exit codes of refusals do not apply, because this command's own describe the health.
        let _ = CliError::from(error).report(arguments.json);
        ExitCode::FAILURE
    })
}

async fn show_status(arguments: &ClusterStatusArgs) -> anyhow::Result<ExitCode> {
    let port = match TargetPort::of_status(arguments).await {
        Ok(port) => port,
        Err(error) => return Err(explain_silence(error, arguments).await),
    };
    if arguments.wait {
        let status =
            restart_wait::until_next_host_may_stop(&port, arguments, Duration::from_secs(arguments.timeout.into())).await?;
        out!("{}", format_status(&status, arguments)?);
        if !arguments.json {
            outln!("\n{}", Facts::of(&status).stoppable_hosts());
        }
        return Ok(ExitCode::SUCCESS);
    }
    if !arguments.watch {
        let status = fetch_with_diagnosis(&port, arguments).await?;
        out!("{}", format_status(&status, arguments)?);
        return Ok(ExitCode::from(status.health.verdict.exit_code()));
    }
    let mut tick = tokio::time::interval(WATCH_INTERVAL);
    let clear = if stdout().is_terminal() { "\u{1b}[2J\u{1b}[H" } else { "" };
    loop {
        tokio::select! {
            interrupted = tokio::signal::ctrl_c() => return Ok(interrupted.map(|()| ExitCode::SUCCESS)?),
            _ = tick.tick() => {}
        }
        let text = match fetch_with_diagnosis(&port, arguments).await {
            Ok(status) => format_status(&status, arguments)?,
            Err(error) if arguments.json => format!("{}\n", CliError::from(error).to_json()),
            Err(error) => secret::hide_arguments(&format!("{error:#}\n")),
        };
        if let Err(error) = output::try_print(format_args!("{clear}{text}")) {
            output::ignore_closed_pipe(Err(error)).context("standard output cannot be written")?;
            return Ok(ExitCode::SUCCESS);
        }
    }
}

async fn fetch(port: &TargetPort) -> anyhow::Result<ClusterStatus> {
    let mut status = port.client().await?.status().await?;
    if port.is_through_folder() {
        unconnected::add_warnings(&mut status, SourceFolder::open(".".as_ref())?.description());
    }
    Ok(status)
}

/// Fetches the status. If it shows an outage, and the operator has not asked for one replica's view, the hosts are looked at too.
async fn fetch_with_diagnosis(port: &TargetPort, arguments: &ClusterStatusArgs) -> anyhow::Result<ClusterStatus> {
    let mut status = fetch(port).await?;
    let is_suspect = !status.diagnosis.is_empty() || status.phase == ClusterPhase::Sealed;
    if is_suspect && port.is_through_folder() && arguments.via.is_none() {
        let outages = find_outages(&SourceFolder::open(".".as_ref())?).await;
        // The outage may have ended meanwhile, and the rest of this status is from before that.
        if outages.iter().any(|outage| outage.stops_signing)
            || (!outages.is_empty() && Facts::of(&status).quorum_loss().is_none())
        {
            Judgement::with_outages(&status, outages).write_to(&mut status);
        }
    }
    Ok(status)
}

/// Adds to `error` what the folder knows about a cluster of which no replica answers.
async fn explain_silence(error: anyhow::Error, arguments: &ClusterStatusArgs) -> anyhow::Error {
    // The replicas are retired at the end of the way back.
    if let Some(progress) = way_back(arguments) {
        return anyhow!("{progress}. In addition, {error:#}");
    }
    let asks_all =
        arguments.via.is_none() && !arguments.wait && uses_folder(arguments.url.as_ref()) && !error.is::<CommandRefused>();
    let Some(folder) = SourceFolder::open(".".as_ref()).ok().filter(|_| asks_all) else { return error };
    match find_outages(&folder).await.first() {
        Some(outage) => anyhow!("{}. In addition, {error:#}", outage.message),
        None => error,
    }
}

fn format_status(status: &ClusterStatus, arguments: &ClusterStatusArgs) -> anyhow::Result<String> {
    let way_back = way_back(arguments);
    if arguments.json {
        return Ok(format!("{}\n", serde_json::to_string_pretty(&FolderStatus { status, way_back })?));
    }
    let can_colour = stdout().is_terminal() && std::env::var_os("NO_COLOR").is_none();
    let ink = if can_colour { ColourMode::Colour } else { ColourMode::Plain };
    let verbosity = if arguments.verbose { Verbosity::Verbose } else { Verbosity::Short };
    let first_line = way_back.map(|progress| status_text::render_way_back(&progress)).unwrap_or_default();
    Ok(first_line + &status_text::render(status, verbosity, ink))
}

/// Returns the stage of the way back, if the command runs in a folder that has begun it.
fn way_back(arguments: &ClusterStatusArgs) -> Option<WayBackProgress> {
    let is_in_folder = arguments.via.is_some() || uses_folder(arguments.url.as_ref());
    is_in_folder.then(|| WayBackProgress::of(&SourceFolder::open(".".as_ref()).ok()?))?
}

pub(crate) async fn create_cluster(arguments: &CreateArgs) -> ExitCode {
    exit(arguments.admin.json, create_and_print(arguments).await.map(|()| ExitCode::SUCCESS))
}

async fn create_and_print(arguments: &CreateArgs) -> Result<(), CliError> {
    let order = CreateRequest {
        listen_slots: arguments.listen,
        accept: arguments.accept.clone(),
        drop_in: AddressList::join(&arguments.drop_in)?,
        family: arguments.family,
    };
    let created = match connect(&arguments.admin).await?.create_with_progress(&order).await {
        // The replica's own advice, to add --drop-in, would skip the checks of the nodes and the import.
        Err(error) if error.is(&RefusalCode::Native) && uses_folder(arguments.admin.admin_url.as_ref()) => {
            return Err(CliError::new(RefusalCode::Native, not_created_message(true)));
        }
        outcome => outcome?,
    };
    if arguments.admin.uses_folder()
        && let Err(error) = note_creation()
    {
        errln!("warning: this folder cannot note the creation, so run `ollin cluster apply`: {error:#}");
    }
    if arguments.admin.json {
        outln!("{}", serde_json::to_string_pretty(&created).context("the answer as JSON")?);
        return Ok(());
    }
    outln!("cluster {} is created", created.cluster_id);
    outln!("floor: slot {} (nothing is signed at or below it)", created.floor);
    match created.attesters.len() {
        ..=MAX_NAMED_ATTESTERS => created.attesters.iter().for_each(|attester| outln!("attester {attester}")),
        count => outln!("{count} attesters, which `ollin attester list` shows"),
    }
    if let (Some(family), Some(database)) = (created.family, &created.database) {
        outln!("official nodes of {family} sign by the database {database}");
        match (&created.companion, &created.database_url) {
            (Some(companion), _) => print_companion(companion),
            (None, Some(url)) => {
                outln!("give each its own NAME and SECRET; this URL names one replica only:\nVALIDATOR_HA_DATABASE_URL={url}")
            }
            (None, None) => outln!("this replica has no port for them yet: set OLLIN_DATABASE_PORT"),
        }
    }
    Ok(())
}

fn note_creation() -> anyhow::Result<()> {
    let mut folder = SourceFolder::open(".".as_ref())?;
    folder.history.is_created = true;
    folder.save()
}

fn print_companion(companion: &CompanionSetup) {
    outln!(
        "\n# Run `ollin companion` beside each node with these settings. Its directory holds the cluster's ca.pem, and a file"
    );
    outln!("# `secret` with that node's line `NAME SECRET`.\n{}", companion.settings.join("\n"));
    outln!("\n# Give the node these, with its own NAME and SECRET. With Compose, write `ollin-companion` in place of 127.0.0.1.");
    outln!("VALIDATOR_HA_DATABASE_URL={}", companion.database_url);
    if let Some(url) = companion.signer_token_url.as_ref().or(companion.signer_url.as_ref()) {
        outln!("# In its keystore: \"remoteSigner\": \"{url}\"");
    }
    if companion.signer_token_url.is_some() {
        let command = r#"awk '{ printf "ollin-signer-token:%s", $2; exit }' secret | sha256sum | cut -c 1-64"#;
        outln!("# In the companion's directory, this command prints the node's TOKEN: {command}");
    }
}
