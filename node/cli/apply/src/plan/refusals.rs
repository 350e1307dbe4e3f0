//! The conditions under which a run changes nothing at all.

use std::collections::BTreeSet;

use alloy_primitives::Address;
use ollin_folder::source::logins::{login_keys, secrets};
use ollin_folder::source::{ADMIN_KEY_HASH, AppliedFolder, ApplyHistory, CERTIFICATE, OVERRIDE_FILE};
use ollin_hosts::companion_files::{COMPANION_SETTINGS, companion_setting};
use ollin_hosts::list::first_few;
use ollin_hosts::observed::{HostName, Observed, ObservedNode, ObservedReplica, settings_in};
use ollin_hosts::record::is_keystore;
use ollin_judgement::ReplicaHealth;
use ollin_schema::release::require_supported;
use ollin_schema::{CommandRefused, RefusalCode};
use ollin_text::comma_separated;

use super::{AcceptWord, Planner};
use crate::wanted::FileScope;

/// The settings that other hosts rely on. A replica with another value looks healthy, so all would be changed in turn.
const FIXED_SETTINGS: [&str; 3] = ["OLLIN_DATABASE_PORT", "OLLIN_SIGNER_PORT", "OLLIN_PORTS_LISTEN_ADDRESS"];
/// The settings that select a replica's own files.
const IDENTITY_SETTINGS: [&str; 3] = ["DATA_DIRECTORY", "OLLIN_CLUSTER_DIRECTORY", "OLLIN_PORTS_SECRET_FILE"];

/// Refuses with `message` if there are any `culprits`.
fn require_none<T: std::fmt::Display + Ord>(
    code: RefusalCode,
    culprits: impl IntoIterator<Item = T>,
    message: impl FnOnce(String) -> String,
) -> Result<(), CommandRefused> {
    let culprits = BTreeSet::from_iter(culprits);
    if culprits.is_empty() { Ok(()) } else { Err(CommandRefused::new(code, message(first_few(&culprits)))) }
}

/// Refuses hosts that have another cluster's files, or another replica's.
pub fn require_cluster(observed: &Observed, cluster_id: &str, history: &ApplyHistory) -> Result<(), CommandRefused> {
    let own_ids = Vec::from_iter(history.retired_clusters.iter().map(String::as_str).chain([cluster_id]));
    for (id, replica) in &observed.replicas {
        let ids =
            replica.cluster_ids.iter().filter(|other| !own_ids.contains(&other.as_str())).map(|other| format!("cluster {other}"));
        let number = settings_in(&replica.host.files).remove("OLLIN_REPLICA_ID").filter(|other| *other != id.to_string());
        require_none(RefusalCode::OtherCluster, ids.chain(number.map(|other| format!("replica {other}"))), |other| {
            format!(
                "the host of replica {id} in cluster {cluster_id} has the files of {other}: correct its `ssh`, or after \
                     `cluster recover` add `--accept recovered`"
            )
        })?;
    }
    require_retired_replicas_stopped(observed, history)?;
    let nodes = observed.nodes.iter().filter(|(_, node)| {
        node.host.files.contains_key(COMPANION_SETTINGS) && !own_ids.iter().any(|id| node.has_companion_of(id))
    });
    require_none(RefusalCode::OtherCluster, nodes.map(|(name, _)| name), |names| {
        format!(
            "the companion of {names} belongs to another cluster: check `ssh` and `folder` in cluster.toml, or after \
                 `cluster recover` add `--accept recovered`"
        )
    })
}

/// Refuses while a replica that `cluster recover` has given up could sign. Later, one alone must not hold up the other hosts.
fn require_retired_replicas_stopped(observed: &Observed, history: &ApplyHistory) -> Result<(), CommandRefused> {
    let has_old_companion =
        observed.nodes.values().any(|node| history.retired_clusters.iter().any(|id| node.has_companion_of(id)));
    let is_recovering = observed.cluster.is_none() || has_old_companion;
    let running = observed.replicas.iter().filter(|(_, replica)| replica.host.is_running && replica.is_retired(history));
    let dangerous = running.filter(|(_, replica)| is_recovering || replica.health >= Some(ReplicaHealth::Voting));
    require_none(RefusalCode::OtherCluster, dangerous.map(|(id, _)| HostName::Replica(*id)), |names| {
        format!("the cluster that was given up still runs at {names}, which can get your stake slashed: stop it for good")
    })
}

impl Planner<'_> {
    pub(super) fn check(self) -> Result<(), CommandRefused> {
        require_cluster(self.observed, &self.wanted.cluster_id, &self.wanted.history)?;
        for (name, host) in self.observed.hosts().filter(|(_, host)| host.is_running) {
            host.running_version.iter().try_for_each(|version| require_supported(&name, version))?;
        }
        let newer =
            self.observed.hosts().filter(|(_, host)| !host.record.is_known_to(&self.wanted.history, &self.wanted.own_ids()));
        require_none(RefusalCode::StaleFolder, newer.map(|(name, _)| name), |names| {
            format!(
                "a newer copy of this folder has been applied to {names}: use that copy, or update this one with --fetch, \
                 or with --fetch-keys if the keys have changed"
            )
        })?;
        let members = self.observed.cluster.iter().flat_map(|cluster| &cluster.members);
        let unlisted = members.filter(|(id, member)| !member.is_witness && !self.wanted.rendered.replicas.contains_key(id));
        require_none(RefusalCode::UnlistedMember, unlisted.map(|(id, _)| id), |ids| {
            format!("cluster.toml lacks the member {ids}: list it again, or run `ollin cluster remove` first")
        })?;
        require_none(RefusalCode::EditedOnHost, self.edited_files().into_iter().filter(|_| !self.consent.overwrite), |files| {
            format!(
                "somebody has changed {files}. Take that into the folder with --fetch, or with --fetch-keys for a replica's keys, or \
                 discard it with --overwrite"
            )
        })?;
        for (id, replica) in self.replicas() {
            self.check_fixed_parts(id, replica)?;
            self.check_new_keys(id, replica)?;
        }
        self.check_node_keystores()?;
        self.check_publishers_of_unlisted_nodes()?;
        self.check_signer_ports()?;
        let mut removed = BTreeSet::from_iter(self.replicas().flat_map(|(id, replica)| self.removed_in_use(id, replica)));
        removed.extend(self.publishers_taken_from_nodes());
        require_none(RefusalCode::InUse, &removed, |_| {
            let names = comma_separated(&removed).replace(' ', "");
            format!("the folder takes away keys or logins that are in use. If you mean that, add --remove {names}")
        })
    }

    /// Returns the files that a step would overwrite, and that no run has written.
    fn edited_files(self) -> Vec<String> {
        let replicas = self.replicas().map(|(id, _)| (HostName::Replica(id), self.differences(id)));
        // After an earlier cluster's way back, a node's files are the operator's to edit until it moves again. The move compares the
        // keys, and the host keeps a copy of each keystore that is replaced.
        let is_operators = |node: &ObservedNode| {
            node.has_finished_a_way_back() && node.host.record.accounts.is_empty() && !self.wanted.has_moved(node)
        };
        let nodes = self.nodes().map(|(name, node)| {
            let scope = if self.is_held_back(node) { FileScope::CompanionOnly } else { FileScope::All };
            let mut paths = self.node_differences(name, scope);
            paths.retain(|path| !is_operators(node) || path.starts_with("companion/"));
            (HostName::Node(name.clone()), paths)
        });
        let mut edited = Vec::new();
        for (name, paths) in replicas.chain(nodes) {
            let host = self.observed.host(&name);
            // A generated override that was copied by hand has no record.
            let is_copied =
                |path: &str| matches!(name, HostName::Node(_)) && path == OVERRIDE_FILE && !host.record.files.contains_key(path);
            // `cluster recover` writes the survivor's cluster.json anew.
            let is_recovered =
                |path: &str| path == "cluster/cluster.json" && self.consent.accept.contains(&AcceptWord::Recovered);
            // Without a record, a missing file may be a key that somebody has deleted.
            let was_set_up_by_hand = host.has_replica() && host.record.files.is_empty();
            // Nobody's work is lost by restoring a node's settings that another tool has taken away.
            let is_lost = |path: &str| {
                matches!(name, HostName::Node(_)) && [OVERRIDE_FILE, "node.env"].contains(&path) && !host.files.contains_key(path)
            };
            let unknown = paths.iter().filter(|path| {
                was_set_up_by_hand
                    || !(host.record.knows(&host.files, path) || is_lost(path) || is_copied(path) || is_recovered(path))
            });
            edited.extend(unknown.map(|path| format!("{} at {name}", name.shown_path(path))));
        }
        edited
    }

    fn check_fixed_parts(self, id: u64, replica: &ObservedReplica) -> Result<(), CommandRefused> {
        let is_moved = |(name, value): &(String, String)| match name.as_str() {
            "OLLIN_PORTS_SECRET_FILE" => !value.ends_with("/cluster/secrets"),
            "KEY_STORE_DIRECTORY" | "OLLIN_CONTAINER_KEYSTORE" => self.wanted.description.keys.is_some(),
            name => name == "OLLIN_CLUSTER_DIRECTORY",
        };
        require_none(
            RefusalCode::ByHand,
            settings_in(&self.wanted.rendered.replicas[&id]).into_iter().filter(is_moved).map(|(name, _)| name),
            |names| format!("with {names}, replica {id} would not read the delivered files: remove that setting"),
        )?;
        if !replica.host.has_replica() || self.observed.is_new() {
            return Ok(());
        }
        let [mut old, new] = [&replica.host.files, &self.wanted.rendered.replicas[&id]].map(settings_in);
        old.retain(|name, value| !ollin_folder::source::env_file::is_default(self.wanted.description.runtime, name, value));
        let changed = FIXED_SETTINGS.into_iter().filter(|name| old.contains_key(*name)).chain(IDENTITY_SETTINGS);
        require_none(RefusalCode::ByHand, changed.filter(|name| old.get(*name) != new.get(*name)), |names| {
            format!("a change of {names} could cut replica {id} off: undo it, or make it on the host and then use --fetch")
        })?;
        let hash = new.get(ADMIN_KEY_HASH);
        let is_foreign_hash = hash != old.get(ADMIN_KEY_HASH) && hash != self.wanted.admin_key_hash.as_ref();
        require_none(RefusalCode::ByHand, is_foreign_hash.then_some(ADMIN_KEY_HASH), |name| {
            format!(
                "{name} would lock this folder out of replica {id}: delete it from cluster.toml, and write the new key into admin.key"
            )
        })?;
        // A renewal that this folder has made is held back, and makes no difference here.
        require_none(RefusalCode::ByHand, self.differences(id).take(CERTIFICATE).filter(|_| replica.has_data), |_| {
            format!("replica {id} has another certificate than the folder: take it with --fetch, or see docs/certificates.md")
        })
    }

    fn check_new_keys(self, id: u64, replica: &ObservedReplica) -> Result<(), CommandRefused> {
        let changes_keys = self.deliverable(id).iter().any(|path| is_keystore(path));
        let admits =
            |files| settings_in(files).get("OLLIN_AUTO_ADMIT").is_some_and(|value| !["false", "0"].contains(&value.as_str()));
        let [admitted, will_admit] = [&replica.host.files, &self.wanted.rendered.replicas[&id]].map(admits);
        let binds = if admitted { changes_keys } else { will_admit };
        if binds && !self.may_bind() {
            require_none(RefusalCode::Unheard, self.unbound(), |keys| {
                let remedy = if self.wanted.only_repairs() {
                    "Leave that setting off during the way back"
                } else {
                    "If nothing else signs with these keys, add `--accept unheard`"
                };
                format!("with OLLIN_AUTO_ADMIT, this would bind {keys}. {remedy}")
            })?;
        }
        let new = &(&self.wanted.rendered.attesters - &replica.host.known_accounts()) - &replica.loaded_keys;
        let retired = self.observed.cluster.iter().flat_map(|cluster| cluster.released.union(&cluster.frozen));
        require_none(RefusalCode::Released, retired.filter(|key| changes_keys && new.contains(*key)), |keys| {
            format!("replica {id} would get the released or frozen key of {keys}: take it out of the folder's keystore")
        })
    }

    /// Returns the keys and logins in use that a replica would lose, and that the operator has not named.
    fn removed_in_use(self, id: u64, replica: &ObservedReplica) -> Vec<String> {
        if self.observed.is_new() {
            return Vec::new();
        }
        let cluster = self.observed.cluster.as_ref();
        let new = &self.wanted.rendered.replicas[&id];
        let is_named = |name: &str| self.consent.remove.iter().any(|named| named.eq_ignore_ascii_case(name));
        let mut keys = BTreeSet::<Address>::new();
        if self.deliverable(id).iter().any(|path| is_keystore(path)) {
            let held = replica
                .host
                .record
                .accounts
                .union(&replica.loaded_keys)
                .chain(cluster.into_iter().flat_map(|cluster| &cluster.publishers));
            keys = &held.copied().collect::<BTreeSet<_>>() - &self.wanted.accounts(&HostName::Replica(id));
        }
        let mut logins = Vec::new();
        let new_secrets = secrets(new);
        let [allowed_before, allowed_after] = [&replica.host.files, new].map(login_keys);
        for (login, secret) in
            secrets(&replica.host.files).into_iter().filter(|(login, _)| self.is_login_in_use(login) && !is_named(login))
        {
            if new_secrets.get(&login) != Some(&secret) || (allowed_before.is_none() && allowed_after.is_some()) {
                logins.push(login);
            } else if let Some((before, after)) = allowed_before.as_ref().zip(allowed_after.as_ref()) {
                keys.extend(
                    before
                        .get(&login)
                        .into_iter()
                        .flatten()
                        .filter(|key| after.get(&login).is_none_or(|kept| !kept.contains(*key))),
                );
            }
        }
        keys.retain(|key| cluster.is_none_or(|cluster| !cluster.released.contains(key)));
        keys.iter().map(ToString::to_string).filter(|key| !is_named(key)).chain(logins).collect()
    }

    /// Refuses to send a node back from its generated keystore to its old one, which may be outdated or deleted.
    fn check_node_keystores(self) -> Result<(), CommandRefused> {
        let with_keystore = self.nodes().filter(|(_, node)| node.host.record.files.keys().any(|path| is_keystore(path)));
        let names = with_keystore
            .map(|(name, _)| name)
            .filter(|name| !self.wanted.description.nodes[*name].settings.contains_key("KEY_STORE_DIRECTORY"));
        require_none(
            RefusalCode::InUse,
            names.filter(|name| !self.wanted.rendered.nodes[*name].environment.contains_key("KEY_STORE_DIRECTORY")),
            |names| {
                format!(
                    "{names} would lose the generated keystore. To keep it, write KEY_STORE_DIRECTORY = \"/etc/ollin-node/ollin-keys\" and \
                 the fee ceilings from node.env under [nodes.NAME.settings]. An empty value selects the node's old keystore"
                )
            },
        )
    }

    /// Refuses to move a companion's signer port while a keystore that the operator writes may name the old one.
    fn check_signer_ports(self) -> Result<(), CommandRefused> {
        let port = |files| companion_setting(files, "OLLIN_SIGNER_PORT");
        let cut_off = self.nodes().filter(|(name, node)| {
            let wanted = &self.wanted.rendered.nodes[*name];
            let is_in_use = node.has_working_companion() && self.uses_cluster(node);
            is_in_use && wanted.attesters.is_empty() && port(&node.host.files) != port(&wanted.companion_files)
        });
        require_none(RefusalCode::ByHand, cut_off.map(|(name, _)| name), |names| {
            format!(
                "another OLLIN_SIGNER_PORT would cut {names} off: stop that node first, and change the port in its own keystore too"
            )
        })
    }

    /// Refuses to give away the publisher of a node that was deleted from the folder and still runs. Both would choose its nonces.
    fn check_publishers_of_unlisted_nodes(self) -> Result<(), CommandRefused> {
        let logins = self.unlisted_logins();
        let applied = self.replicas().filter_map(|(_, replica)| replica.host.record.folder.as_ref());
        let taken = applied.flat_map(AppliedFolder::account_owners).filter(|(address, node)| {
            // A replaced login is the node's name with a suffix.
            let is_live = logins.iter().any(|login| format!("{login}-").starts_with(&format!("{node}-")));
            let is_given_away = self.wanted.rendered.nodes.values().any(|other| other.publishers.contains(address));
            is_live && is_given_away && !self.wanted.description.nodes.contains_key(node)
        });
        require_none(RefusalCode::InUse, taken.map(|(address, node)| format!("`{node} {address}`")), |lines| {
            format!(
                "two live nodes would pay with one publisher: keep {lines} in publishers.txt until that node's login is \
                 removed from all-hosts/secrets"
            )
        })
    }

    /// Returns the publishers that a node would lose, and that the operator has not named.
    fn publishers_taken_from_nodes(self) -> Vec<String> {
        let Some(cluster) = &self.observed.cluster else { return Vec::new() };
        let generated = self.nodes().filter(|(name, _)| !self.wanted.rendered.nodes[*name].attesters.is_empty());
        let lost = generated.flat_map(|(name, node)| {
            &(&node.host.record.accounts - &cluster.bound) - &self.wanted.rendered.nodes[name].publishers
        });
        lost.map(|key| key.to_string())
            .filter(|key| !self.consent.remove.iter().any(|named| named.eq_ignore_ascii_case(key)))
            .collect()
    }

    /// A login counts as used unless the cluster has found it silent, or its node has switched to a newer one.
    fn is_login_in_use(self, login: &String) -> bool {
        let is_running = self.observed.nodes.values().any(|node| node.login_at(&self.wanted.cluster_id).as_ref() == Some(login));
        let is_silent = self.observed.cluster.as_ref().is_some_and(|cluster| cluster.silent_logins.contains(login));
        is_running || !(is_silent || self.wanted.history.retired_logins.contains(login))
    }
}
