//! The tests on an operator's machines.
//!
//! A move takes most of a minute, so the cases that begin after it also run one after another on one site. Each case must therefore
//! end with the folder applied and all nodes signing, which is checked.

mod companion;
mod earlier_folder;
mod fetch;
mod node_release;
mod question;
mod recovery;
mod release;
mod restart;
mod setup;

use std::path::Path;
use std::time::Instant;

use anyhow::{Context, Result, ensure};
use futures::future::LocalBoxFuture;

use self::CaseStart::{Moved, OnPostgres, OnPostgresWithSixthRelease};
use super::site::OperatorSite;
use crate::judge::Verdict;
use crate::program::{earlier_program, program};

/// All cases. Each also has a line in `tests/system/catalogue.txt`.
#[rustfmt::skip]
pub const CASES: &[MachineCase] = &[
    MachineCase { name: "move", start: OnPostgres, body: |site| Box::pin(setup::plain_move(site)) },
    MachineCase { name: "provider-keystores", start: OnPostgres, body: |site| Box::pin(setup::provider_keystores(site)) },
    MachineCase { name: "earlier-folder", start: OnPostgresWithSixthRelease, body: |site| Box::pin(earlier_folder::take_over(site)) },
    MachineCase { name: "rollback", start: Moved, body: |site| Box::pin(restart::rollback(site)) },
    MachineCase { name: "bad-companion", start: Moved, body: |site| Box::pin(companion::bad_settings(site)) },
    MachineCase { name: "quiet-companion", start: Moved, body: |site| Box::pin(companion::quiet_log(site)) },
    MachineCase { name: "refused-release", start: Moved, body: |site| Box::pin(release::refused(site)) },
    MachineCase { name: "failing-release", start: Moved, body: |site| Box::pin(release::failing(site)) },
    MachineCase { name: "new-release", start: Moved, body: |site| Box::pin(release::upgrade(site)) },
    MachineCase { name: "changed-coinbase", start: Moved, body: |site| Box::pin(question::changed_coinbase(site)) },
    MachineCase { name: "unlisted-node", start: Moved, body: |site| Box::pin(question::unlisted_node(site)) },
    MachineCase { name: "deleted-keys", start: Moved, body: |site| Box::pin(fetch::deleted_keys(site)) },
    MachineCase { name: "outdated-copy", start: Moved, body: |site| Box::pin(fetch::outdated_copy(site)) },
    MachineCase { name: "restored-backup", start: Moved, body: |site| Box::pin(fetch::restored_backup(site)) },
    MachineCase { name: "recovery", start: Moved, body: |site| Box::pin(recovery::two_lost_replicas(site)) },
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
    /// Like `OnPostgres`, but all machines have release 0.6.0, which gave a node several keystores.
    OnPostgresWithSixthRelease,
    /// The nodes sign through Ollin. Other cases may have added keys, nodes and settings.
    Moved,
}

/// Runs cases with the same start on one site, whose files are in `directory`. The oracles then check all that the nodes have signed.
pub async fn run(cases: &[&MachineCase], directory: &Path) -> Result<()> {
    let start = cases.first().context("no case is selected")?.start;
    let ollin = match start {
        OnPostgres | Moved => program("ollin")?,
        OnPostgresWithSixthRelease => earlier_program("OLLIN_SIXTH_RELEASE", "d3109c06")?,
    };
    let mut site = OperatorSite::start(&ollin, directory).await.context("the machines did not start")?;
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
