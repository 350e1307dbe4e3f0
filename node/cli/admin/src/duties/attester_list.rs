//! Implements `ollin attester list`.

use std::collections::BTreeSet;
use std::process::ExitCode;

use alloy_primitives::Address;
use anyhow::Context;
use ollin_console::address::AddressList;
use ollin_console::{out, outln};
use ollin_schema::RefusalCode;

use crate::cli::duties::ListAttestersArgs;
use crate::http::connect;
use crate::refusal::CliError;
use crate::status_text::render_attesters;

pub(super) async fn run(ListAttestersArgs { attesters, attention, admin }: &ListAttestersArgs) -> Result<ExitCode, CliError> {
    let named = BTreeSet::from_iter(AddressList::join(attesters)?);
    let mut list = connect(admin).await?.attesters().await?;
    if let Some(unknown) = named.difference(&list.attesters.iter().map(|row| row.address).collect()).next() {
        return Err(unknown_attester(*unknown));
    }
    list.attesters.retain(|row| named.is_empty() || named.contains(&row.address));
    let total = list.attesters.len();
    list.attesters.retain(|row| !attention || !row.problems.is_empty());
    if admin.json {
        outln!("{}", serde_json::to_string_pretty(&list).context("the answer as JSON")?);
    } else {
        out!("{}", render_attesters(&list, total));
    }
    Ok(ExitCode::SUCCESS)
}

pub(super) fn unknown_attester(address: Address) -> CliError {
    CliError::new(
        RefusalCode::UnknownAttester,
        format!("{address} is no attester of this cluster: `ollin attester list` shows them all"),
    )
}
