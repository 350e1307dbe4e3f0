//! The connections to all hosts, through which their state is observed.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use futures::future::{join, join_all};
use ollin_folder::source::{Description, FetchedEdits, FileChanges, Files, SourceFolder, env_file};
use ollin_judgement::{Facts, ReplicaHealth, StopRule};
use ollin_protocol::official::Family;
use ollin_schema::view::{AttesterSummary, ClusterStatus, KeyRole, KnownNode};
use ollin_schema::{CommandRefused, RefusalCode};

use crate::admin_port::{AdminPort, admin_address};
use crate::bypass::Bypass;
use crate::fallback::Fallback;
use crate::list::first_few;
use crate::observed::{
    HostName, Installation, Observed, ObservedCluster, ObservedHalt, ObservedMember, ObservedNode, ObservedReplica,
    PendingRestart, settings_in,
};
use crate::old_keys::OldKeys;
use crate::outage::{ReplicaSighting, SeenCluster, is_disk_full, recency};
use crate::release::printed_version;
use crate::remote::{HostAction, HostFact, HostFlag, HostReport, HostUse, RemoteHost};
use crate::setup::NodeSetup;
use crate::ssh::HostBusy;

pub const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// The time for which the hosts are read again while the cluster is not settled. It outlasts an election and a key comparison.
pub const SETTLING_TIMEOUT: Duration = Duration::from_secs(15);

/// The answers of one replica.
#[derive(Default)]
struct ReplicaView {
    status: Option<ClusterStatus>,
    /// The cluster's attesters, if the replica is part of a quorum.
    attesters: Option<Vec<AttesterSummary>>,
}

pub struct Fleet {
    root: PathBuf,
    cluster_id: String,
    /// True if the folder knows that the cluster has been created.
    is_created: bool,
    pub(crate) description: Description,
    hosts: BTreeMap<HostName, RemoteHost>,
    unreachable: BTreeMap<HostName, String>,
    /// The additions to the hosts' records that the folder keeps.
    pub fetched: BTreeMap<String, FetchedEdits>,
    /// True if each observation also finds the nodes that are cut off, which can take seconds.
    asks_companions: bool,
}

impl Fleet {
    /// Logs in to the hosts and locks them. That happens in turn, because `ssh` may ask the operator about each.
    pub async fn lock(folder: &SourceFolder) -> Result<Self, CommandRefused> {
        let description = folder.description();
        if let Some(conflict) = description.nodes.keys().find_map(|name| description.host_conflict(name)) {
            return Err(CommandRefused::new(RefusalCode::Folder, conflict));
        }
        let mut hosts = BTreeMap::new();
        let mut unreachable = BTreeMap::new();
        for (name, destination) in HostName::with_ssh(description) {
            match RemoteHost::connect(description, &name, destination, HostUse::Change).await {
                Ok(host) => drop(hosts.insert(name, host)),
                Err(error) if error.is::<HostBusy>() => return Err(CommandRefused::new(RefusalCode::Locked, error.to_string())),
                Err(error) => {
                    drop(unreachable.insert(name, format!("{destination} gives no shell as root or with sudo ({error:#})")))
                }
            }
        }
        Ok(Self {
            root: folder.root().to_owned(),
            cluster_id: folder.cluster().cluster_id.clone(),
            is_created: folder.history.is_created,
            description: description.clone(),
            hosts,
            unreachable,
            fetched: folder.history.fetched.clone(),
            asks_companions: false,
        })
    }

    /// Leaves all hosts, and locks those that a changed `folder` lists.
    pub async fn lock_again(&mut self, folder: &SourceFolder) -> Result<()> {
        self.hosts.clear();
        *self = Self::lock(folder).await?;
        Ok(())
    }

    pub fn host(&self, name: &HostName) -> Result<&RemoteHost> {
        self.hosts.get(name).with_context(|| format!("{name} cannot be reached"))
    }

    /// Returns the contents of a replica's `keys` or a node's `ollin-keys`, including the subfolder `encrypted`.
    pub async fn read_keystores(&self, name: &HostName) -> Result<Files> {
        Ok(self.host(name)?.call(HostAction::ReadKeys).await?.files)
    }

    /// Renames a node's old keystores, and comments out the keys among its variables. The host notes that under `cluster_id`.
    pub async fn set_aside(&self, name: &str, keys: &OldKeys, cluster_id: &str) -> Result<()> {
        let action = HostAction::SetAside { cluster_id, service: self.service_of(name), name };
        let facts = [("old-keys".to_owned(), keys.host_list().into_bytes())].into();
        let sent = self.host(&HostName::Node(name.to_owned()))?.send(action, &FileChanges::new(), &facts).await;
        sent.map(drop)
            .with_context(|| format!("{name} must lose {}, and Ollin could not set that aside", first_few(&keys.places())))
    }

    /// Leaves a host out of the rest of this run.
    pub fn give_up(&mut self, name: HostName, reason: String) {
        self.hosts.remove(&name);
        self.unreachable.insert(name, reason);
    }

    /// Opens the admin port of a replica that runs with `files`.
    pub async fn admin_port(&self, id: u64, files: &Files) -> Result<AdminPort> {
        let address = admin_address(self.description.runtime, &settings_in(files));
        AdminPort::open(self.host(&HostName::Replica(id))?, address, (&self.root, &self.cluster_id)).await
    }

    /// Opens the admin port of the replica that has given the view of the cluster.
    pub async fn cluster_port(&self, observed: &Observed) -> Result<AdminPort> {
        let id = observed.cluster.as_ref().context("the cluster has no quorum")?.source_replica;
        self.admin_port(id, &observed.replicas.get(&id).context("a host runs another replica")?.host.files).await
    }

    pub fn service_of(&self, node: &str) -> &str {
        &self.description.nodes[node].service
    }

    /// Reads all hosts. If the cluster is not settled, it repeats that for a limited time, and returns the last result.
    pub async fn observe(&mut self) -> Observed {
        let mut observed = self.observe_once().await;
        // The first reading does not count towards the limit, because a host may wait for a step of an interrupted run.
        let started = Instant::now();
        while !observed.is_settled() && started.elapsed() <= SETTLING_TIMEOUT {
            tokio::time::sleep(POLL_INTERVAL).await;
            observed = self.observe_once().await;
        }
        observed
    }

    async fn observe_once(&mut self) -> Observed {
        let this = &*self;
        let ids = this.description.hosts.keys().filter(|id| this.hosts.contains_key(&HostName::Replica(**id)));
        let names = this.description.nodes.keys().filter(|name| this.hosts.contains_key(&HostName::Node((*name).clone())));
        let (replicas, nodes) = join(
            join_all(ids.map(|id| async move { (*id, this.observe_replica_host(*id).await) })),
            join_all(names.map(|name| async move { (name.clone(), this.observe_node(name).await) })),
        )
        .await;
        let mut observed = Observed::default();
        for (name, result) in nodes {
            match result {
                Ok(node) => drop(observed.nodes.insert(name, node)),
                Err(error) => self.give_up(HostName::Node(name), format!("{error:#}")),
            }
        }
        if self.asks_companions {
            self.find_cut_off_nodes(&mut observed).await;
        }
        // A host answers only once the step of an interrupted run has ended there, which can take minutes. The statuses are read
        // last and all at once, because they decide whether a replica may stop.
        let this = &*self;
        let replicas = replicas.into_iter().map(|(id, replica)| async move {
            match replica {
                Ok(replica) => (id, this.add_status(id, replica).await),
                Err(error) => (id, Err(error)),
            }
        });
        let replicas = join_all(replicas).await;
        let mut views = Vec::new();
        let mut sightings = BTreeMap::new();
        for (id, result) in replicas {
            match result {
                Ok((replica, ReplicaView { status, attesters })) => {
                    views.extend(status.clone().zip(attesters));
                    sightings.insert(
                        id,
                        ReplicaSighting {
                            is_running: replica.host.is_running,
                            has_data: replica.has_data,
                            is_disk_full: replica.is_disk_full,
                            status,
                        },
                    );
                    observed.replicas.insert(id, replica);
                }
                Err(error) => self.give_up(HostName::Replica(id), format!("{error:#}")),
            }
        }
        observed.add_fetched(&self.fetched);
        observed.outages =
            SeenCluster { description: &self.description, is_created: self.is_created, replicas: sightings }.outages();
        let newest = views.into_iter().max_by_key(|(status, _)| recency(status));
        observed.cluster = newest.map(|(status, attesters)| cluster_of(&status, &attesters));
        Observed { unreachable: self.unreachable.clone(), ..observed }
    }

    /// Returns what a replica's host knows, which excludes the replica's status.
    async fn observe_replica_host(&self, id: u64) -> Result<ObservedReplica> {
        let runtime = &self.description.runtime;
        let remote = self.host(&HostName::Replica(id))?;
        let data_directory = self.description.data_directory(id);
        let mut replica = replica_of(remote.call(HostAction::ObserveReplica { data_directory }).await?)?;
        // The script has looked where the folder says. A host that names another place may have its data there.
        let own = settings_in(&replica.host.files)
            .remove("DATA_DIRECTORY")
            .filter(|path| !env_file::is_default(*runtime, "DATA_DIRECTORY", path));
        replica.has_data |= replica.host.has_replica() && own.as_ref() != self.description.named_data_directory(id);
        Ok(replica)
    }

    /// Completes a replica's state from its status, and also returns its answers.
    async fn add_status(&self, id: u64, mut replica: ObservedReplica) -> Result<(ObservedReplica, ReplicaView)> {
        if !replica.host.is_running {
            return Ok((replica, ReplicaView::default()));
        }
        let port = self.admin_port(id, &replica.host.files).await?;
        let status = match port.status().await {
            Ok(status) => status,
            Err(error) => {
                // A replica that answers on its own host may well be signing.
                let address = admin_address(self.description.runtime, &settings_in(&replica.host.files));
                let probed = self.host(&HostName::Replica(id))?.call(HostAction::Probe(address)).await?;
                replica.health = (!probed.has(HostFlag::Answers)).then_some(ReplicaHealth::Failing);
                replica.fault = format!("{error:#}");
                return Ok((replica, ReplicaView::default()));
            }
        };
        let (health, fault) = ReplicaHealth::with_fault(&status);
        (replica.health, replica.fault) = (Some(health), fault);
        let halt = if status.log.last.is_some() { ObservedHalt::WithEntries } else { ObservedHalt::WithEmptyLog };
        replica.halt = status.halted.is_some().then_some(halt);
        replica.is_sealed = Facts::of(&status).awaits_creation();
        replica.cluster_ids.extend(status.cluster_id.clone());
        if replica.health < Some(ReplicaHealth::Voting) {
            return Ok((replica, ReplicaView { status: Some(status), attesters: None }));
        }
        let Ok(attesters) = port.attester_states().await else {
            let replica = ObservedReplica { health: None, fault: "it does not list its attesters".to_owned(), ..replica };
            return Ok((replica, ReplicaView { status: Some(status), attesters: None }));
        };
        replica.loaded_keys =
            attesters.iter().filter(|attester| attester.key == Some(true)).map(|attester| attester.address).collect();
        Ok((replica, ReplicaView { status: Some(status), attesters: Some(attesters) }))
    }

    /// Asks the companions whether they reach a replica. Only that shows a bad setting where no step may restart a companion.
    /// All later observations repeat this.
    pub async fn find_cut_off_nodes(&mut self, observed: &mut Observed) {
        self.asks_companions = true;
        let ask = async |(name, node): (&String, &mut ObservedNode)| {
            node.is_cut_off =
                self.companion_view(name).await.is_ok_and(|view| view.unwrap_or_default().reached_hosts().is_empty());
        };
        join_all(observed.nodes.iter_mut().map(&ask)).await;
    }

    pub async fn observe_node(&self, name: &str) -> Result<ObservedNode> {
        let service = self.service_of(name);
        let report = self.host(&HostName::Node(name.to_owned()))?.call(HostAction::ObserveNode { service, name }).await?;
        let setup = NodeSetup::of(&report.raw);
        Ok(ObservedNode {
            presence: setup.presence(),
            commands: setup.commands(),
            layout: setup.layout(),
            settings_file: setup.settings_file_use(),
            is_cut_off: false,
            bypass: Some(Bypass::Unexamined),
            fallback: Fallback::Unexamined,
            stray_keys: BTreeMap::new(),
            runs_without_keys: setup.runs_without_keys(),
            has_preferred_peers: setup.has_preferred_peers(),
            mounts: setup.mounts(),
            variables: report.fact(HostFact::NodeVariables).map(env_file::parse),
            has_outdated_settings: report.has(HostFlag::NodeOutdated),
            has_outdated_keys: report.has(HostFlag::KeysOutdated),
            has_outdated_companion: report.has(HostFlag::CompanionOutdated),
            has_failed_companion: report.has(HostFlag::CompanionFailed),
            is_drained_by_apply: report.has(HostFlag::Drained),
            raw_keys: report.fact(HostFact::RawKeys).unwrap_or_default().lines().map(str::to_owned).collect(),
            host: installation_of(&report)?,
        })
    }
}

fn installation_of(report: &HostReport) -> Result<Installation> {
    let record = report.fact(HostFact::Record).map(serde_json::from_str).transpose();
    let known = |fact| report.fact(fact).filter(|text| !text.is_empty()).map(str::to_owned);
    Ok(Installation {
        record: record
            .context("its record of the last run is damaged: delete the file .ollin-*/record there")?
            .unwrap_or_default(),
        is_running: report.has(HostFlag::Running),
        machine: known(HostFact::Machine),
        log_driver: known(HostFact::LogDriver).map(|name| name.trim().to_owned()),
        installed_release: known(HostFact::InstalledRelease),
        installed_version: report.fact(HostFact::InstalledVersion).and_then(printed_version),
        running_release: known(HostFact::RunningRelease),
        running_version: report.fact(HostFact::RunningVersion).and_then(printed_version),
        files: report.files.clone(),
    })
}

fn replica_of(mut report: HostReport) -> Result<ObservedReplica> {
    // The Debian package brings a file of settings that names no replica.
    let is_packaged = |name: &String| name.ends_with("_DIRECTORY") || name == "OLLIN_LISTEN_ADDRESS";
    if settings_in(&report.files).keys().all(is_packaged) {
        report.files.remove(".env");
    }
    let cluster_file =
        report.files.get("cluster/cluster.json").and_then(|file| serde_json::from_slice::<serde_json::Value>(file).ok());
    let pending = report.fact(HostFact::Pending).map(|text| PendingRestart {
        has_started: text.starts_with("started"),
        health_before: text
            .split_once(' ')
            .and_then(|(_, health)| serde_json::from_str(health).ok())
            .unwrap_or(ReplicaHealth::Fit),
    });
    Ok(ObservedReplica {
        has_data: report.has(HostFlag::Data),
        is_disk_full: is_disk_full(&report),
        cluster_ids: cluster_file.iter().filter_map(|file| file["cluster_id"].as_str()).map(str::to_owned).collect(),
        pending,
        // A damaged record is no proof of anything, and the next run replaces it.
        own_keys: report.fact(HostFact::OwnKeys).and_then(|text| serde_json::from_str(text).ok()),
        host: installation_of(&report)?,
        ..ObservedReplica::default()
    })
}

fn cluster_of(status: &ClusterStatus, attesters: &[AttesterSummary]) -> ObservedCluster {
    let mut listed = Vec::from_iter(&status.members);
    // A member that is being healed is listed twice, and the entry that votes must count.
    listed.sort_by_key(|member| member.voter);
    let members = listed.into_iter().map(|member| {
        let address = member.address.clone().unwrap_or_default();
        let is_heard = !Facts::of(status).is_silent(member);
        (member.id.get(), ObservedMember { address, is_voter: member.voter, is_witness: member.witness, is_heard })
    });
    let addresses =
        |select: fn(&&AttesterSummary) -> bool| attesters.iter().filter(select).map(|attester| attester.address).collect();
    let nodes = status.official_nodes.clone().unwrap_or_default();
    let logins =
        |select: fn(&&KnownNode) -> bool| nodes.liveness.iter().filter(select).filter_map(|node| node.login.clone()).collect();
    let StopRule { keys, awaits_key_comparison, .. } = StopRule::of(status);
    ObservedCluster {
        source_replica: status.replica.id.get(),
        members: members.collect(),
        bound: addresses(|_| true),
        drop_in: addresses(|attester| attester.drop_in),
        family: nodes.family,
        rollup_count: status.rollups.len(),
        released: addresses(|attester| attester.released.is_some()),
        frozen: addresses(|attester| attester.frozen.is_some()),
        signing_elsewhere: addresses(|attester| attester.signs_elsewhere()),
        publishers: status.publishers.iter().map(|publisher| publisher.address).collect(),
        differing_publishers: keys.into_iter().filter(|key| key.role == KeyRole::Publisher).collect(),
        awaits_key_comparison,
        silent_logins: logins(|node| !node.alive),
        heard_logins: logins(|node| node.alive),
        live_logins: logins(|node| node.alive && node.problem.is_none()),
        rollups_of_logins: (nodes.liveness.iter().filter(|node| !node.rollups.is_empty()))
            .filter_map(|node| Some((node.login.clone()?, node.rollups.iter().copied().collect())))
            .collect(),
        drained_nodes: nodes.drained.iter().cloned().collect(),
        nodes_exit_without_companion: nodes.family.is_some_and(Family::exits_on_closed_connection),
        rules: status.rules.version,
        can_raise_rules: status
            .members
            .iter()
            .all(|member| member.rules.is_some_and(|(_, newest)| newest > status.rules.version)),
    }
}
