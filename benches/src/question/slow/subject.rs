//! A cluster of Ollin or etcd with its client. A proxy in front of each member delays the connections from the other members.

use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context, Result};
use ollin_dev_l1::DevAccount;
use ollin_protocol::official::Family;
use ollin_test_servers::TcpProxy;
use ollin_tests::clock::SlotClock;
use ollin_tests::cluster::TestCluster;
use ollin_tests::drop_in::{CompanionProcess, NodeAccess, SignerClient, SigningOutcome, attesters};
use ollin_tests::test_chain::{STEP_TIMEOUT, TestChain};
use tokio::time::{sleep, timeout};

use crate::drop_in;
use crate::peer::Etcd;

/// The pause before a duty that has failed is replaced by another.
const RETRY_BACKOFF: Duration = Duration::from_millis(250);
const KEYS: usize = 48;
/// The number of different duties that take turns. It exceeds the attempts in one slot.
const DUTIES: usize = 2 * KEYS;

/// The software that a cell measures.
pub(super) enum System {
    /// The replicas and the companion run this program.
    Ollin(PathBuf),
    Etcd,
}

/// A running cluster, whose members are numbered from 0.
pub(super) struct Subject {
    /// The proxy of each member, or `None` once that member has been killed.
    proxies: Vec<Option<TcpProxy>>,
    cluster: SubjectCluster,
    requests: usize,
}

enum SubjectCluster {
    Ollin(Box<SigningCluster>),
    Etcd(Etcd),
}

struct SigningCluster {
    _companion: CompanionProcess,
    replicas: TestCluster,
    node: SignerClient,
    keys: Vec<DevAccount>,
    clock: SlotClock,
}

impl Subject {
    /// Starts a cluster without any delay, in the folder `name` of `site`.
    pub(super) async fn start(system: &System, site: &TestChain, name: &str) -> Result<Self> {
        let (cluster, proxies) = match system {
            System::Ollin(ollin) => {
                let (cluster, proxies) = SigningCluster::start(ollin.clone(), site, name).await?;
                (SubjectCluster::Ollin(Box::new(cluster)), proxies)
            }
            System::Etcd => {
                let (etcd, proxies) = Etcd::start_behind_proxies(&site.directory.join(name)).await?;
                (SubjectCluster::Etcd(etcd), proxies)
            }
        };
        Ok(Self { proxies: proxies.into_iter().map(Some).collect(), cluster, requests: 0 })
    }

    /// Waits until the undisturbed cluster works, which for Ollin is after the slot of its floor.
    pub(super) async fn await_first_success(&mut self) -> Result<()> {
        timeout(STEP_TIMEOUT, self.succeed_once()).await.context("a cluster without any delay does not work")
    }

    /// Signs one duty or writes one key. An attempt that fails is replaced by another, so the caller must apply a timeout.
    pub(super) async fn succeed_once(&mut self) {
        loop {
            self.requests += 1;
            let has_succeeded = match &mut self.cluster {
                SubjectCluster::Ollin(cluster) => cluster.signs(self.requests % DUTIES).await,
                SubjectCluster::Etcd(etcd) => {
                    etcd.put_at_any_node(&self.requests.to_string()).await;
                    true
                }
            };
            if has_succeeded {
                return;
            }
            sleep(RETRY_BACKOFF).await;
        }
    }

    pub(super) async fn leader(&self) -> Result<usize> {
        match &self.cluster {
            SubjectCluster::Ollin(cluster) => Ok(usize::try_from(cluster.replicas.leader().await?)? - 1),
            SubjectCluster::Etcd(etcd) => etcd.leader().await,
        }
    }

    /// Sets the round trip of the connections to `member`.
    pub(super) fn delay(&self, member: usize, round_trip: Duration) {
        self.proxies[member].iter().for_each(|proxy| proxy.delay(round_trip / 2));
    }

    pub(super) fn delay_all(&self, round_trip: Duration) {
        (0..self.proxies.len()).for_each(|member| self.delay(member, round_trip));
    }

    /// Kills `member` together with its proxy, so that its address refuses connections.
    pub(super) fn kill(&mut self, member: usize) -> Result<()> {
        match &mut self.cluster {
            SubjectCluster::Ollin(cluster) => cluster.replicas.replicas[member].kill()?,
            SubjectCluster::Etcd(etcd) => etcd.kill(member)?,
        }
        self.proxies[member] = None;
        Ok(())
    }
}

impl SigningCluster {
    async fn start(ollin: PathBuf, site: &TestChain, name: &str) -> Result<(Self, Vec<TcpProxy>)> {
        let keys = attesters(0..KEYS);
        let mut replicas = drop_in::prepare(site, name, &keys).await?;
        replicas.replicas.iter_mut().for_each(|replica| replica.set_program(ollin.clone()));
        let proxies = drop_in::put_behind_proxies(&mut replicas)?;
        replicas.start().await?;
        replicas.create(Family::V4, &keys).await?;
        // The companion prefers the replica that is listed first, and etcd's client also asks the leader first.
        let access = replicas.access("node-1", &TestCluster::ids_starting_with(replicas.leader().await?));
        let companion = CompanionProcess::start_program(ollin, &access, &replicas.directory.join("node-1")).await?;
        let node = SignerClient::new(NodeAccess { signatures_file: None, ..companion.access.clone() }, Family::V4, site.rollup)?;
        Ok((Self { _companion: companion, replicas, node, keys, clock: site.clock }, proxies))
    }

    async fn signs(&mut self, number: usize) -> bool {
        let Ok(duty) = drop_in::block(&self.keys, self.clock.slot_now(), number) else { return false };
        self.node.sign(&duty).await.is_ok_and(|outcome| outcome == SigningOutcome::Signed)
    }
}
