//! Tests `ollin cluster transfer` while the cluster builds slots. Invalid transfers must be refused, and valid transfers must
//! lose no slot.

use std::time::Instant;

use anyhow::Result;
use ollin_schema::view::DutyState;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};

use super::{becomes, cluster, others, status};
use crate::clock::{now_ms, sleep_until_ms};
use crate::report::{ScenarioOutcome, median};
use crate::scenario::SETTLE_TIMEOUT;
use crate::wait::until;
use crate::world::World;

/// Runs `count` leadership transfers at random times chosen by the seed. Each command is sent to a follower.
pub(in crate::scenario) async fn run_scenario(world: &mut World, seed: u64, count: usize) -> Result<ScenarioOutcome> {
    let mut outcome = ScenarioOutcome::new("transfer", &[]);
    let mut random = StdRng::seed_from_u64(seed);
    refusals(world, &mut outcome).await?;
    let first = world.clock().slot_now();
    let mut took = Vec::new();
    for _ in 0..count {
        let leader = world.wait_until_settled(SETTLE_TIMEOUT).await?;
        let [asked, to] = others(world, leader)?;
        sleep_until_ms(now_ms() + random.random_range(0..world.clock().slot_duration * 1000)).await;
        let started = Instant::now();
        let (exit, said) = cluster(world, asked, &["transfer", "--to", &to.to_string()]).await?;
        took.push(u64::try_from(started.elapsed().as_millis())?);
        let leads = becomes(world, to, DutyState::Active).await && becomes(world, leader, DutyState::Standby).await;
        outcome.check(
            format!("replica {to} leads after `transfer --to {to}`, asked of replica {asked}: {said}"),
            exit == Some(0) && leads,
        );
    }
    let last = world.clock().slot_now() + 1;
    world.wait_for_slot_end(last).await?;
    let landed = world.chain().landed().await?;
    let lost: Vec<u64> = (first..=last).filter(|slot| !landed.contains_key(slot)).collect();
    outcome.figure("transfer, with the wait for its moment", format!("median {} ms of {count}", median(&took).unwrap_or(0)));
    outcome.check(format!("every slot of {first}..={last} is on L1 (lost: {lost:?})"), lost.is_empty());
    super::unfit_followers::check_refusals(world, &mut outcome).await?;
    Ok(outcome)
}

async fn refusals(world: &mut World, outcome: &mut ScenarioOutcome) -> Result<()> {
    let leader = world.wait_until_settled(SETTLE_TIMEOUT).await?;
    let [asked, dead] = others(world, leader)?;
    let (exit, said) = cluster(world, asked, &["transfer", "--to", "9"]).await?;
    outcome.check(format!("nobody is called 9: exit {exit:?}, {}", said), exit == Some(3) && said.contains("unknown_replica"));
    let (exit, said) = cluster(world, asked, &["transfer", "--json", "--to", &leader.to_string()]).await?;
    outcome.check(format!("the leader leads already: exit {exit:?}"), exit == Some(0) && said.contains("leads already"));
    let term = status(world, leader).await?.term;
    world.kill(dead)?;
    let silent = || async {
        let replicas = status(world, leader).await.ok()?.leadership.replicas;
        replicas.iter().find(|one| one.id.get() == dead)?.age_ms.filter(|age| *age > 3_000).map(|_| ())
    };
    until("a silent replica", SETTLE_TIMEOUT, silent).await?;
    let (exit, said) = cluster(world, asked, &["transfer", "--to", &dead.to_string()]).await?;
    outcome.check(format!("a dead replica is refused: exit {exit:?}, {}", said), exit == Some(3) && said.contains("unreachable"));
    let same = status(world, leader).await?.term == term;
    outcome.optional_check("no refusal moved leadership", same);
    world.restart(dead).await
}
