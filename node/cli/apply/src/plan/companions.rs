//! The rules for changing the companions. One is changed and restarted before the next, so that a fault reaches only the first.

use std::collections::BTreeSet;

use ollin_folder::source::logins::login_keys;
use ollin_folder::source::{OVERRIDE_FILE, RenderedNode, node_variables};
use ollin_hosts::companion_files::{COMPANION_AUTHORITY, COMPANION_SETTINGS, companion_image, companion_setting};
use ollin_hosts::observed::{HostName, ObservedNode};

use super::{ApplyStep, Planner};

impl Planner<'_> {
    /// Returns the differences that take effect only when the node's running companion restarts.
    pub(super) fn companion_changes(self, name: &String) -> BTreeSet<String> {
        let host = &self.observed.nodes[name].host;
        if !host.is_running {
            return BTreeSet::new();
        }
        let has_other_image = companion_image(&host.files) != companion_image(&self.wanted.rendered.nodes[name].companion_files);
        let mut paths = self.node_differences(name, self.scope_of(name));
        paths.retain(|path| {
            path == COMPANION_SETTINGS || path == COMPANION_AUTHORITY || (path == OVERRIDE_FILE && has_other_image)
        });
        paths
    }

    /// Checks whether the running companion is to get other ports, which its node's files name too.
    pub(super) fn changes_companion_ports(self, name: &String) -> bool {
        let host = &self.observed.nodes[name].host;
        let wanted = &self.wanted.rendered.nodes[name].companion_files;
        let differs = |port| companion_setting(&host.files, port) != companion_setting(wanted, port);
        host.is_running && (differs("OLLIN_DATABASE_PORT") || differs("OLLIN_SIGNER_PORT"))
    }

    /// Goes on with a running companion that has got new settings, before its node gets files that rely on them.
    pub(super) fn finish_companion(self) -> Option<ApplyStep> {
        let mut begun =
            self.nodes().filter(|(name, node)| node.host.is_running && node.has_outdated_companion && self.can_restart(name));
        begun.find_map(|(name, _)| self.companion_step(name))
    }

    /// Gives a working companion the new release before the nodes get other files. A node with a new keystore stands in for no other
    /// node until it has reloaded, so no companion could be restarted afterwards.
    pub(super) fn upgrade_companion(self) -> Option<ApplyStep> {
        // A companion may need a new secret or new hosts to pass the check after its restart.
        let awaits_access = |name| {
            let without_restart = &self.node_differences(name, self.scope_of(name)) - &self.companion_changes(name);
            without_restart.iter().any(|path| path.starts_with("companion/"))
        };
        if self.nodes().any(|(name, _)| awaits_access(name)) {
            return None;
        }
        let mut due = self.nodes().filter(|(name, node)| {
            let has_old_release = node.host.runs_old_release() || self.lacks_release(&HostName::Node((*name).clone()));
            has_old_release && node.has_working_companion() && self.uses_cluster(node) && self.can_spare(name)
        });
        due.find_map(|(name, _)| self.companion_step(name))
    }

    /// Starts or changes a companion. Those that only the operator may restart come last, because no step tries their change.
    pub(super) fn update_companion(self) -> Option<ApplyStep> {
        let due = self.nodes().filter_map(|(name, _)| Some((name, self.companion_step(name)?)));
        due.min_by_key(|(name, _)| !self.can_restart(name)).map(|(_, step)| step)
    }

    fn companion_step(self, name: &String) -> Option<ApplyStep> {
        let node = &self.observed.nodes[name];
        let host = HostName::Node(name.clone());
        let files = self.companion_changes(name);
        // On a new port, the companion would be out of reach for a node that cannot get its files.
        let would_cut_node_off = self.changes_companion_ports(name) && self.unmet_condition(name).is_some();
        let is_in_use = node.has_working_companion() && self.uses_cluster(node);
        let has_to_wait = self.blocking_node(name).is_some() || self.awaits_lost_override(name);
        if has_to_wait || (is_in_use && (would_cut_node_off || self.awaits_tried_image(name))) {
            None
        } else if self.lacks_release(&host) && (node.host.installed_release.is_none() || self.replicas_run_release()) {
            Some(ApplyStep::SendRelease { host })
        } else if !files.is_empty() {
            Some(ApplyStep::Deliver { host, files, scope: self.scope_of(name) })
        } else if !node.has_working_companion() || (node.companion_needs_restart() && !self.uses_cluster(node)) {
            Some(ApplyStep::StartCompanion { node: name.clone() })
        } else {
            (node.companion_needs_restart() && self.can_spare(name)).then(|| ApplyStep::RestartCompanion { node: name.clone() })
        }
    }

    /// Checks whether the node is to get an image under a new name that the replicas have not tried. If its variables change too,
    /// for example for a new login, those must not wait.
    fn awaits_tried_image(self, name: &String) -> bool {
        let present = &self.observed.nodes[name].host.files;
        let wanted = &self.wanted.rendered.nodes[name].signing_files;
        let has_new_name = companion_image(present).zip(companion_image(wanted)).is_some_and(|(old, new)| old != new);
        has_new_name && !self.replicas_run_release() && node_variables(present) == node_variables(wanted)
    }

    /// Checks whether the replicas have accepted the release. On a shared host, a companion's release is the replica's too.
    fn replicas_run_release(self) -> bool {
        self.replicas().all(|(id, replica)| !self.lacks_release(&HostName::Replica(id)) && !replica.host.runs_old_release())
    }

    /// Returns another node whose companion may have failed with a change that is due at `name` too, and cannot be tried there.
    pub(super) fn blocking_node(self, name: &String) -> Option<HostName> {
        let own = &self.observed.nodes[name];
        // A companion that is cut off, or that already waits for its restart, may need this change as its repair.
        let risks_settings = self.companion_changes(name).iter().any(|path| path != OVERRIDE_FILE) && !own.has_outdated_companion;
        let is_unproven = |node: &ObservedNode| risks_settings && (node.has_outdated_companion || node.is_cut_off);
        let failed = self.nodes().filter(|(_, node)| !node.has_working_companion() || is_unproven(node));
        let failed = failed.map(|(other, _)| HostName::Node(other.clone()));
        let unknown = self.observed.unreachable.keys().filter(|host| matches!(host, HostName::Node(_))).cloned();
        let other = failed.chain(unknown).next()?;
        let is_due = self.lacks_release(&HostName::Node(name.clone())) || !self.companion_changes(name).is_empty();
        (is_due && !own.is_cut_off && !self.can_restart(name)).then_some(other)
    }

    /// Checks whether a companion that only the operator may restart is to be changed.
    pub(crate) fn has_untried_change(self) -> bool {
        self.nodes().any(|(name, _)| !self.companion_changes(name).is_empty() && !self.can_restart(name))
    }

    fn can_restart(self, name: &String) -> bool {
        let node = &self.observed.nodes[name];
        !node.has_working_companion() || !self.uses_cluster(node) || self.can_spare(name)
    }

    /// Checks whether the node survives its companion's restart, and whether other nodes sign for all its attesters meanwhile.
    fn can_spare(self, name: &String) -> bool {
        let Some(cluster) = self.observed.cluster.as_ref().filter(|cluster| !cluster.nodes_exit_without_companion) else {
            return false;
        };
        let allowed = self.wanted.rendered.replicas.values().next().and_then(login_keys);
        let attesters_of = |name: &String| {
            let RenderedNode { login, attesters, .. } = &self.wanted.rendered.nodes[name];
            let own = if attesters.is_empty() { &cluster.bound } else { &self.observed.nodes[name].host.record.accounts };
            let may_use =
                |key: &_| allowed.as_ref().is_none_or(|allowed| allowed.get(login).is_some_and(|keys| keys.contains(key)));
            BTreeSet::from_iter(own.intersection(&cluster.bound).copied().filter(may_use))
        };
        let rollups_of =
            |name: &String| cluster.rollups_of_logins.get(&self.observed.nodes[name].login_at(&self.wanted.cluster_id)?);
        let is_partner = |(other, node): &(&String, &ObservedNode)| {
            let is_live = node.login_at(&self.wanted.cluster_id).is_some_and(|login| cluster.live_logins.contains(&login));
            *other != name
                && is_live
                && rollups_of(name).zip(rollups_of(other)).is_none_or(|(own, others)| own.is_subset(others))
                && node.has_working_companion()
                && !uses_former_port(node)
                && !node.has_outdated_keys
                && !cluster.drained_nodes.contains(*other)
        };
        attesters_of(name).is_subset(&self.nodes().filter(is_partner).flat_map(|(other, _)| attesters_of(other)).collect())
    }
}

/// Checks whether the running node looks for its companion at another port than its delivered settings name.
fn uses_former_port(node: &ObservedNode) -> bool {
    let delivered = node.delivered_database().and_then(|url| url.parse::<reqwest::Url>().ok());
    node.database_url().zip(delivered).is_some_and(|(used, new)| used.path() == new.path() && used.port() != new.port())
}
