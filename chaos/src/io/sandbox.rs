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

use tempfile::TempDir;

use super::image::FileSystemImage;
use super::inspect::{InspectionResult, Inspector};
use super::journal::{FileChange, JournalParseError, parse};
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

/// An error from setting up a worker's temporary directories or from running a disk fault test in them.
#[derive(Debug, thiserror::Error)]
pub enum SandboxError {
    /// A file, directory or child process cannot be used.
    #[error("cannot use {path}")]
    Io {
        path: PathBuf,
        #[source]
        source: io::Error,
    },
    /// The journal of file operations is malformed.
    #[error(transparent)]
    Journal(#[from] JournalParseError),
    /// The library loaded with `LD_PRELOAD` wrote no journal of file operations, so it is probably not `ollin-faulty-disk`.
    #[error("{layer} wrote no journal: is it the library of crate ollin-faulty-disk?")]
    NoJournal { layer: PathBuf },
}

impl Sandbox {
    pub(super) fn new(program: &Path, layer: &Path) -> Result<Self, SandboxError> {
        let failed = |path: &str| {
            let path = PathBuf::from(path);
            move |source| SandboxError::Io { path, source }
        };
        let disk = TempDir::with_prefix("chaos-io-").map_err(failed("the directory for temporary files"))?;
        let memory = TempDir::with_prefix_in("chaos-io-", "/dev/shm").map_err(failed("/dev/shm"))?;
        let place = RunDirectories { data: disk.path().join(DATA), memory: memory.path().to_owned() };
        fs::create_dir(&place.data).map_err(failed("the directory for stores"))?;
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
    pub(super) fn record(&mut self, life: &[String], fault: Option<&str>) -> Result<Recording, SandboxError> {
        for root in [&self.place.data, &self.place.memory] {
            empty(root).map_err(|source| SandboxError::Io { path: root.clone(), source })?;
        }
        self.run(life, fault)
    }

    /// Runs `chaos io-life` with the arguments in `life` on the files that are already in the directories, and records its file
    /// operations.
    pub(super) fn run(&mut self, life: &[String], fault: Option<&str>) -> Result<Recording, SandboxError> {
        let failed = |path: &Path| {
            let path = path.to_owned();
            move |source| SandboxError::Io { path, source }
        };
        drop(fs::remove_file(&self.journal));
        let mut command = Command::new(&self.program);
        command.arg("io-life").arg("--data").arg(&self.place.data).arg("--memory").arg(&self.place.memory).args(life);
        let roots = format!("{DATA}={}:{MEMORY}={}", self.place.data.display(), self.place.memory.display());
        command.env("LD_PRELOAD", &self.layer).env("FAULTY_DISK_ROOTS", roots).env("FAULTY_DISK_JOURNAL", &self.journal);
        if let Some(fault) = fault {
            command.env("FAULTY_DISK_FAULT", fault);
        }
        let complaints = self.journal.with_file_name("complaints");
        let error_output = fs::File::create(&complaints).map_err(failed(&complaints))?;
        command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(error_output);
        let mut child = command.spawn().map_err(failed(&self.program))?;
        let deadline = Instant::now() + PROCESS_TIMEOUT;
        let status = loop {
            if let Some(status) = child.try_wait().map_err(failed(&self.program))? {
                break status;
            }
            if Instant::now() > deadline {
                child.kill().map_err(failed(&self.program))?;
                break child.wait().map_err(failed(&self.program))?;
            }
            std::thread::sleep(Duration::from_millis(2));
        };
        let journal = match fs::read(&self.journal) {
            Ok(journal) => journal,
            Err(_) => return Err(SandboxError::NoJournal { layer: self.layer.clone() }),
        };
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
    pub(super) fn restore(&self, image: &FileSystemImage, whole: bool) -> Result<(), SandboxError> {
        for replica in REPLICAS.into_iter().filter(|replica| whole || *replica == SUBJECT) {
            let contents = ImageSubtree { image, prefix: format!("{DATA}/{replica}/") };
            contents.replace(&self.place.store(replica))?;
            let contents = ImageSubtree { image, prefix: format!("{MEMORY}/{replica}/") };
            contents.replace(&self.place.anchor(replica))?;
        }
        let told = image.files.get(&format!("{DATA}/told")).map_or(&[][..], Vec::as_slice);
        let path = self.place.event_file();
        fs::write(&path, told).map_err(|source| SandboxError::Io { path, source })
    }

    /// Reports what the replica under test would load from the restored files.
    pub(super) fn inspect(&mut self) -> Result<InspectionResult, SandboxError> {
        self.ask(None)
    }

    /// Flips `bit` in the stored snapshot, then reports what the replica under test would load.
    pub(super) fn inspect_damaged(&mut self, bit: Bit) -> Result<InspectionResult, SandboxError> {
        self.ask(Some(bit))
    }

    fn ask(&mut self, damaged: Option<Bit>) -> Result<InspectionResult, SandboxError> {
        self.inspector.inspect(damaged).map_err(|source| SandboxError::Io { path: self.program.clone(), source })
    }

    /// Reads the grants, votes and other events that the test has written to its event file.
    pub(super) fn events(&self) -> Result<Vec<RunEvent>, SandboxError> {
        let path = self.place.event_file();
        match fs::read(&path) {
            Ok(text) => Ok(RunEvent::parse_all(&text)),
            Err(source) => Err(SandboxError::Io { path, source }),
        }
    }
}

/// The part of a disk image whose paths start with `prefix`.
struct ImageSubtree<'a> {
    image: &'a FileSystemImage,
    prefix: String,
}

impl ImageSubtree<'_> {
    /// Replaces the contents of `directory` with these files. The directory itself is kept, so its inode does not change.
    fn replace(&self, directory: &Path) -> Result<(), SandboxError> {
        let lay = || -> io::Result<()> {
            fs::create_dir_all(directory)?;
            empty(directory)?;
            for path in self.image.directories.iter().filter_map(|path| path.strip_prefix(&self.prefix)) {
                fs::create_dir_all(directory.join(path))?;
            }
            for (path, bytes) in &self.image.files {
                if let Some(path) = path.strip_prefix(&self.prefix) {
                    fs::write(directory.join(path), bytes)?;
                }
            }
            Ok(())
        };
        lay().map_err(|source| SandboxError::Io { path: directory.to_owned(), source })
    }
}

fn empty(directory: &Path) -> io::Result<()> {
    for entry in fs::read_dir(directory)? {
        let path = entry?.path();
        if path.is_dir() { fs::remove_dir_all(path)? } else { fs::remove_file(path)? }
    }
    Ok(())
}
