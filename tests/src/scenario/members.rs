//! Changes the cluster's membership with the operator commands while the cluster keeps building slots. Commands are also sent to
//! followers, which forward them to the leader.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use ollin_schema::view::ClusterStatus;
use serde_json::Value;

use super::failover::check_no_slot_lost;
use super::leader_removal;
use crate::cluster::TestReplicaKind;
use crate::report::ScenarioOutcome;
use crate::wait::until;
use crate::world::World;

/// The timeout for a membership command, including the time that a new replica needs to catch up.
pub(super) const COMMAND_TIMEOUT: Duration = Duration::from_secs(90);
/// The timeout for a replica's status to reflect a change to its own membership.
pub(super) const STATUS_TIMEOUT: Duration = Duration::from_secs(30);
/// The exit code of a membership change that a rule forbids.
const EXIT_REFUSED: i32 = 3;
/// The exit code of a command that timed out while waiting.
const EXIT_TIMED_OUT: i32 = 4;

pub(super) async fn run_scenario(world: &mut World) -> Result<ScenarioOutcome> {
    let mut outcome = ScenarioOutcome::new("members", &[]);
    let leader = world.wait_until_settled(super::SETTLE_TIMEOUT).await?;
    let before = status(world, leader).await?;
    let first_slot = world.clock().slot_now().saturating_add(1);
    let follower = others(&before, leader).first().copied().context("no followers")?;
    let mut ids = Vec::new();

    ids.extend(added_promoted_demoted_removed(world, &mut outcome, follower).await?);
    // Look up the leader again, because the next commands depend on it. An election on a slow machine is not a failure here.
    let leader = world.wait_until_settled(super::SETTLE_TIMEOUT).await?;
    let follower = others(&status(world, leader).await?, leader).first().copied().context("no followers")?;
    refusals(world, &mut outcome, leader, follower).await?;
    ids.extend(replaced(world, &mut outcome, follower).await?);
    ids.extend(healed(world, &mut outcome).await?);
    ids.extend(leader_removal::leaders_leave(world, &mut outcome).await?);
    ids.extend(replace_with_witness(world, &mut outcome).await?);

    let rises = ids.windows(2).all(|pair| pair[0] < pair[1]);
    outcome.check(format!("Raft ids only rise and are none of the first ones: {ids:?}"), rises && ids.iter().all(|id| *id > 3));
    let leader = world.wait_until_settled(super::SETTLE_TIMEOUT).await?;
    outcome.figure("elections", status(world, leader).await?.term.saturating_sub(before.term).to_string());
    let last_slot = world.clock().slot_now();
    world.wait_for_slot_end(last_slot).await?;
    check_no_slot_lost(world, first_slot, last_slot, &[], &mut outcome).await?;
    Ok(outcome)
}

/// Adds, promotes, demotes and removes replica 4, and returns its Raft id. After its removal, the replica must keep running and
/// report the removal, and it never starts an election.
async fn added_promoted_demoted_removed(world: &mut World, outcome: &mut ScenarioOutcome, via: u64) -> Result<Vec<u64>> {
    world.prepare_replica(4, TestReplicaKind::Full).await?;
    let file = world.cluster_file().display().to_string();
    let added = run(world, via, &["add", "4", "--cluster-file", &file]).await?;
    let (exit, answer) = world.cluster_command(via, &["promote", "4", "--timeout", "1"], COMMAND_TIMEOUT).await?;
    let code = answer.pointer("/error/code").cloned().unwrap_or_default();
    outcome.check(
        format!("a learner that does not run is waited for no longer than asked: exit {exit}, {code}"),
        exit == EXIT_TIMED_OUT,
    );
    world.replica_mut(4).start()?;
    let promoted = run(world, via, &["promote", "4"]).await?;
    outcome.check("4 voters after the promotion", voters(&promoted) == 4);
    // Wait for replica 4 to respond, because it joins the signing log before it opens its ports.
    world.wait_until_caught_up(4, STATUS_TIMEOUT).await?;
    let own = status(world, 4).await?;
    outcome.check("a replica that was added bears the id from the log", own.replica.raft_id == raft_id(&added)?);
    let demoted = run(world, via, &["demote", "4"]).await?;
    outcome.check("3 voters after the demotion", voters(&demoted) == 3);
    run(world, via, &["remove", "4"]).await?;
    check_halts(world, 4, "replica 4 was removed", outcome).await;
    world.kill(4)?;
    world.replica_mut(4).start()?;
    check_halts(world, 4, "replica 4 was removed", outcome).await;
    world.remove_replica(4)?;
    Ok(vec![raft_id(&added)?])
}

async fn refusals(world: &World, outcome: &mut ScenarioOutcome, leader: u64, via: u64) -> Result<()> {
    let (leader, voter) = (leader.to_string(), via.to_string());
    let again = run(world, via, &["promote", &voter]).await?;
    outcome.check("to promote a voter changes nothing", again.pointer("/already") == Some(&Value::Bool(true)));
    let cases: [(&[&str], &str); 4] = [
        (&["promote", "99"], "unknown_replica"),
        (&["remove", "99"], "unknown_replica"),
        (&["replace", &leader, &voter], "voter"),
        (&["heal", &voter, "--timeout", "0"], "alive"),
    ];
    for (words, code) in cases {
        let (exit, answer) = world.cluster_command(via, words, COMMAND_TIMEOUT).await?;
        let found = answer.pointer("/error/code").and_then(Value::as_str).unwrap_or("none").to_owned();
        outcome.check(format!("{}: exit {exit}, {found}", words.join(" ")), exit == EXIT_REFUSED && found == code);
    }
    Ok(())
}

/// Replaces the voter `old` with replica 5 in a single joint-consensus change. Replica 5 is started before it is a member.
/// Returns its Raft id.
async fn replaced(world: &mut World, outcome: &mut ScenarioOutcome, old: u64) -> Result<Vec<u64>> {
    world.prepare_replica(5, TestReplicaKind::Full).await?;
    world.replica_mut(5).start()?;
    check_halts(world, 5, "is no member", outcome).await;
    let via = others(&status(world, old).await?, old).first().copied().context("no other replica")?;
    let (file, name) = (world.cluster_file().display().to_string(), old.to_string());
    let replaced = run(world, via, &["replace", &name, "5", "--cluster-file", &file]).await?;
    let names: Vec<u64> =
        replaced.pointer("/voters").and_then(Value::as_array).into_iter().flatten().filter_map(Value::as_u64).collect();
    outcome.check(
        format!("one change: 5 is in, {old} is out: {names:?}"),
        names.contains(&5) && !names.contains(&old) && names.len() == 3,
    );
    check_removed(world, old, outcome).await?;
    world.wait_until_caught_up(5, STATUS_TIMEOUT).await?;
    Ok(vec![raft_id(&replaced)?])
}

/// Deletes a follower's signing log, and checks that its status recommends `ollin cluster heal`. That command, sent to another
/// replica, must bring the follower back under a new Raft id, which is returned.
pub(super) async fn healed(world: &mut World, outcome: &mut ScenarioOutcome) -> Result<Vec<u64>> {
    let leader = world.wait_until_settled(super::SETTLE_TIMEOUT).await?;
    let victim = others(&status(world, leader).await?, leader).first().copied().context("no followers")?;
    let old_id = status(world, victim).await?.replica.raft_id;
    world.replica_mut(victim).kill()?;
    std::fs::remove_dir_all(world.replica(victim).data_directory().join("consensus"))?;
    // Update the replica's `cluster.json` first. All members in its old file may have been replaced by now, and without its store
    // it would know no other replica to contact.
    world.refresh_cluster_file(victim)?;
    world.replica_mut(victim).start()?;
    check_halts(world, victim, &format!("ollin cluster heal {victim}"), outcome).await;
    let name = victim.to_string();
    let healed = run(world, leader, &["heal", &name]).await?;
    outcome.check("3 voters after the healing", voters(&healed) == 3);
    world.wait_until_caught_up(victim, STATUS_TIMEOUT).await?;
    let new_id = status(world, victim).await?.replica.raft_id;
    outcome.check(
        format!("the healed replica goes on under Raft id {new_id} instead of {old_id}"),
        new_id == raft_id(&healed)? && new_id > old_id,
    );
    Ok(vec![new_id])
}

/// Replaces a voter with a witness that has no keystore. Checks that the witness votes but cannot be made leader, and returns its
/// Raft id.
async fn replace_with_witness(world: &mut World, outcome: &mut ScenarioOutcome) -> Result<Vec<u64>> {
    let leader = world.wait_until_settled(super::SETTLE_TIMEOUT).await?;
    let old = others(&status(world, leader).await?, leader).first().copied().context("no followers")?;
    world.prepare_replica(6, TestReplicaKind::Witness).await?;
    world.replica_mut(6).start()?;
    let (file, name) = (world.cluster_file().display().to_string(), old.to_string());
    let replaced = run(world, leader, &["replace", &name, "6", "--cluster-file", &file]).await?;
    world.remove_replica(old)?;
    world.wait_until_caught_up(6, STATUS_TIMEOUT).await?;
    let look = || async {
        let shown = status(world, leader).await.ok()?;
        shown.members.into_iter().find(|member| member.id.get() == 6 && member.voter && member.witness)
    };
    let shown = until("the witness to be shown as one", STATUS_TIMEOUT, look).await;
    outcome.check(format!("the witness votes, and is shown as what it is: {:?}", shown.as_ref().err()), shown.is_ok());
    let (exit, answer) = world.cluster_command(leader, &["transfer", "--to", "6"], COMMAND_TIMEOUT).await?;
    outcome.check(format!("leadership is not transferred to a witness: exit {exit}, {answer}"), exit == EXIT_REFUSED);
    let signed = std::fs::metadata(world.replica(6).outlet_path()).map_or(0, |file| file.len());
    outcome.check("nothing has left the witness", signed == 0);
    Ok(vec![raft_id(&replaced)?])
}

/// Runs an `ollin cluster` command that must succeed, and returns its JSON output.
pub(super) async fn run(world: &World, via: u64, words: &[&str]) -> Result<Value> {
    let (exit, answer) = world.cluster_command(via, words, COMMAND_TIMEOUT).await?;
    println!("  ollin cluster {}: {answer}", words.join(" "));
    ensure!(exit == 0, "ollin cluster {}: exit {exit}, {answer}\n{}", words.join(" "), world.log_tails(6));
    Ok(answer)
}

/// Checks that replica `id` keeps running, and that its status comes to name `words` as the reason why it takes no part.
pub(super) async fn check_halts(world: &World, id: u64, words: &str, outcome: &mut ScenarioOutcome) {
    let look = || async { world.replica(id).status().await?.halted.filter(|reason| reason.contains(words)) };
    let says = until(format!("a halt with '{words}'"), STATUS_TIMEOUT, look).await;
    outcome.check(format!("replica {id} takes no part, and says why: {says:?}"), says.is_ok());
}

/// Checks that the status of replica `id` reports its removal from the cluster, and then stops the replica.
pub(super) async fn check_removed(world: &mut World, id: u64, outcome: &mut ScenarioOutcome) -> Result<()> {
    check_halts(world, id, "was removed", outcome).await;
    world.remove_replica(id)
}

/// Returns the status of replica `id`. Retries until a timeout, because a single request can fail on a busy machine.
pub(super) async fn status(world: &World, id: u64) -> Result<ClusterStatus> {
    let replica = world.replica(id);
    Ok(until(format!("the status of replica {id}"), STATUS_TIMEOUT, || replica.status()).await?)
}

/// Returns the ids of all voters in `status` except `own`.
pub(super) fn others(status: &ClusterStatus, own: u64) -> Vec<u64> {
    status.members.iter().filter(|member| member.voter && member.id.get() != own).map(|member| member.id.get()).collect()
}

pub(super) fn voters(answer: &Value) -> usize {
    answer.pointer("/voters").and_then(Value::as_array).map_or(0, Vec::len)
}

pub(super) fn raft_id(answer: &Value) -> Result<u64> {
    answer.pointer("/raft_id").and_then(Value::as_u64).context("no Raft id in the answer")
}
