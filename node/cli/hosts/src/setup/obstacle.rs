//! The reasons why a node would not take Ollin's files, each with its remedy.

use std::fmt;

use ollin_folder::source::{HOST_OVERRIDE_FILE, NodeFlag, OVERRIDE_FILE};

/// A fault of a node's set-up. `Display` writes the fault and its remedy.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Obstacle {
    Flag(NodeFlag),
    LoadedFile(String),
    UnreadableFiles { program: String, folder: String },
    NoService { service: String, folder: String },
    NetworkMode(String),
    ContainerLacksUser(String),
    SeveralContainers(String),
    FromShell { variable: String, file: String },
    FromEntryPoint(&'static str),
    OtherCompanion(String),
    StartedWithOtherFiles { list: String, file: String },
    NotListedLast { file: String },
    MissingFile { entry: String, file: String },
    HiddenOverride(String),
    FormerName { user: String },
    RenameDue,
    TwoVersions,
    StarterFromElsewhere { starter: String },
    StarterSkipsFile { starter: String, path: String, is_automatic: bool },
    LastStartSkippedFile(String),
    SeveralProcesses(String),
    UnitHasOtherUser(String),
    UnitSkipsSettings(String),
    NoUnit { group: String, path: String },
    NotFromUnit { variable: &'static str, unit: String },
}

impl Obstacle {
    /// Checks whether the node would still start with delivered files, so that neither the move nor the way back has to wait.
    pub const fn is_warning(&self) -> bool {
        matches!(
            self,
            Self::HiddenOverride(_)
                | Self::FormerName { .. }
                | Self::RenameDue
                | Self::StarterSkipsFile { is_automatic: false, .. }
                | Self::UnitSkipsSettings(_)
        )
    }

    fn text(&self) -> String {
        match self {
            Self::Flag(flag) => flag.to_string(),
            Self::LoadedFile(path) => format!(
                "the node's command loads {path}, which would replace Ollin's variables: let systemd or Compose read that file instead"
            ),
            Self::UnreadableFiles { program, folder } => {
                format!("Compose cannot read the node's files: make `sudo {program} config` work in {folder}")
            }
            Self::NoService { service, folder } => {
                format!("the project in {folder} has no service {service}: set this node's service in cluster.toml")
            }
            Self::NetworkMode(mode) => {
                format!(
                    "with `network_mode: {mode}`, the node cannot reach a companion: give it a Compose network, or the host's"
                )
            }
            Self::ContainerLacksUser(user) => {
                format!(
                    "the node's Compose files name the user {user}, which its container lacks: create that container anew first"
                )
            }
            Self::SeveralContainers(service) => format!("the service {service} has several containers: remove all but one"),
            Self::FromShell { variable, file } => {
                format!("the node has {variable} from a shell, and could lose it at the restart: write it into {file}")
            }
            Self::FromEntryPoint(variable) => {
                format!(
                    "the node's entry point sets {variable}, and would replace Ollin's value: set it in the Compose file instead"
                )
            }
            Self::OtherCompanion(folder) => format!(
                "the companion in {folder} is on the node's network too: give the newer of the two nodes `instance = 2` in \
                 cluster.toml, and apply"
            ),
            Self::StartedWithOtherFiles { list, file } => format!(
                "the node was started with --file, and without {HOST_OVERRIDE_FILE} as the last one: write \
                 COMPOSE_FILE={list} into {file}, apply, and start the node without --file. If you have only changed that list \
                 since the node's start, create its container anew"
            ),
            Self::NotListedLast { file } => format!(
                "Compose would not read Ollin's settings last: run `ollin cluster apply`, or let COMPOSE_FILE in {file} end with \
                 {HOST_OVERRIDE_FILE}"
            ),
            Self::MissingFile { entry, file } => format!(
                "COMPOSE_FILE lists {entry}, which does not exist, so Compose cannot start the node: remove it from {file}. \
                 `ollin cluster apply` does that for an override"
            ),
            Self::HiddenOverride(name) => {
                format!("{name} has no effect, because COMPOSE_FILE lacks it: run `ollin cluster apply`")
            }
            Self::FormerName { user } => format!(
                "another tool could replace Ollin's {OVERRIDE_FILE}, which keeps that name because of {user}: name \
                 {HOST_OVERRIDE_FILE} there instead, and apply"
            ),
            Self::TwoVersions => format!(
                "{OVERRIDE_FILE} and {HOST_OVERRIDE_FILE} are different versions of Ollin's file: keep the one with which the node is \
                 to run as {HOST_OVERRIDE_FILE}, and delete the other"
            ),
            Self::RenameDue => {
                format!("another tool could replace Ollin's {OVERRIDE_FILE}: run `ollin cluster apply`, which renames it")
            }
            Self::StarterFromElsewhere { starter } => format!(
                "{starter} runs Compose in another folder than the node's, where it would miss the files of COMPOSE_FILE: let it \
                 change into the node's folder first, and apply"
            ),
            Self::StarterSkipsFile { starter, path, .. } => {
                format!(
                    "{starter} starts the node with --file, and would leave out Ollin's settings: add `--file {path}` as the last one"
                )
            }
            Self::LastStartSkippedFile(path) => format!(
                "the node was last started without {path}: create its container anew in its folder without --file, or with that file as the last"
            ),
            Self::SeveralProcesses(ids) => {
                format!(
                    "it is unclear which process is the node ({ids}): write the name of its unit as its `service` in cluster.toml"
                )
            }
            Self::UnitHasOtherUser(unit) => format!("the unit {unit} has got another user: restart the node first"),
            Self::UnitSkipsSettings(unit) => {
                format!("the unit {unit} does not read node.env, so the node would start without it: run `ollin cluster apply`")
            }
            Self::NoUnit { group, path } => {
                format!("the node runs in {group}, and would not read {path}: start it from a systemd unit of its own")
            }
            Self::NotFromUnit { variable, unit } => format!(
                "{variable} in the running node differs from that of its unit {unit}: set it only in the unit or its \
                 EnvironmentFile, and not in a script, and restart the node"
            ),
        }
    }
}

impl fmt::Display for Obstacle {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // The values come from the host, and must not steer the operator's terminal.
        f.write_str(&self.text().replace(char::is_control, " "))
    }
}
