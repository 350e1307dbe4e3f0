//! The scenario with rolled-back and swapped stores, and with two machines that reboot while the third replica is lost for good.
//! It checks each refusal, and follows the recovery steps in `docs/trouble.md` exactly.

use std::io::ErrorKind;
use std::path::Path;

use anyhow::{Context, Result};
use ollin_protocol::units::Slot;

use super::SETTLE_TIMEOUT;
use super::members::{STATUS_TIMEOUT, others, raft_id, run, status, voters};
use crate::backup;
use crate::report::ScenarioOutcome;
use crate::wait::until;
use crate::world::World;

/// The maximum number of slots to wait for a checkpoint after the cluster has recovered. The recovery may close the first few
/// slots, so that nothing is signed in them.
const MAX_RECOVERY_SLOTS: u32 = 5;

pub(super) async fn run_scenario(world: &mut World) -> Result<ScenarioOutcome> {
    let mut outcome = ScenarioOutcome::new("restored-stores", &[]);
    let leader = world.wait_until_settled(SETTLE_TIMEOUT).await?;
    let shown = status(world, leader).await?;
    let followers: [u64; 2] = others(&shown, leader).try_into().ok().context("three voters")?;
    let [gone, other] = followers;
    let old_id = shown.members.iter().find(|member| member.id.get() == gone).map(|member| member.raft_id);
    let cluster = shown.cluster_id.context("no cluster")?;

    check_rolled_back_store(world, &mut outcome, gone).await?;
    check_swapped_stores(world, &mut outcome, [leader, other]).await?;
    for id in [leader, other] {
        delete_anchor(&cluster, id)?;
    }
    let closed = check_proceed_without(world, &mut outcome, [leader, other], gone).await?;

    world.replica_mut(gone).start()?;
    world.wait_for_halt(gone, &format!("`ollin cluster heal {gone}`"), SETTLE_TIMEOUT).await?;
    let (leader, _) = world.wait_for_leader(None, SETTLE_TIMEOUT).await?;
    let healed = run(world, leader, &["heal", &gone.to_string()]).await?;
    world.wait_until_caught_up(gone, STATUS_TIMEOUT).await?;
    let new_id = raft_id(&healed)?;
    outcome.check(format!("replica {gone} votes again, as Raft id {new_id}"), voters(&healed) == 3 && old_id < Some(new_id));

    let look = || async { world.chain().landed().await.ok()?.into_keys().find(|slot| Some(*slot) > closed) };
    let landed = until("a checkpoint above the closed slots", world.clock().slots(MAX_RECOVERY_SLOTS), look).await;
    outcome.check(format!("a slot above {closed:?} lands: {landed:?}"), landed.is_ok());
    Ok(outcome)
}

/// Restores an older backup of a replica's store, and checks that the replica rejects it and names the commands that fix it. Then
/// discards the store.
async fn check_rolled_back_store(world: &mut World, outcome: &mut ScenarioOutcome, victim: u64) -> Result<()> {
    let log = world.replica(victim).data_directory().join("consensus");
    let copy = log.with_extension("copy");
    world.kill(victim)?;
    backup::copy(&log, &copy)?;
    world.restart(victim).await?;
    let copied = status(world, victim).await?.log.last;
    // Wait until the replica has acknowledged entries that the backup lacks. Acknowledged entries are on its disk and recorded in
    // its anchor, so the rollback will be detected.
    let grown = || async {
        let shown = world.find_replica(world.active_except(None).await?)?.status().await?;
        let lag = shown.members.iter().find(|member| member.id.get() == victim)?.lag?;
        (shown.log.last?.checked_sub(lag) > copied).then_some(())
    };
    until("the restarted replica to hold more than the copy", SETTLE_TIMEOUT, grown).await?;
    world.kill(victim)?;
    backup::restore(&copy, &log)?;
    std::fs::remove_dir_all(&copy)?;
    world.replica_mut(victim).start()?;
    let says = world.wait_for_halt(victim, "was rolled back", SETTLE_TIMEOUT).await?;
    let remedies = [format!("--confirm {victim}`"), format!("`ollin cluster heal {victim}`")];
    outcome.check(
        "a store that was rolled back is refused, and the commands that heal it are named",
        says.contains("`ollin cluster discard") && remedies.iter().all(|remedy| says.contains(remedy)),
    );
    world.kill(victim)?;
    world.discard(victim).await
}

/// Swaps the data directories of two replicas, and checks that each rejects the other's store. On return both replicas are
/// stopped and have their own directories back.
async fn check_swapped_stores(world: &mut World, outcome: &mut ScenarioOutcome, two: [u64; 2]) -> Result<()> {
    for id in two {
        world.kill(id)?;
    }
    swap_data_directories(world, two)?;
    let refused = refuse_each_other(world, two).await;
    // Swap the directories back even if the check failed, because the scenario continues with this cluster.
    for id in two {
        world.kill(id)?;
    }
    swap_data_directories(world, two)?;
    let [one, other] = two;
    for ((id, found), says) in [(one, other), (other, one)].into_iter().zip(refused?) {
        let names = [format!("belongs to replica {found} "), format!("this is replica {id} "), "DATA_DIRECTORY".to_owned()];
        outcome.check(
            format!("replica {id} refuses the store of replica {found}, and says what to do"),
            names.iter().all(|name| says.contains(name)),
        );
    }
    Ok(())
}

async fn refuse_each_other(world: &mut World, two: [u64; 2]) -> Result<[String; 2]> {
    for id in two {
        world.replica_mut(id).start()?;
    }
    let [one, other] = two;
    let words = "the store belongs to replica";
    Ok([world.wait_for_halt(one, words, SETTLE_TIMEOUT).await?, world.wait_for_halt(other, words, SETTLE_TIMEOUT).await?])
}

/// Starts two replicas that have lost their anchors, as after a reboot, while replica `gone` stays down. Checks that both wait
/// for it until `ollin cluster proceed-without` is run. Returns the highest closed slot.
async fn check_proceed_without(
    world: &mut World,
    outcome: &mut ScenarioOutcome,
    two: [u64; 2],
    gone: u64,
) -> Result<Option<u64>> {
    for id in two {
        world.replica_mut(id).start()?;
    }
    let only_for = format!("until replicas {gone} have answered");
    for id in two {
        let waits = || async {
            let warnings = world.find_replica(id)?.status().await?.warnings;
            warnings.into_iter().map(|warning| warning.message).find(|message| message.contains(&only_for))
        };
        let says = until(format!("replica {id} to wait for replica {gone} alone"), SETTLE_TIMEOUT, waits).await;
        let says = says.with_context(|| world.log_tails(6))?;
        outcome
            .check(format!("replica {id} waits, and names the command: {says}"), says.contains("`ollin cluster proceed-without"));
    }
    outcome.check("nobody acts meanwhile", world.active_except(None).await.is_none());
    let begun = world.clock().slot_now();
    for id in two {
        run(world, id, &["proceed-without", &gone.to_string()]).await?;
    }
    let (leader, _) = world.wait_for_leader(None, SETTLE_TIMEOUT).await?;
    let closed = status(world, leader).await?.closed.map(Slot::get);
    outcome.check(format!("the slots that had begun are closed, up to {closed:?}, told in {begun}"), closed >= Some(begun));
    Ok(closed)
}

/// Swaps the data directories of two replicas.
fn swap_data_directories(world: &World, [one, other]: [u64; 2]) -> Result<()> {
    let (one, other) = (world.replica(one).data_directory(), world.replica(other).data_directory());
    let aside = one.with_extension("aside");
    for (from, to) in [(&one, &aside), (&other, &one), (&aside, &other)] {
        std::fs::rename(from, to).with_context(|| format!("moving {}", from.display()))?;
    }
    Ok(())
}

/// Deletes a replica's anchor from shared memory, as a reboot would. The replica can then no longer prove locally that its store
/// is up to date.
pub(super) fn delete_anchor(cluster: &str, id: u64) -> Result<()> {
    let directory = Path::new("/dev/shm").join(format!("ollin-{}", nix::unistd::geteuid()));
    let anchor = directory.join(format!("{cluster}-{id}.anchor"));
    match std::fs::remove_file(&anchor) {
        Err(fault) if fault.kind() != ErrorKind::NotFound => Err(fault).context(format!("removing {}", anchor.display())),
        Ok(()) | Err(_) => Ok(()),
    }
}
