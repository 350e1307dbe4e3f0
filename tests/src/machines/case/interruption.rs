//! The cases that kill `ollin cluster migrate` and `migrate-back`.

use std::collections::BTreeSet;
use std::fs;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use futures::future::try_join_all;

use crate::machines::folder::{WORK_REMAINS, steps_in};
use crate::machines::site::{MIGRATE, MIGRATE_BACK};
use crate::machines::{ClusterFolder, OperatorSite};
use crate::test_chain::STEP_TIMEOUT;
use crate::wait::until_every;

/// The pause between two readings of a command's output. It is shorter than any step.
const POLL_INTERVAL: Duration = Duration::from_millis(1);
/// The number of steps after which a command is taken to make no progress.
const MAX_STEPS: usize = 30;

/// A command that gets one step further each time that it runs.
struct InterruptedCommand {
    command: &'static str,
    /// The steps at whose announcement an earlier run was killed.
    steps: BTreeSet<String>,
}

impl InterruptedCommand {
    const fn new(command: &'static str) -> Self {
        Self { command, steps: BTreeSet::new() }
    }

    /// Runs the command, and kills it when it announces a new step. Returns the exit code if it ends without one.
    async fn advance(&mut self, folder: &ClusterFolder) -> Result<Option<i32>> {
        ensure!(self.steps.len() < MAX_STEPS, "`{}` keeps finding new steps: {:?}", self.command, self.steps);
        let mut child = folder.spawn(self.command)?;
        let poll = || {
            let status = child.exit_status();
            let output = fs::read_to_string(child.log()).unwrap_or_default();
            let has_new_step = steps_in(&output).any(|step| self.steps.insert(step.to_owned()));
            std::future::ready(if has_new_step { Some(None) } else { status.map(|status| status.code()) })
        };
        let code = until_every(POLL_INTERVAL, "a step or the command's end", STEP_TIMEOUT, poll).await?;
        child.kill()?;
        println!("{}\n({})", child.tail(usize::MAX), code.map_or("killed".to_owned(), |code| format!("exit code {code}")));
        Ok(code)
    }

    /// Repeats the command until it exits with `expected`. After each kill, the first node restarts with the files that it then has,
    /// while the second keeps its settings, and both compete for the blocks of a new slot.
    async fn finish(&mut self, site: &OperatorSite, expected: i32) -> Result<()> {
        let steps_before = self.steps.len();
        loop {
            if let Some(code) = self.advance(&site.folder).await? {
                ensure!(code == expected, "`{}` has exited with {code} after an interruption", self.command);
                ensure!(self.steps.len() > steps_before, "`{}` has announced no step", self.command);
                return Ok(());
            }
            // A node does not start while its table is locked, so this does not wait for it.
            site.nodes[0].machine.run("systemctl restart aztec").await?;
            site.chain.wait_for_slot(site.chain.clock.slot_now() + 1).await?;
            site.ensure_blocks_are_protected(&site.nodes[0]).await?;
        }
    }
}

/// Kills both commands at each of their steps, and then moves the nodes to a new cluster on the same hosts.
pub(super) async fn at_each_step(site: &mut OperatorSite) -> Result<()> {
    start_replicas(site).await?;
    site.while_competing(async {
        site.wait_for_block(site.chain.clock.slot_now()).await?;
        InterruptedCommand::new(MIGRATE).finish(site, WORK_REMAINS).await?;
        site.restart_in_turn().await?;
        site.ensure_working().await?;

        let mut way_back = InterruptedCommand::new(MIGRATE_BACK);
        way_back.finish(site, WORK_REMAINS).await?;
        site.restart_in_turn().await?;
        way_back.finish(site, 0).await?;
        site.finish_way_back().await
    })
    .await?;
    move_to_second_cluster(site).await.context("the second move")
}

async fn move_to_second_cluster(site: &mut OperatorSite) -> Result<()> {
    let new_folder = ClusterFolder::create(site.folder.desk.clone(), "second-cluster").await?;
    let old_folder = std::mem::replace(&mut site.folder, new_folder);
    site.while_competing(async {
        start_replicas(site).await?;
        site.folder.run_with_code(MIGRATE, WORK_REMAINS).await?;
        site.restart_in_turn().await?;

        let processes = [site.replica_processes().await?, site.companion_processes().await?];
        let keystores = site.restart_nodes().await?;
        let files = checksums(site).await?;
        old_folder.try_run(MIGRATE_BACK).await?;
        ensure!(checksums(site).await? == files, "the old folder has changed a file on a host");
        ensure!(site.is_table_locked().await?, "the old folder has unlocked the table");
        ensure!([site.replica_processes().await?, site.companion_processes().await?] == processes, "a service was restarted");
        ensure!(site.restart_nodes().await? == keystores, "the old folder has changed a node's keystore");
        Ok(())
    })
    .await
}

/// Returns the checksums of Ollin's settings, keys and records on each host.
async fn checksums(site: &OperatorSite) -> Result<Vec<String>> {
    let command = "find /etc/ollin* /etc/systemd -type f \\( -name record -o ! -path '*/.*' \\) -exec sha256sum {} + | sort";
    try_join_all(site.hosts.iter().map(|host| host.run(command))).await
}

/// Kills `migrate` after the lock, and then gives up the move.
pub(super) async fn abandoned_move(site: &OperatorSite) -> Result<()> {
    let before = site.restart_nodes().await?;
    site.while_competing(async {
        kill_after_the_lock(site).await?;
        site.folder.run(MIGRATE_BACK).await?.ensure_mentions(&["never created"])?;
        ensure!(!site.is_table_locked().await?, "the table is still locked");
        let create = format!("ollin cluster create --family 5/6 --accept unheard --drop-in {}", site.attester.address);
        ensure!(site.folder.try_run(&create).await?.code != Some(0), "the cluster can still be created");
        site.folder.is_refused(MIGRATE, "moved_back").await?;
        site.restart_in_turn().await?;
        ensure!(site.restart_nodes().await? == before, "a node has another keystore than before");
        site.finish_way_back().await
    })
    .await
}

/// Kills `migrate` after the lock, and repeats it while a replica's host is off. The nodes must sign without that host.
pub(super) async fn resumed_move(site: &OperatorSite) -> Result<()> {
    site.while_competing(async {
        kill_after_the_lock(site).await?;
        site.hosts[2].power_off().await?;
        site.folder.run_with_code(MIGRATE, 1).await?.ensure_mentions(&["is locked", "replica 3", "restart node-1"])?;
        site.restart_in_turn().await?;
        site.hosts[2].power_on().await?;
        site.wait_for_replicas().await?;
        site.folder.apply("").await.map(drop)
    })
    .await
}

pub(super) async fn kill_after_the_lock(site: &OperatorSite) -> Result<()> {
    start_replicas(site).await?;
    site.wait_for_block(site.chain.clock.slot_now()).await?;
    kill_at(site, MIGRATE, "Step: importing").await?;
    ensure!(site.is_table_locked().await?, "the table is imported before its lock");
    Ok(())
}

/// Kills a command as soon as it has printed `step`, and returns its output.
pub(super) async fn kill_at(site: &OperatorSite, command: &str, step: &str) -> Result<String> {
    let child = site.folder.spawn(command)?;
    let has_printed = || async { fs::read_to_string(child.log()).ok().filter(|output| output.contains(step)) };
    until_every(POLL_INTERVAL, step, STEP_TIMEOUT, has_printed).await.with_context(|| child.tail(5))
}

async fn start_replicas(site: &OperatorSite) -> Result<()> {
    site.init("--read-nodes").await?;
    site.folder.apply("").await.map(drop)
}
