//! `ollin cluster discard`: lays aside the store of a replica that is healed or removed, on its host, while it does not run.

use std::process::ExitCode;

use serde_json::json;

use crate::cli::DiscardArgs;
use crate::refusal::{Refusal, require_access};

/// Lays the store aside and says where. Exit codes: 0 done, 3 refused.
pub(crate) fn run(arguments: &DiscardArgs) -> ExitCode {
    let DiscardArgs { data_directory, confirm, json } = arguments;
    let store = data_directory.join("consensus");
    if let Err(refusal) = require_access(&store, "cluster discard") {
        return refusal.report(*json);
    }
    match ollin_consensus::discard_store(&store, *confirm) {
        Ok(aside) => {
            let path = aside.display().to_string();
            if *json {
                println!("{}", json!({ "done": "discarded", "replica": confirm, "aside": path }));
            } else {
                println!("the store of replica {confirm} lies in {path}; it is of no further use and may be deleted");
            }
            ExitCode::SUCCESS
        }
        Err(error) => Refusal::of("discard", format!("{:#}", anyhow::Error::new(error))).report(*json),
    }
}
