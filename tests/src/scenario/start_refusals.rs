//! The scenario that checks that misconfigured replicas and invalid `cluster create` commands exit with a helpful error message.

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::{Context, Result};

use crate::child::{ProcessSpec, run};
use crate::port;
use crate::program::command;
use crate::report::ScenarioOutcome;
use crate::world::World;

/// The time within which a process must exit when it refuses to start.
const REFUSAL_TIMEOUT: Duration = Duration::from_secs(60);
/// An L1 address at which no contract is deployed.
const EMPTY_ADDRESS: &str = "0x00000000000000000000000000000000DeaDBeef";

pub(super) async fn run_scenario(world: &mut World) -> Result<ScenarioOutcome> {
    let mut outcome = ScenarioOutcome::new("start-refusals", &[]);
    bad_keystore(world, &mut outcome).await?;
    let fresh = |case: &str, change: &[(&str, String)]| isolated_recipe(world, case, change);
    check_refused(
        "wrong registry",
        fresh("wrong-registry", &[("REGISTRY_CONTRACT_ADDRESS", EMPTY_ADDRESS.into())])?,
        &[EMPTY_ADDRESS],
        &mut outcome,
    )
    .await?;
    // The location is a local path, so that the replica downloads nothing.
    let mut testnet = fresh("testnet", &[("NETWORK_CONFIG_LOCATION", "/nowhere/networks.json".into())])?;
    if let Some(last) = testnet.arguments.last_mut() {
        *last = "testnet".into();
    }
    check_refused("testnet without its file", testnet, &["/nowhere/networks.json", "NETWORK_CONFIG_LOCATION"], &mut outcome)
        .await?;
    let member = world.replicas().last().context("no replicas")?;
    let data = member.data_directory().display().to_string();
    check_refused(
        "a data directory in use",
        fresh("same-data", &[("DATA_DIRECTORY", data.clone())])?,
        &[&data, "stop that one first"],
        &mut outcome,
    )
    .await?;
    // Start a second process with a running replica's id but its own data directory. It falls back to that replica's cluster
    // port, which is in use.
    let mut twin = fresh("same-id", &[])?;
    twin.environment.remove("OLLIN_CLUSTER_LISTEN");
    let cluster_port = member.ports().cluster.to_string();
    check_refused("a replica id in use", twin, &[&cluster_port, "`ollin cluster heal"], &mut outcome).await?;
    creation(world, &mut outcome).await?;
    Ok(outcome)
}

/// Checks that a replica refuses to start with a keystore that lacks `feeRecipient`, and that the error names the file and the
/// field.
async fn bad_keystore(world: &World, outcome: &mut ScenarioOutcome) -> Result<()> {
    let good = std::fs::read_to_string(world.directory().join("keystore.json"))?;
    let mut keystore: serde_json::Value = serde_json::from_str(&good)?;
    let validator = keystore.pointer_mut("/validators/0").and_then(|one| one.as_object_mut()).context("our own keystore")?;
    validator.remove("feeRecipient");
    let path = world.directory().join("bad-keystore.json");
    std::fs::write(&path, keystore.to_string())?;
    let path = path.display().to_string();
    let recipe = isolated_recipe(world, "bad-keystore", &[("KEY_STORE_DIRECTORY", path.clone())])?;
    check_refused("keystore without feeRecipient", recipe, &[&path, "feeRecipient"], outcome).await
}

/// Checks that `ollin cluster create` is refused without the admin key, and when the cluster already exists.
async fn creation(world: &World, outcome: &mut ScenarioOutcome) -> Result<()> {
    let url = world.replicas().first().context("no replicas")?.admin().url().to_owned();
    let create = vec!["cluster".to_owned(), "create".into(), "--admin-url".into(), url];
    let keyless = command("cluster create", &create, world.directory().join("create-keyless.log"))?;
    check_refused("creation without the admin key", keyless, &["admin key"], outcome).await?;
    let key_file = world.directory().join("admin-key").display().to_string();
    let again = [create, vec!["--api-key-file".into(), key_file]].concat();
    let again = command("cluster create", &again, world.directory().join("create-again.log"))?;
    check_refused("a second creation", again, &["exists"], outcome).await
}

/// Returns the last replica's launch configuration with the environment variables in `change` overridden. It gets its own data
/// directory, ports and log file, so that only `change` can make the start fail.
fn isolated_recipe(world: &World, case: &str, change: &[(&str, String)]) -> Result<ProcessSpec> {
    let member = world.replicas().last().context("no replicas")?;
    let mut recipe = member.process_spec(&format!("{case}.log"));
    recipe.name = case.to_owned();
    let ports = port::free(4)?;
    let own = BTreeMap::from([
        ("DATA_DIRECTORY", world.directory().join(case).display().to_string()),
        ("AZTEC_PORT", ports[0].to_string()),
        ("AZTEC_ADMIN_PORT", ports[1].to_string()),
        ("P2P_PORT", ports[2].to_string()),
        ("OLLIN_CLUSTER_LISTEN", format!("127.0.0.1:{}", ports[3])),
    ]);
    recipe.environment.extend(own.into_iter().map(|(name, value)| (name.to_owned(), value)));
    recipe.environment.remove("OLLIN_OUTLET_RECORD");
    recipe.environment.extend(change.iter().map(|(name, value)| ((*name).to_owned(), value.clone())));
    Ok(recipe)
}

async fn check_refused(case: &str, recipe: ProcessSpec, words: &[&str], outcome: &mut ScenarioOutcome) -> Result<()> {
    let ran = run(recipe, REFUSAL_TIMEOUT).await;
    let output = ran.as_ref().map_or("", |(_, output)| output.as_str());
    let lower = output.to_lowercase();
    let missing: Vec<&&str> = words.iter().filter(|word| !lower.contains(&word.to_lowercase())).collect();
    let says = output.lines().rev().find(|line| !line.trim().is_empty()).unwrap_or("it still runs");
    outcome.check(
        format!("{case} is refused: {says:.100}"),
        ran.as_ref().is_ok_and(|(status, _)| status.code().is_some_and(|code| code != 0)),
    );
    outcome.check(format!("{case}: the message names {words:?} (missing {missing:?})"), missing.is_empty());
    Ok(())
}
