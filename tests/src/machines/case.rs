//! The tests on an operator's machines.
//!
//! A move takes most of a minute, so the cases that begin after it also run one after another on one site. Each case must therefore
//! end with the folder applied and all nodes signing, which is checked.

mod restart;
mod setup;

use std::path::Path;
use std::time::Instant;

use anyhow::{Context, Result, ensure};
use futures::future::LocalBoxFuture;

use self::CaseStart::{Moved, OnPostgres};
use super::site::OperatorSite;
use crate::judge::Verdict;
use crate::program::program;

/// All cases. Each also has a line in `tests/system/catalogue.txt`.
#[rustfmt::skip]
pub const CASES: &[MachineCase] = &[
    MachineCase { name: "move", start: OnPostgres, body: |site| Box::pin(setup::plain_move(site)) },
    MachineCase { name: "rollback", start: Moved, body: |site| Box::pin(restart::rollback(site)) },
];

/// A test on an operator's machines.
#[derive(Debug)]
pub struct MachineCase {
    pub name: &'static str,
    pub start: CaseStart,
    body: fn(&mut OperatorSite) -> LocalBoxFuture<'_, Result<()>>,
}

/// The state of the site when a case begins.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CaseStart {
    /// The nodes sign through PostgreSQL, and the folder is empty.
    OnPostgres,
    /// The nodes sign through Ollin. Other cases may have added keys, nodes and settings.
    Moved,
}

/// Runs cases with the same start on one site, whose files are in `directory`. The oracles then check all that the nodes have signed.
pub async fn run(cases: &[&MachineCase], directory: &Path) -> Result<()> {
    let start = cases.first().context("no case is selected")?.start;
    let mut site = OperatorSite::start(&program("ollin")?, directory).await.context("the machines did not start")?;
    if start == Moved {
        site.move_to_ollin().await.context("the move before the first case")?;
    }
    for case in cases {
        let started = Instant::now();
        case.run(&mut site).await.with_context(|| format!("machines::{}", case.name))?;
        println!("ok machines::{} ({} s)\n", case.name, started.elapsed().as_secs());
    }
    let Verdict { violations, evidence, has_evidence } = Verdict::of_drop_in_clusters(&site.chain)?;
    ensure!(has_evidence && violations.is_empty(), "the oracles have found {violations:?} in {evidence}");
    Ok(())
}

impl MachineCase {
    async fn run(&self, site: &mut OperatorSite) -> Result<()> {
        (self.body)(site).await?;
        site.wait_for_signatures(&site.attester).await?;
        site.folder.ensure_applied().await
    }
}
