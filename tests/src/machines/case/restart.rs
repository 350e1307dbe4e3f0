//! The case in which a setting needs the restart of the replicas.

use anyhow::{Result, ensure};

use crate::cluster::CommandOutput;
use crate::machines::OperatorSite;

const SETTINGS: &str = "/etc/ollin/ollin.env";

/// Gives all replicas a port that the SSH server has. The setting passes every check, but no replica can start with it.
pub(super) async fn rollback(site: &OperatorSite) -> Result<()> {
    ensure_undone_at_first_replica(site, &[("AZTEC_PORT", "22")], "--timeout 3").await.map(drop)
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
