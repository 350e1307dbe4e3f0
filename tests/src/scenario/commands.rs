//! Tests every operator command: its help text, its `--json` output on success and on refusal, and the exit code of the refusal.
//! Other scenarios cover the successes and refusals that are missing here.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, ensure};
use serde_json::Value;

use crate::cluster::run_ollin;
use crate::port;
use crate::report::ScenarioOutcome;
use crate::world::World;

/// The exit code of an `ollin` command that failed, for example because it could not connect.
const EXIT_FAILED: i32 = 1;
const EXIT_REFUSED: i32 = 3;
/// An address whose private key nobody has.
const KEYLESS_ADDRESS: &str = "0x00000000000000000000000000000000000000ff";

/// Each command, with words that its help must contain.
const HELP: [(&str, &str); 23] = [
    ("cluster certificates", "certificates"),
    ("cluster create", "once"),
    ("cluster add", "learner"),
    ("cluster promote", "voter"),
    ("cluster demote", "learner"),
    ("cluster remove", "for good"),
    ("cluster replace", "in one change"),
    ("cluster heal", "new Raft id"),
    ("cluster transfer", "leadership"),
    ("cluster drain", "away from"),
    ("cluster proceed-without", "is down"),
    ("cluster upgrade", "next one"),
    ("cluster recover", "as a new cluster"),
    ("cluster discard", "aside"),
    ("duties list", "bound duties"),
    ("duties export", "stop line"),
    ("duties import", "before this cluster is created"),
    ("duties missed", "reason"),
    ("duties verify", "offline"),
    ("archive save", "running or stopped"),
    ("attester add", "may have begun"),
    ("attester unfreeze", "audit"),
    ("attester release", "irrevocably"),
];
/// The words that mark a command line which works on local files or names its own admin port.
const LOCAL_WORDS: [&str; 4] = ["certificates", "verify", "--data-directory", "--admin-url"];

pub(super) async fn run_scenario(world: &mut World) -> Result<ScenarioOutcome> {
    let mut outcome = ScenarioOutcome::new("commands", &[]);
    let leader = world.wait_until_settled(super::SETTLE_TIMEOUT).await?;
    let created = world.created();
    outcome.check(format!("cluster create --json says what it made: {created}"), created.pointer("/cluster_id").is_some());
    for (name, words) in HELP {
        let said = run_ollin(world.directory(), &Vec::from_iter(name.split(' ').chain(["--help"]))).await?;
        let is_helpful = said.code == Some(0) && [words, "--json", "Usage"].iter().all(|words| said.text.contains(words));
        outcome.check(format!("{name} --help speaks of {words:?} and of --json"), is_helpful);
    }
    succeed(world, leader, &mut outcome).await?;
    refuse(world, leader, &mut outcome).await?;
    let (exit, answer) =
        run_json(world, leader, &format!("duties list --admin-url http://127.0.0.1:{}", port::free(1)?[0])).await?;
    let names_cause = answer["error"]["message"].to_string().contains("127.0.0.1");
    outcome.check(format!("nobody listens: exit {exit}, {answer}"), exit == EXIT_FAILED && names_cause);
    offline(world, leader, &mut outcome).await?;
    Ok(outcome)
}

/// Checks that commands succeed, and that the result of each has a certain field.
async fn succeed(world: &World, leader: u64, outcome: &mut ScenarioOutcome) -> Result<()> {
    let (follower, here, data) = (world.others(leader)[0], world.directory().display(), world.replica(leader).data_directory());
    for (line, field) in [
        (format!("cluster certificates --out {here}/made --replica 1=127.0.0.1:7001"), "cluster_id"),
        (format!("cluster add {follower} --cluster-file {}", world.cluster_file().display()), "already"),
        (format!("cluster promote {follower}"), "already"),
        (format!("cluster transfer --to {leader}"), "leader"),
        (format!("cluster drain --replica {follower} --undo"), "message"),
        ("cluster upgrade".to_owned(), "already"),
        ("duties list --limit 3".to_owned(), "duties"),
        (format!("duties export --out {here}/all-duties.json"), "stop_line"),
        ("duties missed".to_owned(), "missed"),
        (format!("duties verify {}", data.display()), "valid"),
        (format!("archive save {here}/saved-archive --data-directory {}", data.display()), "checkpoint"),
    ] {
        let (exit, answer) = run_json(world, leader, &line).await?;
        outcome.check(
            format!("{line}: exit {exit}, {field} in {:.120}", answer.to_string()),
            exit == 0 && answer.get(field).is_some(),
        );
    }
    Ok(())
}

/// Checks that commands are refused with a certain error code. Two of them find the files that [`succeed`] has written.
async fn refuse(world: &World, leader: u64, outcome: &mut ScenarioOutcome) -> Result<()> {
    let (follower, here, attester) =
        (world.others(leader)[0], world.directory().display(), world.l1_info().validators[0].address);
    let data = format!("--data-directory {}", world.replica(leader).data_directory().display());
    let certificates = world.replica(leader).variable("OLLIN_CLUSTER_DIRECTORY").context("none is set")?;
    let garbage = world.write_file("garbage.json", r#"{"format": "ollin-interchange"}"#)?.display().to_string();
    for (line, code) in [
        (format!("cluster certificates --out {here}/made --replica 1=127.0.0.1:7001"), "certificates"),
        ("cluster create".to_owned(), "exists"),
        (format!("cluster add 99 --cluster-file {}", world.cluster_file().display()), "cluster_file"),
        ("cluster promote 99".to_owned(), "unknown_replica"),
        ("cluster demote 99".to_owned(), "unknown_replica"),
        ("cluster remove 99".to_owned(), "unknown_replica"),
        (format!("cluster replace {leader} {follower}"), "voter"),
        (format!("cluster heal {follower} --timeout 0"), "alive"),
        ("cluster transfer --to 99".to_owned(), "unknown_replica"),
        ("cluster drain --replica 99".to_owned(), "unreachable"),
        (format!("cluster proceed-without {follower}"), "not_waiting"),
        (format!("cluster recover --from-survivor --replica {leader} {data} --cluster-directory {certificates}"), "running"),
        (format!("cluster discard {data} --confirm {leader}"), "discard"),
        (format!("duties list {data}"), "running"),
        (format!("duties export --attester {KEYLESS_ADDRESS}"), "export"),
        (format!("duties import {garbage}"), "file"),
        (format!("duties missed {data}"), "running"),
        (format!("archive save {here}/saved-archive {data}"), "not_empty"),
        (format!("attester add {KEYLESS_ADDRESS}"), "no_key"),
        (format!("attester unfreeze {attester} --last-seen 1 --reason none"), "rejected"),
        (format!("attester release {attester} --last-slot 1"), "rejected"),
    ] {
        let (exit, answer) = run_json(world, leader, &line).await?;
        let error = &answer["error"];
        let has_message = error["message"].as_str().is_some_and(|message| message.len() > 10);
        outcome.check(format!("{line}: exit {exit}, {error}"), exit == EXIT_REFUSED && error["code"] == code && has_message);
    }
    // This command reports invalid input in its normal result.
    let (exit, answer) = run_json(world, leader, &format!("duties verify {garbage}")).await?;
    outcome
        .check(format!("garbage is not valid: exit {exit}, {answer}"), exit == EXIT_REFUSED && answer["error"]["code"].is_null());
    Ok(())
}

/// Runs a command with `--json`, at replica `at` unless it is local. Returns its exit code and the JSON object that it printed.
async fn run_json(world: &World, at: u64, line: &str) -> Result<(i32, Value)> {
    let words = Vec::from_iter(line.split(' ').chain(["--json"]));
    let is_local = words.iter().any(|word| LOCAL_WORDS.contains(word));
    let said = if is_local { run_ollin(world.directory(), &words).await? } else { world.ollin(at, &words).await? };
    ensure!(said.json.is_object(), "{line}: no JSON in {:?}", said.text);
    Ok((said.code.unwrap_or(-1), said.json))
}

/// Checks that the `duties` commands give the same information from a stopped replica's data directory as from an admin port, and
/// do not modify the directory.
async fn offline(world: &mut World, leader: u64, outcome: &mut ScenarioOutcome) -> Result<()> {
    let follower = world.others(leader)[0];
    world.kill(follower)?;
    let data = world.replica(follower).data_directory();
    let before = contents(&data)?;
    let from = format!("--data-directory {}", data.display());
    let (exit, list) = run_json(world, leader, &format!("duties list {from}")).await?;
    let bound = list.pointer("/total").and_then(Value::as_u64);
    outcome.check(format!("a stopped replica's duties are listed: exit {exit}, {bound:?}"), exit == 0 && bound > Some(0));
    let (_, live) = run_json(world, leader, "duties list").await?;
    let of_cluster = |list: &Value| list.pointer("/cluster_id").cloned();
    outcome.check("of the same cluster", of_cluster(&list).is_some() && of_cluster(&list) == of_cluster(&live));
    let (exit, file) = run_json(world, leader, &format!("duties export {from}")).await?;
    let line = file.pointer("/stop_line").and_then(Value::as_u64);
    let highest = list.pointer("/duties/0/slot").and_then(Value::as_u64);
    outcome.check(
        format!("they are exported, stop line {line:?}, highest slot {highest:?}: exit {exit}"),
        exit == 0 && line.is_some() && line >= highest,
    );
    let (exit, missed) = run_json(world, leader, &format!("duties missed {from}")).await?;
    outcome.check(format!("what it missed is shown: exit {exit}"), exit == 0 && missed.get("missed").is_some());
    let (exit, verified) = run_json(world, leader, &format!("duties verify {}", data.display())).await?;
    outcome.check(format!("its audit is verified: exit {exit}"), exit == 0 && verified.get("valid") == Some(&Value::Bool(true)));
    outcome.check("reading has changed nothing in its directory", contents(&data)? == before);
    world.restart(follower).await
}

/// Returns the path and contents of every file under `directory`.
fn contents(directory: &Path) -> Result<BTreeMap<PathBuf, Vec<u8>>> {
    let mut found = BTreeMap::new();
    let mut open = vec![directory.to_owned()];
    while let Some(next) = open.pop() {
        for entry in std::fs::read_dir(&next)? {
            let path = entry?.path();
            if path.is_dir() {
                open.push(path);
            } else {
                let bytes = std::fs::read(&path)?;
                found.insert(path, bytes);
            }
        }
    }
    Ok(found)
}
