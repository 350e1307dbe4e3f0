//! Shifts the clock of a single replica, using Debian's libfaketime.

use std::path::PathBuf;

use anyhow::{Context, Result};

use crate::replica::ReplicaProcess;

/// The effect that a shift of the wall clock has on the replica's monotonic clock.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MonotonicClock {
    /// The monotonic clock keeps running normally.
    Real,
    /// The monotonic clock jumps with the wall clock, which never happens on a real machine. Timers then fire early, late, or not
    /// until the shift is undone.
    Faked,
}

/// A control that shifts the clock of a running replica.
#[derive(Debug)]
pub struct FakeClock(PathBuf);

impl FakeClock {
    /// Configures `replica` to load libfaketime from its next start on. Its clock stays correct until `set_offset` is called.
    ///
    /// # Errors
    /// When libfaketime is not installed.
    pub fn install(replica: &mut ReplicaProcess, monotonic: MonotonicClock) -> Result<Self> {
        let dial = Self(replica.directory().join("clock"));
        dial.set_offset(0)?;
        replica.set_env("LD_PRELOAD", library()?.display().to_string());
        replica.set_env("FAKETIME_TIMESTAMP_FILE", dial.0.display().to_string());
        replica.set_env("FAKETIME_CACHE_DURATION", "1");
        if monotonic == MonotonicClock::Real {
            replica.set_env("FAKETIME_DONT_FAKE_MONOTONIC", "1");
        }
        Ok(dial)
    }

    /// Configures `replica` to run without libfaketime from its next start on.
    pub fn uninstall(replica: &mut ReplicaProcess) {
        for name in ["LD_PRELOAD", "FAKETIME_TIMESTAMP_FILE", "FAKETIME_CACHE_DURATION", "FAKETIME_DONT_FAKE_MONOTONIC"] {
            replica.unset_env(name);
        }
    }

    /// Sets the replica's clock `seconds` ahead of the machine's clock, or behind it if negative. The change takes effect within
    /// a second.
    ///
    /// # Errors
    /// When libfaketime's offset file cannot be written.
    pub fn set_offset(&self, seconds: i64) -> Result<()> {
        let new = self.0.with_extension("new");
        std::fs::write(&new, format!("{seconds:+}\n"))?;
        std::fs::rename(new, &self.0).context("setting a clock")
    }
}

/// Returns the path of the libfaketime library that the Debian or Ubuntu package installs.
fn library() -> Result<PathBuf> {
    for place in std::fs::read_dir("/usr/lib").context("/usr/lib")?.flatten() {
        let path = place.path().join("faketime/libfaketimeMT.so.1");
        if path.is_file() {
            return Ok(path);
        }
    }
    anyhow::bail!("there is no libfaketimeMT.so.1 under /usr/lib: apt-get install libfaketime")
}
