//! The case in which this release takes over a folder and hosts of release 0.7.0.

use anyhow::Result;

use super::earlier_folder::upgrade_desk;
use super::release;
use crate::machines::OperatorSite;

/// Upgrades all hosts with the first run of this release's `apply`, and takes them back with the second. Then lets 0.7.0 change a
/// setting from the same folder.
pub(super) async fn upgrade_and_downgrade(site: &mut OperatorSite) -> Result<()> {
    site.move_to_ollin().await?;
    let earlier_package = site.package.clone();
    upgrade_desk(site).await?;
    release::roll_out(site).await?;
    site.ensure_working().await?;

    site.folder.set("release", &earlier_package)?;
    site.while_signing(site.folder.apply("")).await?.ensure_success()?;
    site.folder.desk.run(&format!("dpkg --install {earlier_package}")).await?;
    release::ensure_everywhere(site).await?;
    site.folder.set("settings.LOG_LEVEL", "warn")?;
    site.while_signing(site.folder.apply("")).await?.ensure_success()?;
    site.restart_nodes().await?;
    site.ensure_working().await
}
