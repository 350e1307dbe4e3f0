//! Derives the signing log's configuration from the node's settings, and detects when the log stops.

use anyhow::{Context, bail};
use ollin_config::NodeConfig;
use ollin_consensus::{ClusterFile, ConsensusConfig, MemberKind, Role};
use ollin_console::path::sought_in;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

/// Checks that the settings and `cluster.json` agree on whether this replica is a witness. A witness must not be given keys by
/// mistake, and a replica that the cluster relies on to sign must have them.
pub(super) fn check_kind(cluster: &ollin_config::ClusterConfig) -> anyhow::Result<()> {
    let path = cluster.directory.join("cluster.json");
    let file = ClusterFile::load(&path).with_context(|| format!("OLLIN_CLUSTER_DIRECTORY{}", sought_in(&path)))?;
    let Some(own) = file.replica(cluster.replica) else { return Ok(()) };
    let said = if cluster.witness { MemberKind::Witness } else { MemberKind::Full };
    if own.kind != said {
        let witness = cluster.witness;
        bail!("OLLIN_WITNESS is {witness}, but replica {} is a {} replica in {}", own.id, own.kind, path.display());
    }
    Ok(())
}

pub(super) fn consensus_config(config: &NodeConfig) -> anyhow::Result<ConsensusConfig> {
    let cluster = &config.cluster;
    let listen = cluster.listen_address()?;
    let data_directory = config.data_directory.join("consensus");
    let mut consensus = ConsensusConfig::new(data_directory, cluster.directory.clone(), cluster.replica, listen);
    consensus.set_timers(cluster.timers);
    consensus.snapshot_every = cluster.snapshot_every;
    consensus.rules = config.rules;
    // A replica with L1 settings does not stand for election until the tasks that a leader needs are running.
    consensus.campaigns = config.l1.is_none();
    consensus.anchor_directory = cluster.anchor_directory.clone().or_else(ollin_consensus::default_anchor_directory);
    Ok(consensus)
}

/// Waits until `shutdown`, or until the role channel closes, which means that Raft has panicked.
pub(super) async fn wait_until_raft_stops(mut role: watch::Receiver<Role>, shutdown: CancellationToken) {
    let ended = async { while role.changed().await.is_ok() {} };
    tokio::select! {
        () = shutdown.cancelled() => {}
        () = ended => {}
    }
}
