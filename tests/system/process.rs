//! Runs a program whose exit code decides a test.

use std::path::Path;
use std::process::Stdio;

use anyhow::{Context, Result, ensure};
use tokio::process::Command;
use tokio::signal::unix::{SignalKind, signal};

/// The root of the checkout.
pub(crate) const ROOT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/..");

/// The prefixes of the variables that cargo and nextest set for a test. A cargo that inherited them would rebuild the crates whose
/// build scripts read them.
const TEST_VARIABLES: [&str; 4] = ["CARGO_PKG_", "CARGO_MANIFEST_", "CARGO_BIN_EXE_", "NEXTEST"];

/// Runs `program` in the root of the checkout with `arguments`, which are separated by spaces. Fails unless it exits with 0.
pub(crate) async fn run(program: &Path, arguments: &str) -> Result<()> {
    let shown = format!("{} {arguments}", program.display());
    println!("{shown}");
    let mut command = Command::new(program);
    command.args(arguments.split_whitespace()).current_dir(ROOT).stdin(Stdio::null());
    for (name, _) in std::env::vars_os() {
        if TEST_VARIABLES.iter().any(|prefix| name.to_string_lossy().starts_with(prefix)) {
            command.env_remove(name);
        }
    }
    // Nextest signals the whole process group. This process outlives the signal, so that nextest waits while the program removes
    // its containers.
    let _handlers = if std::env::var_os("NEXTEST").is_some() {
        vec![signal(SignalKind::interrupt())?, signal(SignalKind::terminate())?]
    } else {
        Vec::new()
    };
    let status = command.status().await.with_context(|| format!("starting {shown}"))?;
    ensure!(status.success(), "{shown} ended with {status}");
    Ok(())
}
