//! The rules for the steps at the replicas.

use std::collections::BTreeSet;

use alloy_primitives::Address;
use ollin_folder::ClusterUse;
use ollin_folder::source::ADMIN_KEY_HASH;
use ollin_folder::source::logins::login_files;
use ollin_hosts::list::first_few;
use ollin_hosts::observed::{HostName, ObservedCluster, ObservedMember, ObservedReplica, settings_in};
use ollin_hosts::record::{differing, is_keystore};
use ollin_judgement::{NeededKey, ReplicaHealth, StopRule, VoterState};
use ollin_schema::view::KeyRole;
use ollin_text::counted;

use super::{AcceptWord, ApplyFindings, ApplyStep, Planner};
use crate::wanted::{FileScope, RunPurpose};

impl<'a> Planner<'a> {
    /// Returns the replicas that can be reached, and that have not been removed.
    pub(super) fn replicas(self) -> impl Iterator<Item = (u64, &'a ObservedReplica)> {
        self.observed.replicas.iter().filter(move |(id, _)| self.is_in_use(**id)).map(|(id, replica)| (*id, replica))
    }

    pub(super) fn is_in_use(self, id: u64) -> bool {
        let may_be_member = self.observed.cluster.as_ref().is_none_or(|cluster| cluster.members.contains_key(&id));
        // The old cluster.json is what marks the data as given up, so such a host gets no file.
        let is_retired = self.observed.replicas.get(&id).is_some_and(|replica| replica.is_retired(&self.wanted.history));
        // A cluster that the nodes are leaving gains no member.
        let is_wanted = |id| if self.wanted.is_joining(id) { !self.wanted.only_repairs() } else { may_be_member };
        !is_retired && !self.wanted.is_being_renewed(id) && self.wanted.rendered.replicas.contains_key(&id) && is_wanted(id)
    }

    /// Returns the paths at which a replica's host differs from the folder.
    pub(super) fn differences(self, id: u64) -> BTreeSet<String> {
        let mut paths = differing(&self.wanted.rendered.replicas[&id], &self.observed.replicas[&id].host.files);
        let manages_keys = self.wanted.description.keys.is_some() && !self.wanted.only_repairs();
        paths.retain(|path| manages_keys || !is_keystore(path));
        paths
    }

    /// Returns the differences that may be delivered now. Keys wait while nobody can say which of them are bound or released.
    pub(super) fn deliverable(self, id: u64) -> BTreeSet<String> {
        let has_no_new_key = self.wanted.rendered.attesters.is_subset(&self.observed.replicas[&id].host.known_accounts());
        let may_get_keys = self.observed.cluster.is_some() || self.observed.is_new() || has_no_new_key;
        self.differences(id).into_iter().filter(|path| may_get_keys || !is_keystore(path)).collect()
    }

    /// Splits the deliverable files into those that a running replica reads again, and those that need a restart.
    fn live_and_restart_files(self, id: u64) -> (BTreeSet<String>, BTreeSet<String>) {
        let logins = login_files(&self.wanted.rendered.replicas[&id]);
        let reloads_keys = self.wanted.description.usage == ClusterUse::Signing;
        let [old, new] = [&self.observed.replicas[&id].host.files, &self.wanted.rendered.replicas[&id]].map(settings_in);
        let is_live = |path: &String| {
            logins.contains(path)
                || path == "cluster/cluster.json"
                // A host must always have the key that its replica takes.
                || (path == "admin.key" && old.get(ADMIN_KEY_HASH) == new.get(ADMIN_KEY_HASH))
                || (reloads_keys && is_keystore(path))
        };
        self.deliverable(id).into_iter().partition(is_live)
    }

    pub(super) fn deliver_to_replica(self) -> Option<ApplyStep> {
        self.replicas().filter(|(_, replica)| replica.host.has_replica()).find_map(|(id, ObservedReplica { host, .. })| {
            let (files, _) = self.live_and_restart_files(id);
            let differences = self.differences(id);
            let mut equal = self.wanted.rendered.replicas[&id].keys().filter(|path| !differences.contains(*path));
            let lacks_record = equal.any(|path| !host.record.knows(&host.files, path));
            (lacks_record || !files.is_empty()).then_some(ApplyStep::Deliver {
                host: HostName::Replica(id),
                files,
                scope: FileScope::All,
            })
        })
    }

    /// Gives the folder's description to a replica that no other step writes to, so that any replica can answer a fetch.
    pub(super) fn record_folder(self) -> Option<ApplyStep> {
        let digest = Some(self.wanted.folder.digest());
        let mut outdated =
            self.replicas().filter(|(_, replica)| replica.host.has_replica() && replica.host.record.folder_digest != digest);
        let (id, _) = outdated.find(|(id, _)| !self.needs_restart(*id))?;
        Some(ApplyStep::Deliver { host: HostName::Replica(id), files: BTreeSet::new(), scope: FileScope::All })
    }

    /// Starts a stopped replica. All are started before any is awaited, because none works without a majority.
    pub(super) fn start_replica(self) -> Option<ApplyStep> {
        let (id, _) = self.replicas().find(|(id, replica)| !replica.host.is_running && self.may_start(*id))?;
        Some(self.after_release(HostName::Replica(id), ApplyStep::Start { replica: id, files: self.deliverable(id) }))
    }

    /// After `cluster recover`, the lost replicas are still a quorum with keys. They must never start by accident.
    fn may_start(self, id: u64) -> bool {
        let is_listed = |cluster: &ObservedCluster| cluster.members.contains_key(&id) || !self.observed.replicas[&id].has_data;
        let is_only_member = self.wanted.rendered.replicas.keys().filter(|other| !self.wanted.is_joining(**other)).eq([&id]);
        let is_survivor =
            is_only_member && self.observed.replicas[&id].has_data && self.consent.accept.contains(&AcceptWord::Recovered);
        let is_asked_for = self.observed.is_new() || is_survivor || self.consent.start_stopped;
        !self.may_have_lost_nodes() && (self.observed.cluster.as_ref().is_some_and(is_listed) || is_asked_for)
    }

    /// Checks whether the nodes may have left by hand. The operator has then stopped the replicas for good.
    fn may_have_lost_nodes(self) -> bool {
        match self.wanted.purpose {
            RunPurpose::Repair { may_start_cluster } => !may_start_cluster && self.observed.cluster.is_none(),
            RunPurpose::Apply | RunPurpose::Move => {
                let has_unseen_node = self.wanted.description.nodes.keys().any(|name| !self.observed.nodes.contains_key(name));
                let is_suspected = self.wanted.has_way_back_files && has_unseen_node && self.observed.cluster.is_none();
                (is_suspected && !self.has_word_for_old_nodes()) || self.observed.nodes.values().any(|node| self.stays_away(node))
            }
        }
    }

    pub(super) fn confirm_restart(self) -> Option<ApplyStep> {
        let is_started =
            |replica: &ObservedReplica| replica.host.is_running && replica.pending.is_some_and(|pending| pending.has_started);
        self.replicas().find(|(_, replica)| is_started(replica)).map(|(replica, _)| ApplyStep::Confirm { replica })
    }

    /// Restarts the outdated replica that the cluster needs least.
    pub(super) fn restart_replica(self) -> Option<ApplyStep> {
        let due = self.replicas().filter(|(id, _)| self.needs_restart(*id) && self.stop_obstacle(*id).is_none());
        let (id, replica) = due.min_by_key(|(_, replica)| (replica.pending.is_none(), replica.health))?;
        let [old, new] = [&replica.host.files, &self.wanted.rendered.replicas[&id]].map(settings_in);
        let settings = old.keys().chain(new.keys()).filter(|name| old.get(*name) != new.get(*name)).cloned().collect();
        Some(self.after_release(HostName::Replica(id), ApplyStep::Restart { replica: id, files: self.deliverable(id), settings }))
    }

    pub(super) fn needs_restart(self, id: u64) -> bool {
        let ObservedReplica { host, pending, .. } = &self.observed.replicas[&id];
        let has_other_release = self.lacks_release(&HostName::Replica(id)) || host.runs_old_release();
        host.is_running && (has_other_release || pending.is_some() || !self.live_and_restart_files(id).1.is_empty())
    }

    /// Returns the reason why stopping this replica could interrupt the signing.
    pub(super) fn stop_obstacle(self, id: u64) -> Option<String> {
        let replica = &self.observed.replicas[&id];
        let Some(health) = replica.health else { return Some(format!("its status cannot be read: {}", replica.fault)) };
        let Some(cluster) = &self.observed.cluster else {
            return (health > ReplicaHealth::Idle).then(|| "the cluster's members cannot be read".to_owned());
        };
        self.stop_rule(id, cluster).obstacle(id).map(|obstacle| obstacle.to_string())
    }

    /// Names a restart that is held back.
    fn held_restart(self, id: u64) -> Option<String> {
        let obstacle = self.stop_obstacle(id).filter(|_| self.needs_restart(id))?;
        Some(format!("replica {id} needs a restart, but {obstacle}"))
    }

    /// Names a restart that is held back although all replicas run. One of them may have just started, or lag for a moment.
    pub(super) fn temporary_obstacle(self) -> Option<String> {
        let is_lost = |name: &HostName| matches!(name, HostName::Replica(id) if self.is_in_use(*id));
        let needs_operator = self.observed.unreachable.keys().any(is_lost)
            || self.replicas().any(|(_, replica)| !replica.host.is_running || replica.halt.is_some());
        if needs_operator { None } else { self.replicas().find_map(|(id, _)| self.held_restart(id)) }
    }

    /// Collects the facts that decide whether replica `id` may stop.
    fn stop_rule(self, id: u64, cluster: &ObservedCluster) -> StopRule {
        let replicas = &self.observed.replicas;
        let state = |voter: u64, member: &ObservedMember| match replicas.get(&voter).and_then(|replica| replica.health) {
            _ if member.is_heard && member.is_witness => VoterState::Witness,
            Some(health) if member.is_heard => VoterState::Full(health),
            // A replica that finds itself in a quorum may be signing, even if it has not been heard.
            Some(health) if voter == id && health > ReplicaHealth::Idle => VoterState::Full(health),
            Some(_) | None => VoterState::Unknown,
        };
        let voters = cluster.members.iter().filter(|(_, member)| member.is_voter);
        // The replicas' own lists are complete, whereas a status names only a few differences.
        let attesters = replicas[&id].loaded_keys.difference(&cluster.released).map(|address| {
            let holders = replicas.iter().filter(|(_, replica)| replica.loaded_keys.contains(address));
            NeededKey { role: KeyRole::Attester, address: *address, held_by: holders.map(|(holder, _)| *holder).collect() }
        });
        StopRule {
            voters: voters.map(|(voter, member)| (*voter, state(*voter, member))).collect(),
            keys: attesters.chain(cluster.differing_publishers.iter().cloned()).collect(),
            awaits_key_comparison: cluster.awaits_key_comparison,
        }
    }

    /// Returns the folder's attesters that the cluster does not know.
    pub(super) fn unbound(self) -> BTreeSet<Address> {
        self.observed.cluster.as_ref().map(|cluster| &self.wanted.rendered.attesters - &cluster.bound).unwrap_or_default()
    }

    /// Checks whether every replica has the folder's version of the files that `concerns` selects.
    pub(super) fn all_replicas_have(self, concerns: impl Fn(&str) -> bool) -> bool {
        let mut ids = self.wanted.rendered.replicas.keys().copied().filter(|id| self.is_in_use(*id));
        ids.all(|id| self.observed.replicas.contains_key(&id) && !self.differences(id).iter().any(|path| concerns(path)))
    }

    pub(super) fn may_bind(self) -> bool {
        self.consent.accept.contains(&AcceptWord::Unheard) && !self.wanted.only_repairs()
    }

    pub(super) fn bind_attesters(self) -> Option<ApplyStep> {
        let attesters = self.unbound();
        let is_due = !attesters.is_empty() && self.may_bind() && self.all_replicas_have(is_keystore);
        is_due.then_some(ApplyStep::Bind { attesters })
    }

    pub(super) fn replica_findings(self, findings: &mut ApplyFindings) {
        for (id, replica) in &self.observed.replicas {
            if self.is_in_use(*id) {
                findings.errors.extend(self.replica_error(*id, replica));
                self.member_findings(*id, findings);
            } else if self.wanted.is_being_renewed(*id) {
                // The renewal reports what it lacks.
            } else if replica.is_retired(&self.wanted.history) && self.wanted.is_joining(*id) && !self.wanted.only_repairs() {
                findings.errors.push(format!("replica {id} has the data of the cluster that was given up, so it is not started: keep it stopped, empty its \
                     data directory, and apply again"));
            } else if replica.host.is_running || replica.host.files.keys().any(|path| is_keystore(path)) {
                findings
                    .remaining
                    .push(format!("replica {id} is removed, but still runs or holds keys: stop it, and delete its keys"));
            }
        }
    }

    pub(super) fn cluster_findings(self, findings: &mut ApplyFindings) {
        let unbound = self.unbound();
        if !unbound.is_empty() {
            findings.remaining.push(format!(
                "the cluster has not bound {} ({}): if nothing else signs with these keys, apply with `--accept unheard` while all \
                 replicas can be reached",
                counted(unbound.len(), "attester"),
                first_few(&unbound)
            ));
        }
        if self.observed.is_new() {
            let command = if self.wanted.description.usage == ClusterUse::Signing { "migrate" } else { "create" };
            findings.warnings.push(format!("the cluster is not created yet: `ollin cluster {command}` does that"));
        }
        if self.observed.cluster.as_ref().is_some_and(|cluster| cluster.can_raise_rules) {
            findings
                .warnings
                .push("all replicas know newer rules: `ollin cluster upgrade --all` puts them in force for good".to_owned());
        }
    }

    fn replica_error(self, id: u64, replica: &ObservedReplica) -> Option<String> {
        if !replica.host.is_running && self.may_have_lost_nodes() {
            Some(format!(
                "replica {id} is not started, because the nodes may have left by hand: see docs/go-back.md. If none has, make every \
                 node's host reachable, and delete the folder `way-back` if there is one"
            ))
        } else if !replica.host.is_running
            && self.observed.cluster.is_none()
            && self.observed.replicas.values().all(|other| !other.has_data)
        {
            Some(format!("replica {id} is not started, because a first start needs all hosts"))
        } else if !replica.host.is_running && !replica.has_data && self.wanted.is_joining(id) {
            Some(format!("replica {id} can join only while the cluster has a quorum: apply again then"))
        } else if !replica.host.is_running {
            Some(format!(
                "replica {id} is stopped, and no running majority lists it. Add --start-stopped, but only if `cluster recover` has \
                 never given this host up, because it could otherwise sign beside the new cluster"
            ))
        } else if let Some(held) = self.held_restart(id) {
            Some(format!("{held}: see `ollin status`"))
        } else if self.deliverable(id) != self.differences(id) {
            Some(format!("replica {id} gets new keys only while the cluster has a quorum: apply again then"))
        } else {
            (replica.health <= Some(ReplicaHealth::Failing))
                .then(|| format!("replica {id} runs, but {}: see its log", replica.fault))
        }
    }
}
