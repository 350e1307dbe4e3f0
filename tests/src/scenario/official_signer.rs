//! Runs the official node's signing code through the same cases against PostgreSQL and against three replicas, both directly and
//! through companions. Families 5 and 6 are tested with this project's own test client instead. The module `changes`
//! compares what a provider's planned changes cost.

mod case;
mod case_run;
mod changes;
mod family_5_6;
mod one_builder;
mod release_check;
mod server;

use std::collections::BTreeSet;

use anyhow::{Context, Result};
use ollin_protocol::official::Family;
use serde_json::json;

use self::case::{AT_STAKE, DIFFERENT_BLOCKS, SIDE_BY_SIDE, SignerStep};
use self::case_run::{SignerCaseResult, SignerFixture};
use self::server::{BackendUnderTest, Servers};
use crate::cluster::TestCluster;
use crate::drop_in::manual::ManualSection;
use crate::drop_in::{attester, statement};
use crate::report::ScenarioOutcome;
use crate::test_chain::TestChain;

/// The maximum number of tries for one test case. A stalled machine can change a case's result by triggering one of two timeouts,
/// the 2 s after which a duty's silent holder is replaced or the 3 s allowed for an SQL statement.
const TRIES: usize = 3;

pub(super) async fn run_scenario(site: &TestChain) -> Result<ScenarioOutcome> {
    let mut outcome = ScenarioOutcome::new("official-signer", &["case", "PostgreSQL", "Ollin, direct", "Ollin, companion"]);
    let keys: Vec<_> = (0..96).map(attester).collect();
    let mut cluster = TestCluster::prepare(site, "4", &keys).await?;
    cluster.start().await?;
    let floor = cluster.create(Family::V4, &keys).await?;
    let ring = SignerFixture::start(site, Servers::beside(cluster).await?, keys);
    let (mut ring, ()) = tokio::try_join!(ring, family_5_6::run_scenario(site, &mut outcome))?;
    release_check::run_scenario(site, &mut outcome).await?;
    same_statements(&ring, &mut outcome).await?;
    site.wait_for_slot(floor + 1).await?;

    for (name, steps, postgres, ollin) in SIDE_BY_SIDE {
        let ollin = ollin.unwrap_or(postgres);
        SignerCase { name, steps, expected: [postgres, ollin, ollin], told: SignerCaseResult::answers }
            .play(&mut ring, &mut outcome)
            .await?;
    }
    for (heading, hazards) in [("A duty is at stake", AT_STAKE), ("Two nodes want different blocks", DIFFERENT_BLOCKS)] {
        let rows = ManualSection::read(heading)?.rows();
        outcome.check(format!("the manual's table '{heading}' has no row that is not played"), rows.len() == hazards.len());
        for (name, steps) in hazards {
            let row = rows.iter().find(|row| row[0] == *name).with_context(|| format!("the manual has no row '{name}'"))?;
            // The last three columns are those of 4.1.2, whose signer this test runs.
            let expected =
                row.last_chunk().with_context(|| format!("the row '{name}' is too short"))?.each_ref().map(String::as_str);
            SignerCase { name, steps, expected, told: SignerCaseResult::duty_outcome }.play(&mut ring, &mut outcome).await?;
        }
    }
    // These rows come last, because they change the canonical rollup.
    changes::run_scenario(site, &ring.nodes[0], &mut outcome).await?;
    Ok(outcome)
}

struct SignerCase<'a> {
    name: &'a str,
    steps: &'a [SignerStep],
    /// The expected result on PostgreSQL, on Ollin, and on Ollin through companions, which is the order of
    /// [`BackendUnderTest::ALL`].
    expected: [&'a str; 3],
    told: fn(&SignerCaseResult) -> String,
}

impl SignerCase<'_> {
    async fn play(&self, ring: &mut SignerFixture<'_>, outcome: &mut ScenarioOutcome) -> Result<()> {
        let mut row = vec![self.name.to_owned()];
        for (side, expected) in BackendUnderTest::ALL.into_iter().zip(self.expected) {
            for left in (0..TRIES).rev() {
                let played = ring.run_scenario(side, self.steps).await.with_context(|| format!("{}, {side:?}", self.name))?;
                let told = (self.told)(&played);
                if told != expected {
                    outcome
                        .optional_check(format!("{}, {side:?}: '{expected}' at the first try, not {played:?}", self.name), false);
                }
                // An equivocation is never retried, because a stalled machine is no excuse for it.
                if told == expected || played.has_equivocated() || left == 0 {
                    row.push(told);
                    break;
                }
            }
        }
        outcome.check(self.name, row[1..] == self.expected);
        outcome.table.row(row);
        Ok(())
    }
}

/// Checks that the installed official package uses exactly the SQL statements that the database port accepts. The `ports`
/// scenario sends only our test client's statements, so it would not notice a release that changes them.
async fn same_statements(ring: &SignerFixture<'_>, outcome: &mut ScenarioOutcome) -> Result<()> {
    use statement::{DELETE, DELETE_OLD_SIGNED, DELETE_OTHER_ROLLUPS, DELETE_STUCK, UPDATE};
    let plain = |text: &str| text.split_whitespace().collect::<Vec<_>>().join(" ");
    let installed: Vec<String> = ring.nodes[0].call("statements", json!([])).await?;
    let installed: BTreeSet<String> = installed.iter().map(|text| plain(text)).collect();
    let taken =
        [statement::insert(Family::V4), UPDATE, DELETE, DELETE_STUCK, DELETE_OLD_SIGNED, DELETE_OTHER_ROLLUPS].map(plain).into();
    let other: Vec<_> = installed.symmetric_difference(&taken).collect();
    outcome.check(format!("the installed package has the statements that the port takes (others: {other:?})"), other.is_empty());
    Ok(())
}
