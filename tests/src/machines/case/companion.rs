//! The cases that change the companions' settings.

use anyhow::{Result, ensure};

use crate::machines::OperatorSite;

const SETTINGS: &str = "/etc/ollin/companion/companion.env";

/// Gives both companions a value that is invalid, and then a port that the SSH server has.
pub(super) async fn bad_settings(site: &OperatorSite) -> Result<()> {
    let settings = || site.nodes.iter().map(|node| node.machine.read(SETTINGS)).collect::<Result<Vec<_>>>();
    let settings_before = settings()?;
    let processes_before = site.companion_processes().await?;
    let description = site.folder.read("cluster.toml")?;

    set_for_both(site, "LOG_JSON", "yes please")?;
    site.folder.apply_is_refused("", "folder").await?.ensure_mentions(&["LOG_JSON"])?;
    ensure!(settings()? == settings_before, "a host has got the invalid value");
    site.folder.write("cluster.toml", &description)?;

    set_for_both(site, "AZTEC_PORT", "22")?;
    site.while_signing(site.folder.apply_fails("--timeout 3")).await?;
    ensure!(settings()? == settings_before, "a companion would fail at its next start");
    ensure!(site.companion_processes().await?[1] == processes_before[1], "the second companion was restarted too");
    site.wait_for_signatures(&site.attester).await?;
    site.revert_description(&description).await
}

/// Lets a companion log only warnings, so that its log does not show that it has reached a replica.
pub(super) async fn quiet_log(site: &OperatorSite) -> Result<()> {
    let before = site.companion_processes().await?;
    site.folder.set("nodes.node-1.companion.LOG_LEVEL", "warn")?;
    site.while_signing(site.folder.apply("")).await?;
    let restarted = site.companion_processes().await?;
    ensure!(restarted[0] != before[0], "the companion has not got its setting");
    site.folder.apply("").await?;
    ensure!(site.companion_processes().await? == restarted, "a run without a change has restarted a companion");
    Ok(())
}

fn set_for_both(site: &OperatorSite, name: &str, value: &str) -> Result<()> {
    ["node-1", "node-2"].iter().try_for_each(|node| site.folder.set(&format!("nodes.{node}.companion.{name}"), value))
}
