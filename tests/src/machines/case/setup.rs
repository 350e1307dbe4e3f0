//! The cases that move nodes from PostgreSQL to Ollin.

use anyhow::{Result, ensure};

use crate::drop_in::SigningOutcome;
use crate::machines::site::{COINBASE, publisher_of};
use crate::machines::{KeySource, OperatorSite};

/// Follows the set-up page, and checks after each step what the nodes can sign.
pub(super) async fn plain_move(site: &OperatorSite) -> Result<()> {
    site.collect_keystores().await?;
    site.init("").await?;
    let before = site.restart_nodes().await?;
    site.while_signing(site.folder.apply("")).await?;
    site.folder.run(&format!("{} --dry-run", site.migrate_command())).await?;
    ensure!(site.restart_nodes().await? == before, "a node has got Ollin's keystore before the move");
    let last = site.nodes[0].wait_for_signature(&site.attester).await?;

    let moved = site.folder.run(&site.migrate_command()).await?;
    ensure!(moved.code == Some(5), "the exit code does not say that the nodes' restart is due");
    ensure!(site.nodes[1].sign(&last).await.is_err(), "a node can still use the old table");

    for (number, loaded) in (1..).zip(site.restart_nodes().await?) {
        let attester = &loaded.attesters[&site.attester.address];
        ensure!(matches!(attester.key, KeySource::RemoteSigner { .. }), "node-{number} still holds the key");
        ensure!(attester.coinbase == COINBASE, "node-{number} has another coinbase");
        ensure!(attester.publishers == [publisher_of(number).address].into(), "node-{number} has other publishers");
    }
    let repeated = site.nodes[1].sign(&last.conflicting()).await;
    ensure!(!matches!(repeated, Ok(SigningOutcome::Signed)), "a duty of the old table is signed again");
    let first = site.nodes[0].wait_for_signature(&site.attester).await?;
    site.folder.run("ollin status").await?.ensure_mentions(&["healthy", "2 of 2 alive"])?;
    let repeated = site.nodes[1].sign(&first.conflicting()).await;
    ensure!(!matches!(repeated, Ok(SigningOutcome::Signed)), "both nodes have signed one duty");
    Ok(())
}
