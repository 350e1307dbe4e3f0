//! The case that opens the folders and the hosts' files that earlier releases have written. `node/fixtures/README.md` describes them.

use std::process::Command;

use anyhow::{Context, Result, ensure};
use serde_json::Value;

use crate::machines::OperatorSite;
use crate::machines::site::seen_from_machines;
use crate::network::run;
use crate::program::program;
use crate::wait::until_ok;

const FIXTURES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../node/fixtures");
const FOLDERS: [&str; 3] = ["folder-0.6.0", "folder-0.7.0", "folder-0.8.0"];
/// The kinds of change that an upgrade may bring. All others concern keys, logins or rewards.
const HARMLESS_CHANGES: [&str; 3] = ["release", "setting", "companion_setting"];

/// Puts each recording on the stopped machines, and checks what `apply` would do with a new package.
pub(super) async fn plan_the_upgrade(site: &OperatorSite) -> Result<()> {
    site.wait_for_signatures(&site.attester).await?;
    for node in &site.nodes {
        node.machine.run("systemctl stop aztec").await?;
    }
    let package = site.shared.package("next", [site.shared.strip(&program("ollin")?)?, vec![0]].concat())?;
    for name in FOLDERS {
        unpack(site, name).await?;
        site.folder.set("release", &package)?;
        site.folder.set("settings.ETHEREUM_HOSTS", &seen_from_machines(site.chain.l1_info().rpc_url.as_str()))?;
        let plan = site.folder.apply("--start-stopped --dry-run --json").await.context(name)?.json;
        ensure_only_upgrades(&plan, 3).context(name)?;
    }
    // This way back has released the keys, so its replicas must stay stopped.
    unpack(site, "way-back-0.7.0").await?;
    site.folder.set("release", &package)?;
    site.folder.set("settings.ETHEREUM_HOSTS", &seen_from_machines(site.chain.l1_info().rpc_url.as_str()))?;
    site.folder.apply_is_refused("--start-stopped", "moved_back").await?;
    site.folder
        .run_with_code("ollin status", 1)
        .await?
        .ensure_mentions(&["has ended the cluster's signing, and the nodes lack their files"])?;
    continue_the_renewal(site, &package).await.context("folder-0.9.0")
}

/// Checks that `apply` brings back replica 1, whose log a killed renewal has discarded, before it renews the other two.
async fn continue_the_renewal(site: &OperatorSite, package: &str) -> Result<()> {
    unpack(site, "folder-0.9.0").await?;
    site.folder.set("release", package)?;
    site.folder.set("settings.ETHEREUM_HOSTS", &seen_from_machines(site.chain.l1_info().rpc_url.as_str()))?;
    let plan = site.folder.apply("--start-stopped --dry-run --json").await?.json;
    ensure_only_upgrades(&plan, 2)?;
    let renewals = plan["steps"].as_array().into_iter().flatten().filter(|step| step["action"] == "renew");
    ensure!(renewals.map(|step| step["replica"].as_u64()).eq([1, 2, 3].map(Some)), "the plan has other renewals");

    site.folder.remove("release")?;
    for host in &site.hosts[1..] {
        // A replica refuses a copied data directory, which it recognizes by this file.
        host.run("rm /var/lib/ollin/consensus/replica.marker").await?;
    }
    // The later renewals are not awaited. They need replicas that can sign, and the recorded slots are those of another L1.
    let apply = site.folder.spawn("ollin cluster apply --yes --start-stopped")?;
    until_ok("the end of the first renewal", async || {
        let history: Value = serde_json::from_str(&site.folder.read(".applied.json")?)?;
        ensure!(history["renewal"]["replica"] != 1, "the run says: {}", apply.tail(10));
        Ok(())
    })
    .await?;
    println!("{}", apply.tail(20));
    drop(apply);
    let status = site.folder.try_run_quietly("ollin status --json --via 3").await?.json;
    let mut members = status["members"].as_array().into_iter().flatten();
    ensure!(members.any(|member| member["id"] == 1 && member["voter"] == true), "replica 1 is no voter");
    let certificate = site.hosts[0].read("/etc/ollin/cluster/cert.pem")?;
    ensure!(certificate == site.folder.read("certificates/replica-1/cert.pem")?, "replica 1 has its old certificate");
    Ok(())
}

async fn unpack(site: &OperatorSite, name: &str) -> Result<()> {
    site.folder.run("find . -mindepth 1 -delete").await?;
    for host in &site.hosts {
        host.run("rm -rf /etc/ollin* /etc/systemd/system/{aztec,ollin}* /var/lib/{keystore,ollin}").await?;
    }
    let archive = format!("{FIXTURES}/{name}.tar.gz");
    run(Command::new("tar").args(["--numeric-owner", "-xpzf", &archive, "-C"]).arg(&site.chain.directory))
}

/// Fails unless `plan` installs the release on each host, starts `start_count` replicas, and changes no key, login or coinbase.
fn ensure_only_upgrades(plan: &Value, start_count: usize) -> Result<()> {
    let list = |name: &str| plan[name].as_array().into_iter().flatten();
    let count = |action: &str| list("steps").filter(|step| step["action"] == action).count();
    ensure!(count("send_release") == 3, "the plan does not install the release on each host");
    ensure!(count("start") == start_count, "the plan does not start {start_count} replicas");
    for change in list("changes") {
        ensure!(HARMLESS_CHANGES.iter().any(|kind| change["change"] == *kind), "the plan has the change {change}");
    }
    Ok(())
}
