//! Cuts only the leader's connection to L1. Leadership must move exactly once, to a replica that can reach L1, and must not move
//! back automatically.

use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use ollin_schema::view::FitnessClass;
use ollin_test_servers::TcpProxy;

use super::status;
use crate::report::ScenarioOutcome;
use crate::scenario::SETTLE_TIMEOUT;
use crate::wait::until;
use crate::world::World;

/// The timeout for leadership to leave a replica that has lost its connection to L1. The replica must have the fitness `unable`
/// for three seconds, and then waits for a suitable moment in the slot to hand over. The rest covers an election and a margin for
/// a busy machine.
const HAND_OVER_TIMEOUT: Duration = Duration::from_secs(15);
/// The number of slots after the hand-over in which leadership must not move again.
const QUIET_SLOTS: u64 = 2;

pub(in crate::scenario) async fn run_scenario(world: &mut World) -> Result<ScenarioOutcome> {
    let mut outcome = ScenarioOutcome::new("leader-loses-l1", &[]);
    let good = world.l1_info().rpc_url.clone();
    let target = format!("{}:{}", good.host_str().context("L1 has no host")?, good.port().context("L1 has no port")?);
    let mut proxies = Vec::new();
    for id in world.ids() {
        let proxy = TcpProxy::start(0, target.parse()?)?;
        world.restart_with(&[id], &[("ETHEREUM_HOSTS", &format!("http://{}", proxy.address()))]).await?;
        proxies.push((id, proxy));
    }
    let leader = world.wait_until_settled(SETTLE_TIMEOUT).await?;
    let cut = &proxies.iter().find(|(id, _)| *id == leader).context("the leader's proxy")?.1;
    let first = world.clock().slot_now() + 1;
    world.wait_for_slot_result(first).await?;
    let term = status(world, leader).await?.term;
    cut.cut();
    let started = Instant::now();
    let (next, _) =
        world.wait_for_leader(Some(leader), HAND_OVER_TIMEOUT).await.context("leadership stayed with a replica without L1")?;
    outcome.figure("from the cut to another leader", format!("{:.1?}", started.elapsed()));
    let unable = || async {
        let replicas = status(world, next).await.ok()?.leadership.replicas;
        replicas.into_iter().find(|one| one.id.get() == leader && one.class == Some(FitnessClass::Unable))
    };
    let seen = until("the unfit replica in the new leader's status", SETTLE_TIMEOUT, unable).await?;
    outcome.check(
        format!("replica {next} took over from replica {leader} and says why: {}", seen.reasons.join("; ")),
        !seen.reasons.is_empty(),
    );
    let last = world.clock().slot_now() + QUIET_SLOTS;
    cut.restore();
    world.wait_for_slot_end(last).await?;
    let after = status(world, next).await?;
    outcome.optional_check(
        format!("leadership moved once and stayed with replica {next}: term {term} became {}", after.term),
        after.term == term + 1 && after.leader.is_some_and(|id| id.get() == next),
    );
    let landed = world.chain().landed().await?;
    // Skip the slot in which the L1 connection was cut, because its leader could not see whether that slot had landed.
    let lost: Vec<u64> = (first + 2..=last).filter(|slot| !landed.contains_key(slot)).collect();
    outcome.check(format!("every slot of {}..={last} is on L1 (lost: {lost:?})", first + 2), lost.is_empty());
    Ok(outcome)
}
