//! Manages the temporary directories in which one worker of the disk fault tests runs replicas and restores disk images.
//!
//! A replica's marker file records the inode of its directory. An image can therefore be restored only into the directory in
//! which it was recorded.

use std::fs;
use std::io;
use std::os::unix::process::ExitStatusExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use tempfile::TempDir;

use super::image::FileSystemImage;
use super::inspect::{InspectionResult, Inspector};
use super::journal::{FileChange, parse};
use super::run_event::RunEvent;
use super::scripted_run::{Bit, REPLICAS, RunDirectories, SUBJECT};

/// The short name that stands for the replicas' data directory in the paths of recorded file operations.
const DATA: &str = "data";
const MEMORY: &str = "memory";
/// The wall-clock timeout of the child process that runs one disk fault test. It catches hangs that the test's simulated clock
/// cannot detect.
const PROCESS_TIMEOUT: Duration = Duration::from_secs(120);

/// The temporary directories of one worker of the disk fault tests, with the programs that run in them.
pub(super) struct Sandbox {
    place: RunDirectories,
    journal: PathBuf,
    program: PathBuf,
    layer: PathBuf,
    inspector: Inspector,
    _directories: [TempDir; 2],
}

/// The result of running a disk fault test's child process: its recorded file operations, exit status and standard error output.
pub(super) struct Recording {
    pub(super) changes: Vec<FileChange>,
    /// The signal or exit status of the process, or `None` if it exited with code 0.
    pub(super) died: Option<String>,
    pub(super) stderr: String,
}

impl Sandbox {
    pub(super) fn new(program: &Path, layer: &Path) -> Result<Self> {
        let disk = TempDir::with_prefix("chaos-io-").context("cannot use the directory for temporary files")?;
        let memory = TempDir::with_prefix_in("chaos-io-", "/dev/shm").context("cannot use /dev/shm")?;
        let place = RunDirectories { data: disk.path().join(DATA), memory: memory.path().to_owned() };
        fs::create_dir(&place.data)?;
        Ok(Self {
            journal: disk.path().join("journal"),
            inspector: Inspector::new(program.to_owned(), place.clone()),
            program: program.to_owned(),
            layer: layer.to_owned(),
            place,
            _directories: [disk, memory],
        })
    }

    /// Empties the directories, runs `chaos io-life` with the arguments in `life`, and records its file operations. `fault`
    /// selects a system call that fails, in the format of `FAULTY_DISK_FAULT`.
    pub(super) fn record(&mut self, life: &[String], fault: Option<&str>) -> Result<Recording> {
        for root in [&self.place.data, &self.place.memory] {
            empty(root)?;
        }
        self.run(life, fault)
    }

    /// Runs `chaos io-life` with the arguments in `life` on the files that are already in the directories, and records its file
    /// operations.
    pub(super) fn run(&mut self, life: &[String], fault: Option<&str>) -> Result<Recording> {
        drop(fs::remove_file(&self.journal));
        let mut command = Command::new(&self.program);
        command.arg("io-life").arg("--data").arg(&self.place.data).arg("--memory").arg(&self.place.memory).args(life);
        let roots = format!("{DATA}={}:{MEMORY}={}", self.place.data.display(), self.place.memory.display());
        command.env("LD_PRELOAD", &self.layer).env("FAULTY_DISK_ROOTS", roots).env("FAULTY_DISK_JOURNAL", &self.journal);
        if let Some(fault) = fault {
            command.env("FAULTY_DISK_FAULT", fault);
        }
        let complaints = self.journal.with_file_name("complaints");
        let error_output = fs::File::create(&complaints)?;
        command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(error_output);
        let mut child = command.spawn().with_context(|| format!("cannot start {}", self.program.display()))?;
        let deadline = Instant::now() + PROCESS_TIMEOUT;
        let status = loop {
            if let Some(status) = child.try_wait()? {
                break status;
            }
            if Instant::now() > deadline {
                child.kill()?;
                break child.wait()?;
            }
            std::thread::sleep(Duration::from_millis(2));
        };
        let journal = fs::read(&self.journal).with_context(|| {
            format!("{} wrote no journal: is it the library of crate ollin-faulty-disk?", self.layer.display())
        })?;
        let changes = parse(&journal)?;
        let complained = fs::read_to_string(&complaints).unwrap_or_default();
        let died = (!status.success()).then(|| match status.signal() {
            Some(signal) => format!("signal {signal}"),
            None => status.to_string(),
        });
        Ok(Recording { changes, died, stderr: complained })
    }

    /// Writes the files of the replica under test, and the test's list of events, from `image` back into the directories. If
    /// `whole` is set, also restores the other replicas' files.
    ///
    /// A replica gets no anchor if the image has none for it.
    pub(super) fn restore(&self, image: &FileSystemImage, whole: bool) -> Result<()> {
        for replica in REPLICAS.into_iter().filter(|replica| whole || *replica == SUBJECT) {
            replace(&self.place.store(replica), image, &format!("{DATA}/{replica}/"))?;
            replace(&self.place.anchor(replica), image, &format!("{MEMORY}/{replica}/"))?;
        }
        let told = image.files.get(&format!("{DATA}/told")).map_or(&[][..], Vec::as_slice);
        Ok(fs::write(self.place.event_file(), told)?)
    }

    /// Reports what the replica under test would load from the restored files.
    pub(super) fn inspect(&mut self) -> Result<InspectionResult> {
        Ok(self.inspector.inspect(None)?)
    }

    /// Flips `bit` in the stored snapshot, then reports what the replica under test would load.
    pub(super) fn inspect_damaged(&mut self, bit: Bit) -> Result<InspectionResult> {
        Ok(self.inspector.inspect(Some(bit))?)
    }

    /// Reads the grants, votes and other events that the test has written to its event file.
    pub(super) fn events(&self) -> Result<Vec<RunEvent>> {
        Ok(RunEvent::parse_all(&fs::read(self.place.event_file()).context("cannot read the event file")?))
    }
}

/// Replaces the contents of `directory` with the files of `image` whose paths start with `prefix`. The directory itself is kept, so
/// its inode does not change.
fn replace(directory: &Path, image: &FileSystemImage, prefix: &str) -> io::Result<()> {
    fs::create_dir_all(directory)?;
    empty(directory)?;
    for path in image.directories.iter().filter_map(|path| path.strip_prefix(prefix)) {
        fs::create_dir_all(directory.join(path))?;
    }
    for (path, bytes) in &image.files {
        if let Some(path) = path.strip_prefix(prefix) {
            fs::write(directory.join(path), bytes)?;
        }
    }
    Ok(())
}

fn empty(directory: &Path) -> io::Result<()> {
    for entry in fs::read_dir(directory)? {
        let path = entry?.path();
        if path.is_dir() { fs::remove_dir_all(path)? } else { fs::remove_file(path)? }
    }
    Ok(())
}
