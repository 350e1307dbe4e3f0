//! Asks a fit leader to hand over while both followers have no L1. Each request must be refused without an election, because
//! either follower would hand leadership straight back.

use anyhow::Result;
use ollin_schema::view::FitnessClass;

use super::{cluster, others, status};
use crate::report::ScenarioOutcome;
use crate::scenario::SETTLE_TIMEOUT;
use crate::wait::until;
use crate::world::World;

pub(super) async fn check_refusals(world: &mut World, outcome: &mut ScenarioOutcome) -> Result<()> {
    let leader = world.wait_until_settled(SETTLE_TIMEOUT).await?;
    let followers = others(world, leader)?;
    world.restart_with(&followers, &[("ETHEREUM_HOSTS", "http://127.0.0.1:1")]).await?;
    let both_unable = || async {
        let shown = status(world, leader).await.ok()?;
        let unable = shown.leadership.replicas.iter().filter(|replica| replica.class == Some(FitnessClass::Unable)).count();
        (unable == 2 && shown.leader.is_some_and(|id| id.get() == leader)).then_some(shown.term)
    };
    let term = until("a leader with two unable followers", SETTLE_TIMEOUT, both_unable).await?;
    let (leader_name, follower_name) = (leader.to_string(), followers[0].to_string());
    let commands: [&[&str]; 4] =
        [&["transfer"], &["transfer", "--to", &follower_name], &["demote", &leader_name], &["remove", &leader_name]];
    for words in commands {
        let (exit, said) = cluster(world, leader, words).await?;
        outcome.check(
            format!("`{}` is refused while no follower can lead: exit {exit:?}, {said}", words.join(" ")),
            exit == Some(3) && said.contains("unfit"),
        );
    }
    let elections = status(world, leader).await?.term - term;
    outcome.optional_check(format!("these commands caused no election: {elections}"), elections == 0);
    Ok(())
}
