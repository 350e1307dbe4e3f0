//! The cases in which this release takes over a folder and hosts of release 0.7.0.

use anyhow::Result;

use super::earlier_folder::upgrade_desk;
use super::interruption::kill_after_the_lock;
use super::release;
use super::troubled_way_back::{ensure_stage, stop_after_the_release};
use crate::machines::OperatorSite;
use crate::machines::folder::WORK_REMAINS;
use crate::machines::site::{MIGRATE, MIGRATE_BACK};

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

/// Lets 0.7.0 begin the move and later the way back, and finishes each with this release. The hosts keep 0.7.0.
pub(super) async fn finish_what_was_begun(site: &mut OperatorSite) -> Result<()> {
    let earlier_package = site.package.clone();
    site.while_competing(kill_after_the_lock(site)).await?;
    upgrade_desk(site).await?;
    site.while_competing(async {
        site.folder.run_with_code(MIGRATE, WORK_REMAINS).await?;
        site.restart_in_turn().await?;
        // These replicas cannot try a release.
        site.folder.run_with_code("ollin cluster migrate-back --dry-run", 0).await?;

        site.folder.desk.run(&format!("dpkg --install {earlier_package}")).await?;
        stop_after_the_release(site).await?;
        site.folder.desk.run(&format!("dpkg --install {}", site.package)).await?;
        ensure_stage(site, "released").await?;
        site.folder.run_with_code(MIGRATE_BACK, WORK_REMAINS).await?;
        site.restart_in_turn().await?;
        site.finish_way_back().await
    })
    .await
}
