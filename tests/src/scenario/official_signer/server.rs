//! Manages the two backends under test, a PostgreSQL server and an Ollin cluster, and injects equivalent faults into each.

use anyhow::{Context, Result};
use nix::sys::signal::Signal::{SIGCONT, SIGINT, SIGSTOP};
use ollin_test_servers::PostgresServer;
use serde_json::Value;

use crate::backup;
use crate::cluster::TestCluster;
use crate::drop_in::NodeAccess;

const DATABASE: &str = "duties";
/// The path of the signing log within a replica's directory. A backup is restored by replacing this directory's contents, because
/// a replica would refuse a directory that was recreated.
const LOG: &str = "data/consensus";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum BackendUnderTest {
    Postgres,
    /// The official signers use the Ollin cluster, and connect to its replicas directly.
    Ollin,
    /// The official signers use the Ollin cluster, each through its own companion.
    Companion,
}

impl BackendUnderTest {
    pub(super) const ALL: [Self; 3] = [Self::Postgres, Self::Ollin, Self::Companion];
}

/// A fault or operation that a test case applies to the official signers' database, which is either PostgreSQL or an Ollin
/// cluster.
#[derive(Clone, Copy, Debug)]
pub(super) enum BackendFault {
    /// A backup of all data is taken. For PostgreSQL, the copy acts as a standby server that receives no later writes.
    Backup,
    /// The PostgreSQL primary or the Ollin leader dies, and another server takes its place.
    FailOver,
    /// All servers are restored from the backup that an earlier `Backup` step took, as if on new machines.
    Restore,
    /// All servers lose power, and restart with only the data on their disks.
    PowerCut,
    Crash,
    Revive,
    /// The PostgreSQL primary or the Ollin leader is shut down cleanly and started again.
    Restart,
    Freeze,
    /// A split brain begins. Another server becomes the PostgreSQL primary or the Ollin leader without the old one noticing, and
    /// the second of the two official signers uses it.
    Split,
    /// After a `Split`, the old PostgreSQL primary or Ollin leader responds to the first official signer again, but cannot reach
    /// any other server.
    WakeAlone,
}

pub(super) struct Servers {
    pub(super) cluster: TestCluster,
    /// The id of the replica that was the leader when the current case began.
    pub(super) leader: u64,
    primary: PostgresServer,
    standby: Option<PostgresServer>,
    second_primary: Option<PostgresServer>,
}

impl Servers {
    pub(super) async fn beside(cluster: TestCluster) -> Result<Self> {
        let primary = PostgresServer::start()?;
        NodeAccess::create_database(&primary, DATABASE)?;
        Ok(Self { leader: cluster.leader().await?, cluster, primary, standby: None, second_primary: None })
    }

    /// Returns the connection settings with which the node of this index reaches the Ollin cluster. Each node lists a different
    /// replica first.
    pub(super) fn ollin(&self, node: usize) -> NodeAccess {
        self.cluster.access(
            &format!("node-{}", node + 1),
            &TestCluster::ids_starting_with(TestCluster::ids_starting_with(self.leader)[node]),
        )
    }

    pub(super) fn postgres(&self, node: usize) -> NodeAccess {
        NodeAccess::to_postgres(self.second_primary.as_ref().filter(|_| node > 0).unwrap_or(&self.primary), DATABASE)
    }

    pub(super) async fn inject_fault(&mut self, side: BackendUnderTest, harm: BackendFault) -> Result<()> {
        match side {
            BackendUnderTest::Postgres => self.harm_postgres(harm),
            BackendUnderTest::Ollin | BackendUnderTest::Companion => self.harm_ollin(harm).await,
        }
    }

    /// Returns the last slot that the cluster has closed, if any.
    pub(super) async fn closed(&self) -> Result<Option<u64>> {
        Ok(self.cluster.wait_for_status(self.leader, "its status", Value::is_object).await?["closed"].as_u64())
    }

    /// Undoes all injected faults, and waits until PostgreSQL and all replicas are serving again.
    pub(super) async fn undo_faults(&mut self) -> Result<()> {
        (self.standby, self.second_primary) = (None, None);
        if self.primary.signal(SIGCONT).is_err() {
            self.primary.serve()?;
        }
        for child in self.cluster.replicas.iter().filter_map(|replica| replica.child()) {
            child.signal(SIGCONT)?;
        }
        self.cluster.start().await?;
        self.leader = self.cluster.wait_until_serving().await?;
        Ok(())
    }

    fn harm_postgres(&mut self, harm: BackendFault) -> Result<()> {
        match harm {
            BackendFault::Backup => self.standby = Some(self.primary.copy()?),
            BackendFault::FailOver | BackendFault::Restore => {
                self.primary.replace_by(self.standby.take().context("no backup")?)?
            }
            BackendFault::PowerCut => {
                self.primary.stop();
                self.primary.serve()?;
            }
            BackendFault::Crash => self.primary.stop(),
            BackendFault::Revive => self.primary.serve()?,
            BackendFault::Restart => {
                // SIGINT requests PostgreSQL's fast shutdown, which is the mode that Debian's service uses.
                self.primary.stop_with(SIGINT);
                self.primary.serve()?;
            }
            BackendFault::Freeze => self.primary.signal(SIGSTOP)?,
            BackendFault::Split => self.second_primary = Some(self.primary.copy()?),
            BackendFault::WakeAlone => {}
        }
        Ok(())
    }

    async fn harm_ollin(&mut self, harm: BackendFault) -> Result<()> {
        let (cluster, [leader, followers @ ..]) = (&mut self.cluster, TestCluster::ids_starting_with(self.leader));
        match harm {
            BackendFault::Backup => {
                for replica in &cluster.replicas {
                    cluster.signal(replica.id(), SIGSTOP)?;
                    std::fs::create_dir_all(replica.directory().join("backup"))?;
                    backup::restore(&replica.directory().join(LOG), &replica.directory().join("backup"))?;
                    cluster.signal(replica.id(), SIGCONT)?;
                }
            }
            BackendFault::Restore => {
                for id in 1..=3 {
                    cluster.power_off(id)?;
                    let directory = cluster.replica(id).directory();
                    backup::restore(&directory.join("backup"), &directory.join(LOG))?;
                }
                self.undo_faults().await?;
            }
            BackendFault::PowerCut => {
                let before = self.closed().await?;
                (1..=3).try_for_each(|id| self.cluster.power_off(id))?;
                self.undo_faults().await?;
                self.cluster.wait_for_status(self.leader, "a closing", |status| status["closed"].as_u64() > before).await?;
            }
            BackendFault::FailOver | BackendFault::Crash => cluster.replica_mut(leader).kill()?,
            BackendFault::Revive => cluster.start().await?,
            BackendFault::Restart => cluster.restart_gracefully(leader).await?,
            BackendFault::Freeze | BackendFault::Split => cluster.signal(leader, SIGSTOP)?,
            BackendFault::WakeAlone => {
                followers.into_iter().try_for_each(|id| cluster.signal(id, SIGSTOP))?;
                cluster.signal(leader, SIGCONT)?;
            }
        }
        Ok(())
    }
}
