//! The drill that kills or pauses the sender of a Raft snapshot, or kills its receiver, while the snapshot is being installed.

use std::time::Duration;

use anyhow::{Context, Result};
use nix::sys::signal::Signal;
use rand::RngExt;

use super::context::{DrillContext, RECOVERY_TIMEOUT};
use super::directory::log_directory;
use super::history::InjectedFault;
use crate::clock::{now_ms, sleep_until_ms};
use crate::failpoint::Failpoint;
use crate::network::SNAPSHOT_EVERY;
use crate::wait::until;

/// The log index after which every replica has deleted its first Raft log entries, so that an empty replica can catch up only
/// from a snapshot. It is over three snapshot intervals, because a replica keeps two intervals of entries before its latest
/// snapshot.
const PURGED_LOG_INDEX: u64 = SNAPSHOT_EVERY * 3 + 10;
/// The timeout for the log to grow beyond `PURGED_LOG_INDEX` entries. It is long because a slot adds only about six entries.
const LOG_GROWTH_TIMEOUT: Duration = Duration::from_secs(900);

/// Runs one round that wipes a follower's log and heals the follower, after the log has grown so long that healing needs a
/// snapshot. While the snapshot is installed, the leader is killed or paused, or the follower is killed.
pub(super) async fn failover(stage: &mut DrillContext<'_>) -> Result<()> {
    let leader = stage.wait_until_healthy().await?;
    let grown = || async { stage.status(leader).await.ok()?.log.applied.filter(|applied| *applied > PURGED_LOG_INDEX) };
    until("a log whose beginning is gone", LOG_GROWTH_TIMEOUT, grown).await?;
    let leader = stage.wait_until_healthy().await?;
    let others = stage.world.others(leader);
    let victim = stage.pick(&others)?;
    stage.world.kill(victim)?;
    std::fs::remove_dir_all(log_directory(stage, victim)?)?;
    stage.world.replica_mut(victim).start()?;
    stage.wait_until_halted(victim, &format!("ollin cluster heal {victim}")).await?;
    let points = stage.world.replica(victim).failpoints().clone();
    let (struck, blow) = stage.pick(&[(leader, Signal::SIGKILL), (leader, Signal::SIGSTOP), (victim, Signal::SIGKILL)])?;
    let pause_ms = stage.random.random_range(500..=5_000);
    points.arm(Failpoint::SnapshotReceived)?;
    let name = victim.to_string();
    let words = ["heal", name.as_str()];
    // Use a short timeout, because the follower may be killed during the command and is restarted only after the command returns.
    let first = ["heal", name.as_str(), "--timeout", "20"];
    let order = stage.world.cluster_command(leader, &first, RECOVERY_TIMEOUT * 2);
    let strike = async {
        points.wait_for_hit(Failpoint::SnapshotReceived, RECOVERY_TIMEOUT).await?;
        let struck_ms = now_ms();
        stage.world.signal(struck, blow)?;
        points.release(Failpoint::SnapshotReceived)?;
        if blow == Signal::SIGSTOP {
            // Resume the leader after a fixed pause. No replica can take over, because the follower being healed has no vote yet.
            sleep_until_ms(now_ms() + pause_ms).await;
            stage.world.signal(struck, Signal::SIGCONT)?;
        }
        anyhow::Ok(struck_ms)
    };
    let (healed, strike) = tokio::join!(order, strike);
    let time_ms = strike.with_context(|| format!("the order to heal replica {victim} ended as {healed:?}"))?;
    stage.faults.push(InjectedFault {
        time_ms,
        replica: struck,
        what: format!("{blow} while replica {victim} installs its snapshot"),
    });
    if blow == Signal::SIGKILL {
        // Restart the killed replica at once. The quorum may need the old leader until the healed follower has caught up.
        stage.restart(struck).await?;
    }
    stage.wait_until_caught_up(leader).await?;
    // Without its leader the cluster has no quorum, because the follower being healed has no vote yet.
    if struck == leader {
        stage.record_disruption(time_ms, 1);
    }
    if !matches!(healed, Ok((0, _))) {
        // The failed command may have taken effect fully, partly or not at all, so repeat it.
        stage.repeat_command(&words).await?;
    }
    stage.wait_until_caught_up(victim).await?;
    points.clear()
}
