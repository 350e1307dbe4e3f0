//! Compares `ollin keys` with the official tools. Both must produce the same keys and staker output, the official tool must open
//! our files, and an official node must start with our keystore.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use serde_json::Value;

use crate::child::ProcessSpec;
use crate::cluster::{CommandOutput, run_ollin};
use crate::official::{self, OfficialNodeProcess};
use crate::report::ScenarioOutcome;
use crate::wait::until;
use crate::world::World;

const WAIT_TIMEOUT: Duration = Duration::from_secs(240);
const RECIPIENT: &str = "--fee-recipient=0x0000000000000000000000000000000000000000000000000000000000000111";
const MNEMONIC: &str = "zoo zoo zoo zoo zoo zoo zoo zoo zoo zoo zoo zoo zoo zoo zoo zoo zoo zoo zoo zoo zoo zoo zoo vote";

pub(super) async fn run_scenario(world: &World) -> Result<ScenarioOutcome> {
    let mut outcome = ScenarioOutcome::new("official-keys", &[]);
    let folder = &world.directory().join("official-keys");
    let at = |name: &str| folder.join(name).display().to_string();
    let read = |name: &str| std::fs::read_to_string(at(name)).with_context(|| at(name));
    std::fs::create_dir_all(folder)?;
    std::fs::write(at("words"), MNEMONIC)?;
    let l1 = format!("--l1-rpc-urls={}", world.l1_info().rpc_url);
    let status = ollin(folder, &["sequencer", "status", &l1]).await?;
    let gse = format!("--gse-address={}", status["gse"].as_str().context("no GSE")?);

    let (words, keys, output) = (at("words"), at("keys"), at("ours.json"));
    let new = [
        "keys",
        "new",
        RECIPIENT,
        "--count=2",
        "--from-mnemonic",
        &words,
        "--encrypted",
        "--out",
        &keys,
        "--staker-output",
        &output,
    ];
    ollin(folder, &new).await?;
    let new = ["new", RECIPIENT, "--count=2", "--publisher-count=1", "--mnemonic", MNEMONIC, "--staker-output", &gse, &l1];
    aztec(folder, &[&new[..], &["--data-dir", &at("theirs")]].concat()).await?;
    let expected = read("theirs/key1_staker_output.json")?;
    outcome.check("the staker output is the official one, byte for byte", read("ours.json")? == expected);
    let ours = ollin(folder, &["keys", "list", &keys]).await?;
    outcome.check(
        "attesters, publishers and recipients are the official ones",
        ours == ollin(folder, &["keys", "list", &at("theirs")]).await?,
    );
    aztec(folder, &["staker", "--from", &at("keys/keystore.json"), "--output", &at(""), &gse, &l1]).await?;
    outcome.check("the official tool opens our encrypted ETH and BLS keys", read("keystore_staker_output.json")? == expected);

    // Put an unencrypted keystore next to the encrypted one, so that the official node has to load both.
    ollin(folder, &["keys", "new", RECIPIENT, "--out", &at("plain")]).await?;
    std::fs::rename(at("plain/keystore.json"), at("keys/plain.json"))?;
    let node = OfficialNodeProcess::with_keystore(world.l1_info(), &folder.join("node"), &keys).await?;
    let started = || async {
        let log = std::fs::read_to_string(node.log()).ok()?;
        log.lines().find(|line| line.contains("Started validator with addresses")).map(str::to_lowercase)
    };
    let started = until("the official validator", WAIT_TIMEOUT, started).await?;
    let listed = ollin(folder, &["keys", "list", &keys]).await?;
    let attesters = listed["attesters"].as_array().into_iter().flatten().filter_map(|attester| attester["address"].as_str());
    let count = attesters.filter(|attester| started.contains(attester)).count();
    outcome.check(format!("the official node starts with {count} of our 3 attesters"), count == 3);
    Ok(outcome)
}

/// Runs an `ollin` command that needs no replica, and returns its JSON output.
pub(super) async fn ollin(folder: &Path, words: &[&str]) -> Result<Value> {
    let output = run_ollin(folder, &[words, &["--json"]].concat()).await?.ensure_success()?;
    ensure!(output.json.is_object(), "no JSON in {}", output.text);
    Ok(output.json)
}

async fn aztec(folder: &Path, words: &[&str]) -> Result<()> {
    let spec = ProcessSpec {
        name: "aztec validator-keys".to_owned(),
        program: official::launcher_path()?,
        arguments: ["validator-keys"].iter().chain(words).map(Into::into).collect(),
        environment: BTreeMap::new(),
        log: folder.join(format!("aztec-{}.log", words[0])),
    };
    CommandOutput::of(spec, WAIT_TIMEOUT).await?.ensure_success().map(drop)
}
