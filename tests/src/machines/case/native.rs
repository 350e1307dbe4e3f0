//! The case that sets up a cluster in native mode.

use anyhow::Result;

use crate::machines::OperatorSite;
use crate::machines::site::{COINBASE, keystore_with, seen_from_machines};

/// Follows `docs/native/first-cluster.md`, without a command on any host.
pub(super) async fn first_cluster(site: &OperatorSite) -> Result<()> {
    let l1 = site.chain.l1_info();
    site.folder.write("keystore.json", keystore_with(&l1.validators[0], &l1.publisher_keys[0]))?;
    let blobs = seen_from_machines(l1.blob_url.as_str());
    site.init_with(&format!("--use sequencer --keystore keystore.json --set BLOB_FILE_STORE_URLS={blobs}")).await?;
    site.folder.apply("").await?.ensure_mentions(&["ollin cluster create"])?;
    site.folder.run("ollin cluster create").await?.ensure_success()?;
    site.wait_for_checkpoint(COINBASE, &l1.publisher_keys[..1]).await?;
    site.folder.doctor().await?;
    site.folder.ensure_applied().await
}
