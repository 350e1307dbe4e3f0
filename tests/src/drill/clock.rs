//! Drills that make a replica's clock jump.

use anyhow::{Context, Result};
use rand::Rng;

use super::stage::Stage;
use crate::dial::{Dial, Monotonic};

/// The possible clock jumps, in seconds. A jump of 3 s makes a replica's fitness `degraded`, 7 s is just enough to make it
/// `unable`, and the rest are far beyond that limit.
const JUMPS_S: [i64; 8] = [-7_200, -60, -7, -3, 3, 7, 60, 7_200];

/// Runs one round that shifts one replica's clock, waits for a checkpoint to land, and sets the clock right again.
pub(super) async fn jump(stage: &mut Stage<'_>, monotonic: Monotonic) -> Result<()> {
    let leader = stage.well().await?;
    let leading = stage.random.random_bool(0.5);
    let others = stage.others(leader);
    let victim = if leading { leader } else { stage.draw(&others)? };
    let dial = Dial::give(stage.world.replica_mut(victim)?, monotonic)?;
    stage.restart(victim).await.context("under libfaketime")?;
    if leading {
        stage.leads(victim).await?;
    }
    let jump = stage.draw(&JUMPS_S)?;
    dial.turn(jump)?;
    stage.note(victim, format!("clock {jump:+} s, {}", if leading { "leading" } else { "following" }));
    stage.lands().await.with_context(|| format!("while the clock of replica {victim} was {jump:+} s off"))?;
    dial.turn(0)?;
    // A real monotonic clock never goes backwards, and the Raft engine stops if it does. So recovery without a restart is
    // expected only if the monotonic clock was left alone.
    let back = if monotonic == Monotonic::Alone { stage.well().await.map(|_| ()) } else { Ok(()) };
    Dial::take(stage.world.replica_mut(victim)?);
    back.with_context(|| format!("after the clock of replica {victim} was {jump:+} s off"))?;
    stage.restart(victim).await
}
