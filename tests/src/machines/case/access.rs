//! The cases in which a setting works for each program alone, and cuts the nodes off from the replicas.

use std::time::SystemTime;

use anyhow::{Result, ensure};
use rcgen::{CertificateParams, KeyPair};

use crate::machines::OperatorSite;

const REPLICA_HOSTS: &str = "/etc/ollin/companion/replica-hosts";

/// Gives the ports of all replicas a certificate that the companions do not trust.
pub(super) async fn foreign_certificate(site: &OperatorSite) -> Result<()> {
    let key = KeyPair::generate()?;
    let names = Vec::from_iter(site.hosts.iter().map(|host| host.name.to_owned()));
    let certificate = CertificateParams::new(names)?.self_signed(&key)?;
    for host in &site.hosts {
        host.write("/etc/company/cert.pem", certificate.pem())?;
        host.write("/etc/company/key.pem", key.serialize_pem())?;
        host.run("chown -R ollin /etc/company; chmod 600 /etc/company/key.pem").await?;
    }
    let settings = [("OLLIN_PORTS_CERTIFICATE", "/etc/company/cert.pem"), ("OLLIN_PORTS_KEY", "/etc/company/key.pem")];
    let try_settings = async || super::restart::ensure_undone_at_first_replica(site, &settings, "--timeout 20").await;
    try_settings().await?.ensure_mentions(&["has lost a replica"])?;

    // If no companion can be asked, the replicas say which logins reach them.
    let description = site.folder.read("cluster.toml")?;
    for number in 1..=site.nodes.len() {
        site.folder.remove(&format!("nodes.node-{number}.ssh"))?;
    }
    try_settings().await?.ensure_mentions(&["reaches the other replicas, and no longer this one"])?;
    site.revert_description(&description).await
}

/// Points all companions to a machine without a replica. They follow such a change without a restart.
pub(super) async fn wrong_replica_hosts(site: &OperatorSite) -> Result<()> {
    let hosts = site.nodes[0].machine.read(REPLICA_HOSTS)?;
    let written_before = times_of_writing(site)?;
    let description = site.folder.read("cluster.toml")?;
    for number in 1..=site.nodes.len() {
        site.folder.set(&format!("nodes.node-{number}.companion.OLLIN_REPLICA_HOSTS"), site.folder.desk.name)?;
    }
    site.while_signing(site.folder.apply_fails("--timeout 3")).await?;

    let changed = times_of_writing(site)?.iter().zip(&written_before).filter(|(now, before)| now != before).count();
    ensure!(changed <= 1, "{changed} companions have got the wrong host");
    for node in &site.nodes {
        ensure!(node.machine.read(REPLICA_HOSTS)? == hosts, "the companion on {} has kept the wrong host", node.machine.name);
    }
    site.revert_description(&description).await
}

fn times_of_writing(site: &OperatorSite) -> Result<Vec<SystemTime>> {
    site.nodes.iter().map(|node| Ok(node.machine.path(REPLICA_HOSTS).metadata()?.modified()?)).collect()
}
