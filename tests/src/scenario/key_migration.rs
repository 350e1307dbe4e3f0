//! Moves attesters from one cluster to another by releasing them and then exporting and importing their duties. Finally verifies
//! the audit files of both clusters offline.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context, Result};
use ollin_chaos::{Emitted, OutletHistory};
use ollin_guard::interchange::Interchange;
use ollin_schema::view::{DutyName, MissReason, MissedDuty};

use super::missed::{self, wait_for_missed_duty};
use crate::classify::slot_of;
use crate::cluster::{CommandOutput, TestCluster, run_ollin};
use crate::report::ScenarioOutcome;
use crate::wait::until;
use crate::world::World;

/// The timeout for the replicas of the new cluster to start responding.
const STARTUP_TIMEOUT: Duration = Duration::from_secs(60);
/// The number of its own slots within which the new cluster must land a checkpoint on L1.
const SLOTS_TO_LAND: u32 = 6;

pub(super) async fn run_scenario(world: &mut World) -> Result<ScenarioOutcome> {
    let mut outcome = ScenarioOutcome::new("key-migration", &[]);
    let leader = world.wait_until_settled(super::SETTLE_TIMEOUT).await?;
    let attesters: Vec<String> = world.l1_info().validators.iter().map(|one| one.address.to_string()).collect();
    let file = world.directory().join("duties.json").display().to_string();
    let early = world.directory().join("unreleased.json").display().to_string();

    let at = (&world.cluster, leader);
    // Three attesters are imported before the new cluster is created. The fourth is added later, while that cluster is running.
    let (moving, late) = attesters.split_at(attesters.len() - 1);
    let late = late.first().context("no attesters")?;
    let late_file = world.directory().join("late.json").display().to_string();
    let only: Vec<&str> = moving.iter().flat_map(|attester| ["--attester", attester.as_str()]).collect();
    let export = [&["duties", "export", "--out", early.as_str()], only.as_slice()].concat();
    step(at, "an export without release warns", &export, 0, "not released", &mut outcome).await?;
    for attester in &attesters {
        step(at, "release", &["attester", "release", attester], 0, "released", &mut outcome).await?;
    }
    let other = attesters.first().context("no attesters")?;
    let moved = ["attester", "release", other, "--last-slot", "1"];
    step(at, "a release is not moved", &moved, 3, "irrevocably", &mut outcome).await?;
    step(at, "a released attester never comes back", &["attester", "add", other], 3, "irrevocably", &mut outcome).await?;
    let follower = (&world.cluster, TestCluster::ids_starting_with(leader)[1]);
    step(follower, "a follower passes on the leader's refusal", &moved, 3, "irrevocably", &mut outcome).await?;
    step(at, "list", &["duties", "list", "--json"], 0, "\"released\"", &mut outcome).await?;
    let export = [&["duties", "export", "--out", file.as_str()], only.as_slice()].concat();
    step(at, "export", &export, 0, "stop line", &mut outcome).await?;
    let export = ["duties", "export", "--out", late_file.as_str(), "--attester", late.as_str()];
    step(at, "export of one", &export, 0, "stop line", &mut outcome).await?;
    let stop_line = Interchange::parse(&std::fs::read(&file)?)?.stop_line().get();
    let late_line = Interchange::parse(&std::fs::read(&late_file)?)?.stop_line().get();
    outcome.figure("stop line", stop_line.to_string());
    let stop_line = stop_line.max(late_line);
    world.wait_for_slot_end(stop_line).await?;
    let last = last_signed_slot(&world.outlets()?);
    outcome.check(
        format!("the old cluster signed nothing after the stop line {stop_line} (last slot {last:?})"),
        last <= Some(stop_line),
    );

    let mut next = TestCluster::prepare_native(&world.site, "next").await?;
    next.set_env("KEY_STORE_DIRECTORY", &world.keystore_of(moving.len())?);
    next.start().await?;
    let at = (&next, 1);
    step(at, "an unreleased file is refused", &["duties", "import", &early], 3, "was not released", &mut outcome).await?;
    let changed = world.directory().join("changed.json");
    let text = std::fs::read_to_string(&file)?;
    std::fs::write(&changed, text.replacen("\"stop_line\": ", "\"stop_line\": 1", 1))?;
    let changed = changed.display().to_string();
    step(at, "a changed file is refused", &["duties", "import", &changed], 3, "changed after it was written", &mut outcome)
        .await?;
    step(at, "import", &["duties", "import", &file], 0, "taken over", &mut outcome).await?;
    step(at, "an import is taken once", &["duties", "import", &file], 3, "out of order", &mut outcome).await?;
    let CommandOutput { code: exit, text: said, .. } = next.ollin(1, &["cluster", "create"]).await?;
    outcome.check(format!("the cluster is created after the import: {}", brief(&said)), exit == Some(0));

    let look = || async { next.replica(1).status().await?.floor.map(|slot| slot.get()) };
    let floor = until("the new cluster's floor", STARTUP_TIMEOUT, look).await?;
    outcome.check(format!("its floor {floor} is not below the stop line {stop_line}"), floor >= stop_line);
    let height = world.chain().head_number().await?;
    let mut former = world.replace_cluster(next);
    former.kill_all()?;
    let landed = world.wait_for_checkpoint_since(height, SLOTS_TO_LAND).await.context("the new cluster's checkpoint")?;
    outcome.figure("slot of the new cluster's first checkpoint", landed.slot().to_string());
    let first = world.replicas().iter().filter_map(|one| first_slot(&one.outlet_path())).min();
    outcome.check(
        format!("the new cluster signed nothing at or below the stop line (first slot {first:?})"),
        first > Some(stop_line),
    );
    let at = (&world.cluster, 1);
    step(at, "an import into an open cluster", &["duties", "import", &file], 3, "exists already", &mut outcome).await?;
    late_key(world, late, &file, &late_file, &mut outcome).await?;
    missed::without_quorum(world, &mut outcome).await?;
    audits(world, &former, &mut outcome).await?;
    Ok(outcome)
}

/// Adds an attester to a running cluster. Its key must be in the replicas' keystores before `ollin attester add` can bind it in
/// the signing log.
async fn late_key(world: &mut World, attester: &str, other_file: &str, file: &str, outcome: &mut ScenarioOutcome) -> Result<()> {
    let leader = world.wait_until_settled(super::SETTLE_TIMEOUT).await?;
    let add = ["attester", "add", attester, "--after", file];
    let at = (&world.cluster, leader);
    step(at, "an attester without a key", &add, 3, "holds no key", outcome).await?;
    let keystore = world.keystore_of(world.l1_info().validators.len())?;
    world.restart_with(&[1, 2, 3], &[("KEY_STORE_DIRECTORY", &keystore)]).await?;
    let leader = world.wait_until_settled(super::SETTLE_TIMEOUT).await?;
    let at = (&world.cluster, leader);
    let other = ["attester", "add", attester, "--after", other_file];
    step(at, "a file without the attester", &other, 3, "does not list", outcome).await?;
    let address: alloy::primitives::Address = attester.parse()?;
    for (case, reason) in [("before it is added", MissReason::Unbound), ("up to its floor", MissReason::Floor)] {
        // Look up the leader again, because it may have changed while slots passed.
        let leader = world.wait_until_settled(super::SETTLE_TIMEOUT).await?;
        if reason == MissReason::Floor {
            step((&world.cluster, leader), "add", &add, 0, "added", outcome).await?;
        }
        let not_signed = |missed: &MissedDuty| {
            // Before the attester is added, expect a missed attestation, because other proposers' slots land without its
            // signature. Up to its floor, accept any kind of duty, because it may be the proposer itself, and such a slot has no
            // attestation.
            let kind = reason == MissReason::Floor || missed.kind == DutyName::Attestation;
            kind && missed.attesters.contains(&address) && missed.reason == reason
        };
        let found = wait_for_missed_duty(world, leader, not_signed).await?;
        outcome.check(format!("its duty of slot {} {case} is missed: {}", found.slot, found.detail), !found.detail.is_empty());
    }
    let signed = || async {
        let history = world.outlets().ok()?;
        let mut slots = history.emissions.iter().filter_map(|one| match &one.emitted {
            Emitted::Signature(signature) if signature.key.duty.attester == address => Some(slot_of(&one.emitted)),
            Emitted::Signature(_) | Emitted::Transaction(_) => None,
        });
        let stop_line = Interchange::parse(&std::fs::read(file).ok()?).ok()?.stop_line().get();
        slots.find(|slot| *slot > stop_line)
    };
    let slot = until("a signature of the added attester", world.clock().slots(SLOTS_TO_LAND), signed).await;
    outcome.check(format!("the added attester signs again, in slot {slot:?}"), slot.is_ok());
    Ok(())
}

/// Checks that `ollin duties verify` accepts the audit files of replicas from the same cluster, and rejects a mix from the old
/// and the new cluster.
async fn audits(world: &World, former: &TestCluster, outcome: &mut ScenarioOutcome) -> Result<()> {
    let data = |replica: &crate::replica::ReplicaProcess| replica.data_directory().display().to_string();
    let former: Vec<String> = former.replicas.iter().map(data).collect();
    let present: Vec<String> = world.replicas().iter().map(data).collect();
    for (case, paths, exit) in [
        ("audits of the old cluster agree", former.clone(), 0),
        ("audits of the new cluster agree", present.clone(), 0),
        ("audits of two clusters do not", vec![former[0].clone(), present[0].clone()], 3),
    ] {
        let words: Vec<&str> = ["duties", "verify"].into_iter().chain(paths.iter().map(String::as_str)).collect();
        let output = run_ollin(world.directory(), &words).await?;
        outcome.check(format!("{case}: {}", brief(&output.text)), output.code == Some(exit));
    }
    Ok(())
}

async fn step(
    (cluster, at): (&TestCluster, u64),
    case: &str,
    arguments: &[&str],
    exit: i32,
    words: &str,
    outcome: &mut ScenarioOutcome,
) -> Result<()> {
    let CommandOutput { code: found, text: output, .. } = cluster.ollin(at, arguments).await?;
    outcome.check(
        format!("{case}: exit {exit} and says {words:?}: {}", brief(&output)),
        found == Some(exit) && output.contains(words),
    );
    Ok(())
}

fn brief(output: &str) -> String {
    output.lines().rev().find(|line| !line.trim().is_empty()).unwrap_or("").chars().take(100).collect()
}

fn last_signed_slot(history: &OutletHistory) -> Option<u64> {
    let signatures = history.emissions.iter().filter(|one| matches!(one.emitted, Emitted::Signature(_)));
    signatures.map(|one| slot_of(&one.emitted)).max()
}

fn first_slot(path: &PathBuf) -> Option<u64> {
    let mut history = OutletHistory::default();
    history.add_record("one", &std::fs::read(path).ok()?).ok()?;
    history.emissions.iter().map(|one| slot_of(&one.emitted)).collect::<BTreeSet<_>>().first().copied()
}
