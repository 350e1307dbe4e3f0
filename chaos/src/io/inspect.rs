//! Reports what a replica would load if it started on a directory. The files are opened in a child process, because corrupt data
//! may crash the reader.

use std::collections::BTreeMap;
use std::io::{BufRead, BufReader, Write};
use std::path::{Path, PathBuf};
use std::process::{Child, ChildStdin, ChildStdout, Command, Stdio};
use std::sync::Arc;
use std::time::Duration;

use alloy_primitives::B256;
use anyhow::{Context, ensure};
use ollin_consensus::simulation::{ProcessId, StoredState};
use ollin_consensus::{DiskBatch, SigningLogParts, StoreTable, TableChange, format_error_chain};
use serde::{Deserialize, Serialize};

use super::run_event::duty_of_claim;
use super::scripted_run::{Bit, REPLICAS, RunDirectories, SUBJECT};
use crate::simulation::HostId;
use crate::simulation::host::cluster_file;
use crate::simulation::network::SimulatedNetwork;

/// An exclusive upper bound on the sequence numbers that a disk fault test gives its claims. Inspecting a store looks up the duty
/// of every number below it.
const CLAIM_NUMBER_LIMIT: u64 = 64;

/// The result of opening a replica's files as the replica would at startup.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum InspectionResult {
    /// The store opens and has these contents.
    Held(StoreSummary),
    /// The replica refuses to start and reports an error.
    Refused {
        /// The error message, including its chain of causes.
        message: String,
    },
    /// The process that opened the files died.
    Died {
        /// The exit status of the process, or another description of the failure.
        how: String,
    },
}

/// A summary of the state in a replica's store.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct StoreSummary {
    /// True if the anchor proves that the store is current, so the replica can start without a roll call.
    pub proven: bool,
    pub term: u64,
    /// The candidate that the replica voted for, if no leader of that term is known.
    pub candidate: Option<u64>,
    /// The term and index of the last log entry.
    pub last: Option<(u64, u64)>,
    /// The value of the log's hash chain after the last entry.
    pub chain: Option<[u8; 32]>,
    /// The size of the stored snapshot, in bytes.
    pub snapshot_bytes: usize,
    /// The signing root that the store binds for each of the test's claims, keyed by the claim's sequence number.
    pub roots: BTreeMap<u64, B256>,
}

/// Opens the files of the replica under test in the current process and summarizes them.
pub fn inspect(place: &RunDirectories) -> InspectionResult {
    match StoredState::read(&place.config(SUBJECT), &cluster_file(&REPLICAS)) {
        Ok(holding) => {
            let root = |number| holding.duties.get(&duty_of_claim(number)).map(|root| (number, *root.get()));
            let roots = (0..CLAIM_NUMBER_LIMIT).filter_map(root).collect();
            let StoredState { proven, term, candidate, last, chain, snapshot_bytes, .. } = holding;
            InspectionResult::Held(StoreSummary { proven, term, candidate, last, chain, snapshot_bytes, roots })
        }
        Err(error) => InspectionResult::Refused { message: format_error_chain(&error) },
    }
}

/// Flips a bit in the stored snapshot and writes it back through RocksDB, so that RocksDB's checksums stay valid. This imitates a
/// memory error before the write.
fn damage(place: &RunDirectories, bit: Bit) -> anyhow::Result<()> {
    let plug = SimulatedNetwork::observed(Duration::ZERO, |_| {}).wire(HostId(SUBJECT.get()), SUBJECT, ProcessId::default());
    let config = place.config(SUBJECT);
    // Remove the marker file, because it would reveal that these files are a copy and the store would not open.
    std::fs::remove_file(config.data_directory.join("replica.marker"))?;
    let SigningLogParts { disk, .. } = SigningLogParts::in_directories(&config, cluster_file(&REPLICAS), Arc::new(plug))?;
    let (key, value) = disk.scan(StoreTable::State, &[]).next().context("the store has no snapshot")??;
    let mut snapshot = value.to_vec();
    ensure!(bit.flip(&mut snapshot), "the snapshot has no bit {bit}");
    disk.write(DiskBatch { changes: vec![TableChange::Put { table: StoreTable::State, key, value: snapshot.into() }] })?;
    Ok(disk.sync()?)
}

/// Serves inspection requests from standard input until it closes, and prints one JSON line for each.
///
/// A request is an empty line, or `BYTE:BIT` to flip that bit of the stored snapshot before the inspection.
///
/// # Errors
/// Fails if a line cannot be read or written.
pub fn serve(place: &RunDirectories) -> std::io::Result<()> {
    let mut output = std::io::stdout().lock();
    for line in std::io::stdin().lock().lines() {
        let line = line?;
        let bit = if line.is_empty() { None } else { Some(line.parse::<Bit>().map_err(std::io::Error::other::<String>)?) };
        let found = match bit.map_or(Ok(()), |bit| damage(place, bit)) {
            Ok(()) => inspect(place),
            Err(error) => InspectionResult::Died { how: format!("the snapshot was not damaged: {error:#}") },
        };
        serde_json::to_writer(&mut output, &found)?;
        output.write_all(b"\n")?;
        output.flush()?;
    }
    Ok(())
}

/// A handle to the child process that opens and inspects a replica's files. The process is restarted whenever it has died.
pub struct Inspector {
    program: PathBuf,
    place: RunDirectories,
    running: Option<InspectorProcess>,
}

struct InspectorProcess {
    child: Child,
    input: ChildStdin,
    output: BufReader<ChildStdout>,
}

impl Inspector {
    /// Creates an inspector for the directories in `place`. `program` is the path of the `chaos` binary.
    pub fn new(program: PathBuf, place: RunDirectories) -> Self {
        Self { program, place, running: None }
    }

    /// Inspects the replica's current files. If `damaged` is given, that bit of the stored snapshot is flipped first.
    ///
    /// # Errors
    /// Fails if the child process cannot be started or its response cannot be parsed.
    pub fn inspect(&mut self, damaged: Option<Bit>) -> std::io::Result<InspectionResult> {
        let running = match &mut self.running {
            Some(running) => running,
            none => none.insert(InspectorProcess::start(&self.program, &self.place)?),
        };
        let mut answer = String::new();
        let question = damaged.map(|bit| bit.to_string()).unwrap_or_default() + "\n";
        let asked = running.input.write_all(question.as_bytes()).and_then(|()| running.output.read_line(&mut answer));
        if asked.is_ok() && answer.ends_with('\n') {
            return Ok(serde_json::from_str(&answer)?);
        }
        let how = running.child.wait()?.to_string();
        self.running = None;
        Ok(InspectionResult::Died { how })
    }
}

impl InspectorProcess {
    fn start(program: &Path, place: &RunDirectories) -> std::io::Result<Self> {
        let mut command = Command::new(program);
        command.arg("io-inspect").arg("--data").arg(&place.data).arg("--memory").arg(&place.memory);
        let mut child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::null()).spawn()?;
        let (Some(input), Some(output)) = (child.stdin.take(), child.stdout.take()) else {
            return Err(std::io::Error::other("a process without its pipes"));
        };
        Ok(Self { child, input, output: BufReader::new(output) })
    }
}

impl Drop for Inspector {
    fn drop(&mut self) {
        if let Some(InspectorProcess { mut child, input, .. }) = self.running.take() {
            // The child process exits when its standard input closes.
            drop(input);
            drop(child.wait());
        }
    }
}
