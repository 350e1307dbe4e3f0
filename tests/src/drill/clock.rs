//! Drills that make a replica's clock jump.

use anyhow::{Context, Result};
use rand::RngExt;

use super::context::DrillContext;
use crate::fake_clock::{FakeClock, MonotonicClock};

/// The amounts by which the drill may shift a replica's clock, in seconds. A shift of 3 s makes the replica's fitness `degraded`,
/// 7 s is just enough to make it `unable`, and the rest are far beyond that limit.
const JUMPS_S: [i64; 8] = [-7_200, -60, -7, -3, 3, 7, 60, 7_200];

/// Runs one round that shifts one replica's clock, waits for a checkpoint to land, and sets the clock right again.
pub(super) async fn jump(stage: &mut DrillContext<'_>, monotonic: MonotonicClock) -> Result<()> {
    let leader = stage.wait_until_healthy().await?;
    let leading = stage.random.random_bool(0.5);
    let others = stage.world.others(leader);
    let victim = if leading { leader } else { stage.pick(&others)? };
    let dial = FakeClock::install(stage.world.replica_mut(victim), monotonic)?;
    stage.restart(victim).await.context("under libfaketime")?;
    if leading {
        stage.wait_until_healthy().await?;
        stage.make_leader(victim).await?;
    }
    let jump = stage.pick(&JUMPS_S)?;
    stage.record_lasting_fault(victim, format!("clock {jump:+} s, {}", if leading { "leading" } else { "following" })).await?;
    dial.set_offset(jump)?;
    stage.wait_for_completed_slot().await.with_context(|| format!("while the clock of replica {victim} was {jump:+} s off"))?;
    dial.set_offset(0)?;
    // A real monotonic clock never goes backwards, and the Raft engine stops if it does. So recovery without a restart is
    // expected only if the monotonic clock was left alone.
    let back = if monotonic == MonotonicClock::Real { stage.wait_until_healthy().await.map(|_| ()) } else { Ok(()) };
    FakeClock::uninstall(stage.world.replica_mut(victim));
    back.with_context(|| format!("after the clock of replica {victim} was {jump:+} s off"))?;
    stage.restart(victim).await
}
