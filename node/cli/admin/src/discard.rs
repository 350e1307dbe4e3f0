//! Implements `ollin cluster discard`, which moves aside the store of a replica that is being healed or was removed. The command
//! runs on the replica's host while the replica is stopped.

use ollin_console::outln;
use ollin_schema::RefusalCode;
use serde_json::json;

use crate::cli::DiscardArgs;
use crate::refusal::{CliError, require_access};

/// Moves the store aside and prints its new path.
pub(crate) fn run(arguments: &DiscardArgs) -> Result<(), CliError> {
    let DiscardArgs { data_directory, confirm, json } = arguments;
    let store = data_directory.join("consensus");
    require_access(&store, "cluster discard")?;
    let aside = ollin_consensus::discard_store(&store, *confirm)
        .map_err(|error| CliError::new(RefusalCode::Discard, format!("{:#}", anyhow::Error::new(error))))?;
    let path = aside.display().to_string();
    if *json {
        outln!("{}", json!({ "done": "discarded", "replica": confirm, "aside": path }));
    } else {
        outln!("the store of replica {confirm} was moved to {path}; it is no longer needed and may be deleted");
    }
    Ok(())
}
