//! Runs `ollin node check` on the published package of 4.1.2, and on changed copies of it.

use anyhow::Result;

use crate::child::run;
use crate::official::launcher_path;
use crate::program::command;
use crate::report::ScenarioOutcome;
use crate::test_chain::{STEP_TIMEOUT, TestChain};

/// The path of the official signer's statements, from the folder of the script that launches official software.
const SCHEMA_FILE: &str = "npm/node_modules/@aztec/validator-ha-signer/dest/db/schema.js";

pub(super) async fn run_scenario(site: &TestChain, outcome: &mut ScenarioOutcome) -> Result<()> {
    let published = std::fs::read_to_string(launcher_path()?.with_file_name(SCHEMA_FILE))?;
    for (name, source, code, words) in [
        ("published", published.clone(), 0, "schema version 1"),
        ("changed-update", published.replace("AND lock_token = $7", ""), 3, "UPDATE_DUTY_SIGNED is not understood"),
        ("new-column", published.replace("error_message", "owner_token"), 3, "the column owner_token"),
        ("empty", String::new(), 3, "No SQL statement was found"),
    ] {
        let file = site.directory.join(format!("{name}.js"));
        std::fs::write(&file, source)?;
        let line = ["node".into(), "check".into(), file.display().to_string()];
        let (status, said) = run(command("node check", &line, file.with_extension("log"))?, STEP_TIMEOUT).await?;
        outcome.check(format!("`node check {name}.js` says '{words}'"), status.code() == Some(code) && said.contains(words));
    }
    Ok(())
}
