//! Tests every operator command from a table of cases. Each case checks the command's help text, its `--json` output on success
//! and on refusal, and the exit code of the refusal.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, Result};
use serde_json::Value;

use crate::child::run;
use crate::clock::now_ms;
use crate::port;
use crate::program::command;
use crate::report::ScenarioOutcome;
use crate::world::World;

/// The timeout for one command.
const COMMAND_TIMEOUT: Duration = Duration::from_secs(60);
/// The exit code of an `ollin` command that failed, for example because it could not connect.
const EXIT_FAILED: i32 = 1;
const EXIT_REFUSED: i32 = 3;
/// The maximum number of retries of a command that fails with `not_leader` because leadership has moved.
const MAX_NOT_LEADER_RETRIES: usize = 5;
/// An address whose private key nobody has.
const KEYLESS_ADDRESS: &str = "0x00000000000000000000000000000000000000ff";

/// The place where an `ollin` command does its work, either a running replica or local files.
#[derive(Clone, Copy, PartialEq, Eq)]
enum CommandTarget {
    /// The command is sent to a replica's admin port.
    Replica,
    /// The command only reads and writes local files.
    Files,
}

struct CommandCase {
    words: Vec<String>,
    at: CommandTarget,
    /// Text that the command's help must contain, in addition to `--json`.
    help: &'static str,
    /// Arguments with which the command succeeds, and a field that its JSON output must have. `None` if another scenario covers
    /// the successful case.
    done: Option<(Vec<String>, &'static str)>,
    /// Arguments with which the command must be refused, and the error code that it must give. The code is `None` for a command
    /// that reports invalid input in its normal output instead of as an error. The whole field is `None` if another scenario
    /// covers the refusal.
    refused: Option<(Vec<String>, Option<&'static str>)>,
}

pub(super) async fn run_scenario(world: &mut World) -> Result<ScenarioOutcome> {
    let mut outcome = ScenarioOutcome::new("commands", &["command", "help", "done", "refused"]);
    let leader = world.wait_until_settled(super::SETTLE_TIMEOUT).await?;
    let created = world.created();
    outcome.check(format!("cluster create --json says what it made: {created}"), created.pointer("/cluster_id").is_some());
    for case in table(world, leader)? {
        let name = case.words.join(" ");
        let helped = help(world, &case, &mut outcome).await?;
        let done = match &case.done {
            Some((arguments, field)) => {
                let (exit, answer) = run_json(world, leader, &case, arguments).await?;
                outcome.check(
                    format!("{name}: exit {exit}, {field} in {}", brief(&answer)),
                    exit == 0 && answer.get(field).is_some(),
                );
                format!("{exit}, {field}")
            }
            None => String::new(),
        };
        let Some((arguments, code)) = &case.refused else {
            outcome.table.row([name, helped.to_string(), done, String::new()]);
            continue;
        };
        let (mut exit, mut answer) = run_json(world, leader, &case, arguments).await?;
        // On a slow machine leadership may have moved, so retry at the new leader.
        for _ in 0..MAX_NOT_LEADER_RETRIES {
            if answer.pointer("/error/code").is_none_or(|code| code != "not_leader") {
                break;
            }
            let (leader, _) = world.wait_for_leader(None, super::SETTLE_TIMEOUT).await?;
            (exit, answer) = run_json(world, leader, &case, arguments).await?;
        }
        let found = answer.pointer("/error/code").and_then(Value::as_str);
        let says = answer.pointer("/error/message").and_then(Value::as_str).is_some_and(|message| message.len() > 10);
        let held = exit == EXIT_REFUSED && found == *code && (says || code.is_none());
        let found = found.unwrap_or("not valid").to_owned();
        outcome.check(format!("{name}: refused with {exit}, {found}: {}", brief(&answer)), held);
        outcome.table.row([name, helped.to_string(), done, format!("{exit}, {found}")]);
    }
    let nowhere = format!("http://127.0.0.1:{}", port::free(1)?.first().context("no free port")?);
    let silent = CommandCase {
        words: vec!["duties".to_owned(), "list".to_owned()],
        at: CommandTarget::Files,
        help: "",
        done: None,
        refused: None,
    };
    let (exit, answer) = run_json(world, leader, &silent, &["--admin-url".to_owned(), nowhere]).await?;
    let names_cause =
        answer.pointer("/error/message").and_then(Value::as_str).is_some_and(|message| message.contains("127.0.0.1"));
    outcome.check(format!("nobody listens: exit {exit}, {}", brief(&answer)), exit == EXIT_FAILED && names_cause);
    offline(world, leader, &mut outcome).await?;
    Ok(outcome)
}

fn table(world: &World, leader: u64) -> Result<Vec<CommandCase>> {
    let follower =
        world.replicas().iter().map(crate::replica::ReplicaProcess::id).find(|id| *id != leader).context("no follower")?;
    let (leader, follower) = (leader.to_string(), follower.to_string());
    let file = world.cluster_file().display().to_string();
    let made = world.directory().join("made").display().to_string();
    let garbage = world.directory().join("garbage.json");
    std::fs::write(&garbage, "{\"format\": \"ollin-interchange\"}")?;
    let garbage = garbage.display().to_string();
    let exported = world.directory().join("all-duties.json").display().to_string();
    let saved = world.directory().join("saved-archive").display().to_string();
    let data = world.replica(leader.parse()?).directory().join("data").display().to_string();
    let attester = world.l1_info().validators.first().context("no attesters")?.address.to_string();
    let certificates_of_leader =
        world.replica(leader.parse()?).variable("OLLIN_CLUSTER_DIRECTORY").context("none is set")?.to_owned();
    let words = |text: &str| -> Vec<String> { text.split_whitespace().map(str::to_owned).collect() };
    let list = |arguments: &[&str]| -> Vec<String> { arguments.iter().map(|word| (*word).to_owned()).collect() };
    let case = |name: &str, at, help, done: Option<(&[&str], &'static str)>, refused: (&[&str], &'static str)| CommandCase {
        words: words(name),
        at,
        help,
        done: done.map(|(arguments, field)| (list(arguments), field)),
        refused: (refused != (&[], "")).then(|| (list(refused.0), (!refused.1.is_empty()).then_some(refused.1))),
    };
    let replica = ["--replica", "1=127.0.0.1:7001"];
    let certificates = [&["--out", made.as_str()], replica.as_slice()].concat();
    Ok(vec![
        case(
            "cluster certificates",
            CommandTarget::Files,
            "certificates",
            Some((&certificates, "cluster_id")),
            (&certificates, "certificates"),
        ),
        case("cluster create", CommandTarget::Replica, "once", None, (&[], "exists")),
        case(
            "cluster add",
            CommandTarget::Replica,
            "learner",
            Some((&[&follower, "--cluster-file", &file], "already")),
            (&["99", "--cluster-file", &file], "cluster_file"),
        ),
        case("cluster promote", CommandTarget::Replica, "voter", Some((&[&follower], "already")), (&["99"], "unknown_replica")),
        case("cluster demote", CommandTarget::Replica, "learner", None, (&["99"], "unknown_replica")),
        case("cluster remove", CommandTarget::Replica, "for good", None, (&["99"], "unknown_replica")),
        case("cluster replace", CommandTarget::Replica, "in one change", None, (&[&leader, &follower], "voter")),
        case("cluster heal", CommandTarget::Replica, "new Raft id", None, (&[&follower, "--timeout", "0"], "alive")),
        case(
            "cluster transfer",
            CommandTarget::Replica,
            "leadership",
            Some((&["--to", &leader], "leader")),
            (&["--to", "99"], "unknown_replica"),
        ),
        case(
            "cluster drain",
            CommandTarget::Replica,
            "away from",
            Some((&["--replica", &follower, "--undo"], "message")),
            (&["--replica", "99"], "unreachable"),
        ),
        case("cluster proceed-without", CommandTarget::Replica, "is down", None, (&[&follower], "not_waiting")),
        case("cluster upgrade", CommandTarget::Replica, "next one", Some((&[], "already")), (&[], "")),
        case(
            "cluster recover",
            CommandTarget::Files,
            "as a new cluster",
            None,
            (
                &[
                    "--from-survivor",
                    "--replica",
                    &leader,
                    "--data-directory",
                    &data,
                    "--cluster-directory",
                    &certificates_of_leader,
                ],
                "running",
            ),
        ),
        case(
            "cluster discard",
            CommandTarget::Files,
            "aside",
            None,
            (&["--data-directory", &data, "--confirm", &leader], "discard"),
        ),
        case(
            "duties list",
            CommandTarget::Replica,
            "bound duties",
            Some((&["--limit", "3"], "duties")),
            (&["--data-directory", &data], "running"),
        ),
        case(
            "duties export",
            CommandTarget::Replica,
            "stop line",
            Some((&["--out", &exported], "stop_line")),
            (&["--attester", KEYLESS_ADDRESS], "export"),
        ),
        case("duties import", CommandTarget::Replica, "before this cluster is created", None, (&[&garbage], "file")),
        case("duties missed", CommandTarget::Replica, "reason", Some((&[], "missed")), (&["--data-directory", &data], "running")),
        case("duties verify", CommandTarget::Files, "offline", Some((&[&data], "valid")), (&[&garbage], "")),
        case(
            "archive save",
            CommandTarget::Files,
            "running or stopped",
            Some((&[&saved, "--data-directory", &data], "checkpoint")),
            (&[&saved, "--data-directory", &data], "not_empty"),
        ),
        case("attester add", CommandTarget::Replica, "from the next slot on", None, (&[KEYLESS_ADDRESS], "no_key")),
        case(
            "attester unfreeze",
            CommandTarget::Replica,
            "audit",
            None,
            (&[&attester, "--last-seen", "1", "--reason", "none"], "rejected"),
        ),
        case("attester release", CommandTarget::Replica, "irrevocably", None, (&[&attester, "--last-slot", "1"], "rejected")),
    ])
}

/// Runs the command with `--help`, and checks that the help contains the expected text.
async fn help(world: &World, case: &CommandCase, outcome: &mut ScenarioOutcome) -> Result<bool> {
    let name = case.words.join(" ");
    let arguments = [case.words.clone(), vec!["--help".to_owned()]].concat();
    let (status, said) = run(command(&name, &arguments, world.directory().join("help.log"))?, COMMAND_TIMEOUT).await?;
    let held = status.success() && said.contains(case.help) && said.contains("--json") && said.contains("Usage");
    outcome.check(format!("{name} --help speaks of {:?} and of --json", case.help), held);
    Ok(held)
}

/// Runs a command with `--json`, and returns its exit code and the JSON object that it printed.
async fn run_json(world: &World, at: u64, case: &CommandCase, arguments: &[String]) -> Result<(i32, Value)> {
    let mut words = [case.words.as_slice(), arguments, &["--json".to_owned()]].concat();
    if case.at == CommandTarget::Replica && !arguments.iter().any(|word| word == "--data-directory") {
        let key = world.directory().join("admin-key").display().to_string();
        words.extend(["--admin-url".to_owned(), world.replica(at).admin().url().to_owned(), "--api-key-file".to_owned(), key]);
    }
    let name = case.words.join(" ");
    // Each run gets a new log file, because output is appended to an existing file.
    let log = world.directory().join(format!("{}-{}.log", case.words.join("-"), now_ms()));
    let (status, output) = run(command(&name, &words, log)?, COMMAND_TIMEOUT).await?;
    // The output also contains standard error, before or after the JSON, so search it for the object.
    let values = |text| serde_json::Deserializer::from_str(text).into_iter::<Value>();
    let starts = output.match_indices('{').map(|(start, _)| start);
    let json = starts.filter_map(|start| values(&output[start..]).find_map(Result::ok)).find(Value::is_object);
    Ok((status.code().unwrap_or(-1), json.with_context(|| format!("{name}: no JSON in {output:?}"))?))
}

/// Checks that the `duties` commands give the same information from a stopped replica's data directory as from an admin port, and
/// do not modify the directory.
async fn offline(world: &mut World, leader: u64, outcome: &mut ScenarioOutcome) -> Result<()> {
    let follower =
        world.replicas().iter().map(crate::replica::ReplicaProcess::id).find(|id| *id != leader).context("no follower")?;
    world.kill(follower)?;
    let data = world.replica(follower).directory().join("data");
    let before = contents(&data)?;
    let at = data.display().to_string();
    let from = ["--data-directory".to_owned(), at];
    let case = |name: &str| CommandCase {
        words: name.split_whitespace().map(str::to_owned).collect(),
        at: CommandTarget::Files,
        help: "",
        done: None,
        refused: None,
    };
    let (exit, list) = run_json(world, leader, &case("duties list"), &from).await?;
    let bound = list.pointer("/total").and_then(Value::as_u64);
    outcome.check(format!("a stopped replica's duties are listed: exit {exit}, {bound:?}"), exit == 0 && bound > Some(0));
    let (_, live) = run_json(world, leader, &CommandCase { at: CommandTarget::Replica, ..case("duties list") }, &[]).await?;
    let of_cluster = |list: &Value| list.pointer("/cluster_id").cloned();
    outcome.check("of the same cluster", of_cluster(&list).is_some() && of_cluster(&list) == of_cluster(&live));
    let (exit, file) = run_json(world, leader, &case("duties export"), &from).await?;
    let line = file.pointer("/stop_line").and_then(Value::as_u64);
    let highest = list.pointer("/duties/0/slot").and_then(Value::as_u64);
    outcome.check(
        format!("they are exported, stop line {line:?}, highest slot {highest:?}: exit {exit}"),
        exit == 0 && line.is_some() && line >= highest,
    );
    let (exit, missed) = run_json(world, leader, &case("duties missed"), &from).await?;
    outcome.check(format!("what it missed is shown: exit {exit}"), exit == 0 && missed.get("missed").is_some());
    let (exit, verified) = run_json(world, leader, &case("duties verify"), &from[1..]).await?;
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

fn brief(answer: &Value) -> String {
    answer.to_string().chars().take(120).collect()
}
