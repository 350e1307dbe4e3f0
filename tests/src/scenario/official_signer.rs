//! Runs the official node's signing code through the same cases against PostgreSQL and against three replicas, both directly and
//! through companions. Families 5 and 6 are tested with this project's own test client instead.

mod bout;
mod case;
mod later_family;
mod one_builder;
mod server;

use std::collections::BTreeSet;

use anyhow::{Context, Result};
use ollin_protocol::official::Family;
use serde_json::json;

use self::bout::{Played, Ring};
use self::case::{AT_STAKE, DIFFERENT_BLOCKS, SIDE_BY_SIDE, Step};
use self::server::{Servers, Side};
use super::Form;
use crate::drop_in::page::Section;
use crate::drop_in::{Cluster, Site, attester, statement};
use crate::report::Outcome;

/// The maximum number of tries for one case. Cases depend on the 2 s timeout for replacing a silent holder and the 3 s timeout of
/// a statement, which a stalled machine can exceed.
const TRIES: usize = 3;

pub(super) async fn play(site: &Site, form: Form) -> Result<Outcome> {
    let sides = &Side::ALL[..form.pick(2, 3)];
    let mut outcome =
        Outcome::new("official-signer", &["case", "PostgreSQL", "Ollin, direct", "Ollin, companion"][..=sides.len()]);
    let keys: Vec<_> = (0..96).map(attester).collect();
    let mut cluster = Cluster::lay_out(site, "4", &keys).await?;
    cluster.start().await?;
    let floor = cluster.create(Family::V4, &keys).await?;
    let ring = async { Ring::start(site, Servers::beside(cluster).await?, keys).await };
    let (mut ring, ()) = tokio::try_join!(ring, later_family::play(site, &mut outcome))?;
    same_statements(&ring, &mut outcome).await?;
    site.reach(floor + 1).await?;

    for (name, steps, postgres, ollin) in SIDE_BY_SIDE {
        let ollin = ollin.unwrap_or(postgres);
        Case { name, steps, expected: [postgres, ollin, ollin], told: Played::answers }
            .play(&mut ring, sides, &mut outcome)
            .await?;
    }
    for (heading, hazards) in [("A duty is at stake", AT_STAKE), ("Two nodes want different blocks", DIFFERENT_BLOCKS)] {
        let rows = Section::read(heading)?.rows();
        outcome.check(format!("the manual's table '{heading}' has no row that is not played"), rows.len() == hazards.len());
        for (name, steps) in hazards {
            let row = rows.iter().find(|row| row[0] == *name).with_context(|| format!("the manual has no row '{name}'"))?;
            Case { name, steps, expected: [&row[1], &row[2], &row[3]], told: Played::fate }
                .play(&mut ring, sides, &mut outcome)
                .await?;
        }
    }
    Ok(outcome)
}

struct Case<'a> {
    name: &'a str,
    steps: &'a [Step],
    /// The expected result for each backend, in the order of [`Side::ALL`].
    expected: [&'a str; 3],
    told: fn(&Played) -> String,
}

impl Case<'_> {
    async fn play(&self, ring: &mut Ring<'_>, sides: &[Side], outcome: &mut Outcome) -> Result<()> {
        let mut row = vec![self.name.to_owned()];
        for (side, expected) in sides.iter().copied().zip(self.expected) {
            for left in (0..TRIES).rev() {
                let played = ring.play(side, self.steps).await.with_context(|| format!("{}, {side:?}", self.name))?;
                let told = (self.told)(&played);
                if told != expected {
                    outcome.goal(format!("{}, {side:?}: '{expected}' at the first try, not {played:?}", self.name), false);
                }
                // An equivocation is never retried, because a stalled machine is no excuse for it.
                if told == expected || played.has_equivocated() || left == 0 {
                    row.push(told);
                    break;
                }
            }
        }
        outcome.check(self.name, row[1..] == self.expected[..sides.len()]);
        outcome.table.row(row);
        Ok(())
    }
}

/// Checks that the installed official package uses exactly the SQL statements that the database port accepts. The `ports`
/// scenario sends only our test client's statements, so it would not notice a release that changes them.
async fn same_statements(ring: &Ring<'_>, outcome: &mut Outcome) -> Result<()> {
    use statement::{DELETE, DELETE_OLD_SIGNED, DELETE_OTHER_ROLLUPS, DELETE_STUCK, UPDATE};
    let plain = |text: &str| text.split_whitespace().collect::<Vec<_>>().join(" ");
    let installed: Vec<String> = ring.nodes[0].order("statements", json!([])).await?;
    let installed: BTreeSet<String> = installed.iter().map(|text| plain(text)).collect();
    let taken =
        [statement::insert(Family::V4), UPDATE, DELETE, DELETE_STUCK, DELETE_OLD_SIGNED, DELETE_OTHER_ROLLUPS].map(plain).into();
    let other: Vec<_> = installed.symmetric_difference(&taken).collect();
    outcome.check(format!("the installed package has the statements that the port takes (others: {other:?})"), other.is_empty());
    Ok(())
}
