//! The cases that name another package in `cluster.toml`.

use anyhow::{Result, ensure};
use ollin_schema::release::PREVIOUS_RELEASE;

use crate::machines::{Machine, OperatorSite};
use crate::program::program;

/// A program that refuses the settings when they are checked.
const REFUSING_PROGRAM: &str = "#!/bin/sh\ncase $* in --version) echo ollin 98.0.0 ;; *) exit 3 ;; esac\n";
/// A program that passes the check of the settings, and fails at its start.
const FAILING_PROGRAM: &str = "#!/bin/sh\ncase $* in --version | *--print-config*) echo ollin 99.0.0 ;; *) exit 1 ;; esac\n";

/// Names a package that is too old, and one whose program refuses the settings, and then reboots a host.
pub(super) async fn refused(site: &OperatorSite) -> Result<()> {
    let processes = site.replica_processes().await?;
    let description = site.folder.read("cluster.toml")?;
    let too_old = format!("0.{}.0", PREVIOUS_RELEASE.minor - 1);
    site.folder.set("release", &site.shared.package("old", REFUSING_PROGRAM.replace("98.0.0", &too_old))?)?;
    site.folder.apply_is_refused("", "old_release").await?.ensure_mentions(&[&too_old, "set `release`"])?;
    site.folder.set("release", &site.shared.package("refusing", REFUSING_PROGRAM)?)?;
    site.folder.apply_fails("").await?.ensure_mentions(&[env!("CARGO_PKG_VERSION"), "98.0.0"])?;
    ensure!(site.replica_processes().await? == processes, "a replica was stopped");
    site.hosts[0].power_off().await?;
    site.hosts[0].power_on().await?;
    ensure_everywhere(site).await?;
    site.revert_description(&description).await
}

/// Names a package whose program does not start.
pub(super) async fn failing(site: &OperatorSite) -> Result<()> {
    let description = site.folder.read("cluster.toml")?;
    site.folder.set("release", &site.shared.package("failing", FAILING_PROGRAM)?)?;
    site.while_signing(site.folder.apply_fails("--timeout 3")).await?;
    ensure_everywhere(site).await?;
    site.revert_description(&description).await
}

/// Names a package whose program has one more byte, and applies once.
pub(super) async fn upgrade(site: &mut OperatorSite) -> Result<()> {
    let mut next = site.shared.strip(&program("ollin")?)?;
    next.push(0);
    site.package = site.shared.package("next", next)?;
    site.folder.desk.install(&site.package).await?;
    roll_out(site, 0).await
}

/// Upgrades all replicas and companions to the site's package with one run, which must end with `code`, while the nodes sign.
pub(super) async fn roll_out(site: &OperatorSite, code: i32) -> Result<()> {
    site.folder.set("release", &site.package)?;
    site.while_signing(site.folder.run_with_code("ollin cluster apply --yes", code)).await?;
    ensure_everywhere(site).await
}

/// Fails unless all replicas and companions work with the program of the operator's machine, and would start with it again. The
/// programs of these cases differ in their sizes.
pub(super) async fn ensure_everywhere(site: &OperatorSite) -> Result<()> {
    let size = async |machine: &Machine, path: &str| machine.run(&format!("stat --dereference --format %s {path}")).await;
    let expected = size(&site.folder.desk, "/usr/bin/ollin").await?;
    for host in &site.hosts {
        ensure!(size(host, "/usr/bin/ollin").await? == expected, "another program is installed on {}", host.name);
    }
    site.wait_for_replicas().await?;
    let replicas = site.hosts.iter().map(|host| (host, "ollin"));
    for (machine, service) in replicas.chain(site.nodes.iter().map(|node| (&node.machine, "ollin-companion"))) {
        let running = format!("/proc/{}/exe", machine.process_of(service).await?);
        ensure!(size(machine, &running).await? == expected, "{service} on {} runs another program", machine.name);
    }
    Ok(())
}
