//! The case that follows `docs/recover.md`.

use anyhow::{Result, ensure};
use serde_json::Value;

use crate::machines::OperatorSite;

const RECOVER: &str = "setpriv --reuid ollin --regid ollin --clear-groups ollin cluster recover --from-survivor --replica 3 \
    --confirm-lost 1,2 --data-directory /var/lib/ollin --cluster-directory /etc/ollin/cluster";

/// Gives up two replicas, and gets back to three from the folder. No file is edited on any host.
pub(super) async fn two_lost_replicas(site: &OperatorSite) -> Result<()> {
    let (lost, survivor) = (&site.hosts[..2], &site.hosts[2]);
    recover_on_third_host(site).await?;
    site.folder.apply_is_refused("", "other_cluster").await?.ensure_mentions(&["--accept recovered"])?;

    // The lost replicas still have their data, so they would be a quorum of the old cluster.
    site.folder.try_run("ollin cluster apply --yes --accept recovered").await?;
    site.folder.apply_fails("--start-stopped").await?;
    for host in lost {
        ensure!(host.process_of("ollin").await.is_err(), "the lost replica on {} was started with its old data", host.name);
    }
    site.restart_nodes().await?;
    site.wait_for_signatures(&site.attester).await?;

    for host in lost {
        host.run("find /var/lib/ollin /dev/shm -mindepth 1 -delete").await?;
    }
    let tasks = site.folder.apply("--json").await?.json["remaining"].take();
    for task in tasks.as_array().into_iter().flatten().filter_map(Value::as_str) {
        if let Some((_, command)) = task.split_once(": ollin ") {
            site.folder.run(&format!("ollin {command}")).await?;
        }
    }
    site.folder.apply("").await?.ensure_success()?;
    site.wait_for_replicas().await?;

    // Only three voters can sign without the survivor.
    survivor.run("systemctl stop ollin").await?;
    site.wait_for_signatures(&site.attester).await?;
    site.folder.apply("").await?;
    site.wait_for_replicas().await
}

/// Stops all replicas, and makes the third the only member of a new cluster.
pub(super) async fn recover_on_third_host(site: &OperatorSite) -> Result<()> {
    for host in &site.hosts {
        host.run("systemctl stop ollin").await?;
    }
    site.hosts[2].run(RECOVER).await.map(drop)
}
