//! The tests on an operator's machines.
//!
//! A move takes most of a minute, so the cases that begin after it run in [`CHAINS`], one after another on one site. Where it can, a
//! chain begins with a case that tests the move itself. A new site takes only seconds, so a case that needs one runs by itself.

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

use self::CaseEnd::{Anywhere, Working};
use self::CaseStart::{
    ForNativeMode, ForOfficialNodes, Moved, MovedByPreviousRelease, OnPostgres, OnPostgresWithPreviousRelease, WithoutNodes,
};
use super::site::OperatorSite;
use crate::judge::Verdict;
use crate::program::{previous_program, program};

/// All cases. Each also has a line in `tests/system/catalogue.txt`.
#[rustfmt::skip]
pub const CASES: &[MachineCase] = &[
    MachineCase { name: "move", start: OnPostgres, end: Anywhere, body: |site| Box::pin(round_trip::there_and_back(site)) },
    MachineCase { name: "provider-keystores", start: OnPostgres, end: Working, body: |site| Box::pin(setup::provider_keystores(site)) },
    MachineCase { name: "previous-release", start: MovedByPreviousRelease, end: Working, body: |site| Box::pin(previous_release::upgrade_and_downgrade(site)) },
    MachineCase { name: "previous-begun", start: OnPostgresWithPreviousRelease, end: Anywhere, body: |site| Box::pin(previous_release::finish_what_was_begun(site)) },
    MachineCase { name: "stopped-upgrade", start: MovedByPreviousRelease, end: Anywhere, body: |site| Box::pin(previous_release::upgrade_while_stopped(site)) },
    MachineCase { name: "recorded-folders", start: OnPostgres, end: Anywhere, body: |site| Box::pin(recorded_folders::plan_the_upgrade(site)) },
    MachineCase { name: "single-node", start: WithoutNodes, end: Anywhere, body: |site| Box::pin(single_node::there_and_back(site)) },
    MachineCase { name: "old-keys", start: WithoutNodes, end: Anywhere, body: |site| Box::pin(old_keys::aside_and_back(site)) },
    MachineCase { name: "interruptions", start: OnPostgres, end: Working, body: |site| Box::pin(interruption::at_each_step(site)) },
    MachineCase { name: "abandoned-move", start: OnPostgres, end: Anywhere, body: |site| Box::pin(interruption::abandoned_move(site)) },
    MachineCase { name: "resumed-move", start: OnPostgres, end: Working, body: |site| Box::pin(interruption::resumed_move(site)) },
    MachineCase { name: "remote-signer", start: WithoutNodes, end: Working, body: |site| Box::pin(remote_signer::leave(site)) },
    MachineCase { name: "troubled-way-back", start: Moved, end: Anywhere, body: |site| Box::pin(troubled_way_back::through_faults(site)) },
    MachineCase { name: "way-back-by-hand", start: Moved, end: Working, body: |site| Box::pin(troubled_way_back::by_hand(site)) },
    MachineCase { name: "two-rollups", start: Moved, end: Anywhere, body: |site| Box::pin(two_rollups::go_back(site)) },
    MachineCase { name: "outages", start: Moved, end: Working, body: |site| Box::pin(outage::follow_the_messages(site)) },
    MachineCase { name: "routine", start: Moved, end: Working, body: |site| Box::pin(routine::all_tasks(site)) },
    MachineCase { name: "native", start: ForNativeMode, end: Anywhere, body: |site| Box::pin(native::first_cluster(site)) },
    MachineCase { name: "official-nodes", start: ForOfficialNodes, end: Anywhere, body: |site| Box::pin(official::round_trip(site)) },
    MachineCase { name: "rollback", start: Moved, end: Working, body: |site| Box::pin(restart::rollback(site)) },
    MachineCase { name: "slow-host", start: Moved, end: Working, body: |site| Box::pin(restart::slow_host(site)) },
    MachineCase { name: "foreign-certificate", start: Moved, end: Working, body: |site| Box::pin(access::foreign_certificate(site)) },
    MachineCase { name: "wrong-replica-hosts", start: Moved, end: Working, body: |site| Box::pin(access::wrong_replica_hosts(site)) },
    MachineCase { name: "bad-companion", start: Moved, end: Working, body: |site| Box::pin(companion::bad_settings(site)) },
    MachineCase { name: "quiet-companion", start: Moved, end: Working, body: |site| Box::pin(companion::quiet_log(site)) },
    MachineCase { name: "refused-release", start: Moved, end: Working, body: |site| Box::pin(release::refused(site)) },
    MachineCase { name: "failing-release", start: Moved, end: Working, body: |site| Box::pin(release::failing(site)) },
    MachineCase { name: "new-release", start: Moved, end: Working, body: |site| Box::pin(release::upgrade(site)) },
    MachineCase { name: "changed-coinbase", start: Moved, end: Working, body: |site| Box::pin(question::changed_coinbase(site)) },
    MachineCase { name: "unlisted-node", start: Moved, end: Working, body: |site| Box::pin(question::unlisted_node(site)) },
    MachineCase { name: "deleted-keys", start: Moved, end: Working, body: |site| Box::pin(fetch::deleted_keys(site)) },
    MachineCase { name: "outdated-copy", start: Moved, end: Working, body: |site| Box::pin(fetch::outdated_copy(site)) },
    MachineCase { name: "restored-backup", start: Moved, end: Working, body: |site| Box::pin(fetch::restored_backup(site)) },
    MachineCase { name: "recovery", start: Moved, end: Working, body: |site| Box::pin(recovery::two_lost_replicas(site)) },
];

/// The chains, each with its name and its cases. Each also has a line in the catalogue, where its cases have the suite `soak`.
#[rustfmt::skip]
pub const CHAINS: &[(&str, &[&str])] = &[
    ("all-changes", &[
        "resumed-move", "rollback", "slow-host", "foreign-certificate", "bad-companion", "quiet-companion", "refused-release",
        "failing-release", "new-release", "changed-coinbase", "unlisted-node", "deleted-keys", "outdated-copy", "recovery",
    ]),
    ("all-outages", &["provider-keystores", "outages"]),
    ("all-interruptions", &["interruptions", "wrong-replica-hosts", "restored-backup", "troubled-way-back"]),
    ("routine-and-back", &["routine", "way-back-by-hand", "two-rollups"]),
    ("all-upgrades", &["previous-release", "stopped-upgrade"]),
];

/// A test on an operator's machines.
#[derive(Debug)]
pub struct MachineCase {
    pub name: &'static str,
    pub start: CaseStart,
    end: CaseEnd,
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
    /// Like `Moved`, but all machines have the previous release, which has also moved a second attester.
    MovedByPreviousRelease,
}

/// The state of the site when a case has passed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum CaseEnd {
    /// The folder is applied and all nodes sign through Ollin, which is checked. The machines have the version with which they began.
    Working,
    /// No case can follow.
    Anywhere,
}

/// Runs cases one after another on one site, whose files are in `directory`. The oracles then check all that the nodes have signed.
pub async fn run(cases: &[&MachineCase], seed: u64, directory: &Path) -> Result<()> {
    let start = cases.first().context("no case is selected")?.start;
    let started = Instant::now();
    let mut site = OperatorSite::start(start, seed, directory).await.context("the machines did not start")?;
    for index in 0..start.node_count() {
        site.add_old_node(site.hosts[index].clone()).await?;
    }
    match start {
        Moved => site.move_to_ollin().await.context("the move before the first case")?,
        MovedByPreviousRelease => previous_release::move_two_attesters(&site).await.context("the previous release's move")?,
        WithoutNodes | ForNativeMode | ForOfficialNodes | OnPostgres | OnPostgresWithPreviousRelease => {}
    }
    println!("the site is ready ({} s)\n", started.elapsed().as_secs());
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
    /// Checks whether this case can begin in the state in which `earlier` ends.
    pub fn can_follow(&self, earlier: &Self) -> bool {
        let next = if earlier.start.has_previous_release() { MovedByPreviousRelease } else { Moved };
        earlier.end == Working && self.start == next
    }

    async fn run(&self, site: &mut OperatorSite) -> Result<()> {
        (self.body)(site).await?;
        if self.end == Working {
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
        if self.has_previous_release() { previous_program() } else { program("ollin") }
    }

    const fn has_previous_release(self) -> bool {
        match self {
            OnPostgresWithPreviousRelease | MovedByPreviousRelease => true,
            WithoutNodes | ForNativeMode | ForOfficialNodes | OnPostgres | Moved => false,
        }
    }

    /// Checks whether real sequencers take the place of the test nodes, so that checkpoints land.
    const fn builds_blocks(self) -> bool {
        match self {
            ForNativeMode | ForOfficialNodes => true,
            WithoutNodes | OnPostgres | OnPostgresWithPreviousRelease | Moved | MovedByPreviousRelease => false,
        }
    }

    const fn node_count(self) -> usize {
        match self {
            WithoutNodes | ForNativeMode | ForOfficialNodes => 0,
            OnPostgres | OnPostgresWithPreviousRelease | Moved | MovedByPreviousRelease => 2,
        }
    }
}
