//! The tests on an operator's machines.
//!
//! A move takes most of a minute, so the cases that begin after it also run one after another on one site. Each of them must
//! therefore end with the folder applied and all nodes signing, which is checked.

mod access;
mod companion;
mod fetch;
mod interruption;
mod lost_settings;
mod native;
mod node_release;
mod official;
mod old_keys;
mod outage;
mod previous_release;
mod question;
mod recorded_folders;
mod recovery;
mod refusal;
mod release;
mod remote_signer;
mod restart;
mod round_trip;
mod routine;
mod setup;
mod single_node;
mod troubled_way_back;
mod two_rollups;

use std::path::{Path, PathBuf};
use std::time::Instant;

use anyhow::{Context, Result, ensure};
use futures::future::LocalBoxFuture;
use ollin_dev_l1::RollupProfile;

use self::CaseStart::{ForNativeMode, ForOfficialNodes, Moved, OnPostgres, OnPostgresWithPreviousRelease, WithoutNodes};
use super::site::OperatorSite;
use crate::judge::Verdict;
use crate::program::{previous_program, program};

/// All cases. Each also has a line in `tests/system/catalogue.txt`.
#[rustfmt::skip]
pub const CASES: &[MachineCase] = &[
    MachineCase { name: "move", start: OnPostgres, body: |site| Box::pin(round_trip::there_and_back(site)) },
    MachineCase { name: "provider-keystores", start: OnPostgres, body: |site| Box::pin(setup::provider_keystores(site)) },
    MachineCase { name: "previous-release", start: OnPostgresWithPreviousRelease, body: |site| Box::pin(previous_release::upgrade_and_downgrade(site)) },
    MachineCase { name: "previous-begun", start: OnPostgresWithPreviousRelease, body: |site| Box::pin(previous_release::finish_what_was_begun(site)) },
    MachineCase { name: "stopped-upgrade", start: OnPostgresWithPreviousRelease, body: |site| Box::pin(previous_release::upgrade_while_stopped(site)) },
    MachineCase { name: "recorded-folders", start: OnPostgres, body: |site| Box::pin(recorded_folders::plan_the_upgrade(site)) },
    MachineCase { name: "single-node", start: WithoutNodes, body: |site| Box::pin(single_node::there_and_back(site)) },
    MachineCase { name: "old-keys", start: WithoutNodes, body: |site| Box::pin(old_keys::aside_and_back(site)) },
    MachineCase { name: "interruptions", start: OnPostgres, body: |site| Box::pin(interruption::at_each_step(site)) },
    MachineCase { name: "abandoned-move", start: OnPostgres, body: |site| Box::pin(interruption::abandoned_move(site)) },
    MachineCase { name: "resumed-move", start: OnPostgres, body: |site| Box::pin(interruption::resumed_move(site)) },
    MachineCase { name: "remote-signer", start: WithoutNodes, body: |site| Box::pin(remote_signer::leave(site)) },
    MachineCase { name: "troubled-way-back", start: OnPostgres, body: |site| Box::pin(troubled_way_back::through_faults(site)) },
    MachineCase { name: "way-back-by-hand", start: OnPostgres, body: |site| Box::pin(troubled_way_back::by_hand(site)) },
    MachineCase { name: "two-rollups", start: OnPostgres, body: |site| Box::pin(two_rollups::go_back(site)) },
    MachineCase { name: "outages", start: OnPostgres, body: |site| Box::pin(outage::follow_the_messages(site)) },
    MachineCase { name: "routine", start: OnPostgres, body: |site| Box::pin(routine::all_tasks(site)) },
    MachineCase { name: "native", start: ForNativeMode, body: |site| Box::pin(native::first_cluster(site)) },
    MachineCase { name: "official-nodes", start: ForOfficialNodes, body: |site| Box::pin(official::round_trip(site)) },
    MachineCase { name: "rollback", start: Moved, body: |site| Box::pin(restart::rollback(site)) },
    MachineCase { name: "slow-host", start: Moved, body: |site| Box::pin(restart::slow_host(site)) },
    MachineCase { name: "foreign-certificate", start: Moved, body: |site| Box::pin(access::foreign_certificate(site)) },
    MachineCase { name: "wrong-replica-hosts", start: Moved, body: |site| Box::pin(access::wrong_replica_hosts(site)) },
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
    /// There is no node yet, and the folder is empty.
    WithoutNodes,
    /// Like `WithoutNodes`, for a case in which the replicas build the blocks.
    ForNativeMode,
    /// Like `WithoutNodes`, but the machines can install the official node.
    ForOfficialNodes,
    /// The nodes sign through PostgreSQL, and the folder is empty.
    OnPostgres,
    /// Like `OnPostgres`, but all machines have the previous release.
    OnPostgresWithPreviousRelease,
    /// The nodes sign through Ollin. Other cases may have added keys, nodes and settings.
    Moved,
}

/// Runs cases with the same start on one site, whose files are in `directory`. The oracles then check all that the nodes have signed.
pub async fn run(cases: &[&MachineCase], seed: u64, directory: &Path) -> Result<()> {
    let start = cases.first().context("no case is selected")?.start;
    let mut site = OperatorSite::start(start, seed, directory).await.context("the machines did not start")?;
    for index in 0..start.node_count() {
        site.add_old_node(site.hosts[index].clone()).await?;
    }
    if start == Moved {
        site.move_to_ollin().await.context("the move before the first case")?;
    }
    for case in cases {
        let started = Instant::now();
        case.run(&mut site).await.with_context(|| format!("machines::{}", case.name))?;
        println!("ok machines::{} ({} s)\n", case.name, started.elapsed().as_secs());
    }
    let Verdict { violations, evidence, has_evidence } = Verdict::of_drop_in_clusters(&site.chain)?;
    ensure!(has_evidence || start.builds_blocks(), "the test nodes have recorded no signature");
    ensure!(violations.is_empty(), "the oracles have found {violations:?} in {evidence}");
    Ok(())
}

impl MachineCase {
    async fn run(&self, site: &mut OperatorSite) -> Result<()> {
        (self.body)(site).await?;
        if self.start == Moved {
            site.ensure_working().await?;
        }
        Ok(())
    }
}

impl CaseStart {
    /// Returns the site's rollup. Test nodes get the shortest slots, because a move pauses the signing for three of them.
    pub const fn rollup(self) -> RollupProfile {
        if self.builds_blocks() { RollupProfile::Failover } else { RollupProfile::Demo }
    }

    /// Returns the `ollin` with which all machines begin.
    pub(super) fn program(self) -> Result<PathBuf> {
        match self {
            OnPostgresWithPreviousRelease => previous_program(),
            WithoutNodes | ForNativeMode | ForOfficialNodes | OnPostgres | Moved => program("ollin"),
        }
    }

    /// Checks whether real sequencers take the place of the test nodes, so that checkpoints land.
    const fn builds_blocks(self) -> bool {
        match self {
            ForNativeMode | ForOfficialNodes => true,
            WithoutNodes | OnPostgres | OnPostgresWithPreviousRelease | Moved => false,
        }
    }

    const fn node_count(self) -> usize {
        match self {
            WithoutNodes | ForNativeMode | ForOfficialNodes => 0,
            OnPostgres | OnPostgresWithPreviousRelease | Moved => 2,
        }
    }
}
