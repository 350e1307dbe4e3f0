//! Checks that random programs have the same effects and gas in Ollin as in the official simulator. An official node that follows
//! the chain could not detect a difference, because it does not re-execute transactions.

use anyhow::Result;
use ollin_protocol::field::Fr;
use ollin_workload::{Workload, compare};

use crate::official::launcher_path;
use crate::report::ScenarioOutcome;
use crate::world::World;

pub(super) async fn run_scenario(world: &World, seed: u64, transactions: u64) -> Result<ScenarioOutcome> {
    let directory = world.directory().join("bytecode");
    tokio::task::spawn_blocking(move || {
        let (mut outcome, workload) = (ScenarioOutcome::new("bytecode", &[]), Workload::random(seed, transactions));
        let ours = workload.run_with_ollin(&directory.join("ours"))?;
        compare(&ours, &workload.run_with_official(&launcher_path()?, &directory.join("official"))?)?;
        let effects = || ours.iter().filter_map(|run| Some(&run.result.as_ref()?.effect));
        let codes = [0, 1, 2, 3].map(|code| effects().filter(|effect| effect.revert_code == code).count());
        outcome.figure("transactions by revert code", format!("{codes:?}, {} failed", ours.len() - effects().count()));
        let logs = effects().flat_map(|effect| &effect.public_logs);
        let returned = logs.filter(|log| log.fields.len() > 8 && log.fields[0] == Fr::from_u64(1)).count();
        let programs = workload.contracts.instances.len();
        outcome.check(
            format!("the official simulator agrees on {programs} programs, {returned} of them seen to return"),
            returned > programs / 10,
        );
        Ok(outcome)
    })
    .await?
}
