//! Kills the leader at every failpoint of a slot that has transactions, and checks that the slots still land. The seed decides
//! the order of the failpoints.

use anyhow::Result;
use rand::SeedableRng;
use rand::rngs::StdRng;
use rand::seq::SliceRandom;

use super::leader_kill::{LeaderKillReport, kill_leader_with_transactions, wait_between_slots};
use crate::classify::{LeaderlessPeriod, Outages, SlotVerdict, verdicts};
use crate::failpoint::Failpoint;
use crate::report::{ScenarioOutcome, median};
use crate::traffic;
use crate::world::World;

/// The target for the median time from killing the leader to the successor's first grant, in milliseconds.
const NEXT_GRANT_MS: u64 = 350;

/// Runs the scenario, killing the leader `times` times at each failpoint.
pub(super) async fn run_scenario(world: &mut World, seed: u64, times: usize) -> Result<ScenarioOutcome> {
    let mut order: Vec<Failpoint> = Failpoint::SLOT_POINTS.iter().flat_map(|point| std::iter::repeat_n(*point, times)).collect();
    order.shuffle(&mut StdRng::seed_from_u64(seed));
    kill_at_each(world, order).await
}

/// Kills the leader at each failpoint in `order`, in slots that have transactions.
pub(super) async fn kill_at_each(world: &mut World, order: Vec<Failpoint>) -> Result<ScenarioOutcome> {
    let mut outcome = ScenarioOutcome::new("failover", &LeaderKillReport::HEADINGS);
    let (mut strikes, mut accepted) = (Vec::new(), Vec::new());
    for point in order {
        let send = async |world: &World| {
            wait_between_slots(world).await?;
            accepted.extend(traffic::send_round_robin(world, 3).await?);
            Ok(())
        };
        match kill_leader_with_transactions(world, point, send).await {
            Ok(one) => {
                println!("  {}", one.row().join("  "));
                one.report(&mut outcome);
                strikes.push(one);
            }
            Err(fault) => {
                outcome.check(format!("kill at {point}: {fault:#}"), false);
                world.recover().await?;
            }
        }
    }
    traffic::check_exactly_once(world, &accepted, &mut outcome).await?;
    record_failover_times(&strikes, &mut outcome);
    let gaps: Vec<LeaderlessPeriod> = strikes.iter().map(|one| one.gap).collect();
    if let (Some(first), Some(last)) = (strikes.first(), strikes.last()) {
        check_no_slot_lost(world, first.slot, last.slot, &gaps, &mut outcome).await?;
    }
    Ok(outcome)
}

/// Records the median and the worst time from a kill until a new leader is active, and until that leader's first grant.
pub(super) fn record_failover_times(strikes: &[LeaderKillReport], outcome: &mut ScenarioOutcome) {
    let active: Vec<u64> = strikes.iter().map(|one| one.gap.until_ms.saturating_sub(one.gap.from_ms)).collect();
    // Leave out kills that came after the L1 transaction was sent, because the successor may need no further grant for that slot.
    let granted: Vec<u64> =
        strikes.iter().filter(|one| one.point != Failpoint::AttemptSent).filter_map(|one| one.next_grant_ms).collect();
    let show = |numbers: &[u64]| {
        let (middle, worst) = (median(numbers).unwrap_or(0), numbers.iter().max().copied().unwrap_or(0));
        format!("median {middle} ms, worst {worst} ms, of {}", numbers.len())
    };
    outcome.figure("kill to active", show(&active));
    outcome.figure("kill to next grant", show(&granted));
    let held = median(&granted).is_some_and(|middle| middle <= NEXT_GRANT_MS);
    outcome.optional_check(format!("a kill is followed by the next grant within {NEXT_GRANT_MS} ms in the median"), held);
}

/// Checks that no slot from `first` to `last` was lost. A slot that did not land is excused only if nothing was claimed for it
/// and no leader was active in time to start it.
pub(super) async fn check_no_slot_lost(
    world: &World,
    first: u64,
    last: u64,
    gaps: &[LeaderlessPeriod],
    outcome: &mut ScenarioOutcome,
) -> Result<()> {
    let landed = world.chain().landed().await?;
    let history = world.outlets()?;
    let mut counts = [0_u64; 3];
    for (slot, verdict) in verdicts((first, last), &history, &landed, Outages::only_leaderless(gaps), world.clock()) {
        match verdict {
            SlotVerdict::Landed(_) | SlotVerdict::Signed => counts[0] += 1,
            SlotVerdict::Excused => {
                counts[1] += 1;
                println!("  slot {slot} {verdict}");
            }
            SlotVerdict::Disrupted | SlotVerdict::Lost => {
                counts[2] += 1;
                outcome.check(format!("slot {slot} {verdict}"), false);
            }
        }
    }
    outcome.figure(
        format!("slots {first}..={last}"),
        format!("{} landed, {} missed while no replica led, {} lost", counts[0], counts[1], counts[2]),
    );
    outcome.check(format!("every slot that a leader could start in {first}..={last} is on L1"), counts[2] == 0);
    Ok(())
}
