//! The state of this replica's copy of another replica's archive, for the status and for the restart.

use std::fmt;

use ollin_archiver::Progress;
use ollin_protocol::units::ReplicaId;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct CopyStatus {
    pub running: Option<RunningCopy>,
    /// The reason why a copy that is needed is not running.
    pub failure: Option<String>,
    /// True once a copy has passed its checks. The process must then restart to use it.
    pub is_ready: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RunningCopy {
    pub source: ReplicaId,
    pub step: CopyStep,
    /// The progress of the download, in bytes.
    pub progress: Progress,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CopyStep {
    Downloading,
    /// All files have arrived, and are being compared with L1 and read once in full.
    Checking,
}

impl fmt::Display for RunningCopy {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.step {
            CopyStep::Downloading => write!(f, "copying the archive of replica {}: {}", self.source, self.progress.in_bytes()),
            CopyStep::Checking => write!(f, "checking the archive that was copied from replica {}", self.source),
        }
    }
}
