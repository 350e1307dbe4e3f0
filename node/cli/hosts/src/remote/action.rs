//! The actions of the script `apply-host`.

use std::net::SocketAddr;
use std::time::Duration;

use ollin_folder::ClusterUse;
use ollin_judgement::ReplicaHealth;
use serde_json::json;

use crate::admin_port::RemovedMember;
use crate::key_guard::KeysCleared;

/// A call of the script that runs on a host. The script's function of the same name describes it.
#[derive(Clone, Copy)]
pub enum HostAction<'a> {
    Lock,
    ObserveReplica {
        data_directory: &'a str,
    },
    ObserveNode {
        service: &'a str,
        name: &'a str,
    },
    Presence {
        data_directory: &'a str,
    },
    ReadKeys,
    ReadAdminKeys,
    Probe(SocketAddr),
    /// `since` is a Unix time.
    Log {
        lines: u16,
        since: Option<u64>,
    },
    FollowLog {
        lines: u16,
        since: Option<u64>,
    },
    Discard {
        removed: &'a RemovedMember,
        data_directory: &'a str,
    },
    Doctor(ClusterUse),
    CheckCompanion,
    ExamineStart {
        service: &'a str,
        name: &'a str,
    },
    ProbeRunning {
        service: &'a str,
        name: &'a str,
    },
    ProbeStaged {
        service: &'a str,
        name: &'a str,
    },
    Retire {
        cluster_id: &'a str,
        data_directory: Option<&'a str>,
    },
    Load,
    DeliverToReplica,
    DeliverToNode(&'a KeysCleared),
    ProbeOldKeys {
        service: &'a str,
        name: &'a str,
    },
    SetAside {
        cluster_id: &'a str,
        service: &'a str,
        name: &'a str,
    },
    PutBack {
        cluster_id: &'a str,
    },
    KeepOwnKeys,
    LinkOverride,
    ListOverride {
        service: &'a str,
    },
    Restart {
        health_before: ReplicaHealth,
        usage: ClusterUse,
    },
    Confirm,
    Restore,
    RestoreRelease,
    StartCompanion {
        awaits_replica: bool,
        timeout: Duration,
    },
    ConfirmCompanion,
    RevertCompanion,
    ReadPrevious,
    MarkDrained,
    UnmarkDrained,
}

impl HostAction<'_> {
    /// Returns the action's name and its arguments.
    pub(super) fn words(self) -> Vec<String> {
        let or_empty = |number: Option<u64>| number.map(|number| number.to_string()).unwrap_or_default();
        let words: &[&str] = match self {
            Self::Lock => &["lock"],
            Self::ObserveReplica { data_directory } => &["observe", data_directory],
            Self::ObserveNode { service, name } => &["observe", service, name],
            Self::ReadKeys => &["read_keys"],
            Self::Probe(address) => &["probe", &address.ip().to_string(), &address.port().to_string()],
            Self::Log { lines, since } => &["last_log", &lines.to_string(), &or_empty(since)],
            Self::FollowLog { lines, since } => &["follow_log", &lines.to_string(), &or_empty(since)],
            Self::Discard { removed, data_directory } => &["discard", &removed.id().to_string(), data_directory],
            Self::Presence { data_directory } => &["presence", data_directory],
            Self::ReadAdminKeys => &["read_admin_keys"],
            Self::Doctor(ClusterUse::Signing) => &["doctor", "--node"],
            Self::Doctor(ClusterUse::Sequencer) => &["doctor", "--sequencer"],
            Self::CheckCompanion => &["check_companion"],
            Self::ExamineStart { service, name } => &["examine_start", service, name],
            Self::ProbeRunning { service, name } => &["probe_running", service, name],
            Self::ProbeStaged { service, name } => &["probe_staged", service, name],
            Self::Retire { cluster_id, data_directory: None } => &["retire", cluster_id],
            Self::Retire { cluster_id, data_directory: Some(directory) } => &["retire", cluster_id, directory],
            Self::LinkOverride => &["link_override"],
            Self::ListOverride { service } => &["list_override", service],
            Self::Load => &["load"],
            Self::DeliverToReplica => &["deliver"],
            Self::DeliverToNode(cleared) => &["deliver", cleared.service()],
            Self::ProbeOldKeys { service, name } => &["probe_old_keys", service, name],
            Self::SetAside { cluster_id, service, name } => &["set_aside", &format!("{cluster_id:.8}"), service, name],
            Self::PutBack { cluster_id } => &["put_back", &format!("{cluster_id:.8}")],
            Self::KeepOwnKeys => &["keep_own_keys"],
            Self::Restart { health_before, usage: ClusterUse::Signing } => {
                &["restart", &json!(health_before).to_string(), "--node"]
            }
            Self::Restart { health_before, usage: ClusterUse::Sequencer } => {
                &["restart", &json!(health_before).to_string(), "--node", "--archiver", "--sequencer"]
            }
            Self::Confirm => &["confirm"],
            Self::Restore => &["restore"],
            Self::RestoreRelease => &["restore_release"],
            Self::StartCompanion { awaits_replica, timeout } => {
                &["start_companion", if awaits_replica { "serving" } else { "answering" }, &timeout.as_secs().to_string()]
            }
            Self::ConfirmCompanion => &["confirm_companion"],
            Self::RevertCompanion => &["revert_companion"],
            Self::ReadPrevious => &["read_previous"],
            Self::MarkDrained => &["mark_drained"],
            Self::UnmarkDrained => &["unmark_drained"],
        };
        words.iter().map(ToString::to_string).collect()
    }
}
