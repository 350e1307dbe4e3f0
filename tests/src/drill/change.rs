//! Drills that kill or pause a replica during a planned operation: a membership change, a leadership transfer or a rolling
//! restart.

use anyhow::{Context, Result, bail, ensure};
use nix::sys::signal::Signal;
use rand::RngExt;

use super::context::{DrillContext, RECOVERY_TIMEOUT, may_be_repeated};
use crate::clock::{now_ms, sleep_until_ms};
use crate::cluster::TestReplicaKind;
use crate::failpoint::Failpoint;
use crate::wait::until;
use crate::world::World;

/// The maximum delay, in milliseconds, from starting a membership command to killing or pausing a replica at a random moment.
const MAX_INTERRUPT_DELAY_MS: u64 = 400;
/// The times for which a replica may be paused with SIGSTOP during a membership change, in milliseconds. Some are long enough for
/// another replica to take over, and some are not.
const PAUSE_DURATIONS_MS: [u64; 3] = [100, 1_000, 6_000];

/// The way in which a replica is interrupted during a membership command.
#[derive(Clone, Copy, Debug)]
enum Interruption {
    Kill,
    StopFor { ms: u64 },
}

/// The failpoints that each membership command passes, in the order add, promote, demote, remove.
const FAILPOINTS_BY_STEP: [&[Failpoint]; 4] = [
    &[Failpoint::OrderTaken, Failpoint::IdReserved, Failpoint::MembersChanged],
    &[Failpoint::OrderTaken, Failpoint::JointApplied, Failpoint::MembersChanged],
    &[Failpoint::OrderTaken, Failpoint::JointApplied, Failpoint::MembersChanged],
    &[Failpoint::OrderTaken, Failpoint::MembersChanged],
];

/// Runs one round that adds, promotes, demotes and removes a new replica. During one of these four steps, an existing replica is
/// killed or paused.
pub(super) async fn members(stage: &mut DrillContext<'_>) -> Result<()> {
    stage.wait_until_healthy().await?;
    let id = *stage.next_replica;
    *stage.next_replica += 1;
    stage.world.prepare_replica(id, TestReplicaKind::Full).await?;
    let (name, file) = (id.to_string(), stage.world.cluster_file().display().to_string());
    let fatal = stage.random.random_range(0..FAILPOINTS_BY_STEP.len());
    let steps: [(&[&str], &str); 4] = [
        (&["add", &name, "--cluster-file", &file], "exists"),
        (&["promote", &name], "voter"),
        (&["demote", &name], "learner"),
        (&["remove", &name], "unknown_replica"),
    ];
    for (number, (words, done)) in steps.into_iter().enumerate() {
        // The new replica cannot be demoted or removed while it leads, so move leadership to replica 1 first.
        if number >= 2 && stage.world.wait_for_leader(None, RECOVERY_TIMEOUT).await?.0 == id {
            stage.wait_until_healthy().await?;
            stage.make_leader(1).await?;
        }
        let points = (number == fatal).then_some(FAILPOINTS_BY_STEP[number]);
        run_until_done(stage, words, done, points, id).await?;
        if number == 0 {
            stage.world.replica_mut(id).start()?;
            stage.wait_until_caught_up(id).await?;
        }
    }
    stage.world.remove_replica(id)
}

/// Runs the membership command `ollin cluster <words>`, and repeats it if it may still succeed. The error code given in `done` also counts
/// as success, because it means that an earlier try took effect.
///
/// If `points` is given, one replica other than `newcomer` (the replica whose membership changes) is killed or paused during the
/// command, either at one of those failpoints or at a random moment.
async fn run_until_done(
    stage: &mut DrillContext<'_>,
    words: &[&str],
    done: &str,
    mut points: Option<&[Failpoint]>,
    newcomer: u64,
) -> Result<()> {
    let old: Vec<u64> = stage.world.others(newcomer);
    for _ in 0..10 {
        let (via, _) = stage.world.wait_for_leader(None, RECOVERY_TIMEOUT).await?;
        let answer = if let Some(passed) = points {
            let blow = if stage.random.random_bool(0.5) {
                Interruption::Kill
            } else {
                Interruption::StopFor { ms: stage.pick(&PAUSE_DURATIONS_MS)? }
            };
            let started_ms = now_ms();
            let (answer, struck) = run_and_interrupt(stage, via, words, (&old, passed), blow).await?;
            if let Some((victim, place)) = struck {
                points = None;
                let how = match blow {
                    Interruption::Kill => "killed".to_owned(),
                    Interruption::StopFor { ms } => format!("stopped for {ms} ms"),
                };
                stage.record_fault(victim, format!("{how} {place} of `{}`", words.join(" ")));
                if victim == via {
                    stage.record_lost_leader(started_ms);
                }
                match blow {
                    Interruption::Kill => stage.restart(victim).await?,
                    Interruption::StopFor { .. } => stage.wait_until_caught_up(victim).await?,
                }
            }
            answer
        } else {
            stage.world.cluster_command(via, words, RECOVERY_TIMEOUT * 2).await
        };
        // A command that the fault has cut off prints no result, and is repeated at whichever replica leads next.
        let Ok((exit, answer)) = answer else { continue };
        let code = answer["error"]["code"].as_str().unwrap_or_default();
        if exit == 0 || code == done {
            return Ok(());
        }
        ensure!(may_be_repeated(exit, code), "ollin cluster {}: exit {exit}, {answer}", words.join(" "));
    }
    bail!("`ollin cluster {}` is not carried out", words.join(" "))
}

/// Runs `ollin cluster <words>` and meanwhile kills or pauses one of the replicas in `old`. This happens at a random moment or at
/// one of the failpoints in `passed`, which are those that the command passes.
///
/// Returns the command's result, and which replica was interrupted where. The latter is `None` if the command was refused before
/// it reached the failpoint.
async fn run_and_interrupt(
    stage: &mut DrillContext<'_>,
    via: u64,
    words: &[&str],
    (old, passed): (&[u64], &[Failpoint]),
    blow: Interruption,
) -> Result<(Result<(i32, serde_json::Value)>, Option<(u64, String)>)> {
    let points: Vec<Option<Failpoint>> = passed.iter().copied().map(Some).chain([None, None]).collect();
    let point = stage.pick(&points)?;
    let any = if stage.random.random_bool(0.5) { via } else { stage.pick(old)? };
    let at = now_ms() + stage.random.random_range(0..=MAX_INTERRUPT_DELAY_MS);
    let world = &*stage.world;
    let armed = world.replicas().iter().filter(|replica| old.contains(&replica.id()));
    if let Some(point) = point {
        for replica in armed.clone() {
            replica.failpoints().clear()?;
            replica.failpoints().arm(point)?;
        }
    }
    let answered = std::cell::Cell::new(false);
    let command = async {
        let answer = world.cluster_command(via, words, RECOVERY_TIMEOUT * 2).await;
        answered.set(true);
        answer
    };
    let death = async {
        let due = || {
            let there = match point {
                Some(point) => armed.clone().find(|one| one.failpoints().hit(point).is_some()).map(|one| one.id()),
                None => (now_ms() >= at).then_some(any),
            };
            let over = answered.get() && point.is_some();
            std::future::ready(there.map(Some).or_else(|| over.then_some(None)))
        };
        let victim = until("the instant of a death", RECOVERY_TIMEOUT * 2, due).await?;
        if let Some(victim) = victim {
            // Disarm the failpoint on the other replicas. The next leader receives the same command and would block there
            // forever.
            for other in armed.clone().filter(|one| one.id() != victim) {
                point.map_or(Ok(()), |point| other.failpoints().disarm(point))?;
            }
            interrupt(world, victim, point, blow).await?;
        }
        anyhow::Ok(victim)
    };
    let (answer, victim) = tokio::join!(command, death);
    for replica in armed {
        if let Some(point) = point {
            replica.failpoints().disarm(point)?;
        }
    }
    let how = point.map_or_else(|| "in the midst".to_owned(), |point| format!("at {point}"));
    Ok((answer, victim?.map(|victim| (victim, how))))
}

async fn interrupt(world: &World, victim: u64, point: Option<Failpoint>, blow: Interruption) -> Result<()> {
    let Interruption::StopFor { ms } = blow else { return world.signal(victim, Signal::SIGKILL) };
    world.signal(victim, Signal::SIGSTOP)?;
    // Release the failpoint now, so that the replica continues at once on SIGCONT.
    if let Some(point) = point {
        world.replica(victim).failpoints().release(point)?;
    }
    sleep_until_ms(now_ms() + ms).await;
    world.signal(victim, Signal::SIGCONT)
}

/// Runs one round that transfers leadership. In two of three rounds, the old or the new leader is killed during the transfer.
pub(super) async fn transfer(stage: &mut DrillContext<'_>) -> Result<()> {
    let leader = stage.wait_until_healthy().await?;
    let others = stage.world.others(leader);
    let to = stage.pick(&others)?;
    let victim = stage.pick(&[Some(leader), Some(to), None])?;
    let after_ms = stage.random.random_range(0..=150);
    let at = stage.record_fault(
        leader,
        format!(
            "transfer to replica {to}, {}",
            victim.map_or_else(|| "nobody dies".to_owned(), |id| format!("replica {id} dies"))
        ),
    );
    let target = to.to_string();
    let words = ["transfer", "--to", &target];
    let command = stage.world.cluster_command(leader, &words, RECOVERY_TIMEOUT);
    let death = async {
        let Some(victim) = victim else { return Ok(()) };
        sleep_until_ms(at + after_ms).await;
        stage.world.signal(victim, Signal::SIGKILL)
    };
    // If a replica is killed, any result of the transfer command is acceptable.
    let (answer, death) = tokio::join!(command, death);
    death?;
    match victim {
        Some(victim) => {
            stage.world.wait_for_leader(Some(victim), RECOVERY_TIMEOUT).await.context("nobody leads after the death")?;
            stage.record_lost_leader(at + after_ms);
            stage.restart(victim).await
        }
        None => answer.map(|_| ()),
    }
}

/// Runs one round that restarts every replica, one at a time and in random order. Each is stopped with either SIGTERM or SIGKILL.
pub(super) async fn rolling_restart(stage: &mut DrillContext<'_>) -> Result<()> {
    let leader = stage.wait_until_healthy().await?;
    let mut order: Vec<u64> = [leader].into_iter().chain(stage.world.others(leader)).collect();
    rand::seq::SliceRandom::shuffle(order.as_mut_slice(), &mut stage.random);
    for id in order {
        let signal = stage.pick(&[Signal::SIGTERM, Signal::SIGKILL])?;
        stage.world.signal(id, signal)?;
        stage.record_fault(id, format!("restart by {signal}"));
        stage.world.wait_for_exit(id, RECOVERY_TIMEOUT).await?;
        stage.restart(id).await?;
    }
    stage.wait_for_completed_slot().await
}
