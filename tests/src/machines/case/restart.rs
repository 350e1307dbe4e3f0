//! The cases in which a setting needs the restart of the replicas.

use anyhow::{Context, Result, ensure};

use crate::cluster::CommandOutput;
use crate::machines::OperatorSite;
use crate::wait::until_ok;

const SETTINGS: &str = "/etc/ollin/ollin.env";

/// Gives all replicas a port that the SSH server has. The setting passes every check, but no replica can start with it.
pub(super) async fn rollback(site: &OperatorSite) -> Result<()> {
    ensure_undone_at_first_replica(site, &[("AZTEC_PORT", "22")], "--timeout 3").await.map(drop)
}

/// Stops replica 1 while a dry run waits for a step that an interrupted run has left on the host of replica 3. The run must
/// notice the stop, or it would plan the restart of replica 2, which the quorum now needs.
pub(super) async fn slow_host(site: &OperatorSite) -> Result<()> {
    let (failing, slow) = (&site.hosts[0], &site.hosts[2]);
    // If replica 1 were the leader, the election would reveal its stop even to a run with old statuses.
    site.wait_for_replicas().await?;
    site.folder.run("ollin cluster transfer --to 2").await?;
    let description = site.folder.read("cluster.toml")?;
    site.folder.set("hosts.2.settings.LOG_JSON", "true")?;
    let lock = slow.run("ls /run/ollin-apply-*.step | head -n 1").await?;
    let earlier_step = slow.spawn(&format!("exec 9> {lock}; flock 9; exec tail -f /dev/null"))?;
    until_ok("the lock of the earlier step", async || slow.run(&format!("! flock --nonblock {lock} true")).await).await?;
    let fail_meanwhile = async {
        // The earlier step lasts for more than a slot, in which the run has time to read the other hosts.
        site.chain.wait_for_slot(site.chain.clock.slot_now() + 2).await?;
        failing.run("systemctl stop ollin").await?;
        drop(earlier_step);
        anyhow::Ok(())
    };
    let (output, ()) = tokio::try_join!(site.folder.try_run("ollin cluster apply --dry-run --json"), fail_meanwhile)?;

    let steps = output.json["steps"].as_array().context("the run has printed no steps")?;
    let first = steps.iter().find(|step| step["action"] == "start" || step["action"] == "restart");
    ensure!(first.is_some_and(|step| step["replica"] == 1), "the run would not start replica 1 first: {}", output.text);
    failing.run("systemctl start ollin").await?;
    site.revert_description(&description).await
}

/// Applies harmful settings for all replicas while the nodes sign, and returns the output of the failed run.
pub(super) async fn ensure_undone_at_first_replica(
    site: &OperatorSite,
    harmful: &[(&str, &str)],
    flags: &str,
) -> Result<CommandOutput> {
    let settings = || site.hosts.iter().map(|host| host.read(SETTINGS)).collect::<Result<Vec<_>>>();
    let settings_before = settings()?;
    let processes_before = site.replica_processes().await?;
    let description = site.folder.read("cluster.toml")?;
    for id in 1..=3 {
        for (name, value) in harmful {
            site.folder.set(&format!("hosts.{id}.settings.{name}"), value)?;
        }
    }
    let output = site.while_signing(site.folder.apply_fails(flags)).await?;

    ensure!(settings()? == settings_before, "the previous settings were not restored");
    let processes = site.replica_processes().await?;
    let restarted = processes.iter().zip(&processes_before).filter(|(now, before)| now != before).count();
    ensure!(restarted == 1, "{restarted} replicas were restarted");
    site.revert_description(&description).await?;
    Ok(output)
}
