//! `ollin doctor`: everything that keeps a replica from its duties, as one list, each red line with its cure.
//!
//! [`examine`] turns [`Settings`] into a [`Report`]; [`Ailment`] lists all that it can find.
//!
//! Invariants:
//! - it works whether or not the replica runs, and does not disturb it: it opens no store, takes no lock and no port, signs nothing, and
//!   shows no certificate to another replica;
//! - it connects only to what the settings and their files name, and waits a bounded time for each;
//! - no line holds a key, or the path or query of an endpoint;
//! - what could not be examined is never green.

mod ailment;
mod blob;
mod certificate;
mod clock;
mod disk;
mod endpoint;
mod keystore;
mod p2p;
mod port;
mod replica;
mod report;
mod rollup;
mod settings;
mod stake;

use std::io::{IsTerminal, Write, stdout};
use std::process::ExitCode;

pub use ailment::{Ailment, Verdict};
pub use report::{Line, Report};
pub use settings::{DiskNeeds, ListedPeer, P2p, Rollup, Settings};

/// How the report is printed.
#[derive(Debug, clap::Args)]
pub struct OutputArgs {
    /// Print one JSON object
    #[arg(long)]
    json: bool,
}

/// Examines a host, or lists the faults of its settings, and prints the report through `redact`. Exit code 0: no red line; 1: warnings;
/// 2: something keeps this replica from its duties.
pub async fn run(settings: Result<Settings, Vec<String>>, output: &OutputArgs, redact: fn(&str) -> String) -> ExitCode {
    let report = match settings {
        Ok(settings) => examine(&settings).await,
        Err(faults) => Report { lines: faults.into_iter().map(|fault| Ailment::Setting.found(fault)).collect() },
    };
    let text = if output.json {
        format!("{:#}\n", serde_json::json!({"verdict": report.verdict(), "checks": report.lines}))
    } else if stdout().is_terminal() && std::env::var_os("NO_COLOR").is_none() {
        format!("{report:#}")
    } else {
        report.to_string()
    };
    // Where nobody reads, the exit code still tells.
    let _ = stdout().write_all(redact(&text).as_bytes());
    ExitCode::from(match report.verdict() {
        Verdict::Ok | Verdict::Note => 0,
        Verdict::Warn => 1,
        Verdict::Fail => 2,
    })
}

/// Runs every check that its predecessors leave possible.
pub async fn examine(settings: &Settings) -> Report {
    let mut lines = vec![Line::ok("settings", format!("those of replica {} are valid", settings.replica))];
    lines.extend(disk::examine(&settings.data_directory, &settings.disk));
    let attesters = keystore::examine(settings, &mut lines).await;
    let mut tips = None;
    if let Some(rollup) = settings.rollup.as_ref().filter(|_| settings.signs_only) {
        let endpoints = endpoint::examine(&rollup.l1, &mut lines).await;
        lines.push(rollup::in_outline(rollup, &endpoints).await);
        lines.push(Ailment::StakeUntold.found("registration and funds are not examined on a replica that only signs"));
    } else if let Some(rollup) = &settings.rollup {
        let endpoints = endpoint::examine(&rollup.l1, &mut lines).await;
        lines.extend(blob::beacons(&rollup.l1).await);
        if let Some(l1) = rollup::examine(rollup, &endpoints, &mut lines).await {
            let blobs = blob::sources(&l1, &endpoints, &mut lines).await;
            let stake = stake::examine(&l1, &attesters, &mut lines).await;
            let read = rollup::tips(&l1).await.map(|read| tips = Some(read));
            lines.extend(blobs.and(stake).and(read).err().map(|error| Ailment::L1Unread.found(error)));
        }
    }
    lines.extend(settings.ports.as_ref().map(port::official));
    let status = replica::ask(port::local(settings.public), settings.replica).await;
    if let Some(cluster) = certificate::examine(settings, &mut lines) {
        lines.extend(port::examine(settings, &cluster, status.as_ref()).await);
    }
    if let Some(p2p) = &settings.p2p {
        lines.extend(p2p::examine(p2p, status.as_ref().map(replica::Status::p2p)).await);
    }
    lines.extend(match &status {
        Some(status) => replica::examine(settings, status, tips),
        None => vec![Ailment::NotRunning.found(format!("it does not answer at {}", port::local(settings.public)))],
    });
    Report { lines }
}
