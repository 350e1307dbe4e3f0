//! Saves a drill's history, so that `chaos judge` can check it again later. The history holds the outlet records, the checkpoints
//! on L1, the injected faults, and a record of each time that a paused replica was resumed.

use std::path::Path;

use anyhow::{Context, Result};
use ollin_chaos::ChainFact;
use serde::Serialize;

use crate::test_chain::outlet_paths;
use crate::world::World;

#[derive(Clone, Debug, Serialize)]
pub(super) struct InjectedFault {
    /// The time of the fault on the harness's clock, in milliseconds since the Unix epoch.
    pub time_ms: u64,
    /// The id of the affected replica, or 0 if the fault was not aimed at a single replica.
    pub replica: u64,
    /// A short description of the fault, such as "log wiped".
    pub what: String,
}

/// Writes a drill's history to `directory`. It holds the outlet records, the checkpoints on L1, the injected faults, and a record
/// of each time that a paused replica was resumed.
pub(super) fn write(world: &World, facts: &[ChainFact], faults: &[InjectedFault], directory: &Path) -> Result<()> {
    let outlets = directory.join("outlets");
    std::fs::create_dir_all(&outlets).with_context(|| format!("making {}", outlets.display()))?;
    for (number, path) in outlet_paths(world.directory())?.iter().enumerate() {
        std::fs::copy(path, outlets.join(format!("{number}.jsonl"))).context("copying an outlet record")?;
    }
    std::fs::write(directory.join("chain.json"), serde_json::to_vec_pretty(facts)?)?;
    std::fs::write(directory.join("wakes.json"), serde_json::to_vec_pretty(world.wakes())?)?;
    let lines = faults.iter().map(serde_json::to_string).collect::<Result<Vec<_>, _>>()?;
    std::fs::write(directory.join("faults.jsonl"), lines.join("\n") + "\n")?;
    Ok(())
}

/// Copies the replicas' log files to `directory`. They are the only evidence of why a slot was lost or a failover was slow.
pub(super) fn keep_logs(world: &World, directory: &Path) -> Result<()> {
    std::fs::create_dir_all(directory).with_context(|| format!("making {}", directory.display()))?;
    for (replica, log) in world.replicas().iter().map(|replica| (replica, replica.log_path())).filter(|(_, log)| log.is_file()) {
        let name = replica.directory().file_name().unwrap_or_default();
        std::fs::copy(&log, directory.join(name).with_extension("log")).with_context(|| format!("copying {}", log.display()))?;
    }
    Ok(())
}
