//! A command that runs at the end of a rehearsal, however this process ends.

use std::process::Stdio;
use std::time::Duration;

use anyhow::{Context, Result};
use tokio::process::Child;
use tokio::time::timeout;

use crate::release::ReleaseHost;

const TIMEOUT: Duration = Duration::from_secs(10);

/// A shell that runs a command once its input is closed. The kernel closes that input if this process is killed, and so does
/// `sshd` if the connection ends.
pub(crate) struct Cleanup(Child);

impl Cleanup {
    pub(crate) fn schedule(host: &dyn ReleaseHost, words: &[&str]) -> Result<Self> {
        let mut command = host.command("sh", &[&["-c", r#"read -r _; exec "$@""#, "ollin-cleanup"], words].concat())?;
        // Ctrl-C does not reach another process group.
        command.process_group(0).kill_on_drop(false).stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::null());
        Ok(Self(command.spawn().context("`sh` cannot be run: check PATH")?))
    }

    /// Runs the command now, and waits for it. A slow command goes on alone.
    pub(crate) async fn run(mut self) {
        drop(self.0.stdin.take());
        // The command may fail because nothing is left to remove.
        drop(timeout(TIMEOUT, self.0.wait()).await);
    }
}
