//! The rules for the steps at the official nodes. No step restarts a node.

use std::collections::BTreeSet;

use ollin_folder::Runtime;
use ollin_folder::source::logins::{login_keys, secrets};
use ollin_folder::source::{HOST_OVERRIDE_FILE, OVERRIDE_FILE, is_generated_override};
use ollin_hosts::list::first_few;
use ollin_hosts::observed::{HostName, ObservedNode};
use ollin_hosts::record::is_keystore;
use ollin_text::counted;

use super::{ApplyFindings, ApplyStep, Planner};
use crate::wanted::{FileScope, RunPurpose};

impl<'a> Planner<'a> {
    /// Returns the nodes that can be reached, and whose files this command may write.
    pub(super) fn nodes(self) -> impl Iterator<Item = (&'a String, &'a ObservedNode)> {
        self.observed.nodes.iter().filter(move |(name, node)| {
            let may_change = !self.wanted.only_repairs() && !has_foreign_override(node) && !self.stays_away(node);
            self.wanted.rendered.nodes.contains_key(*name) && may_change
        })
    }

    pub(super) fn uses_cluster(self, node: &ObservedNode) -> bool {
        node.login_at(&self.wanted.cluster_id).is_some()
    }

    /// Returns a condition that must hold before a node gets its settings and its keystore, and that does not hold yet.
    pub(super) fn unmet_condition(self, name: &String) -> Option<&'static str> {
        let wanted = &self.wanted.rendered.nodes[name];
        let node = &self.observed.nodes[name];
        let Some(cluster) = &self.observed.cluster else { return Some("the cluster is created and has a quorum") };
        let is_moved = self.wanted.has_moved(node) || self.uses_cluster(node);
        let has_new_keys = !self.wanted.accounts(&HostName::Node(name.clone())).is_subset(&node.host.record.accounts);
        let logins = self.wanted.rendered.replicas.values().next().map(secrets).unwrap_or_default();
        let leaves_valid_login =
            node.login_at(&self.wanted.cluster_id).is_some_and(|old| old != wanted.login && logins.contains_key(&old));
        if self.awaits_old_nodes(node) {
            Some("no node can sign without Ollin. If that is so, apply with `--accept old-nodes-stopped`")
        } else if self.held_back(name).is_some() {
            Some("no other node can sign with those keys by itself")
        } else if !is_moved && node.settings_file.obstacle.as_ref().is_some_and(|obstacle| !obstacle.is_warning()) {
            Some("they would take effect")
        } else if leaves_valid_login && !self.all_replicas_have(|path| path == "cluster/secrets") {
            Some("all replicas have its new secret")
        } else if wanted.lacks_publisher {
            Some("it has a publisher of its own. Apply with `--make-publishers`, or give it one in publishers.txt")
        } else if !wanted.attesters.is_subset(&cluster.bound) {
            Some("all its attesters are bound")
        } else if is_moved && has_new_keys && !self.all_replicas_have(is_keystore) {
            // A node that is only being moved signs nothing until it has its files, and has had these keys before.
            Some("all replicas have its new keys")
        } else {
            None
        }
    }

    /// Checks whether a node must wait for its settings, because a node may still sign without Ollin.
    fn awaits_old_nodes(self, node: &ObservedNode) -> bool {
        let is_moved = self.wanted.has_moved(node) || self.uses_cluster(node);
        let is_closed = self.wanted.history.is_old_database_closed || self.has_word_for_old_nodes();
        (!is_closed && !is_moved) || self.is_held_back(node)
    }

    /// Returns the paths at which a node's host differs from the folder.
    pub(super) fn node_differences(self, name: &String, scope: FileScope) -> BTreeSet<String> {
        let mut paths = self.wanted.node_differences(name, scope, &self.observed.nodes[name]);
        paths.retain(|path| path != OVERRIDE_FILE || scope == FileScope::All || !self.awaits_lost_override(name));
        paths
    }

    /// Checks whether a moved node has lost Ollin's Compose file, and may not get its settings yet. It gets no file with only the
    /// companion meanwhile, because Compose would then start the node with its old keys.
    pub(super) fn awaits_lost_override(self, name: &String) -> bool {
        let node = &self.observed.nodes[name];
        let has_had_settings = self.uses_cluster(node) || !node.host.record.accounts.is_empty();
        let is_lost = self.wanted.rendered.nodes[name].companion_files.contains_key(OVERRIDE_FILE)
            && !node.host.files.contains_key(OVERRIDE_FILE);
        is_lost && has_had_settings && node.has_companion_of(&self.wanted.cluster_id) && self.unmet_condition(name).is_some()
    }

    pub(super) fn scope_of(self, name: &String) -> FileScope {
        if self.unmet_condition(name).is_some() || self.changes_companion_ports(name) {
            FileScope::CompanionOnly
        } else {
            FileScope::All
        }
    }

    pub(super) fn deliver_to_node(self) -> Option<ApplyStep> {
        self.nodes().find_map(|(name, node)| {
            let host = HostName::Node(name.clone());
            // The package creates the user who owns the companion's files.
            if !node.host.is_running && node.host.installed_release.is_none() && self.lacks_release(&host) {
                return Some(ApplyStep::SendRelease { host });
            }
            let scope = self.scope_of(name);
            let files = &self.node_differences(name, scope) - &self.companion_changes(name);
            (!files.is_empty()).then_some(ApplyStep::Deliver { host, files, scope })
        })
    }

    /// Makes Compose read Ollin's file. That is like a delivery if Compose has not read it so far, so the file must be up to date.
    pub(super) fn list_files(self) -> Option<ApplyStep> {
        self.nodes().find_map(|(name, node)| {
            let change = node.settings_file.change.clone().filter(|_| node.host.files.contains_key(OVERRIDE_FILE))?;
            let is_outdated = self.node_differences(name, self.scope_of(name)).contains(OVERRIDE_FILE);
            let is_withheld = self.wanted.has_moved(node) && self.is_held_back(node);
            let may_be_read = !node.settings_file.is_unread || !(is_outdated || is_withheld);
            may_be_read.then(|| ApplyStep::ListFiles { node: name.clone(), change })
        })
    }

    pub(super) fn end_drain(self) -> Option<ApplyStep> {
        self.observed.cluster.as_ref().filter(|_| !self.wanted.only_repairs())?;
        let (name, _) = self.observed.nodes.iter().find(|(_, node)| node.is_drained_by_apply)?;
        Some(ApplyStep::EndDrain { node: name.clone() })
    }

    pub(super) fn node_findings(self, findings: &mut ApplyFindings) {
        for (name, _) in self.wanted.description.nodes.iter().filter(|(_, node)| node.ssh.is_none()) {
            findings.warnings.push(format!("{name} has no `ssh` in cluster.toml, so copy its folder to its host yourself"));
            let lacks_publisher = self.wanted.rendered.nodes.get(name).is_some_and(|node| node.lacks_publisher);
            findings.remaining.extend(lacks_publisher.then(|| publisher_task(name)));
        }
        findings.remaining.extend(self.login_keys_task());
        findings.warnings.extend(self.unlisted_nodes_warning());
        for (name, node) in self.observed.nodes.iter().filter(|(_, node)| has_foreign_override(node)) {
            findings
                .errors
                .push(format!(
                    "Ollin's Compose file at {name} has been rewritten by hand: move your own parts into another file of that project, \
                     delete the file {}, and apply again",
                    if node.settings_file.is_renamed { HOST_OVERRIDE_FILE } else { OVERRIDE_FILE }
                ));
        }
        for (name, node) in self.nodes() {
            if let Some(obstacle) = &node.settings_file.obstacle {
                // The move checks a node that has not moved yet, and refuses with the same words.
                let is_urgent = !obstacle.is_warning() && self.observed.cluster.is_some();
                if is_urgent { &mut findings.errors } else { &mut findings.warnings }.push(format!("{name}: {obstacle}"));
            }
            if self.observed.is_new() && !self.wanted.rendered.nodes[name].lacks_publisher {
                continue;
            }
            if let Some(other) = self.blocking_node(name) {
                findings.remaining.push(format!(
                    "the companion of {name} is changed only once that of {other} works: restart or repair it, or remove its `ssh` from \
                     cluster.toml, and apply again"
                ));
            }
            findings.remaining.extend(self.operator_task(name, node));
            findings.warnings.extend(self.missing_settings_warning(name, node));
            let has_raw_keys = !node.raw_keys.is_disjoint(&self.wanted.rendered.secret_hashes);
            // A node that could sign with them has a warning that says more, and one with its own keystore needs them.
            let are_spare = node.fallback.attesters().is_empty() && self.wanted.rendered.nodes[name].has_generated_keystore();
            if self.observed.cluster.is_some() && has_raw_keys && are_spare {
                findings.warnings.push(format!(
                    "{name} still has keys that the cluster holds too: move them to offline storage once it signs through Ollin. They \
                     are below its `keys`, in its `.env`, or in a copy of that file in `.ollin-node/replaced`"
                ));
            }
        }
    }

    fn missing_settings_warning(self, name: &String, node: &ObservedNode) -> Option<String> {
        let cluster = self.observed.cluster.as_ref().filter(|_| node.runs_without(&self.wanted.cluster_id))?;
        let login = &self.wanted.rendered.nodes[name].login;
        if cluster.heard_logins.contains(login) || cluster.silent_logins.contains(login) {
            return Some(format!(
                "{name} has signed through Ollin before, and now runs without Ollin's settings: find out what has started it so"
            ));
        }
        (self.wanted.purpose != RunPurpose::Move).then(|| format!("{name} still runs without Ollin's database URL"))
    }

    /// Returns the valid logins that are in use, and that belong to no node of the folder.
    pub(super) fn unlisted_logins(self) -> BTreeSet<&'a String> {
        let valid = self.wanted.rendered.replicas.values().next().map(secrets).unwrap_or_default();
        let nodes = self.wanted.description.nodes.iter();
        let listed = BTreeSet::from_iter(
            nodes.flat_map(|(name, node)| node.replaced_login.iter().chain([node.login.as_ref().unwrap_or(name)])),
        );
        let heard = self.observed.cluster.iter().flat_map(|cluster| &cluster.heard_logins);
        heard.filter(|login| valid.contains_key(*login) && !listed.contains(login)).collect()
    }

    fn unlisted_nodes_warning(self) -> Option<String> {
        let unlisted = self.unlisted_logins();
        (!unlisted.is_empty()).then(|| {
            format!(
                "cluster.toml lacks the live node {}, which gets no change of keys or coinbases: list it, or remove its \
                 login from all-hosts/secrets",
                first_few(&unlisted)
            )
        })
    }

    /// Names the attesters in use that the login keys give to no node.
    fn login_keys_task(self) -> Option<String> {
        let cluster = self.observed.cluster.as_ref()?;
        let allowed = login_keys(self.wanted.rendered.replicas.values().next()?)?;
        let in_use = cluster.bound.difference(&cluster.released).filter(|key| self.wanted.rendered.attesters.contains(*key));
        let unused = Vec::from_iter(in_use.filter(|key| !allowed.values().any(|keys| keys.contains(*key))));
        let (count, example) = (counted(unused.len(), "attester"), unused.first()?);
        Some(format!("no node may sign for {count}, such as {example}: add each to the login keys, or release it"))
    }

    /// Returns a task for each node whose keystore the operator writes, if `steps` change the replicas' keystores.
    pub(crate) fn own_keystore_tasks(self, steps: &[ApplyStep]) -> Vec<String> {
        let has_keys = |files: &BTreeSet<String>| files.iter().any(|path| path.starts_with("keys/"));
        let delivers_keys = |step: &ApplyStep| matches!(step, ApplyStep::Deliver { files, .. } if has_keys(files));
        let is_due = self.observed.cluster.is_some() && steps.iter().any(delivers_keys);
        let nodes = self.wanted.description.nodes.iter().filter(|(_, node)| is_due && node.own_keystore);
        nodes
            .map(|(name, _)| format!("{name} has `own_keystore`, so give it the changed attesters and coinbases yourself"))
            .collect()
    }

    fn operator_task(self, name: &String, node: &ObservedNode) -> Option<String> {
        let wanted = &self.wanted.rendered.nodes[name];
        if self.observed.is_new() {
            return Some(publisher_task(name));
        }
        if let Some(obstacle) = self.unmet_condition(name).filter(|_| !self.node_differences(name, FileScope::All).is_empty()) {
            return Some(
                match self.held_back(name).filter(|_| self.observed.cluster.is_some() && !self.awaits_old_nodes(node)) {
                    Some(held) => format!("{name} {held}"),
                    None => format!("{name} gets its settings and its keystore only when {obstacle}"),
                },
            );
        }
        if self.is_held_back(node) {
            return Some(format!("{name} must not start with Ollin's settings while a node can sign without them"));
        }
        let described = &self.wanted.description.nodes[name];
        let restart = |companion: &str| match (self.wanted.description.runtime, &node.commands) {
            (_, Some(commands)) => format!("on its host, run `{}`", format!("{} {companion}", commands.restart).trim_end()),
            (Runtime::Compose, None) => format!(
                "in {} on its host, run `docker compose up -d --force-recreate {companion}{}`",
                described.folder, described.service
            ),
            (Runtime::Systemd, None) => format!(
                "name its systemd unit as `service` under [nodes.{name}] in cluster.toml, and apply again. A node without a unit \
                 needs the variables in {}/node.env",
                described.files_directory(Runtime::Systemd)
            ),
        };
        let Some(variables) = &node.variables else { return Some(format!("start {name}: {}", restart(""))) };
        let mut reported =
            wanted.environment.iter().filter(|(name, _)| name.starts_with("VALIDATOR_HA_") || variables.contains_key(*name));
        if node.companion_needs_restart() {
            let companion = described.companion_service(self.wanted.description.runtime);
            Some(format!("drain {name}, and restart it together with its companion: {}", restart(&format!("{companion} "))))
        } else if node.has_outdated_settings || reported.any(|(name, value)| variables.get(name) != Some(value)) {
            let has_own_token = wanted.attesters.is_empty() && wanted.signer_url.is_some();
            let token = if has_own_token {
                format!(", with the signer's URL from {name}/node.env in its keystore")
            } else {
                String::new()
            };
            Some(format!("restart {name}{token}: {}", restart("")))
        } else if self.observed.has_never_heard(node, &self.wanted.cluster_id) {
            Some(format!("{name} runs with its settings, but has never connected: let it sync, or run `ollin doctor`"))
        } else {
            node.has_outdated_keys
                .then(|| format!("reload the keystore of {name} with `nodeAdmin_reloadKeystore`, or restart it: {}", restart("")))
        }
    }
}

fn publisher_task(node: &str) -> String {
    format!("{node} has no publisher of its own, and would lose every checkpoint: apply with `--make-publishers`")
}

fn has_foreign_override(node: &ObservedNode) -> bool {
    node.host.files.get(OVERRIDE_FILE).is_some_and(|file| !is_generated_override(file))
}
