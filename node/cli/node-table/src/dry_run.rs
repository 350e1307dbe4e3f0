//! Implements `ollin duties import --dry-run`, which lists the duties in the official nodes' live table that Ollin would have
//! refused. It changes nothing, and needs no replica.

mod replay;
mod report;

use std::collections::BTreeSet;
use std::time::Duration;

use alloy_primitives::Address;
use anyhow::{Context, anyhow};
use ollin_client::CliError;
use ollin_l1::diagnostics::ExecutionEndpoint;
use ollin_protocol::official::Family;
use ollin_protocol::schedule::Schedule;
use ollin_schema::RefusalCode;
use url::Url;

use super::connection::{reading, with_client};
use super::postgres::LiveTable;
use replay::RollupReplay;
pub use report::DryRunReport;
use report::RollupReport;

/// The number of seconds between the blocks of every public L1.
const L1_SLOT_S: u64 = 12;
const L1_REQUEST_TIMEOUT: Duration = Duration::from_secs(10);

/// The operator's order to replay a table.
pub struct ReplayRequest<'a> {
    pub url: &'a str,
    /// The rollup to replay, or `None` for all that have rows.
    pub rollup: Option<Address>,
    pub family: Option<Family>,
    /// The attesters that count even if they have no rows.
    pub keystore: &'a BTreeSet<Address>,
    /// The L1 endpoints, separated by commas. Without any, the times of the duties are not checked.
    pub l1_rpc_urls: Option<&'a str>,
    /// False if a table without such rows is refused, because its replay shows nothing.
    pub may_be_empty: bool,
}

/// Replays the table, and returns the findings.
pub async fn replay(request: &ReplayRequest<'_>) -> Result<DryRunReport, CliError> {
    let endpoints = endpoints(request.l1_rpc_urls.unwrap_or_default())?;
    with_client(request.url, async |client| {
        let table = reading(LiveTable::open(client)).await?;
        let mut rollups = Vec::new();
        for rollup in rollups_to_replay(&table, request).await? {
            let schedule = read_schedule(&endpoints, rollup).await?;
            rollups.push(replay_rollup(&table, rollup, schedule, request.keystore).await?);
        }
        Ok(DryRunReport::new(table.schema, rollups))
    })
    .await
}

/// Returns the rollup of `--rollup`, or else all rollups that have rows.
async fn rollups_to_replay(table: &LiveTable<'_>, request: &ReplayRequest<'_>) -> Result<Vec<Address>, CliError> {
    let (version, family) = (table.schema.version, table.schema.family);
    if let Some(named) = request.family.filter(|named| *named != family) {
        let fault = format!("--family is {named}, but schema {version} belongs to nodes of {family}: check the database");
        return Err(CliError::new(RefusalCode::Family, fault));
    }
    let mut rollups = reading(table.rollups()).await?;
    rollups.retain(|found| request.rollup.is_none_or(|named| format!("{named:#x}") == *found));
    if rollups.is_empty() && !request.may_be_empty {
        let of_rollup = request.rollup.map(|named| format!(" of rollup {named}")).unwrap_or_default();
        let remedy = "check that this is the nodes' database, and try again after their next duty";
        return Err(CliError::new(
            RefusalCode::Postgres,
            format!("the table validator_duties has no duty{of_rollup} to replay: {remedy}"),
        ));
    }
    let parse = |text: &String| {
        let address = text.parse().ok().filter(|_| text.starts_with("0x"));
        address.ok_or_else(|| {
            CliError::new(RefusalCode::Postgres, format!("rollup_address is {text:?}, expected an address: use --rollup"))
        })
    };
    rollups.iter().map(parse).collect()
}

async fn replay_rollup(
    table: &LiveTable<'_>,
    rollup: Address,
    schedule: Option<Schedule>,
    keystore: &BTreeSet<Address>,
) -> Result<RollupReport, CliError> {
    let name = format!("{rollup:#x}");
    // A row with a malformed address is reported when it is replayed.
    let with_rows: BTreeSet<Address> =
        reading(table.attesters(&name)).await?.iter().filter_map(|text| text.parse().ok()).collect();
    let mut replay = RollupReplay::new(table.schema.family, rollup, &(&with_rows | keystore), schedule)?;
    let mut report = RollupReport {
        rollup,
        attesters: with_rows.len(),
        attesters_without_rows: keystore.difference(&with_rows).count(),
        times_checked: schedule.is_some(),
        ..RollupReport::default()
    };
    table.for_each_claim(&name, |claim| report.add(&claim, replay.decide(&claim))).await?;
    Ok(report)
}

fn endpoints(urls: &str) -> anyhow::Result<Vec<ExecutionEndpoint>> {
    let endpoint = |text: &str| {
        let url = Url::parse(text).ok().filter(|url| matches!(url.scheme(), "http" | "https"));
        let url = url.context("--l1-rpc-urls (ETHEREUM_HOSTS): expected L1 endpoints, each with http:// or https://")?;
        Ok(ExecutionEndpoint::new(&url, L1_REQUEST_TIMEOUT)?)
    };
    ollin_text::unquoted(urls).split(',').filter(|text| !text.trim().is_empty()).map(endpoint).collect()
}

/// Reads the rollup's schedule from the first endpoint that has it. Returns `None` if there are no endpoints.
async fn read_schedule(endpoints: &[ExecutionEndpoint], rollup: Address) -> anyhow::Result<Option<Schedule>> {
    let mut outcome = Ok(None);
    for endpoint in endpoints {
        match endpoint.rollup_schedule(rollup, L1_SLOT_S).await {
            Ok(schedule) => return Ok(Some(schedule)),
            Err(error) => outcome = Err(anyhow!(error)),
        }
    }
    outcome.with_context(|| format!("the slots of rollup {rollup} cannot be read from --l1-rpc-urls (ETHEREUM_HOSTS)"))
}
