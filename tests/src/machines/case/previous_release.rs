//! The cases in which this release takes over a folder and hosts of the previous release.

use alloy::primitives::Address;
use anyhow::{Context, Result, ensure};
use ollin_dev_l1::DevAccount;
use ollin_schema::CommandRefused;
use ollin_schema::release::{require_rules, require_supported};
use serde_json::json;

use super::interruption::kill_after_the_lock;
use super::release;
use super::troubled_way_back::{ensure_stage, stop_after_the_release};
use crate::drop_in::attester;
use crate::machines::folder::WORK_REMAINS;
use crate::machines::site::{MIGRATE, MIGRATE_BACK, old_keystore};
use crate::machines::{HostedNode, OperatorSite};
use crate::program::program;

/// Gives the nodes a second attester with a coinbase of its own, and moves them with the release that the machines have.
pub(super) async fn move_two_attesters(site: &OperatorSite) -> Result<()> {
    for (number, node) in (1..).zip(&site.nodes) {
        let mut keystore = old_keystore(&delegated(), number);
        keystore["validators"][0]["coinbase"] = json!(Address::repeat_byte(0x55));
        node.write_keystore("key2.json", &keystore)?;
    }
    site.restart_nodes().await?;
    site.move_to_ollin().await
}

/// Upgrades all hosts with the first run of this release's `apply`, and takes them back with the second. Then lets the previous
/// release change a setting from the same folder.
pub(super) async fn upgrade_and_downgrade(site: &mut OperatorSite) -> Result<()> {
    let keystores = site.restart_nodes().await?;
    let earlier_package = site.package.clone();
    upgrade_desk(site).await?;
    // The two releases write different fee ceilings, which a node reads only at its start.
    release::roll_out(site, WORK_REMAINS).await?;
    site.nodes.iter().try_for_each(HostedNode::ensure_has_no_own_keystore)?;
    ensure!(site.restart_nodes().await? == keystores, "the upgrade has given a node's keystore another meaning");
    site.ensure_working().await?;

    site.folder.set("release", &earlier_package)?;
    site.while_signing(site.folder.apply("")).await?.ensure_success()?;
    site.folder.desk.install(&earlier_package).await?;
    site.package = earlier_package;
    release::ensure_everywhere(site).await?;
    site.folder.set("settings.LOG_LEVEL", "warn")?;
    site.while_signing(site.folder.run_with_code("ollin cluster apply --yes", WORK_REMAINS)).await?;
    ensure!(site.restart_nodes().await? == keystores, "a node's keystore has another meaning");
    Ok(())
}

/// Lets the previous release begin the move and later the way back, and finishes each with this one. The hosts are not upgraded.
pub(super) async fn finish_what_was_begun(site: &mut OperatorSite) -> Result<()> {
    let earlier_package = site.package.clone();
    site.while_competing(kill_after_the_lock(site)).await?;
    upgrade_desk(site).await?;
    site.while_competing(async {
        site.folder.run_with_code(MIGRATE, WORK_REMAINS).await?;
        site.restart_in_turn().await?;
        site.folder.run_with_code("ollin cluster migrate-back --dry-run", 0).await?;

        site.folder.desk.install(&earlier_package).await?;
        stop_after_the_release(site).await?;
        site.folder.desk.install(&site.package).await?;
        ensure_stage(site, "released").await?;
        site.folder.run_with_code(MIGRATE_BACK, WORK_REMAINS).await?;
        site.restart_in_turn().await?;
        site.finish_way_back().await
    })
    .await
}

/// Follows the steps of `docs/upgrading.md` for releases that cannot run beside this one, while two nodes compete.
pub(super) async fn upgrade_while_stopped(site: &mut OperatorSite) -> Result<()> {
    let before = site.restart_nodes().await?;
    let version: String = serde_json::from_value(site.folder.run("ollin status --json").await?.json["version"].take())?;
    let earlier_package = site.package.clone();
    upgrade_desk(site).await?;
    site.folder.set("release", &site.package)?;
    ensure_dry_run_ends_as(site, require_supported("", &version)).await.with_context(|| format!("beside {version}"))?;
    site.while_competing(async {
        site.wait_for_block(site.chain.clock.slot_now() + 1).await?;
        for node in &site.nodes {
            node.machine.run("systemctl stop ollin-companion").await?;
        }
        for host in &site.hosts {
            host.run("systemctl stop ollin").await?;
        }
        if site.folder.apply("--start-stopped").await?.text.contains("apply again") {
            site.folder.apply("").await?;
        }
        site.folder.run("ollin cluster upgrade --all").await?;
        site.restart_in_turn().await
    })
    .await?;
    for (node, before) in site.nodes.iter().zip(before) {
        ensure!(node.keystore().await? == before, "the keystore on {} has another meaning", node.machine.name);
    }
    release::ensure_everywhere(site).await?;
    site.wait_for_signatures(&delegated()).await?;
    site.folder.doctor().await?;

    site.folder.set("release", &earlier_package)?;
    let rules = serde_json::from_value(site.folder.run("ollin status --json").await?.json["rules"]["version"].take())?;
    let verdict = require_supported("", &version).and_then(|()| require_rules(&version, rules));
    ensure_dry_run_ends_as(site, verdict).await.with_context(|| format!("back to {version} under the newest rules"))?;
    site.folder.set("release", &site.package)?;
    site.ensure_working().await
}

/// Fails unless a dry run of `apply` is refused with the code of `expected`, or is not refused if that is no error.
async fn ensure_dry_run_ends_as(site: &OperatorSite, expected: Result<(), CommandRefused>) -> Result<()> {
    let code = site.folder.try_run("ollin cluster apply --dry-run --json").await?.json["error"]["code"].take();
    ensure!(code == json!(expected.err().map(|refusal| refusal.code)), "`apply` ends with the code {code}");
    Ok(())
}

/// Installs this release on the operator's machine, and makes it the site's package.
async fn upgrade_desk(site: &mut OperatorSite) -> Result<()> {
    site.package = site.shared.package("current", site.shared.strip(&program("ollin")?)?)?;
    site.folder.desk.install(&site.package).await
}

/// Returns the attester that has a coinbase of its own.
fn delegated() -> DevAccount {
    attester(1)
}
