//! A log collector that reads a process's output from a pipe, and that a test can make hang.

use std::ffi::OsString;
use std::fs::File;
use std::io::Write;
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};

use anyhow::Result;
use nix::fcntl::OFlag;
use nix::sys::signal::Signal;
use nix::sys::stat::Mode;
use nix::sys::wait::{WaitPidFlag, waitpid};
use nix::unistd::{Pid, mkfifo};

use crate::child::{Child, ProcessSpec};
use crate::network::which;

/// A process that copies a named pipe to a log file, until it is dropped.
#[derive(Debug)]
pub struct LogCollector {
    pipe: PathBuf,
    reader: Child,
}

impl LogCollector {
    /// Starts a collector that appends to the file `log`.
    ///
    /// # Errors
    /// When the pipe or the process cannot be created.
    pub fn start(log: &Path) -> Result<Self> {
        let pipe = log.with_extension("pipe");
        mkfifo(&pipe, Mode::S_IRUSR | Mode::S_IWUSR)?;
        // The reader opens the pipe for writing too, so that it outlasts a restart of the process that logs.
        let arguments = vec!["-c".into(), r#"exec cat 0<> "$0""#.into(), pipe.clone().into()];
        let spec = ProcessSpec {
            name: "log collector".into(),
            program: which("sh")?,
            arguments,
            environment: [].into(),
            log: log.into(),
        };
        Ok(Self { pipe, reader: Child::start(spec)? })
    }

    /// Returns the words that, in front of a command, send the command's output to this collector.
    ///
    /// # Errors
    /// When there is no shell.
    pub fn prefix(&self) -> Result<Vec<OsString>> {
        Ok(vec![which("sh")?.into(), "-c".into(), r#"exec "$@" > "$0" 2>&1"#.into(), self.pipe.clone().into()])
    }

    /// Stops the collector and fills its pipe, so that the next write to the pipe blocks.
    ///
    /// # Errors
    /// When the collector is gone.
    pub fn hang(&self) -> Result<()> {
        self.reader.signal(Signal::SIGSTOP)?;
        waitpid(Pid::from_raw(self.reader.pid().try_into()?), Some(WaitPidFlag::WUNTRACED))?;
        let mut pipe = File::options().write(true).custom_flags(OFlag::O_NONBLOCK.bits()).open(&self.pipe)?;
        while pipe.write(b"\n").is_ok() {}
        Ok(())
    }

    /// Lets the collector read again.
    ///
    /// # Errors
    /// When the collector is gone.
    pub fn resume(&self) -> Result<()> {
        self.reader.signal(Signal::SIGCONT)
    }
}
