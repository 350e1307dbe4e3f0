//! Reads the outlet records of a run, which list everything that left the cluster's processes.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::{fs, io};

use crate::emission::{Emission, GossipLine, LineOrigin};
use crate::line::{OutletEvent, OutletLine, OutletLineError};

/// The signatures and transactions that left all replicas during a run, across restarts. They are ordered by file name, then by
/// line.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct OutletHistory {
    /// The signatures that left a keystore, and the transactions that were sent to L1.
    pub emissions: Vec<Emission>,
    /// The signatures that were gossiped. They are kept apart because gossip only passes on what a keystore has released.
    pub gossip: Vec<GossipLine>,
    /// The number of outlet record lines that a killed process left unfinished. A replica finishes the line before it sends the
    /// signature or transaction, so nothing was sent for these lines.
    pub torn_lines: usize,
}

/// An error from reading a run's outlet records or its list of checkpoints on L1. The run cannot be judged then, because a partly
/// read record proves nothing.
#[derive(Debug, thiserror::Error)]
pub enum EvidenceReadError {
    #[error("cannot read {}", path.display())]
    Io { path: PathBuf, source: io::Error },
    /// The directory of outlet records contains an entry that is not a file.
    #[error("{} is not a file: an outlet directory holds records only", path.display())]
    NotAFile { path: PathBuf },
    /// The directory's outlet records contain no lines at all.
    #[error("{} holds no outlet line: nothing to judge", path.display())]
    Empty { path: PathBuf },
    /// A line is malformed, and it is not a last line that a killed process left unfinished.
    #[error("{file}:{line} is not a whole outlet line")]
    Line {
        file: Arc<str>,
        /// The line number, starting at 1.
        line: usize,
        source: OutletLineError,
    },
    /// The file that lists the run's checkpoints on L1 is not a valid JSON array of `ChainFact` values.
    #[error("{} holds no chain facts", path.display())]
    ChainFacts { path: PathBuf, source: serde_json::Error },
}

impl OutletHistory {
    /// Reads every file in `directory` as an outlet record.
    ///
    /// # Errors
    /// Returns an [`EvidenceReadError`] if an entry is not a complete outlet record, or if the directory holds no record.
    pub fn read(directory: &Path) -> Result<Self, EvidenceReadError> {
        let mut history = Self::default();
        for path in files_of(directory)? {
            let bytes = fs::read(&path).map_err(|source| EvidenceReadError::Io { path: path.clone(), source })?;
            let name = path.file_name().unwrap_or_default().to_string_lossy();
            history.add_record(&name, &bytes)?;
        }
        if history.emissions.is_empty() && history.gossip.is_empty() {
            return Err(EvidenceReadError::Empty { path: directory.to_path_buf() });
        }
        Ok(history)
    }

    /// Parses the contents of one outlet record and adds its lines.
    ///
    /// A malformed line is tolerated if it has no final line feed or is followed by an empty line, because a kill or a full disk
    /// then cut it short. Such lines are counted in `torn_lines`.
    ///
    /// # Errors
    /// Returns [`EvidenceReadError::Line`] for the first malformed line in any other position.
    pub fn add_record(&mut self, file: &str, bytes: &[u8]) -> Result<(), EvidenceReadError> {
        let file: Arc<str> = file.into();
        let mut lines = bytes.split_inclusive(|byte| *byte == b'\n').enumerate().peekable();
        while let Some((position, bytes)) = lines.next() {
            let line = position + 1;
            let (content, finished) = match bytes.strip_suffix(b"\n") {
                Some(content) => (content, true),
                None => (bytes, false),
            };
            match OutletLine::parse(content) {
                Ok(OutletLine { time_ms, replica, event }) => {
                    let origin = LineOrigin { file: Arc::clone(&file), line, time_ms, replica };
                    match event {
                        OutletEvent::Emitted(emitted) => self.emissions.push(Emission { origin, emitted }),
                        OutletEvent::Gossiped(signature) => self.gossip.push(GossipLine { origin, signature }),
                        OutletEvent::NodeTransaction => {}
                    }
                }
                Err(_) if content.is_empty() => {}
                Err(_) if !finished || lines.peek().is_some_and(|(_, next)| *next == b"\n") => self.torn_lines += 1,
                Err(source) => return Err(EvidenceReadError::Line { file, line, source }),
            }
        }
        Ok(())
    }
}

/// Returns the paths of the files in `directory`, sorted by name.
fn files_of(directory: &Path) -> Result<Vec<PathBuf>, EvidenceReadError> {
    let fault = |source| EvidenceReadError::Io { path: directory.to_path_buf(), source };
    let mut paths = Vec::new();
    for entry in fs::read_dir(directory).map_err(fault)? {
        let path = entry.map_err(fault)?.path();
        if !path.is_file() {
            return Err(EvidenceReadError::NotAFile { path });
        }
        paths.push(path);
    }
    paths.sort();
    Ok(paths)
}
