//! Runs one `bb` process.

use std::io::{self, Read, Seek, SeekFrom};
use std::path::{Path, PathBuf};
use std::process::{ExitStatus, Stdio};

use rustix::process::{Pid, Signal, kill_process_group, setpriority_process};
use tempfile::TempDir;
use tokio::process::{Child, Command};

use crate::call::VerifyCall;
use crate::error::VerifierError;
use crate::verifier::VerifierConfig;

/// The niceness of [`Priority::Low`]. With a higher value, a busy host would give `bb` too little time to finish before its timeout.
const LOW_PRIORITY_NICENESS: i32 = 5;
/// The number of bytes at the end of `bb`'s output that are kept for error messages.
const OUTPUT_TAIL_BYTES: u64 = 300;

/// The `bb` program, with the folder that holds its setup points and its temporary files.
#[derive(Debug)]
pub(crate) struct Bb {
    pub(crate) config: VerifierConfig,
    pub(crate) directory: PathBuf,
}

/// The end of a `bb verify` call that neither crashed nor timed out.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum VerifyExit {
    Accepted,
    /// `bb` exited with 1. Either the proof is invalid, or `bb` cannot work.
    Refused {
        output: String,
    },
}

/// The scheduling priority of a `bb` process.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Priority {
    /// The replica's own priority, for self-tests and for the proofs that an attestation waits for.
    Normal,
    /// A lower priority, for the proofs that anybody can send. A flood of them then does not delay Raft's heartbeats.
    Low,
}

/// A running `bb`. Dropping it kills the whole process group, because `BB_BINARY_PATH` may be a script that starts the real program.
struct RunningBb(Child);

impl Bb {
    /// Returns the folder of the setup points.
    pub(crate) fn points_directory(&self) -> PathBuf {
        self.directory.join("crs")
    }

    /// Returns what `bb --version` prints.
    pub(crate) async fn version(&self) -> Result<String, VerifierError> {
        let work = self.temporary_directory()?;
        let (status, output) = self.run(self.command().arg("--version"), work.path(), Priority::Normal).await?;
        if status.success() { Ok(output) } else { Err(VerifierError::Failed { status, output }) }
    }

    /// Writes the call's files, and runs `bb verify` on them.
    pub(crate) async fn verify(&self, call: &VerifyCall, priority: Priority) -> Result<VerifyExit, VerifierError> {
        let (work, mut command) = (self.temporary_directory()?, self.command());
        command.args(call.leading);
        for file in &call.files {
            let path = work.path().join(file.name);
            tokio::fs::write(&path, &file.content).await.map_err(|error| self.files_error(error))?;
            command.arg(file.option).arg(path);
        }
        let (status, output) = self.run(command.args(call.trailing), work.path(), priority).await?;
        match status.code() {
            Some(0) => Ok(VerifyExit::Accepted),
            Some(1) => Ok(VerifyExit::Refused { output }),
            Some(_) | None => Err(VerifierError::Failed { status, output }),
        }
    }

    pub(crate) fn files_error(&self, error: io::Error) -> VerifierError {
        VerifierError::Files { directory: self.directory.clone(), error }
    }

    /// Returns a command with an environment of its own. `bb` takes options from variables such as `BB_SCHEME`, and the replica's
    /// variables may hold secrets.
    fn command(&self) -> Command {
        let mut command = Command::new(&self.config.binary);
        command.env_clear().env("CRS_PATH", self.points_directory());
        command.env("HARDWARE_CONCURRENCY", self.config.threads.to_string()).stdin(Stdio::null()).process_group(0);
        command
    }

    fn temporary_directory(&self) -> Result<TempDir, VerifierError> {
        tempfile::tempdir_in(&self.directory).map_err(|error| self.files_error(error))
    }

    /// Runs `command` to its end, and returns its exit status and the end of its output.
    async fn run(&self, command: &mut Command, work: &Path, priority: Priority) -> Result<(ExitStatus, String), VerifierError> {
        let files_error = |error| self.files_error(error);
        let mut output = tempfile::tempfile_in(work).map_err(files_error)?;
        command.stdout(output.try_clone().map_err(files_error)?).stderr(output.try_clone().map_err(files_error)?);
        let start_error = |error| VerifierError::Start { binary: self.config.binary.clone(), error };
        let mut bb = RunningBb(command.spawn().map_err(start_error)?);
        if let Some(pid) = bb.pid().filter(|_| priority == Priority::Low) {
            // This fails only if the process has already ended, or if the replica itself has an even lower priority.
            let _ = setpriority_process(Some(pid), LOW_PRIORITY_NICENESS);
        }
        let ended = tokio::time::timeout(self.config.timeout, bb.0.wait()).await;
        let status = ended.map_err(|_| VerifierError::Timeout { timeout_ms: self.config.timeout.as_millis() })?;
        Ok((status.map_err(start_error)?, tail(&mut output).map_err(files_error)?))
    }
}

impl RunningBb {
    /// Returns the process id, or `None` once the process has been reaped and its id may belong to another process.
    fn pid(&self) -> Option<Pid> {
        Pid::from_raw(self.0.id()?.try_into().ok()?)
    }
}

impl Drop for RunningBb {
    fn drop(&mut self) {
        if let Some(pid) = self.pid() {
            // This fails only if the group has already ended.
            let _ = kill_process_group(pid, Signal::KILL);
        }
    }
}

/// Returns the end of a file as one line.
fn tail(file: &mut std::fs::File) -> io::Result<String> {
    let (length, mut bytes) = (file.metadata()?.len(), Vec::new());
    file.seek(SeekFrom::Start(length.saturating_sub(OUTPUT_TAIL_BYTES)))?;
    file.take(OUTPUT_TAIL_BYTES).read_to_end(&mut bytes)?;
    Ok(String::from_utf8_lossy(&bytes).split_whitespace().collect::<Vec<_>>().join(" "))
}
