//! The two databases, and the same harm done to each.

use anyhow::{Context, Result};
use nix::sys::signal::Signal::{SIGCONT, SIGINT, SIGSTOP};
use serde_json::Value;

use crate::backup;
use crate::drop_in::{Access, Cluster};
use crate::postgres::Postgres;

const DATABASE: &str = "duties";
/// Restored in place, as by a disk's snapshot: a replica would refuse a directory that was made anew.
const LOG: &str = "data/consensus";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Side {
    Postgres,
    /// The nodes connect to the replicas directly.
    Ollin,
    /// Each node has a companion.
    Companion,
}

impl Side {
    pub(super) const ALL: [Self; 3] = [Self::Postgres, Self::Ollin, Self::Companion];
}

/// What is done to the primary, or to the leader.
#[derive(Clone, Copy, Debug)]
pub(super) enum Harm {
    /// All data is copied. PostgreSQL's standby gets nothing after this.
    Backup,
    /// It dies, and another server takes its place.
    FailOver,
    /// All servers come back from the backup on fresh machines.
    Restore,
    /// All servers lose their memory, and come back with their disks.
    PowerCut,
    Crash,
    Revive,
    /// It is asked to end, and started again.
    Restart,
    Freeze,
    /// Another server takes its place for the second node, and it is not told.
    Split,
    /// After a split the first node reaches it, and it reaches no other server.
    WakeAlone,
}

pub(super) struct Servers {
    pub(super) cluster: Cluster,
    /// As it was when the case began.
    pub(super) leader: u64,
    primary: Postgres,
    standby: Option<Postgres>,
    second_primary: Option<Postgres>,
}

impl Servers {
    pub(super) async fn beside(cluster: Cluster) -> Result<Self> {
        let primary = Postgres::start().await?;
        primary.create_database(DATABASE).await?;
        Ok(Self { leader: cluster.leader().await?, cluster, primary, standby: None, second_primary: None })
    }

    /// The cluster as the node with this index knows it: each has another replica first.
    pub(super) fn ollin(&self, node: usize) -> Access {
        self.cluster.access(&format!("node-{}", node + 1), &Cluster::order(Cluster::order(self.leader)[node]))
    }

    pub(super) fn postgres(&self, node: usize) -> Access {
        self.second_primary.as_ref().filter(|_| node > 0).unwrap_or(&self.primary).access(DATABASE)
    }

    pub(super) async fn harm(&mut self, side: Side, harm: Harm) -> Result<()> {
        match side {
            Side::Postgres => self.harm_postgres(harm).await,
            Side::Ollin | Side::Companion => self.harm_ollin(harm).await,
        }
    }

    /// The last slot that the cluster has closed.
    pub(super) async fn closed(&self) -> Result<Option<u64>> {
        Ok(self.cluster.shows(self.leader, "its status", Value::is_object).await?["closed"].as_u64())
    }

    /// Undoes all harm.
    pub(super) async fn mend(&mut self) -> Result<()> {
        (self.standby, self.second_primary) = (None, None);
        if self.primary.signal(SIGCONT).is_err() {
            self.primary.serve().await?;
        }
        for child in self.cluster.replicas.iter().filter_map(|replica| replica.child()) {
            child.signal(SIGCONT)?;
        }
        self.cluster.start().await?;
        self.leader = self.cluster.serving().await?;
        Ok(())
    }

    async fn harm_postgres(&mut self, harm: Harm) -> Result<()> {
        match harm {
            Harm::Backup => self.standby = Some(self.primary.copy().await?),
            Harm::FailOver | Harm::Restore => self.primary.replace_by(self.standby.take().context("no backup")?).await?,
            Harm::PowerCut => {
                self.primary.stop();
                self.primary.serve().await?;
            }
            Harm::Crash => self.primary.stop(),
            Harm::Revive => self.primary.serve().await?,
            Harm::Restart => {
                // The fast shutdown, which Debian's service asks for.
                self.primary.end_by(SIGINT);
                self.primary.serve().await?;
            }
            Harm::Freeze => self.primary.signal(SIGSTOP)?,
            Harm::Split => self.second_primary = Some(self.primary.copy().await?),
            Harm::WakeAlone => {}
        }
        Ok(())
    }

    async fn harm_ollin(&mut self, harm: Harm) -> Result<()> {
        let (cluster, [leader, followers @ ..]) = (&mut self.cluster, Cluster::order(self.leader));
        match harm {
            Harm::Backup => {
                for replica in &cluster.replicas {
                    cluster.signal(replica.id(), SIGSTOP)?;
                    std::fs::create_dir_all(replica.directory().join("backup"))?;
                    backup::restore(&replica.directory().join(LOG), &replica.directory().join("backup"))?;
                    cluster.signal(replica.id(), SIGCONT)?;
                }
            }
            Harm::Restore => {
                for id in 1..=3 {
                    cluster.power_off(id)?;
                    let directory = cluster.replica(id).directory();
                    backup::restore(&directory.join("backup"), &directory.join(LOG))?;
                }
                self.mend().await?;
            }
            Harm::PowerCut => {
                let before = self.closed().await?;
                (1..=3).try_for_each(|id| self.cluster.power_off(id))?;
                self.mend().await?;
                self.cluster.shows(self.leader, "a closing", |status| status["closed"].as_u64() > before).await?;
            }
            Harm::FailOver | Harm::Crash => cluster.replica_mut(leader).kill()?,
            Harm::Revive => cluster.start().await?,
            Harm::Restart => cluster.restart(leader).await?,
            Harm::Freeze | Harm::Split => cluster.signal(leader, SIGSTOP)?,
            Harm::WakeAlone => {
                followers.into_iter().try_for_each(|id| cluster.signal(id, SIGSTOP))?;
                cluster.signal(leader, SIGCONT)?;
            }
        }
        Ok(())
    }
}
