//! The steps of a run, with their expected effects.

use std::collections::BTreeSet;
use std::fmt;

use alloy_primitives::Address;
use ollin_hosts::companion_files::{COMPANION_AUTHORITY, COMPANION_SETTINGS};
use ollin_hosts::fallback::Fallback;
use ollin_hosts::list::first_few;
use ollin_hosts::observed::{HostName, Installation, Observed, PendingRestart};
use ollin_hosts::old_keys::OldKeys;
use ollin_hosts::record::{AppliedRecord, differing, is_keystore};
use ollin_hosts::setup::ListChange;
use ollin_judgement::ReplicaHealth;
use ollin_text::{comma_separated, counted};
use serde::Serialize;

use crate::wanted::{FileScope, Wanted, files_for};

#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(tag = "action", rename_all = "snake_case")]
pub enum ApplyStep {
    SendRelease {
        host: HostName,
    },
    /// The step writes or removes files without a restart. Without files, it only updates the host's record.
    Deliver {
        host: HostName,
        files: BTreeSet<String>,
        scope: FileScope,
    },
    /// The step makes Compose read the right files for a node.
    ListFiles {
        node: String,
        change: ListChange,
    },
    /// The step renames a node's old keystores, and comments out the keys among its variables. `places` is empty if the host can
    /// show those only after an earlier step.
    SetKeysAside {
        node: String,
        places: BTreeSet<String>,
    },
    Start {
        replica: u64,
        files: BTreeSet<String>,
    },
    Restart {
        replica: u64,
        files: BTreeSet<String>,
        settings: BTreeSet<String>,
    },
    /// The step waits until a started replica works as well as before. If it had worked and does not now, its previous state is
    /// restored.
    Confirm {
        replica: u64,
    },
    /// The step removes a replica, discards its log, and adds it again with the folder's certificate. It follows all other steps.
    Renew {
        replica: u64,
    },
    Bind {
        attesters: BTreeSet<Address>,
    },
    /// The step starts or restarts a companion that no running node depends on.
    StartCompanion {
        node: String,
    },
    /// The step drains a node, restarts its companion, and ends the drain.
    RestartCompanion {
        node: String,
    },
    EndDrain {
        node: String,
    },
}

impl ApplyStep {
    /// Changes `state` as this step is expected to.
    pub(super) fn predict(&self, wanted: &Wanted, state: &mut Observed) {
        match self {
            Self::SendRelease { host } => {
                let neighbours = state.hosts().map(|(name, _)| name).filter(|name| wanted.share_machine(state, [name, host]));
                for name in Vec::from_iter(neighbours) {
                    state.host_mut(&name).installed_release.clone_from(&wanted.release);
                    // The previous release may have been too old for the examination.
                    if let HostName::Node(name) = &name
                        && let Some(node) = state.nodes.get_mut(name).filter(|node| matches!(node.fallback, Fallback::Unknown(_)))
                    {
                        node.fallback = Fallback::Unexamined;
                    }
                }
            }
            Self::Deliver { host, files, scope } => {
                // A new node can be examined once its host has some files, and is expected to have no keys.
                if let HostName::Node(name) = host
                    && let Some(node) = state.nodes.get_mut(name)
                    && node.fallback == Fallback::Unexamined
                    && !wanted.has_moved(node)
                {
                    node.fallback = Fallback::Harmless;
                }
                write_files(wanted, (host, *scope), files, state.host_mut(host));
                if let HostName::Replica(id) = host
                    && files.contains("cluster/cluster.json")
                {
                    state.replicas.entry(*id).or_default().cluster_ids = [wanted.cluster_id.clone()].into();
                }
                if let HostName::Node(name) = host {
                    let node = state.nodes.entry(name.clone()).or_default();
                    // The delivery of this file also lets the node's unit read it.
                    node.settings_file.is_unread &= !files.contains("node.env");
                    node.has_outdated_keys |= files.iter().any(|path| is_keystore(path));
                    node.has_outdated_companion |= files.contains(COMPANION_SETTINGS) || files.contains(COMPANION_AUTHORITY);
                }
            }
            Self::ListFiles { node, change } => {
                let file = &mut state.nodes.entry(node.clone()).or_default().settings_file;
                file.change = None;
                file.is_unread &= !matches!(change, ListChange::Write { .. });
            }
            Self::SetKeysAside { node, .. } => {
                let fallback = &mut state.nodes.entry(node.clone()).or_default().fallback;
                *fallback = fallback.old_keys().map_or(Fallback::Harmless, OldKeys::remainder);
            }
            Self::Start { replica: id, files } | Self::Restart { replica: id, files, .. } => {
                let is_new = state.is_new();
                let replica = state.replicas.entry(*id).or_default();
                write_files(wanted, (&HostName::Replica(*id), FileScope::All), files, &mut replica.host);
                replica.is_sealed = is_new;
                replica.host.is_running = true;
                replica.host.running_release.clone_from(&replica.host.installed_release);
                replica.pending = Some(PendingRestart { has_started: true, health_before: ReplicaHealth::Failing });
            }
            Self::Confirm { replica: id } => {
                let all_keys = state.replicas.values().flat_map(|replica| replica.loaded_keys.clone()).collect();
                let replica = state.replicas.entry(*id).or_default();
                replica.pending = None;
                replica.health = Some(ReplicaHealth::Idle);
                if let Some(member) =
                    state.cluster.as_mut().and_then(|cluster| cluster.members.get_mut(id)).filter(|_| replica.has_data)
                {
                    member.is_heard = true;
                    replica.health = Some(ReplicaHealth::Fit);
                    replica.loaded_keys = all_keys;
                }
            }
            // The hosts are observed and planned anew after a renewal.
            Self::Renew { .. } => {}
            Self::Bind { attesters } => state.cluster.iter_mut().for_each(|cluster| cluster.bound.extend(attesters)),
            Self::StartCompanion { node } | Self::RestartCompanion { node } => {
                let node = state.nodes.entry(node.clone()).or_default();
                node.host.is_running = true;
                node.host.running_release.clone_from(&node.host.installed_release);
                node.has_outdated_companion = false;
                node.has_failed_companion = false;
            }
            Self::EndDrain { node } => {
                state.nodes.entry(node.clone()).or_default().is_drained_by_apply = false;
                state.cluster.iter_mut().for_each(|cluster| cluster.drained_nodes.retain(|drained| drained != node));
            }
        }
    }

    /// Checks whether the operator's approval of this step includes the step that is `due`.
    pub(crate) fn covers(&self, due: &Self) -> bool {
        match (self, due) {
            (Self::SetKeysAside { node, places }, Self::SetKeysAside { node: other, .. }) if places.is_empty() => node == other,
            _ => self == due,
        }
    }

    /// Checks whether the step changes nothing but a host's record.
    pub(crate) fn only_records(&self) -> bool {
        matches!(self, Self::Deliver { files, .. } if files.is_empty())
    }

    /// Checks whether the step is one that every renewal leaves to do.
    pub(crate) fn follows_renewal(&self) -> bool {
        matches!(self, Self::Confirm { .. })
            || matches!(self, Self::Deliver { files, .. } if files.iter().all(|path| path == "cluster/cluster.json"))
    }

    pub(crate) fn gives_keys_to_replica(&self) -> bool {
        let (Self::Deliver { host: HostName::Replica(_), files, .. } | Self::Start { files, .. } | Self::Restart { files, .. }) =
            self
        else {
            return false;
        };
        files.iter().any(|path| is_keystore(path))
    }

    /// Returns the host on which this step works.
    pub fn host(&self) -> Option<HostName> {
        match self {
            Self::SendRelease { host } | Self::Deliver { host, .. } => Some(host.clone()),
            Self::Start { replica, .. } | Self::Restart { replica, .. } | Self::Confirm { replica } | Self::Renew { replica } => {
                Some(HostName::Replica(*replica))
            }
            Self::StartCompanion { node }
            | Self::RestartCompanion { node }
            | Self::EndDrain { node }
            | Self::SetKeysAside { node, .. }
            | Self::ListFiles { node, .. } => Some(HostName::Node(node.clone())),
            Self::Bind { .. } => None,
        }
    }
}

/// Returns a host's record while the files at `paths` are being replaced, and its record afterwards.
pub(crate) fn records_for(
    wanted: &Wanted,
    (name, scope): (&HostName, FileScope),
    paths: &BTreeSet<String>,
    host: &Installation,
) -> [AppliedRecord; 2] {
    let files = files_for(&wanted.rendered, name, scope);
    let left = &differing(&files, &host.files) - paths;
    let mut during = wanted.noted_in(name, &host.record);
    let mut after = during.clone();
    for path in files.keys().chain(paths).chain(host.record.files.keys()).filter(|path| !left.contains(*path)) {
        during.allow(&host.files, path);
        during.allow(&files, path);
        after.expect(&files, path);
    }
    if scope == FileScope::All && !left.iter().any(|path| is_keystore(path)) {
        after.accounts = wanted.accounts(name);
    }
    [during, after]
}

fn write_files(wanted: &Wanted, (name, scope): (&HostName, FileScope), paths: &BTreeSet<String>, host: &mut Installation) {
    [_, host.record] = records_for(wanted, (name, scope), paths, host);
    host.files.retain(|path, _| !paths.contains(path));
    host.files.extend(files_for(&wanted.rendered, name, scope).into_iter().filter(|(path, _)| paths.contains(path)));
}

impl fmt::Display for ApplyStep {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::SendRelease { host } => write!(f, "{host}: send the release"),
            Self::Deliver { host, files, .. } if files.is_empty() => write!(f, "{host}: record its present files"),
            Self::Deliver { host, files, .. } => {
                write!(f, "{host}: update {}", first_few(&files.iter().map(|path| host.shown_path(path)).collect()))
            }
            Self::ListFiles { node, change } => write!(f, "{node}: {change}"),
            Self::SetKeysAside { node, places } if places.is_empty() => {
                write!(f, "{node}: set aside any old keys with which it could sign by itself, and delete none")
            }
            Self::SetKeysAside { node, places } => {
                write!(f, "{node}: set its old keys aside, and delete none: {}", first_few(places))
            }
            Self::Start { replica, .. } => write!(f, "replica {replica}: deliver its files and start it"),
            Self::Restart { replica, files, .. } if files.is_empty() => {
                write!(f, "replica {replica}: restart it with the installed release")
            }
            Self::Restart { replica, files, settings } => {
                let changes = BTreeSet::from_iter(settings.iter().chain(files.iter().filter(|path| *path != ".env")));
                write!(f, "replica {replica}: restart it to change {}", first_few(&changes))
            }
            Self::Confirm { replica } => write!(f, "replica {replica}: wait until it works"),
            Self::Renew { replica } => {
                write!(f, "replica {replica}: remove it, discard its log, and let it join again with its new certificate")
            }
            Self::Bind { attesters } => {
                write!(f, "bind {} for good: {}", counted(attesters.len(), "attester"), comma_separated(attesters))
            }
            Self::StartCompanion { node } => write!(f, "{node}: start its companion"),
            Self::RestartCompanion { node } => write!(f, "{node}: drain it, and restart its companion"),
            Self::EndDrain { node } => write!(f, "{node}: end the drain of an interrupted run"),
        }
    }
}
