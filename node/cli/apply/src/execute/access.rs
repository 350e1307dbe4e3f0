//! Checks that a step leaves each node the access to the replicas that it had. Nothing is asked of a way that was broken before.

use std::collections::BTreeSet;
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use futures::future::join_all;
use ollin_folder::source::logins::secrets;
use ollin_folder::source::text_of;
use ollin_hosts::companion_files::{COMPANION_HOSTS, COMPANION_SECRET};
use ollin_hosts::companion_view::CompanionView;
use ollin_hosts::list::first_few;
use ollin_hosts::probe::{NodeState, ProbeReply, ProbeRequest};
use ollin_hosts::record::ReachedHosts;
use ollin_judgement::{Shortcoming, Standard, reaching_logins};
use ollin_schema::view::ClusterStatus;
use serde::de::IgnoredAny;

use super::StepExecutor;

/// The longest wait for a changed companion to reach the replicas again. Its node may sign nothing meanwhile.
const MAX_RECONNECT_TIME: Duration = Duration::from_secs(15);

/// The error of a change that has cut a node off, and that no other node may get.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub(crate) struct AccessLost(String);

/// The access that a node has before its companion's restart.
pub(super) struct NodeAccess {
    replicas: BTreeSet<String>,
    reaches_companion: bool,
}

impl StepExecutor<'_> {
    /// Returns the names by which the nodes with a valid secret reach replica `id`. A name of no other replica may be one of them.
    pub(crate) async fn reached_hosts(&self, id: u64) -> ReachedHosts {
        let others =
            self.wanted.addresses.iter().filter(|(other, _)| **other != id && self.wanted.rendered.replicas.contains_key(other));
        let others = BTreeSet::from_iter(
            others.filter_map(|(_, address)| Some(address.rsplit_once(':')?.0.trim_matches(['[', ']']).to_owned())),
        );
        let nodes = self.observed.nodes.iter().filter(|(name, _)| self.keeps_secret(name));
        let ask = async |name: &String| (name.clone(), &self.view_before(name).await.reached_hosts() - &others);
        join_all(nodes.map(|(name, _)| ask(name))).await.into_iter().filter(|(_, hosts)| !hosts.is_empty()).collect()
    }

    /// Fails if a companion says that it has lost a replica. A silent one must not hold up the replicas, unless all are silent.
    pub(super) async fn require_reached(&self, before: &ReachedHosts) -> Result<()> {
        let running =
            Vec::from_iter(before.iter().filter(|(name, _)| self.has_running_companion(name) && self.keeps_secret(name)));
        let views = join_all(running.iter().map(|(name, _)| self.fleet.companion_view(name))).await;
        let views = Vec::from_iter(views.into_iter().map(|view| view.ok().flatten()));
        ensure!(views.is_empty() || views.iter().any(Option::is_some), "no companion says whether it still reaches the replica");
        for ((name, hosts), view) in running.into_iter().zip(views) {
            if let Some(fault) = view.and_then(|view| view.first_fault_among(hosts)) {
                bail!("{name} has lost a replica, because {fault}");
            }
        }
        Ok(())
    }

    /// Returns the logins that reach replica `id`. Unlike the companions' views, this covers nodes whose hosts cannot be asked.
    pub(crate) async fn logins_at(&self, id: u64) -> BTreeSet<String> {
        self.status_of(id).await.iter().flat_map(reaching_logins).collect()
    }

    /// Fails unless the restarted replica `id`, which has given `status`, is back.
    pub(super) async fn require_standard(&self, id: u64, status: &ClusterStatus, standard: &Standard) -> Result<()> {
        let lacks_login = !standard.logins.is_subset(&reaching_logins(status));
        let asked = self.observed.replicas.keys().filter(|other| lacks_login && **other != id);
        match standard.shortcoming(status, join_all(asked.map(|other| self.status_of(*other))).await.iter().flatten()) {
            Some(Shortcoming::Fault(fault)) => bail!(fault),
            Some(Shortcoming::LockedOut(logins)) => bail!(
                "the login {} reaches the other replicas, and no longer this one: give its companion the files that the folder has for it",
                first_few(&logins)
            ),
            None => Ok(()),
        }
    }

    async fn status_of(&self, id: u64) -> Option<ClusterStatus> {
        let replica = self.observed.replicas.get(&id)?;
        self.fleet.admin_port(id, &replica.host.files).await.ok()?.status().await.ok()
    }

    pub(super) async fn access_of(&self, node: &str) -> NodeAccess {
        let replicas = self.view_before(node).await.reached_hosts();
        if replicas.is_empty() || self.observed.nodes[node].login_at(&self.wanted.cluster_id).is_none() {
            return NodeAccess { replicas, reaches_companion: false };
        }
        let login = self.fleet.probe::<IgnoredAny>(node, NodeState::Running, &ProbeRequest::Login { signer_url: None }).await;
        NodeAccess { replicas, reaches_companion: matches!(login, Ok(ProbeReply::Seen(_))) }
    }

    /// Waits until a restarted companion gives its node the access that it had.
    pub(super) async fn require_access(&self, node: &str, before: &NodeAccess) -> Result<()> {
        let wanted = &self.rendered.nodes[node];
        let check = async || {
            if !before.replicas.is_empty() {
                self.require_reached(&[(node.to_owned(), before.replicas.clone())].into()).await?;
            }
            let request = ProbeRequest::Login { signer_url: None };
            if before.reaches_companion
                && let Ok(reply) = self.fleet.probe::<IgnoredAny>(node, NodeState::Staged(&wanted.signing_files), &request).await
            {
                reply.into_result().context("the node would not reach its companion")?;
            }
            Ok(())
        };
        self.wait(self.timeout.min(MAX_RECONNECT_TIME), check).await
    }

    /// Runs the `delivery` of a new list of replicas, which a companion follows without a restart. A list that fails is undone.
    pub(super) async fn try_hosts_list(&self, node: &str, delivery: impl Future<Output = Result<()>>) -> Result<()> {
        // After `cluster recover`, the previous list leads to the replicas that were given up.
        let observed = &self.observed.nodes[node];
        let is_recovered = !self.wanted.history.retired_clusters.is_empty();
        if is_recovered && (observed.has_outdated_companion || !observed.has_companion_of(&self.wanted.cluster_id)) {
            return delivery.await;
        }
        let before = self.view_before(node).await;
        delivery.await?;
        let reached_before = before.reached_hosts().len();
        if reached_before == 0 {
            return Ok(());
        }
        let text = text_of(&self.rendered.nodes[node].companion_files, COMPANION_HOSTS).to_lowercase();
        let listed = BTreeSet::from_iter(text.split_whitespace().map(|host| host.trim_matches(['[', ']']).to_owned()));
        // The generated list follows the members, so it may have a replica that is still joining or moving.
        let is_generated = !self.wanted.description.nodes[node].companion.contains_key("OLLIN_REPLICA_HOSTS");
        let required = if is_generated { 1 } else { reached_before.min(listed.len()) };
        let check = async || {
            let view = self.fleet.companion_view(node).await?.context("its companion does not answer")?;
            ensure!(view.replicas.iter().all(|path| listed.contains(&path.host)), "its companion has not taken the new list");
            ensure!(view.reached_hosts().len() >= required, view.first_fault_among(&listed).unwrap_or_default());
            Ok(())
        };
        let Err(error) = self.wait(self.timeout.min(MAX_RECONNECT_TIME), check).await else { return Ok(()) };
        let previous = String::from_iter(before.replicas.iter().map(|path| format!("{}\n", path.host)));
        let previous = self.observed.nodes[node].host.files.get(COMPANION_HOSTS).cloned().unwrap_or(previous.into_bytes());
        let result = match self.restore_hosts_list(node, previous).await {
            Ok(()) => "It has its previous list of replicas again".to_owned(),
            Err(second) => format!("Its previous list of replicas could not be restored ({second:#})"),
        };
        bail!(AccessLost(format!("{error:#}. {result}: correct OLLIN_REPLICA_HOSTS")))
    }

    async fn restore_hosts_list(&self, node: &str, previous: Vec<u8>) -> Result<()> {
        // The delivery has changed the record, and may have had other files.
        let record = self.fleet.observe_node(node).await?.host.record;
        self.write_back(node, &record, [(COMPANION_HOSTS.to_owned(), previous)].into()).await
    }

    /// Returns a companion's view, which is empty if no signing can depend on that companion.
    async fn view_before(&self, node: &str) -> CompanionView {
        if self.observed.is_new() || !self.has_running_companion(node) {
            return CompanionView::default();
        }
        self.fleet.companion_view(node).await.ok().flatten().unwrap_or_default()
    }

    /// Checks that the node's access is not being revoked.
    fn keeps_secret(&self, node: &str) -> bool {
        let own = text_of(&self.observed.nodes[node].host.files, COMPANION_SECRET);
        self.rendered.replicas.values().take(1).flat_map(secrets).any(|(_, secret)| own.contains(&secret))
    }

    fn has_running_companion(&self, node: &str) -> bool {
        self.observed.nodes.get(node).is_some_and(|node| node.host.is_running)
    }
}
