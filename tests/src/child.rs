//! Runs child processes that write to a log file and are killed when the test harness exits.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::fs::OpenOptions;
use std::path::{Path, PathBuf};
use std::process::{Child as Process, Command, ExitStatus, Stdio};
use std::time::Duration;

use anyhow::{Context, Result, bail};
use nix::sys::signal::{Signal, kill};
use nix::sys::wait::{Id, WaitPidFlag, waitid};
use nix::unistd::Pid;

use crate::wait::until;

#[derive(Clone, Debug)]
pub struct ProcessSpec {
    /// The name of the process in error messages.
    pub name: String,
    pub program: PathBuf,
    pub arguments: Vec<OsString>,
    /// The environment variables. Apart from these, the child inherits only `PATH`, `HOME`, `TMPDIR` and `OLLIN_CACHE`.
    pub environment: BTreeMap<String, String>,
    /// The file that standard output and standard error are appended to.
    pub log: PathBuf,
}

/// A child process, which is killed when this handle is dropped.
#[derive(Debug)]
pub struct Child {
    recipe: ProcessSpec,
    process: Process,
    exit_status: Option<ExitStatus>,
}

impl Child {
    /// Starts the process that `recipe` describes. It runs under `setpriv`, so that the kernel kills it when the calling thread
    /// exits for any reason.
    ///
    /// # Errors
    /// When the program or `setpriv` (util-linux) cannot be started.
    pub fn start(recipe: ProcessSpec) -> Result<Self> {
        if !recipe.program.is_file() {
            bail!("{}: there is no program {}", recipe.name, recipe.program.display());
        }
        let log = OpenOptions::new().create(true).append(true).open(&recipe.log);
        let log = log.with_context(|| format!("opening {}", recipe.log.display()))?;
        let mut command = Command::new("setpriv");
        command.args(["--pdeathsig", "KILL", "--"]).arg(&recipe.program).args(&recipe.arguments);
        command.env_clear().envs(kept_environment()).envs(&recipe.environment);
        command.stdin(Stdio::null()).stdout(log.try_clone()?).stderr(log);
        let process = command.spawn().with_context(|| format!("starting {} by setpriv (util-linux)", recipe.name))?;
        Ok(Self { recipe, process, exit_status: None })
    }

    /// Returns the process id. This is the program's own id, because `setpriv` replaces itself with the program.
    pub fn pid(&self) -> u32 {
        self.process.id()
    }

    /// Returns the path of the file that receives the process's output.
    pub fn log(&self) -> &Path {
        &self.recipe.log
    }

    /// Sends `signal`. After SIGSTOP, this blocks until the process has stopped. The kernel gives that signal to one thread, and
    /// on a busy machine the other threads can go on working until that thread runs.
    ///
    /// # Errors
    /// When the process is gone.
    pub fn signal(&self, signal: Signal) -> Result<()> {
        let pid = Pid::from_raw(self.pid().try_into().context("process id")?);
        kill(pid, signal).with_context(|| format!("{signal} to {}", self.recipe.name))?;
        if signal == Signal::SIGSTOP {
            let flags = WaitPidFlag::WSTOPPED | WaitPidFlag::WEXITED | WaitPidFlag::WNOWAIT;
            waitid(Id::Pid(pid), flags).with_context(|| format!("waiting for {} to stop", self.recipe.name))?;
        }
        Ok(())
    }

    /// Returns the exit status, or `None` if the process is still running.
    pub fn exit_status(&mut self) -> Option<ExitStatus> {
        if self.exit_status.is_none() {
            self.exit_status = self.process.try_wait().ok().flatten();
        }
        self.exit_status
    }

    /// Kills the process with SIGKILL and blocks until it has exited.
    ///
    /// # Errors
    /// When the signal cannot be sent.
    pub fn kill(&mut self) -> Result<()> {
        if self.exit_status().is_some() {
            return Ok(());
        }
        self.process.kill().with_context(|| format!("killing {}", self.recipe.name))?;
        self.exit_status = Some(self.process.wait()?);
        Ok(())
    }

    /// Blocks the thread until the process has exited. This is meant for `Drop` implementations, which cannot await, after they
    /// have sent a signal that stops the process at once.
    pub fn wait(&mut self) {
        self.exit_status = self.process.wait().ok();
    }

    /// Waits for the process to exit by itself, and returns its status.
    ///
    /// # Errors
    /// When the process is still running after `max_wait`.
    pub async fn wait_for_exit(&mut self, max_wait: Duration) -> Result<ExitStatus> {
        let name = format!("end of {}", self.recipe.name);
        let ended = until(name, max_wait, || std::future::ready(self.exit_status())).await?;
        Ok(ended)
    }

    /// Sends SIGTERM to the process, and kills it if it has not exited within `max_wait`.
    ///
    /// # Errors
    /// When a signal cannot be sent.
    pub async fn terminate(&mut self, max_wait: Duration) -> Result<ExitStatus> {
        if let Some(status) = self.exit_status() {
            return Ok(status);
        }
        self.signal(Signal::SIGTERM)?;
        if self.wait_for_exit(max_wait).await.is_err() {
            self.kill()?;
        }
        self.exit_status.context("a killed process has a status")
    }

    /// Returns the last `lines` lines of the process's output.
    pub fn tail(&self, lines: usize) -> String {
        tail(&self.recipe.log, lines)
    }
}

impl Drop for Child {
    fn drop(&mut self) {
        // SIGKILL also ends a process that is paused by SIGSTOP.
        if self.kill().is_err() {
            tracing::warn!(name = self.recipe.name, pid = self.pid(), "child could not be ended");
        }
    }
}

/// Returns the last `lines` lines of the file at `path`, or an empty string if it cannot be read.
pub fn tail(path: &Path, lines: usize) -> String {
    let text = std::fs::read_to_string(path).unwrap_or_default();
    let all: Vec<&str> = text.lines().collect();
    all[all.len().saturating_sub(lines)..].join("\n")
}

/// Runs the process that `recipe` describes to completion, and returns its exit status and the contents of its log.
///
/// # Errors
/// When the process does not exit within `max_wait`.
pub async fn run(recipe: ProcessSpec, max_wait: Duration) -> Result<(ExitStatus, String)> {
    let log = recipe.log.clone();
    let mut child = Child::start(recipe)?;
    let status = child.wait_for_exit(max_wait).await?;
    Ok((status, std::fs::read_to_string(log)?))
}

/// Returns the only environment variables that children inherit. All others are dropped, so that a developer's shell cannot
/// change a test's result.
fn kept_environment() -> impl Iterator<Item = (&'static str, OsString)> {
    ["PATH", "HOME", "TMPDIR", "OLLIN_CACHE"].into_iter().filter_map(|name| Some((name, std::env::var_os(name)?)))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn shell(directory: &Path, script: &str) -> ProcessSpec {
        ProcessSpec {
            name: "shell".into(),
            program: "/bin/sh".into(),
            arguments: vec!["-c".into(), script.into()],
            environment: BTreeMap::from([("COLOUR".into(), "green".into())]),
            log: directory.join("log"),
        }
    }

    #[tokio::test]
    async fn running_a_child_process_returns_its_exit_status_and_output() {
        let directory = tempfile::tempdir().unwrap();
        let recipe = shell(directory.path(), "echo $COLOUR; exit 7");
        let (status, output) = run(recipe, Duration::from_secs(10)).await.unwrap();
        assert_eq!((status.code(), output.as_str()), (Some(7), "green\n"));
    }

    #[test]
    fn a_child_process_has_stopped_when_sending_sigstop_returns() {
        let directory = tempfile::tempdir().unwrap();
        let child = Child::start(shell(directory.path(), "while :; do :; done")).unwrap();
        for signal in [Signal::SIGSTOP, Signal::SIGSTOP, Signal::SIGCONT].repeat(100) {
            child.signal(signal).unwrap();
            let status = std::fs::read_to_string(format!("/proc/{}/status", child.pid())).unwrap();
            assert_eq!(status.contains("T (stopped)"), signal == Signal::SIGSTOP, "{status}");
        }
    }

    #[tokio::test]
    async fn a_child_process_that_ignores_sigterm_is_killed() {
        let directory = tempfile::tempdir().unwrap();
        let recipe = shell(directory.path(), "trap '' TERM; echo up; while :; do sleep 0.05; done");
        let mut child = Child::start(recipe).unwrap();
        let log = child.log().to_owned();
        let up = || std::future::ready(std::fs::read_to_string(&log).ok().filter(|text| text.contains("up")));
        until("the shell's word", Duration::from_secs(10), up).await.unwrap();
        let status = child.terminate(Duration::from_millis(100)).await.unwrap();
        assert_eq!(status.code(), None, "ended by a signal");
    }
}
