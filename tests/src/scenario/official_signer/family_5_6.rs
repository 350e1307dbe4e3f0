//! Tests signing for families 5 and 6, with this project's own test client and against the replicas only. Like a node of those
//! families, the client requests duties one slot ahead.

use std::time::{Duration, Instant};

use anyhow::Result;
use futures::future::try_join_all;
use ollin_protocol::official::Family;

use super::one_builder;
use crate::cluster::TestCluster;
use crate::drop_in::{SignerClient, SigningOutcome, TestDuty, TestDutyKind, attester, new_lock_token, statement};
use crate::report::ScenarioOutcome;
use crate::test_chain::TestChain;

/// The time after which a duty's holder that has stopped responding loses the duty, so that another official node may sign the
/// same root. This does not apply to block proposals, whose holder is never replaced.
const TAKE_OVER_TIMEOUT: Duration = Duration::from_secs(2);

pub(super) async fn run_scenario(site: &TestChain, outcome: &mut ScenarioOutcome) -> Result<()> {
    let keys: Vec<_> = (0..6 + one_builder::ATTESTERS).map(attester).collect();
    let mut cluster = TestCluster::prepare(site, "5", &keys).await?;
    cluster.start().await?;
    let floor = cluster.create(Family::V5, &keys).await?;
    let node = |index: u64| {
        SignerClient::new(
            cluster.access(&format!("node-{}", index % 3 + 1), &TestCluster::ids_starting_with(index % 3 + 1)),
            Family::V5,
            site.rollup,
        )
    };
    let mut nodes = (0..10).map(node).collect::<Result<Vec<_>>>()?;
    for node in &mut nodes {
        node.start().await?;
    }
    site.wait_for_slot(floor).await?;
    let block = |number: usize| TestDuty::new(&keys[number], site.clock.slot_now() + 1, TestDutyKind::Block(0));
    races(&mut nodes, [block(0), block(1)], outcome).await?;
    let [one, other] = nodes.get_disjoint_mut([0, 1])?;
    given_back(one, other, &block(2), outcome).await?;
    silent_holder(one, other, &TestDuty { kind: TestDutyKind::Bundle, ..block(3) }, outcome).await?;
    forged_update(one, &block(4), outcome).await?;
    shared_attestation(&mut nodes, &TestDuty { kind: TestDutyKind::Attestation, ..block(0) }, outcome).await?;
    overlap(site, &mut nodes, &block(5), outcome).await?;
    one_builder::run_scenario(site, &mut cluster, &keys[6..], outcome).await
}

async fn races(nodes: &mut [SignerClient], [same, first]: [TestDuty; 2], outcome: &mut ScenarioOutcome) -> Result<()> {
    let started = Instant::now();
    let verdicts = try_join_all(nodes.iter_mut().map(|node| node.sign(&same))).await?;
    let told = verdicts
        .iter()
        .filter(|verdict| matches!(verdict, SigningOutcome::AlreadySigned(node) if node.starts_with("node-")))
        .count();
    let holds = verdicts.contains(&SigningOutcome::Signed) && (told == 9 || started.elapsed() > TAKE_OVER_TIMEOUT);
    outcome.check(format!("5/6: of ten nodes with one hash one signs, and {told} are told so"), holds);

    let rivals: Vec<TestDuty> = std::iter::successors(Some(first), |duty| Some(duty.conflicting())).take(10).collect();
    let mut verdicts = try_join_all(nodes.iter_mut().zip(&rivals).map(|(node, duty)| node.sign(duty))).await?;
    verdicts.retain(|verdict| *verdict != SigningOutcome::OtherData);
    outcome.check(
        format!("5/6: of ten nodes with ten hashes all find other data but {verdicts:?}"),
        verdicts == [SigningOutcome::Signed],
    );
    Ok(())
}

async fn shared_attestation(nodes: &mut [SignerClient], duty: &TestDuty, outcome: &mut ScenarioOutcome) -> Result<()> {
    let verdicts = try_join_all(nodes.iter_mut().map(|node| node.sign(duty))).await?;
    let signatures = try_join_all(nodes.iter().map(|node| node.signature(duty))).await?;
    outcome.check(
        format!("5/6: ten nodes at once get the same signature for an attestation: {verdicts:?}"),
        verdicts.iter().all(|verdict| *verdict == SigningOutcome::Signed)
            && signatures.iter().all(|signature| *signature == signatures[0]),
    );
    let rival = nodes[0].sign(&duty.conflicting()).await?;
    outcome.check(format!("5/6: another hash for that attestation: {rival:?}"), rival == SigningOutcome::OtherData);
    Ok(())
}

async fn given_back(
    one: &mut SignerClient,
    other: &mut SignerClient,
    duty: &TestDuty,
    outcome: &mut ScenarioOutcome,
) -> Result<()> {
    let own = new_lock_token();
    let rows = [one.insert_with_retries(duty, &own).await?, one.insert_with_retries(duty, &own).await?];
    outcome.check(
        "5/6: an insert whose answer was lost is new again",
        rows.iter().all(|row| row["is_new"] == "t" && row["lock_token"] == own),
    );
    let tags = [one.delete(duty, &new_lock_token()).await?, one.delete(duty, &own).await?];
    outcome.check(format!("5/6: only the holder's token gives a duty back: {tags:?}"), tags == ["DELETE 0", "DELETE 1"]);
    let verdicts = [other.sign(&duty.conflicting()).await?, other.sign(duty).await?];
    outcome.check(
        format!("5/6: after a signer's failure the root stays: {verdicts:?}"),
        verdicts == [SigningOutcome::OtherData, SigningOutcome::Signed],
    );
    for clean_up in [statement::DELETE_OLD, statement::DELETE_OLD_SIGNED] {
        let tag = one.query(clean_up, &["0".into()]).await?.tag;
        outcome.check(
            "5/6: a clean-up deletes nothing",
            tag == "DELETE 0" && one.sign(&duty.conflicting()).await? == SigningOutcome::OtherData,
        );
    }
    Ok(())
}

async fn silent_holder(
    one: &mut SignerClient,
    other: &mut SignerClient,
    duty: &TestDuty,
    outcome: &mut ScenarioOutcome,
) -> Result<()> {
    let (started, own) = (Instant::now(), new_lock_token());
    one.insert_with_retries(duty, &own).await?;
    let mut verdict = other.sign(duty).await?;
    // This is only a goal, not a hard check. There is just one second between the earliest take-over and the node's timeout, and
    // one stalled poll can miss it.
    outcome.optional_check("5/6: a silent holder is replaced before the other node gives up", verdict != SigningOutcome::GaveUp);
    if verdict == SigningOutcome::GaveUp {
        verdict = other.sign(duty).await?;
    }
    let waited = started.elapsed();
    outcome.check(
        format!("5/6: a silent holder is replaced after {waited:.1?}: {verdict:?}"),
        verdict == SigningOutcome::Signed && waited > TAKE_OVER_TIMEOUT / 2,
    );
    outcome.check(
        "5/6: the slow node may still use its signature of the same root",
        one.finish(duty, &own).await? == SigningOutcome::Signed,
    );
    Ok(())
}

async fn forged_update(node: &mut SignerClient, duty: &TestDuty, outcome: &mut ScenarioOutcome) -> Result<()> {
    let own = new_lock_token();
    node.insert_with_retries(duty, &own).await?;
    for (what, signed, token, expected) in [
        ("a signature of another root", duty.conflicting(), &own, "UPDATE 0"),
        ("another key's signature", TestDuty { attester: attester(99), ..duty.clone() }, &own, "UPDATE 0"),
        ("the right signature and a wrong token", duty.clone(), &new_lock_token(), "UPDATE 1"),
    ] {
        let tag = node.update(duty, &node.own_signature(&signed)?, token).await?;
        outcome.check(format!("5/6: an update with {what}: {tag}"), tag == expected);
    }
    Ok(())
}

/// Checks that the proposer of two consecutive slots can sign for both at once. It builds the second slot while it collects the
/// attestations of the first.
async fn overlap(site: &TestChain, nodes: &mut [SignerClient], first: &TestDuty, outcome: &mut ScenarioOutcome) -> Result<()> {
    let (building, publishing) = TestDutyKind::PROPOSER_DUTIES.split_at(5);
    let sign_in_order = async |node: &mut SignerClient, &(slot, kinds): &(u64, &[TestDutyKind])| {
        let mut verdicts = Vec::new();
        for kind in kinds {
            verdicts.push(node.sign(&TestDuty::new(&first.attester, slot, *kind)).await?);
        }
        anyhow::Ok(verdicts)
    };
    let rounds = [
        ("a slot ahead", first.slot - 1, vec![(first.slot, building)]),
        ("of two slots at once", first.slot, vec![(first.slot + 1, building), (first.slot, publishing)]),
    ];
    for (what, during, work) in rounds {
        site.wait_for_slot(during).await?;
        let verdicts = try_join_all(nodes.iter_mut().zip(&work).map(|(node, work)| sign_in_order(node, work))).await?.concat();
        outcome.check(
            format!("5/6: duties {what}: {verdicts:?}"),
            verdicts.iter().all(|verdict| *verdict == SigningOutcome::Signed),
        );
    }
    Ok(())
}
