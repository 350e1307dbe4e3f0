//! The folder together with the connections to its hosts, which a command keeps until it ends.

use std::io::{IsTerminal, stdin};
use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use ollin_console::errln;
use ollin_folder::source::{OVERRIDE_FILE, RenderedCluster, SourceFolder};
use ollin_schema::{CommandRefused, RefusalCode};

use crate::examination::ProbeCache;
use crate::fleet::{Fleet, POLL_INTERVAL};
use crate::observed::{Observed, ObservedNode};

/// The time in which a creation must show in the status.
const CREATION_DELAY: Duration = Duration::from_secs(10);
/// The time in which a node's first request must show in the status of every replica. It takes about two seconds.
const FIRST_REQUEST_DELAY: Duration = Duration::from_secs(4);

pub struct FolderSession {
    pub folder: SourceFolder,
    pub fleet: Fleet,
    pub observed: Observed,
    pub probes: ProbeCache,
    /// True if this command has created the cluster, for which it had to prove that no node can bypass it.
    pub(crate) has_created_cluster: bool,
}

impl FolderSession {
    /// Locks and observes all hosts that can be reached.
    pub async fn lock(folder: SourceFolder) -> Result<Self> {
        errln!("Reading the hosts.");
        let mut fleet = Fleet::lock(&folder).await?;
        let mut session =
            Self { observed: fleet.observe().await, folder, fleet, probes: ProbeCache::default(), has_created_cluster: false };
        session.await_first_requests().await;
        for (name, host) in session.observed.hosts() {
            host.log_driver.iter().for_each(|driver| session.folder.note_log_driver(name.folder(), driver));
        }
        Ok(session)
    }

    /// Observes the hosts again for a moment while a node seems never to have connected, because it may just have done so.
    async fn await_first_requests(&mut self) {
        let started = Instant::now();
        while self.observed.nodes.values().any(|node| self.observed.has_never_heard(node, self.cluster_id()))
            && started.elapsed() < FIRST_REQUEST_DELAY
        {
            tokio::time::sleep(POLL_INTERVAL).await;
            self.observe_again().await;
        }
    }

    pub async fn observe_again(&mut self) {
        self.observed = self.fleet.observe().await;
    }

    /// Observes the hosts until a replica's status shows the cluster that was just created, for a limited time.
    pub async fn await_created_cluster(&mut self) {
        self.has_created_cluster = true;
        let started = Instant::now();
        while self.observed.cluster.is_none() && started.elapsed() < CREATION_DELAY {
            self.observe_again().await;
        }
    }

    pub fn cluster_id(&self) -> &str {
        &self.folder.cluster().cluster_id
    }

    /// Returns the cluster's id, and those from before each `cluster recover`. Other rules keep those replicas from signing.
    pub fn own_cluster_ids(&self) -> impl Iterator<Item = &str> {
        self.folder.history.retired_clusters.iter().map(String::as_str).chain([self.cluster_id()])
    }

    /// Checks whether a node would start with this cluster's database, also from before a recovery.
    pub fn has_ollins_files(&self, node: &ObservedNode) -> bool {
        self.own_cluster_ids().any(|id| node.has_files_of(id))
    }

    /// Checks whether a node runs, and signs neither through this cluster nor through one from before a recovery.
    pub fn runs_without_ollin(&self, node: &ObservedNode) -> bool {
        self.own_cluster_ids().all(|id| node.runs_without(id))
    }

    /// Derives all files, after telling the folder what the hosts have shown.
    pub async fn render(&mut self) -> Result<RenderedCluster> {
        self.note_hosts().map_err(invalid_folder)?;
        self.folder.render().await.map_err(invalid_folder)
    }

    /// Tells the folder the name of Ollin's Compose file on each host, for a way back that cannot reach the hosts.
    pub fn note_override_names(&mut self) {
        for (name, node) in &self.observed.nodes {
            let renamed = &mut self.folder.history.renamed_overrides;
            if node.settings_file.is_renamed {
                renamed.insert(name.clone())
            } else {
                renamed.remove(name)
            };
        }
    }

    fn note_hosts(&mut self) -> Result<()> {
        let Self { folder, observed, .. } = self;
        observed.replicas.iter().for_each(|(id, replica)| folder.note_replica_files(*id, &replica.host.files));
        let applied = observed.replicas.values().filter_map(|replica| replica.host.record.folder.as_ref());
        applied.for_each(|applied| folder.note_applied_accounts(applied));
        for (name, node) in &observed.nodes {
            // The node does not have the variables of a file that it does not read, so it must not inherit them.
            let mut files = node.host.files.clone();
            files.retain(|path, _| path != OVERRIDE_FILE || !node.settings_file.is_ignored);
            folder.note_node_files(name, &files);
            folder.note_node_layout(name, node.layout)?;
        }
        let cluster_id = folder.cluster().cluster_id.clone();
        folder.history.is_created |= observed.cluster.is_some();
        let has_begun = folder.history.has_begun_migration;
        folder.edit_before_move(|record| {
            record.awaits_creation &= observed.cluster.is_none();
            if observed.is_new() && !has_begun {
                let running = observed.nodes.iter().filter(|(_, node)| node.runs_without(&cluster_id));
                record.databases.extend(running.map(|(name, node)| (name.clone(), node.database_in_use().map(str::to_owned))));
            }
        })
    }
}

pub fn invalid_folder(error: anyhow::Error) -> anyhow::Error {
    if error.is::<CommandRefused>() { error } else { CommandRefused::new(RefusalCode::Folder, format!("{error:#}")).into() }
}

/// Asks the operator whether to go on. `flags` are the ones that replace this question.
pub async fn confirm(flags: &str) -> Result<()> {
    let refusal = |message: &str| CommandRefused::new(RefusalCode::Unconfirmed, message);
    ensure!(stdin().is_terminal(), refusal(&format!("there is no terminal to ask at: add {flags}")));
    errln!("Go on? [y/N]");
    let answer = tokio::task::spawn_blocking(|| stdin().lines().next().transpose()).await??.unwrap_or_default();
    ensure!(["y", "yes"].contains(&answer.trim().to_lowercase().as_str()), refusal("no host was changed"));
    Ok(())
}
