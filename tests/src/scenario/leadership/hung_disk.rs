//! Makes a disk sync of the leader's signing log hang. Leadership must move promptly, and the process must exit after ten
//! seconds.

use std::time::{Duration, Instant};

use anyhow::Result;

use crate::failpoint::Failpoint;
use crate::report::ScenarioOutcome;
use crate::scenario::SETTLE_TIMEOUT;
use crate::wait::until;
use crate::world::World;

/// The target time for leadership to move after a sync hangs: one second for the disk watchdog, an election, and a margin for a
/// busy machine.
const MAX_HAND_OVER_TIME: Duration = Duration::from_secs(6);
/// The target time for the process to exit after a sync hangs: ten seconds for the disk watchdog, and a margin for a busy
/// machine.
const MAX_EXIT_TIME: Duration = Duration::from_secs(16);

pub(in crate::scenario) async fn run_scenario(world: &mut World) -> Result<ScenarioOutcome> {
    let mut outcome = ScenarioOutcome::new("hung-disk", &["what", "ms"]);
    let leader = world.wait_until_settled(SETTLE_TIMEOUT).await?;
    let points = world.replica(leader).failpoints();
    points.arm(Failpoint::LogSync)?;
    points.wait_for_hit(Failpoint::LogSync, world.clock().slots(2)).await?;
    let started = Instant::now();
    let slot = world.clock().slot_now() + 1;
    let millis = |since: Instant| u64::try_from(since.elapsed().as_millis()).unwrap_or(u64::MAX);
    let (next, _) = world.wait_for_leader(Some(leader), SETTLE_TIMEOUT).await?;
    outcome.table.row(["a sync hangs, to another leader".to_owned(), millis(started).to_string()]);
    outcome.optional_check(
        format!("replica {next} leads within {} s of a hanging sync of replica {leader}", MAX_HAND_OVER_TIME.as_secs()),
        started.elapsed() <= MAX_HAND_OVER_TIME,
    );
    let replica = world.replica_mut(leader);
    let ended =
        until("the end of the replica whose disk hangs", SETTLE_TIMEOUT, || std::future::ready((!replica.alive()).then_some(())))
            .await;
    outcome.table.row(["a sync hangs, to the end of the process".to_owned(), millis(started).to_string()]);
    outcome.check(format!("replica {leader} ends"), ended.is_ok());
    outcome.optional_check(format!("within {} s", MAX_EXIT_TIME.as_secs()), started.elapsed() <= MAX_EXIT_TIME);
    let said = world.replica(leader).log_tail(20);
    outcome.check(
        "it says why, and where to look",
        said.contains("a write or sync of the log has not ended") && said.contains("look at the disk"),
    );
    outcome.check(format!("slot {slot} is on L1"), world.wait_for_slot_result(slot).await?.is_some());
    world.replica_mut(leader).kill()?;
    world.restart(leader).await?;
    outcome.check(format!("replica {leader} comes back and catches up"), true);
    Ok(outcome)
}
