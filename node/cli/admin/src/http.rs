//! The HTTP client for a running replica's ports, and the commands `ollin status` and `ollin cluster create`.

mod admin_key;
mod restart_wait;
mod search_progress;
mod target;

use std::io::{IsTerminal, stdout};
use std::process::ExitCode;
use std::time::Duration;

use anyhow::{Context, anyhow, bail};
use ollin_console::address::AddressList;
use ollin_console::{errln, out, outln, output, secret};
use ollin_schema::view::{AttesterList, ClusterStatus};
use ollin_schema::{ClusterCreated, CommandRefused, CompanionSetup, CreateRequest};
use reqwest::{Client, RequestBuilder, Response, StatusCode, Url};
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::cli::{AdminAccess, ClusterStatusArgs, CreateArgs};
use crate::health::ClusterHealth;
use crate::refusal::{CliError, exit};
use crate::status_text::{self, ColourMode, Verbosity};
pub(crate) use search_progress::with_search_progress;
use target::TargetPort;
pub use target::read_admin_key;
pub(crate) use target::{close_tunnel, uses_folder};

const STATUS_ROUTE: &str = "/cluster/status";
const STATUS_TIMEOUT: Duration = Duration::from_secs(5);
/// The timeout for a request to a replica's admin port. It exceeds the replica's own timeout for carrying out the request, so
/// that the replica's response arrives first.
const ADMIN_REQUEST_TIMEOUT: Duration = Duration::from_secs(200);

/// The number of attesters up to which `ollin cluster create` prints their addresses.
const MAX_NAMED_ATTESTERS: usize = 5;
/// The refresh interval of `ollin status --watch`.
const WATCH_INTERVAL: Duration = Duration::from_secs(1);

/// Runs `ollin status` once, or with `--watch` until it is interrupted or its reader has gone. The exit code of a single run
/// reflects the cluster's health.
///
/// # Errors
/// If the replica cannot be reached, or its response is not a status. With `--watch`, such errors are printed and polling
/// continues.
pub(crate) async fn status(arguments: &ClusterStatusArgs) -> anyhow::Result<ExitCode> {
    let port = TargetPort::of_status(arguments).await?;
    if arguments.wait {
        let status = restart_wait::until_next_host_may_stop(&port, Duration::from_secs(arguments.timeout.into())).await?;
        out!("{}", format_status(&status, arguments)?);
        if !arguments.json {
            outln!("\n{}", restart_wait::verdict(&status));
        }
        return Ok(ExitCode::SUCCESS);
    }
    if !arguments.watch {
        let status = fetch(&port).await?;
        out!("{}", format_status(&status, arguments)?);
        return Ok(ExitCode::from(ClusterHealth::from_status(&status).exit_code()));
    }
    let mut tick = tokio::time::interval(WATCH_INTERVAL);
    let clear = if stdout().is_terminal() { "\u{1b}[2J\u{1b}[H" } else { "" };
    loop {
        tokio::select! {
            interrupted = tokio::signal::ctrl_c() => return Ok(interrupted.map(|()| ExitCode::SUCCESS)?),
            _ = tick.tick() => {}
        }
        let text = match fetch(&port).await {
            Ok(status) => format_status(&status, arguments)?,
            Err(error) => secret::hide_arguments(&format!("{error:#}\n")),
        };
        if let Err(error) = output::try_print(format_args!("{clear}{text}")) {
            output::ignore_closed_pipe(Err(error)).context("standard output cannot be written")?;
            return Ok(ExitCode::SUCCESS);
        }
    }
}

/// Fetches the status from the admin port of a command.
pub(crate) async fn fetch_status(admin: &AdminAccess) -> anyhow::Result<ClusterStatus> {
    fetch(&TargetPort::of_command(admin).await?).await
}

pub(crate) async fn fetch_attesters(admin: &AdminAccess) -> anyhow::Result<AttesterList> {
    let port = TargetPort::of_command(admin).await?;
    let url = &ollin_http::join(&port.url, "/cluster/attesters");
    let request = port.authorize(client()?.get(url.clone())).await?.timeout(STATUS_TIMEOUT);
    let response = send_allowing_error_status(request, url).await?;
    let status = response.status();
    let text = response.text().await.with_context(|| format!("the answer of {url}"))?;
    if !status.is_success() {
        let remedy = if status.is_client_error() { "check that this is a replica of a release after 0.5.0" } else { "try again" };
        bail!("{url} answered {status} ({}): {remedy}", quote(&text, url));
    }
    serde_json::from_str(&text).with_context(|| format!("the answer of {url} is not a list of attesters"))
}

async fn fetch(port: &TargetPort) -> anyhow::Result<ClusterStatus> {
    let url = &port.status_url();
    let request = port.authorize(client()?.get(url.clone())).await?.timeout(STATUS_TIMEOUT);
    let response = send(request, url).await?;
    let text = response.text().await.with_context(|| format!("the answer of {url}"))?;
    serde_json::from_str(&text).with_context(|| match quote(&text, url).as_str() {
        "" => format!("the answer of {url} is not a cluster status"),
        said => format!("the answer of {url} is not a cluster status ({said})"),
    })
}

fn format_status(status: &ClusterStatus, arguments: &ClusterStatusArgs) -> anyhow::Result<String> {
    if arguments.json {
        return Ok(format!("{}\n", serde_json::to_string_pretty(status)?));
    }
    let can_colour = stdout().is_terminal() && std::env::var_os("NO_COLOR").is_none();
    let ink = if can_colour { ColourMode::Colour } else { ColourMode::Plain };
    let verbosity = if arguments.verbose { Verbosity::Verbose } else { Verbosity::Short };
    Ok(status_text::render(status, verbosity, ink))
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
    let request = post_admin_request(&arguments.admin, "/cluster/create", &order, "no cluster was created");
    let created: ClusterCreated = with_search_progress(&arguments.admin, request).await?;
    for warning in &created.warnings {
        errln!("warning: {warning}");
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
        outln!("# This command prints the node's TOKEN: printf 'ollin-signer-token:%s' SECRET | sha256sum | cut -c 1-64");
    }
}

/// Posts a request to a replica's admin port and returns the parsed response. `undone` is a short text that says what did not
/// happen, and is put in front of the error message if the replica refuses.
pub(crate) async fn post_admin_request<T: DeserializeOwned>(
    admin: &AdminAccess,
    path: &str,
    order: &impl Serialize,
    undone: &str,
) -> Result<T, CliError> {
    let port = TargetPort::of_command(admin).await?;
    let url = ollin_http::join(&port.url, path);
    let request = port.authorize(client()?.post(url.clone())).await?;
    let response = send_allowing_error_status(request.json(order).timeout(ADMIN_REQUEST_TIMEOUT), &url).await?;
    let status = response.status();
    let text = response.text().await.with_context(|| format!("the answer of {url}"))?;
    if status == StatusCode::OK {
        let done = serde_json::from_str(&text)
            .with_context(|| format!("the answer of {url}, is it an admin port? {}", quote(&text, &url)));
        return Ok(done?);
    }
    match serde_json::from_str::<CommandRefused>(&text) {
        Ok(refused) => Err(CliError::new(refused.code, format!("{undone}: {}", refused.message))),
        Err(_) if matches!(status, StatusCode::NOT_FOUND | StatusCode::METHOD_NOT_ALLOWED) => {
            let remedy = "check that this is the admin port (8880 by default), and not the public port";
            Err(anyhow!("{url} answered {status} ({}): {remedy}", quote(&text, &url)).into())
        }
        Err(_) => Err(anyhow!("{url} answered {status}: {}", quote(&text, &url)).into()),
    }
}

/// Returns what a server other than a replica, such as a reverse proxy, says in the body of its response.
fn quote(body: &str, url: &Url) -> String {
    // The path is left out, because its words, such as `cluster`, would be taken for API keys.
    let mut server = url.clone();
    server.set_path("");
    ollin_http::redact_message(&ollin_http::server_message(body.as_bytes()), &server, [])
}

/// Builds an HTTP client that ignores the environment's proxy settings, so that only the replica sees the admin key.
fn client() -> anyhow::Result<Client> {
    ollin_http::direct_client().build().context("an HTTP client")
}

fn no_answer(error: reqwest::Error, url: &Url) -> anyhow::Error {
    anyhow!(error).context(format!("no replica answers at {url}: is it running, and is this its port?"))
}

async fn send(request: RequestBuilder, url: &Url) -> anyhow::Result<Response> {
    let response = send_allowing_error_status(request, url).await?;
    if !response.status().is_success() {
        bail!("{url} answered {}: {}", response.status(), quote(&response.text().await.unwrap_or_default(), url));
    }
    Ok(response)
}

pub(crate) async fn send_allowing_error_status(request: RequestBuilder, url: &Url) -> anyhow::Result<Response> {
    let (client, request) = request.build_split();
    let request = request.with_context(|| format!("no request can be sent to {url}"))?;
    let key = request.headers().get(admin_key::HEADER).cloned();
    let response = client.execute(request).await.map_err(|error| no_answer(error, url))?;
    if response.status() == StatusCode::UNAUTHORIZED {
        bail!("{url} asks for the admin key: {}", admin_key::advice(key.as_ref()));
    }
    Ok(response)
}
