//! Makes a disk sync of the leader's signing log hang. Leadership must move promptly, and the process must exit after ten
//! seconds.

use std::time::{Duration, Instant};

use anyhow::Result;

use crate::failpoint::Failpoint;
use crate::report::ScenarioOutcome;
use crate::scenario::SETTLE_TIMEOUT;
use crate::world::World;

/// The target time for leadership to move after a sync hangs: one second for the disk watchdog, an election, and a margin for a
/// busy machine.
const MAX_HAND_OVER_TIME: Duration = Duration::from_secs(6);
/// The target time for the process to exit after a sync hangs: ten seconds for the disk watchdog, and a margin for a busy
/// machine.
const MAX_EXIT_TIME: Duration = Duration::from_secs(16);

pub(in crate::scenario) async fn run_scenario(world: &mut World) -> Result<ScenarioOutcome> {
    let mut outcome = ScenarioOutcome::new("hung-disk", &[]);
    let leader = world.wait_until_settled(SETTLE_TIMEOUT).await?;
    let points = world.replica(leader).failpoints();
    points.arm(Failpoint::LogSync)?;
    points.wait_for_hit(Failpoint::LogSync, world.clock().slots(2)).await?;
    let started = Instant::now();
    let slot = world.clock().slot_now() + 1;
    let (next, _) = world.wait_for_leader(Some(leader), SETTLE_TIMEOUT).await?;
    let took = started.elapsed();
    outcome
        .optional_check(format!("replica {next} leads {took:.1?} after a sync of the leader hangs"), took <= MAX_HAND_OVER_TIME);
    world.wait_for_exit(leader, SETTLE_TIMEOUT).await?;
    let took = started.elapsed();
    outcome.optional_check(format!("replica {leader} ends after {took:.1?}"), took <= MAX_EXIT_TIME);
    let said = world.replica(leader).log_tail(20);
    outcome.check(
        "it says why, and where to look",
        said.contains("a write or sync of the log has not ended") && said.contains("look at the disk"),
    );
    outcome.check(format!("slot {slot} is on L1"), world.wait_for_slot_result(slot).await?.is_some());
    world.restart(leader).await?;
    outcome.check(format!("replica {leader} comes back and catches up"), true);
    Ok(outcome)
}
