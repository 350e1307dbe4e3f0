//! Implements `ollin cluster upgrade`, which raises the rules version.
//!
//! With `--all`, the command repeats the request for one version.

use std::process::ExitCode;

use anyhow::Context;
use ollin_console::outln;
use ollin_schema::RulesUpgraded;
use serde::Serialize;

use crate::cli::UpgradeArgs;
use crate::http::connect;
use crate::refusal::{CliError, exit};

/// The result of the command, as `--json` prints it.
#[derive(Debug, PartialEq, Eq, Serialize)]
struct UpgradeOutput {
    /// The rules version that is now in force.
    version: u16,
    /// True if nothing was changed.
    already: bool,
    /// The versions that this command has applied, in order.
    applied: Vec<u16>,
}

pub(crate) async fn run(arguments: &UpgradeArgs) -> ExitCode {
    exit(arguments.admin.json, upgrade_and_print(arguments).await.map(|()| ExitCode::SUCCESS))
}

async fn upgrade_and_print(UpgradeArgs { all, admin }: &UpgradeArgs) -> Result<(), CliError> {
    let client = connect(admin).await?;
    let mut last_printed = None;
    let mut raise = async || {
        let upgraded = client.raise_rules().await?;
        if !admin.json {
            let end = if upgraded.already { "; no member knows a newer one" } else { "" };
            if last_printed.replace(upgraded.version) == Some(upgraded.version) {
                outln!("no member knows a newer one");
            } else {
                outln!("version {} of the rules is in force{end}", upgraded.version);
            }
        }
        Ok(upgraded)
    };
    let output = if *all {
        raise_to_newest(raise).await?
    } else {
        let RulesUpgraded { version, already } = raise().await?;
        UpgradeOutput { version, already, applied: Vec::from_iter((!already).then_some(version)) }
    };
    if admin.json {
        outln!("{}", serde_json::to_string_pretty(&output).context("the answer as JSON")?);
    }
    Ok(())
}

/// Calls `raise` until no member supports a newer version. An error names the last version that was applied before it.
async fn raise_to_newest(mut raise: impl AsyncFnMut() -> Result<RulesUpgraded, CliError>) -> Result<UpgradeOutput, CliError> {
    let mut applied = Vec::new();
    loop {
        let RulesUpgraded { version, already } = raise().await.map_err(|error| match applied.last() {
            Some(version) => error.after_change(&format!("Before that, the rules were raised to version {version}")),
            None => error,
        })?;
        if already {
            return Ok(UpgradeOutput { version, already: applied.is_empty(), applied });
        }
        applied.push(version);
    }
}

#[cfg(test)]
mod tests {
    use ollin_schema::RefusalCode;

    use super::*;

    const NEWEST: RulesUpgraded = RulesUpgraded { version: 5, already: true };

    /// Runs `--all` against a cluster that applies the versions `raised`, and then gives the answer `last`.
    async fn upgrade_all(raised: &[u16], last: Result<RulesUpgraded, CliError>) -> Result<UpgradeOutput, CliError> {
        let mut answers = raised.iter().map(|&version| Ok(RulesUpgraded { version, already: false })).chain([last]);
        raise_to_newest(async || answers.next().unwrap()).await
    }

    #[tokio::test]
    async fn upgrade_all_reports_already_only_if_it_applied_no_version() {
        assert_eq!(upgrade_all(&[4, 5], Ok(NEWEST)).await, Ok(UpgradeOutput { version: 5, already: false, applied: vec![4, 5] }));
        assert_eq!(upgrade_all(&[], Ok(NEWEST)).await, Ok(UpgradeOutput { version: 5, already: true, applied: vec![] }));
    }

    #[tokio::test]
    async fn upgrade_all_stops_at_an_error_and_names_the_version_that_it_reached() {
        for code in [RefusalCode::Unsupported, RefusalCode::Unheard, RefusalCode::Unknown] {
            let error = |message| CliError::new(code.clone(), message);
            assert_eq!(upgrade_all(&[], Err(error("no"))).await, Err(error("no")));
            let partial = upgrade_all(&[2, 3], Err(error("no"))).await.unwrap_err();
            assert_eq!(partial, error("no").after_change("Before that, the rules were raised to version 3"));
            assert_eq!(partial.report(false), ExitCode::FAILURE, "the exit code of a refusal promises that nothing has changed");
        }
    }
}
