//! The scenario in which the replicas verify proofs with the real `bb`, in a committee with an official validator that verifies none.

mod peers;
pub(super) mod wrapper;

use anyhow::{Context, Result};
use ollin_protocol::tx::{Tx, TxHash};
use ollin_schema::view::ProofsSection;
use serde_json::{Value, json};

use self::wrapper::{BbWrapper, with_accepted_proof, with_forged_proof};
use super::SETTLE_TIMEOUT;
use crate::child;
use crate::official::OfficialNodeProcess;
use crate::peering::{CONNECT_TIMEOUT, MixedCommittee, SUB_SLOTS};
use crate::replica::ReplicaProcess;
use crate::report::ScenarioOutcome;
use crate::rpc::Rpc;
use crate::traffic;
use crate::wait::until;
use crate::world::World;

/// The replica whose `bb` is recorded and made to fail.
const OBSERVED: u64 = 1;
/// The replica that verifies no proofs at first, as during a rolling restart that turns verification on.
const LATE: u64 = 3;

pub(super) async fn run_scenario(world: &mut World) -> Result<ScenarioOutcome> {
    let mut outcome = ScenarioOutcome::new("proofs", &[]);
    let mut wrappers = Vec::new();
    for id in [OBSERVED, 2, LATE] {
        let wrapper = BbWrapper::install(world.directory().join(format!("bb-{id}")))?;
        world.replica_mut(id).set_env("BB_BINARY_PATH", wrapper.path());
        world.replica_mut(id).set_env("PROVER_REAL_PROOFS", (id != LATE).to_string());
        wrappers.push(wrapper);
    }
    let committee = MixedCommittee::start(world, &SUB_SLOTS, &[]).await?;
    world.wait_until_settled(SETTLE_TIMEOUT).await?;
    turn_verification_on(world, &mut outcome).await?;
    compare_with_official_node(world, &wrappers[0], &mut outcome).await?;
    break_the_verifier(world, &wrappers[0], &mut outcome).await?;
    peers::gossip(world, &mut outcome).await?;
    committee.join_mesh(world).await?;
    send_as_wallet(world, &mut outcome).await?;
    wait_for_our_checkpoint(world).await?;
    peers::blocks(world, &committee, &mut outcome).await?;
    Ok(outcome)
}

/// Waits until L1 has a checkpoint that the cluster published, because the oracles need one.
async fn wait_for_our_checkpoint(world: &World) -> Result<()> {
    let has_landed = || async {
        let landed = world.chain().landed().await.ok()?;
        landed.values().any(|checkpoint| !world.other_publishers.contains(&checkpoint.publisher)).then_some(())
    };
    world.until_in_own_slots("a checkpoint of the cluster on L1", world.clock().slots(10), has_landed).await
}

/// Checks that a replica without verification passes no forged transaction to the others, and then restarts it with verification.
async fn turn_verification_on(world: &mut World, outcome: &mut ScenarioOutcome) -> Result<()> {
    let (valid, forged) = (with_accepted_proof(&private_tx(world))?, with_forged_proof(&private_tx(world))?);
    traffic::send(world.replica(LATE).public(), &valid).await?;
    // A follower reports that nobody took the transaction, and a leader does not. Either keeps it.
    drop(traffic::send(world.replica(LATE).public(), &forged).await);
    let observed = world.replica(OBSERVED);
    until("a refusal", CONNECT_TIMEOUT, || async { (counts(observed).await?.refused > 0).then_some(()) }).await?;
    let stored = [is_stored(observed, valid.hash).await?, is_stored(observed, forged.hash).await?];
    outcome.check("transactions from a replica that verifies no proofs are verified", stored == [true, false]);

    world.kill(LATE)?;
    world.replica_mut(LATE).set_env("PROVER_REAL_PROOFS", "true");
    let bb = world.replica(LATE).variable("BB_BINARY_PATH").context("the path of bb")?.to_owned();
    world.replica_mut(LATE).set_env("BB_BINARY_PATH", "/nowhere/bb");
    let (status, said) = child::run(world.replica(LATE).process_spec("without-bb.log"), SETTLE_TIMEOUT).await?;
    let names_remedy = said.contains("cannot start /nowhere/bb") && said.contains("set BB_BINARY_PATH");
    outcome.check("a replica without bb refuses to start, with the remedy", !status.success() && names_remedy);
    world.replica_mut(LATE).set_env("BB_BINARY_PATH", bb);
    world.restart(LATE).await?;
    world.wait_until_settled(SETTLE_TIMEOUT).await?;
    outcome.check("turning verification on empties the pool", !is_stored(world.replica(LATE), forged.hash).await?);
    let node: Value = world.replica(LATE).public().call("node_getNodeInfo", json!([])).await?;
    outcome.check("wallets are told to make proofs", node["realProofs"] == true);
    let report = world.replica(LATE).ollin(&["doctor"]).await?.text;
    outcome.check("the doctor runs the self-test", report.contains("accepts a valid proof and refuses an invalid one"));
    Ok(())
}

/// Has an official node and a replica validate the same forged transactions, and compares their calls of `bb` and their answers.
async fn compare_with_official_node(world: &World, ours: &BbWrapper, outcome: &mut ScenarioOutcome) -> Result<()> {
    let (directory, replica) = (world.directory().join("verifying-official"), world.replica(OBSERVED).public());
    let theirs = BbWrapper::install(directory.join("bb"))?;
    let points = world.replica(OBSERVED).directory().join("data/bb/crs");
    let official = OfficialNodeProcess::verifying_follower(world.l1_info(), &directory, &theirs.path(), &points).await?;
    for (kind, tx) in
        [("private", private_tx(world)), ("public", traffic::build_public_tx(world, &[], &[traffic::authorization()]))]
    {
        let forged = with_forged_proof(&tx)?;
        let answers = [validate(replica, &forged, json!({})).await?, validate(&official.rpc(), &forged, json!({})).await?];
        let refusal = json!({"result": "invalid", "reason": ["Invalid proof"]});
        outcome.check(
            format!("a forged {kind} transaction: both say {}", answers[0]),
            answers.iter().all(|answer| *answer == refusal),
        );
        let calls = [ours.last_call()?, theirs.last_call()?];
        outcome.check(format!("a {kind} transaction: bb gets the same arguments and files: {calls:?}"), calls[0] == calls[1]);
        let simulated = validate(replica, &forged, json!({"isSimulation": true})).await?;
        outcome.check(format!("a simulated {kind} transaction needs no proof"), simulated["result"] == "valid");
    }
    Ok(())
}

/// Breaks `bb` in five ways, and checks that none gives a verdict or fills the pool, and that the replica recovers from each.
async fn break_the_verifier(world: &World, wrapper: &BbWrapper, outcome: &mut ScenarioOutcome) -> Result<()> {
    let replica = world.replica(OBSERVED);
    let has_warning = async |expected: bool| {
        (replica.status().await?.warnings.iter().any(|warning| warning.code.as_str() == "verifier") == expected).then_some(())
    };
    for behaviour in ["missing", "hangs", "dies", "accepts-everything", "refuses-everything"] {
        let tx = with_forged_proof(&private_tx(world))?;
        wrapper.behave(behaviour)?;
        let answer = refusal(replica.public(), &tx).await;
        let is_unanswered = answer.contains("cannot answer now") && !is_stored(replica, tx.hash).await?;
        outcome.check(format!("bb {behaviour}: {answer}"), is_unanswered);
        until("the warning about the verifier", CONNECT_TIMEOUT, || has_warning(true)).await?;
        wrapper.behave("real")?;
        until("the end of the warning", CONNECT_TIMEOUT, || has_warning(false)).await?;
    }
    Ok(())
}

/// Sends forged copies of a transaction before and after the real one, which must land with its own proof on every replica.
async fn send_as_wallet(world: &World, outcome: &mut ScenarioOutcome) -> Result<()> {
    let (tx, node) = (private_tx(world), world.replica(OBSERVED).public());
    let (valid, forged) = (with_accepted_proof(&tx)?, with_forged_proof(&tx)?);
    let answer = refusal(node, &forged).await;
    outcome.check(format!("a forged transaction is refused: {answer}"), answer.contains("Invalid tx: Invalid proof"));
    traffic::send(node, &valid).await.context("the real transaction after its forged copy")?;
    traffic::send(node, &forged).await.context("a forged copy of a known transaction")?;
    traffic::slot_of(world, tx.hash).await.context("a transaction with an accepted proof")?;
    for replica in world.replicas() {
        let stored: Option<Tx> = replica.public().call("node_getTxByHash", json!([tx.hash])).await?;
        outcome.check(format!("replica {} keeps the verified proof", replica.id()), stored.as_ref() == Some(&valid));
    }
    Ok(())
}

fn private_tx(world: &World) -> Tx {
    traffic::build_tx(world, |_| {})
}

async fn validate(node: &Rpc, tx: &Tx, options: Value) -> Result<Value> {
    node.with_long_timeout().call("node_isValidTx", json!([tx, options])).await
}

/// Sends a transaction, and returns the error's text, or `accepted`.
async fn refusal(node: &Rpc, tx: &Tx) -> String {
    traffic::send(node, tx).await.map_or_else(|error| format!("{error:#}"), |_| "accepted".to_owned())
}

async fn is_stored(replica: &ReplicaProcess, hash: TxHash) -> Result<bool> {
    Ok(replica.public().call::<Option<Value>>("node_getTxByHash", json!([hash])).await?.is_some())
}

async fn counts(replica: &ReplicaProcess) -> Option<ProofsSection> {
    replica.status().await?.transactions?.proofs
}
