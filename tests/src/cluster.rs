//! A test cluster of real `ollin` processes, in either mode. Scenarios and drills start, stop and command their replicas through it.

mod command;
mod for_nodes;
mod links;
mod prepare;
mod status;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use nix::sys::signal::Signal;
use ollin_dev_l1::DevL1Info;
use serde_json::Value;
use tempfile::TempDir;

use crate::backup;
use crate::clock::now_ms;
use crate::failpoint::{Failpoint, FailpointSetting};
use crate::l1_proxy::{L1Proxy, ProviderTerms};
use crate::log_collector::LogCollector;
use crate::network::VirtualNetwork;
use crate::replica::ReplicaProcess;
use crate::test_chain::STEP_TIMEOUT;
use crate::wait::until;
pub use command::{CommandOutput, run_ollin};
use for_nodes::NodePorts;
pub use links::ReplicaLinks;
pub use prepare::Placement;
pub(crate) use prepare::{prepare_member, shared_environment};

/// The admin key of every test replica. The replicas are configured with its hash only.
pub(crate) const ADMIN_KEY: &str = "scenario-admin-key";

/// The use of a test cluster.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, clap::ValueEnum)]
pub enum ClusterMode {
    /// The replicas build, sign and publish.
    #[default]
    Native,
    /// Drop-in replicas sign for official nodes. Their L1 endpoint is limited, pruned and unreliable.
    DropIn,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TestReplicaKind {
    /// The replica is a full replica, which holds the keys.
    Full,
    /// The replica is a witness, which votes in Raft but holds no keys.
    Witness,
}

/// The replicas of one cluster, whose ids are 1, 2 and 3 at first. Methods that wait fail after [`STEP_TIMEOUT`], unless they take a
/// time of their own.
#[derive(Debug)]
pub struct TestCluster {
    /// The current replicas. This field comes first so that they are killed before their network and endpoint end.
    pub replicas: Vec<ReplicaProcess>,
    /// The directory that holds the certificates (in `cluster/`), `keystore.json` and each replica's own directory.
    pub directory: PathBuf,
    pub mode: ClusterMode,
    l1: DevL1Info,
    /// The settings with which further replicas are prepared.
    environment: BTreeMap<String, String>,
    placement: Placement,
    failpoints: FailpointSetting,
    node_ports: NodePorts,
    /// An in-memory directory with one subdirectory for each replica's anchor.
    anchors: TempDir,
    /// The L1 endpoint that replicas in drop-in mode use, unless a test gives them another.
    endpoint: Option<L1Proxy>,
    /// The JSON that `ollin cluster create` has printed.
    pub(crate) created: Value,
}

impl TestCluster {
    pub fn replicas(&self) -> &[ReplicaProcess] {
        &self.replicas
    }

    pub fn find_replica(&self, id: u64) -> Option<&ReplicaProcess> {
        self.replicas.iter().find(|replica| replica.id() == id)
    }

    pub fn replica(&self, id: u64) -> &ReplicaProcess {
        self.find_replica(id).expect("the test names a replica of this cluster")
    }

    pub fn replica_mut(&mut self, id: u64) -> &mut ReplicaProcess {
        self.replicas.iter_mut().find(|replica| replica.id() == id).expect("the test names a replica of this cluster")
    }

    pub fn ids(&self) -> Vec<u64> {
        self.replicas.iter().map(ReplicaProcess::id).collect()
    }

    /// Returns the ids of all replicas but `one`.
    pub fn others(&self, one: u64) -> Vec<u64> {
        self.ids().into_iter().filter(|id| *id != one).collect()
    }

    /// Returns the replica ids 1, 2 and 3, rotated to start with `first`. For example, 2 gives `[2, 3, 1]`.
    pub const fn ids_starting_with(first: u64) -> [u64; 3] {
        [first, first % 3 + 1, (first + 1) % 3 + 1]
    }

    pub fn directory(&self) -> &Path {
        &self.directory
    }

    /// Returns the simulated network between the replicas, which exists only if they run in namespaces of their own.
    pub fn network(&self) -> Result<&VirtualNetwork> {
        self.placement.network().context("the replicas of this cluster are on one host")
    }

    /// Sets an environment variable of all replicas, from their next start on.
    pub fn set_env(&mut self, name: &str, value: &str) {
        self.environment.insert(name.to_owned(), value.to_owned());
        self.replicas.iter_mut().for_each(|replica| replica.set_env(name, value));
    }

    /// Starts any replica that is not running, and waits until all replicas serve their status.
    pub async fn start(&mut self) -> Result<()> {
        for replica in &mut self.replicas {
            if !replica.alive() {
                replica.start()?;
            }
        }
        for id in self.ids() {
            self.wait_for_status_while_running(id, "its status", |_| true).await?;
        }
        Ok(())
    }

    /// Kills replica `id` with SIGKILL, and returns the time of the kill in milliseconds since the Unix epoch.
    pub fn kill(&mut self, id: u64) -> Result<u64> {
        let killed_ms = now_ms();
        self.replica_mut(id).kill()?;
        Ok(killed_ms)
    }

    pub fn kill_all(&mut self) -> Result<()> {
        self.replicas.iter_mut().try_for_each(ReplicaProcess::kill)
    }

    /// Waits until the process of replica `id` has ended, and returns its exit code. A signal leaves none.
    pub async fn wait_for_exit(&mut self, id: u64, max_wait: Duration) -> Result<Option<i32>> {
        let replica = self.replica_mut(id);
        until(format!("the end of replica {id}"), max_wait, || std::future::ready((!replica.alive()).then_some(()))).await?;
        Ok(replica.exit_code())
    }

    /// Sends `signal` to replica `id`.
    pub fn signal(&self, id: u64, signal: Signal) -> Result<()> {
        self.replica(id).child().with_context(|| format!("replica {id} does not run"))?.signal(signal)
    }

    /// Starts replica `id` again and waits until it has caught up with the leader.
    pub async fn restart(&mut self, id: u64) -> Result<()> {
        self.replica_mut(id).start()?;
        let deadline = Instant::now() + STEP_TIMEOUT;
        loop {
            match self.wait_until_caught_up(id, Duration::from_secs(2)).await {
                Err(_) if Instant::now() < deadline => self.ensure_running(id)?,
                waited => return waited,
            }
        }
    }

    /// Kills and restarts the replicas `ids` one at a time, with these further settings.
    pub async fn restart_with(&mut self, ids: &[u64], settings: &[(&str, &str)]) -> Result<()> {
        for &id in ids {
            self.kill(id)?;
            settings.iter().for_each(|(name, value)| self.replica_mut(id).set_env(name, *value));
            self.restart(id).await.with_context(|| format!("replica {id} with {settings:?}"))?;
        }
        Ok(())
    }

    /// Arms `point` on all replicas, waits for the first to reach it, and disarms it on the others. Returns that replica's id and its
    /// slot.
    pub async fn hold_first_at(&self, point: Failpoint, max_wait: Duration) -> Result<(u64, u64)> {
        for replica in &self.replicas {
            replica.failpoints().clear()?;
            replica.failpoints().arm(point)?;
        }
        let first = || async { self.replicas.iter().find_map(|one| Some((one.id(), one.failpoints().hit(point)?.slot))) };
        let found = until(format!("a leader at {point}"), max_wait, first).await;
        // Disarming does nothing at the replica that has reached the failpoint.
        self.replicas.iter().try_for_each(|replica| replica.failpoints().disarm(point))?;
        found.map_err(|fault| self.with_log_tails(fault))
    }

    /// Fails if the process of replica `id` has ended.
    pub fn ensure_running(&mut self, id: u64) -> Result<()> {
        self.replica_mut(id).ensure_running()
    }

    /// Restarts a replica gracefully, as an upgrade would, and waits until all replicas' ports are open.
    pub async fn restart_gracefully(&mut self, id: u64) -> Result<()> {
        self.signal(id, Signal::SIGTERM)?;
        let code = self.wait_for_exit(id, STEP_TIMEOUT).await?;
        ensure!(code == Some(0), "replica {id} ended with {code:?}:\n{}", self.replica(id).log_tail(10));
        self.start().await?;
        self.wait_until_serving().await.map(drop)
    }

    /// Simulates a power loss by killing a replica and deleting its in-memory anchor.
    pub fn power_off(&mut self, id: u64) -> Result<()> {
        self.replica_mut(id).kill()?;
        backup::empty(&self.anchor_directory(id))
    }

    /// Deletes a stopped replica's record of clock jumps, as if its wall clock had never been stepped.
    pub fn delete_boot_record(&self, id: u64) -> Result<()> {
        for entry in std::fs::read_dir(self.anchor_directory(id))? {
            let path = entry?.path();
            if path.extension().is_some_and(|extension| extension == "boot") {
                std::fs::remove_file(path)?;
            }
        }
        Ok(())
    }

    /// Kills a replica that is no longer a member, and removes it. The oracles still check its outlet record.
    pub fn remove_replica(&mut self, id: u64) -> Result<()> {
        self.kill(id)?;
        self.replicas.retain(|replica| replica.id() != id);
        Ok(())
    }

    /// Resumes paused replicas, and restarts those that are dead or have hit a failpoint.
    pub fn revive(&mut self) -> Result<()> {
        for replica in &mut self.replicas {
            if replica.alive() && replica.failpoints().hit_any() {
                replica.kill()?;
            }
            if replica.alive() {
                replica.failpoints().clear()?;
                replica.child().map_or(Ok(()), |child| child.signal(Signal::SIGCONT))?;
            } else {
                replica.start()?;
            }
        }
        Ok(())
    }

    /// Starts an L1 endpoint that the replicas can reach. In drop-in mode it has the terms of a restricted provider.
    pub async fn start_l1_proxy(&self) -> Result<L1Proxy> {
        let terms = if self.mode == ClusterMode::DropIn { ProviderTerms::restricted(&self.l1) } else { ProviderTerms::default() };
        L1Proxy::start_at(self.placement.l1_host(), &self.l1, terms).await
    }

    /// Puts three proxies between the replicas and L1 from the replicas' next start on, and returns them.
    pub async fn use_l1_proxies(&mut self) -> Result<[L1Proxy; 3]> {
        let proxies = [self.start_l1_proxy().await?, self.start_l1_proxy().await?, self.start_l1_proxy().await?];
        self.set_env("ETHEREUM_HOSTS", &proxies.each_ref().map(L1Proxy::url).join(","));
        Ok(proxies)
    }

    /// Returns the L1 endpoint of replicas in drop-in mode.
    pub fn endpoint(&self) -> &L1Proxy {
        self.endpoint.as_ref().expect("the cluster is in drop-in mode")
    }

    /// Sends each replica's output through a collector from its next start on, and returns the collectors.
    pub fn use_log_collectors(&mut self) -> Result<Vec<LogCollector>> {
        let collect = |replica: &mut ReplicaProcess| {
            let collector = LogCollector::start(&replica.log_path())?;
            replica.extend_prefix(collector.prefix()?);
            Ok(collector)
        };
        self.replicas.iter_mut().map(collect).collect()
    }

    /// Returns the last `lines` lines of every replica's log, for use in an error message.
    pub fn log_tails(&self, lines: usize) -> String {
        let tails = self.replicas.iter().map(|replica| format!("-- replica {}\n{}", replica.id(), replica.log_tail(lines)));
        tails.collect::<Vec<_>>().join("\n")
    }

    fn anchor_directory(&self, id: u64) -> PathBuf {
        self.anchors.path().join(id.to_string())
    }
}
