//! Implements `ollin doctor`, which lists everything that keeps a replica from performing its duties, with a fix for each
//! problem.
//!
//! One run takes these steps:
//!
//! 1. [`run`] loads the replica's [`DoctorSettings`]. If they are invalid, it reports only those errors.
//! 2. [`examine`] checks the disk, the keystore, the L1 endpoints, the clock, the rollup, the blob sources and the stake. It then
//!    checks the certificates, the ports, p2p and the running replica's own status.
//! 3. Each check adds a [`CheckResult`] to the [`DoctorReport`]. A line that reports a problem carries a [`CheckCode`], which
//!    determines its severity and its fix.
//! 4. If members take no part, the diagnosis of that outage goes first, and the lines that only follow from it are left out.
//! 5. [`run`] prints the report, and derives the exit code from the most severe line.
//!
//! Invariants:
//!
//! - The doctor works whether or not the replica is running, and does not disturb it. It reads no store but the archive, takes no
//!   lock, binds no port, signs nothing, and presents no certificate to another replica.
//! - It connects only to addresses named in the settings and their files, and every wait has a timeout.
//! - No line contains a key, or the path or query of an endpoint's URL.
//! - Something that could not be checked is never reported as ok.

// These macros panic if the reader has gone. `ollin_console` has the ones to use.
#![deny(clippy::print_stdout, clippy::print_stderr)]

mod blob;
mod certificate;
mod check_code;
mod clock;
mod command;
mod disk;
mod endpoint;
mod history;
mod keystore;
mod outage;
mod p2p;
mod port;
mod replica;
mod report;
mod rollup;
mod sandbox;
mod settings;
mod stake;
mod validity;
mod verifier;

use std::io::{IsTerminal, stdout};
use std::process::ExitCode;

use ollin_console::{out, secret};
use ollin_judgement::Facts;

pub use check_code::{CheckCode, Severity};
pub use command::{DoctorArgs, run};
pub use report::{CheckResult, DoctorReport};
pub use sandbox::WrittenPath;
pub use settings::{DiskRequirements, DoctorSettings, ListedPeer, P2pCheckSettings, RollupSettings};

/// The arguments that select the report's output format.
#[derive(Debug, clap::Args)]
struct OutputArgs {
    /// Print the report as one JSON object
    #[arg(long)]
    json: bool,
}

/// Runs all checks and prints the report, with secrets hidden. If `settings` is an error, the report lists only the invalid
/// settings.
///
/// The exit code is 0 if there is no warning or failure, 1 for warnings, and 2 if something keeps this replica from performing
/// its duties.
async fn examine_and_print(settings: Result<DoctorSettings, Vec<String>>, output: &OutputArgs) -> ExitCode {
    let mut report = match settings {
        Ok(settings) => examine(&settings).await,
        Err(faults) => DoctorReport { lines: faults.into_iter().map(|fault| CheckCode::Setting.with_message(fault)).collect() },
    };
    for line in &mut report.lines {
        line.message = secret::hide_arguments(&line.message);
    }
    let text = if output.json {
        format!("{:#}\n", serde_json::json!({"verdict": report.verdict(), "checks": report.lines}))
    } else if stdout().is_terminal() && std::env::var_os("NO_COLOR").is_none() {
        format!("{report:#}")
    } else {
        report.to_string()
    };
    out!("{text}");
    ExitCode::from(match report.verdict() {
        Severity::Ok | Severity::Note => 0,
        Severity::Warn => 1,
        Severity::Fail => 2,
    })
}

/// Runs all checks and returns the report. A check is skipped if an earlier check that it depends on has failed.
pub async fn examine(settings: &DoctorSettings) -> DoctorReport {
    let mut lines = vec![CheckResult::ok("settings", format!("those of replica {} are valid", settings.replica))];
    lines.extend(settings.network.iter().map(|summary| CheckResult::ok("settings", summary.clone())));
    lines.extend(settings.network_warnings.iter().map(|warning| CheckCode::NetworkSetting.with_message(warning)));
    lines.extend(disk::examine(&settings.data_directory, &settings.written_paths, &settings.disk));
    let attesters = keystore::examine(settings, &mut lines).await;
    if let Some(config) = &settings.verifier {
        lines.push(verifier::examine(config).await);
    }
    let mut tips = None;
    if let Some(rollup) = settings.rollup.as_ref().filter(|_| settings.signs_only) {
        let endpoints = endpoint::examine(&rollup.l1, &mut lines).await;
        let status = replica::fetch_status(port::local(settings.public), settings.replica).await;
        let served = status.map(|status| status.rollups).unwrap_or_default();
        lines.extend(rollup::examine_for_signing_only(rollup, &endpoints, &served).await);
        lines.push(CheckCode::StakeUntold.with_message("registration and funds are not examined on a drop-in replica"));
    } else if let Some(rollup) = &settings.rollup {
        let endpoints = endpoint::examine(&rollup.l1, &mut lines).await;
        lines.extend(blob::check_beacons(&rollup.l1).await);
        if let Some(l1) = rollup::examine(rollup, &endpoints, &mut lines).await {
            let blobs = blob::check_sources(&l1, &endpoints, &mut lines).await;
            let old_blobs = history::check_oldest_blobs(&l1, &settings.data_directory).await.map(|line| lines.push(line));
            let stake = stake::examine(&l1, &attesters, &mut lines).await;
            let read = rollup::tips(&l1).await.map(|read| tips = Some(read));
            lines.extend(blobs.and(old_blobs).and(stake).and(read).err().map(|error| CheckCode::L1Unread.with_message(error)));
        }
    }
    lines.extend(settings.ports.as_ref().map(port::check_official_ports));
    lines.extend(validity::examine(settings));
    let status = replica::fetch_status_with_details(settings, &mut lines).await;
    if let Some(cluster) = certificate::examine(settings, &mut lines) {
        lines.extend(port::examine(settings, &cluster, status.as_ref()).await);
    }
    if let Some(p2p) = &settings.p2p {
        lines.extend(p2p::examine(p2p, status.as_ref().map(|status| &status.p2p)).await);
    }
    lines.extend(status.iter().flat_map(|status| replica::examine(status, tips)));
    let outages = status.as_ref().map(|status| Facts::of(status).outages()).unwrap_or_default();
    DoctorReport { lines: outage::put_first(&outages, settings.replica, lines) }
}
