//! Plays a staking provider's year against one cluster: a move from PostgreSQL, a rolling upgrade, new and released keys, two
//! changes of the rollup, and a node release with another schema.
//!
//! Three tasks run side by side. The [`Provider`] makes these changes, the [`DutyStream`] has two nodes request the duties of every
//! slot, and the [`Supervisor`] kills one replica after another. At the end, the [`ledger`] compares the duties that were due with
//! the signatures that the nodes obtained.

mod keys;
mod ledger;
mod migration;
mod provider;
mod releases;
mod rollups;
mod stream;
mod supervisor;

use std::ops::Range;
use std::path::PathBuf;

use anyhow::Result;
use futures::future::join_all;
use ollin_dev_l1::NextRollup;
use tokio_util::sync::CancellationToken;

use self::provider::{Provider, YearFixture};
use self::stream::DutyStream;
use self::supervisor::Supervisor;
use super::ScenarioOptions;
use crate::cluster::TestCluster;
use crate::drop_in::{OfficialSignerScript, SigningSetup, TestRollup, attesters};
use crate::program::{previous_program, program};
use crate::report::ScenarioOutcome;
use crate::test_chain::TestChain;

/// The numbers of the keys with which the year begins.
const FIRST_KEYS: Range<usize> = 0..1000;
/// The numbers of the keys that have rows in PostgreSQL.
const KEYS_WITH_ROWS: Range<usize> = 0..400;
const GAINED_KEYS: Range<usize> = 1000..1500;
/// The numbers of the keys that are released. Half of them have rows in PostgreSQL.
const RELEASED_KEYS: Range<usize> = 350..450;
/// The slot length of each rollup, in seconds.
const SLOT_DURATIONS_S: [u64; 3] = [6, 6, 8];

/// A release of Ollin.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum OllinRelease {
    Previous,
    Current,
}

impl OllinRelease {
    fn program(self) -> Result<PathBuf> {
        match self {
            Self::Previous => previous_program(),
            Self::Current => program("ollin"),
        }
    }
}

/// Plays the year on a cluster that the previous release creates.
pub(super) async fn run_scenario(site: &TestChain, options: ScenarioOptions) -> Result<ScenarioOutcome> {
    let mut outcome =
        ScenarioOutcome::new("rolling-year", &["event", "seconds", "replicas killed", "signatures of node-1", "of node-2"]);
    // The rollups are deployed within seconds of each other, so that the same slot numbers occur on several of them.
    let mut rollups = Vec::new();
    for seconds in SLOT_DURATIONS_S {
        rollups.push(site.deploy_rollup(NextRollup { slot_duration_s: Some(seconds), ..NextRollup::default() }).await?);
    }
    site.make_canonical(&rollups[0]).await?;
    let cluster = TestCluster::prepare(site, "cluster", &attesters(FIRST_KEYS)).await?;
    let script = OfficialSignerScript::start(SigningSetup::default(), &site.directory.join("official")).await?;
    let supervisor = Supervisor::new(&cluster);
    let stream = DutyStream::new(options.form.pick(12, 48));
    let (replicas, end) = (supervisor.start().await?, CancellationToken::new());
    let fixture = YearFixture { site, cluster: &cluster, script: &script, supervisor: &supervisor, stream: &stream };
    let mut provider = Provider::new(fixture, rollups[0], &mut outcome)?;

    let year = async {
        // The duties are checked after a failed event too, because their answers often explain the failure.
        if let Err(error) = play_year(&mut provider, &rollups).await {
            provider.outcome.check(format!("{error:#}"), false);
        }
        end.cancel();
        Ok(())
    };
    let duties = async { Ok(join_all(rollups.iter().map(|rollup| stream.run(rollup, &end))).await) };
    let ((), _, _replicas) = tokio::try_join!(year, duties, supervisor.run(replicas, options.seed, &end))?;

    provider.check_duties().await?;
    drop(provider);
    outcome.check("the oracles have signatures of the replicas to judge", !site.outlets()?.emissions.is_empty());
    supervisor.check_restarts(&mut outcome);
    Ok(outcome)
}

async fn play_year(provider: &mut Provider<'_, '_>, rollups: &[TestRollup]) -> Result<()> {
    provider.play("the move from PostgreSQL", async |provider| provider.move_from_postgres().await).await?;
    provider.play("the rolling upgrade", async |provider| provider.upgrade_replicas().await).await?;
    provider.play("the second rollup", async |provider| provider.change_rollup(rollups[1]).await).await?;
    provider.play("500 new keys", async |provider| provider.gain_keys().await).await?;
    provider.play("100 released keys", async |provider| provider.release_keys().await).await?;
    provider.play("the third rollup, with longer slots", async |provider| provider.change_rollup(rollups[2]).await).await?;
    provider.play("a node release with another schema", async |provider| provider.upgrade_nodes().await).await?;
    provider.play("a duty for every key", async |provider| provider.attest_with_every_key().await).await
}
