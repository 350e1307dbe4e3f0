//! Makes a test of each scenario.

use anyhow::{Result, ensure};
use ollin_tests::program::cache_directory;
use ollin_tests::scenario::{SCENARIOS, Scenario, ScenarioOptions};

use crate::{TestStart, with_terms_on_failure};

pub(crate) fn all(options: ScenarioOptions) -> impl Iterator<Item = (String, TestStart)> {
    SCENARIOS.iter().map(move |scenario| {
        let start: TestStart = Box::new(move || Box::pin(run(scenario, options)));
        (format!("scenario::{}", scenario.name), start)
    })
}

async fn run(scenario: &Scenario, options: ScenarioOptions) -> Result<()> {
    let parent = cache_directory()?.join("scenarios");
    let directory = parent.join(format!("{}-{:08x}", scenario.name, rand::random::<u32>()));
    println!("seed {}; logs and data are in {}, and are kept if the scenario fails", options.seed, directory.display());
    let play = async {
        let outcome = scenario.run(options, &directory).await?;
        print!("{outcome}");
        let failed: Vec<&str> = outcome.checks.iter().filter(|check| !check.passed).map(|check| check.what.as_str()).collect();
        ensure!(outcome.passed(), "{} of {} checks failed:\n{}", failed.len(), outcome.checks.len(), failed.join("\n"));
        Ok(())
    };
    with_terms_on_failure(&directory, play).await?;
    // A killed process's children may still be writing here. `tests/run` removes what is left after a day.
    if let Err(fault) = std::fs::remove_dir_all(&directory) {
        println!("removing {}: {fault}", directory.display());
    }
    Ok(())
}
