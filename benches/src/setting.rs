//! The settings of a benchmark run, and a description of the machine that it runs on.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, Result, bail};
use nix::sys::statfs::{TMPFS_MAGIC, statfs};

use crate::load::Load;
use crate::peer::{OfficialSignerProcess, SignerDatabase};

/// The settings of a benchmark run: its working directory, its reference systems, and its length.
#[derive(Clone, Debug)]
pub(crate) struct BenchSettings {
    /// The working directory. It must be on a real disk, and is emptied before and after each benchmark.
    pub(crate) directory: PathBuf,
    /// The paths of the official software. With `None`, as in a smoke run, neither etcd nor the official software is measured.
    pub(crate) peers: Option<OfficialPaths>,
    /// Another build of `ollin` with which the measured one is compared.
    pub(crate) peer_program: Option<PathBuf>,
    /// True for a very short run that only checks that the benchmarks work. Its figures are meaningless.
    pub(crate) smoke: bool,
}

/// The paths needed to run the official signer.
#[derive(Clone, Debug)]
pub(crate) struct OfficialPaths {
    /// The `node_modules` directory with the official packages.
    pub(crate) modules: PathBuf,
    /// The path of `official.mjs`, the script that drives the official signer.
    pub(crate) driver: PathBuf,
}

impl BenchSettings {
    /// Creates an empty working directory. Fails if it is on tmpfs, where a sync costs nothing.
    pub(crate) fn prepare(&self) -> Result<()> {
        if self.directory.exists() {
            fs::remove_dir_all(&self.directory)?;
        }
        fs::create_dir_all(&self.directory).with_context(|| self.directory.display().to_string())?;
        if statfs(&self.directory)?.filesystem_type() == TMPFS_MAGIC {
            bail!("{} is in memory: syncs would cost nothing; choose another --directory", self.directory.display());
        }
        Ok(())
    }

    pub(crate) const fn rounds(&self) -> usize {
        if self.smoke { 1 } else { 5 }
    }

    /// Returns the number of repetitions: `full` in a normal run, and 2 in a smoke run.
    pub(crate) const fn repetitions(&self, full: u64) -> u64 {
        if self.smoke { 2 } else { full }
    }

    /// Returns the parameters of one load test with `callers` concurrent callers.
    pub(crate) fn load(&self, callers: usize) -> Load {
        Load { callers, millis: if self.smoke { 100 } else { 1000 } }
    }

    pub(crate) fn path(&self, name: &str) -> PathBuf {
        self.directory.join(name)
    }

    /// Starts the official signer and two PostgreSQL databases for it, one with a synchronous standby and one without.
    /// Returns `None` if this run measures only Ollin.
    pub(crate) fn official(&self, name: &str) -> Result<Option<SignerWithDatabases>> {
        let Some(peers) = &self.peers else { return Ok(None) };
        let start = |kind, standby| SignerDatabase::start(&self.path(&format!("{name}-{kind}")), standby);
        let databases = [start("alone", None)?, start("with-standby", Some(Duration::ZERO))?];
        let urls = databases.each_ref().map(SignerDatabase::url);
        let signer = OfficialSignerProcess::start(&self.directory, &peers.driver, &peers.modules, &urls)?;
        Ok(Some(SignerWithDatabases { signer, _databases: databases }))
    }
}

/// A process of the official signer, with the two PostgreSQL databases that must keep running while it is used.
pub(crate) struct SignerWithDatabases {
    pub(crate) signer: OfficialSignerProcess,
    _databases: [SignerDatabase; 2],
}

/// Returns one line that describes this machine: its processor, memory and kernel, and the file system of `directory`.
pub(crate) fn machine(directory: &Path) -> String {
    let read = |path: &str| fs::read_to_string(path).unwrap_or_default();
    let field = |text: &str, name: &str| {
        let line = text.lines().find(|line| line.starts_with(name)).unwrap_or_default();
        line.split_once(':').map(|(_, value)| value.trim().to_owned()).unwrap_or_default()
    };
    let cpu = field(&read("/proc/cpuinfo"), "model name");
    let cores = std::thread::available_parallelism().map_or(0, std::num::NonZero::get);
    let memory_kib: u64 = field(&read("/proc/meminfo"), "MemTotal").trim_end_matches(" kB").parse().unwrap_or(0);
    let kernel = read("/proc/sys/kernel/osrelease");
    let mounts = read("/proc/mounts");
    let place = directory.canonicalize().unwrap_or_default();
    let mount = mounts.lines().filter_map(|line| {
        let mut words = line.split(' ').skip(1);
        Some((words.next()?, words.next()?))
    });
    let mount = mount.filter(|(at, _)| place.starts_with(at)).max_by_key(|(at, _)| at.len());
    let file_system = mount.map_or("unknown", |(_, kind)| kind);
    format!("{cpu}, {cores} cores, {} GiB, Linux {}, {file_system}", memory_kib.div_ceil(1 << 20), kernel.trim())
}

/// Returns the system's load average over the last minute.
pub(crate) fn load_average() -> String {
    let text = fs::read_to_string("/proc/loadavg").unwrap_or_default();
    text.split(' ').next().unwrap_or_default().to_owned()
}
