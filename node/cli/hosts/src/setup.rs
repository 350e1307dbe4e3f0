//! Decides what a host's raw facts about a node mean: its layout, the commands for its restart, and the obstacles to Ollin's files.
//! This module does no IO. The functions `report_setup` and `examine_start` in `deploy/init/host` fetch the facts.

mod compose;
pub(crate) mod environment_file;
mod facts;
mod file_list;
mod list_line;
mod obstacle;
mod shell_words;
mod starter;
#[cfg(test)]
mod tests;
mod unit;

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use compose::ComposeProject;
pub use facts::{NodePresence, RawFact, RawFacts, RawFile};
pub use file_list::ListChange;
pub use obstacle::Obstacle;
use ollin_folder::SeenCeilings;
use ollin_folder::source::env_file::{self, EnvVariables};
use ollin_folder::source::{FlagEffect, NodeFlag, NodeLayout, NodeVariables, has_way_back_notice};
use unit::NodeUnit;

const DEFAULT_PORT: u16 = 8080;

/// The way in which a node runs on its host.
pub struct NodeSetup<'a> {
    facts: &'a RawFacts,
    runner: NodeRunner<'a>,
}

enum NodeRunner<'a> {
    Compose(Box<ComposeProject<'a>>),
    Systemd(NodeUnit<'a>),
}

/// The commands that an operator runs on a node's host.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NodeCommands {
    /// The command after which the node is [`NodePresence::Stopped`].
    pub stop: String,
    pub restart: String,
}

/// The relation between a node's starter and the file with Ollin's settings.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SettingsFileUse {
    /// True if the node's next start would not read that file, or if a later file could override it.
    pub is_unread: bool,
    /// True if Compose would not read that file at all.
    pub is_ignored: bool,
    /// The step that makes Compose read the right files.
    pub change: Option<ListChange>,
    /// The fault that only the operator can mend.
    pub obstacle: Option<Obstacle>,
    /// True if the file does not have Compose's default name.
    pub is_renamed: bool,
    /// True if a file of the way back lies beside it under the default name.
    pub has_way_back_beside: bool,
}

impl<'a> NodeSetup<'a> {
    pub fn of(facts: &'a RawFacts) -> Self {
        let runner = if facts.has(RawFact::ProjectFolder) {
            NodeRunner::Compose(Box::new(ComposeProject::of(facts)))
        } else {
            NodeRunner::Systemd(NodeUnit { facts })
        };
        Self { facts, runner }
    }

    pub fn presence(&self) -> NodePresence {
        match (self.facts.presence(), &self.runner) {
            (NodePresence::Dormant, NodeRunner::Compose(project)) if project.has_outdated_container() => NodePresence::Outdated,
            (presence, _) => presence,
        }
    }

    pub(crate) fn layout(&self) -> NodeLayout {
        let network = match &self.runner {
            NodeRunner::Compose(project) => project.network(),
            NodeRunner::Systemd(_) => None,
        };
        let delivered = match &self.runner {
            NodeRunner::Compose(project) => project.delivered.variables.clone(),
            NodeRunner::Systemd(_) => env_file::parse(self.facts.text(RawFact::Settings)),
        };
        let ceilings =
            SeenCeilings::of(self.own_variables().as_ref(), self.facts.variables(RawFact::Variables).as_ref(), &delivered);
        NodeLayout { network, port: self.port(), ceilings }
    }

    /// Returns the variables that the node's own files give it, or `None` if they are unknown.
    pub(crate) fn own_variables(&self) -> Option<EnvVariables> {
        match &self.runner {
            NodeRunner::Compose(project) => project.own_variables(),
            NodeRunner::Systemd(unit) => unit.variables(),
        }
    }

    /// Returns the running node's public port. A node with an invalid one does not start, which must not hold up the other hosts.
    fn port(&self) -> Option<u16> {
        let variables = self.facts.variables(RawFact::Variables)?;
        let words = self.facts.text(RawFact::Arguments).split(['\0', ' ', '=']);
        let flag = words.skip_while(|word| *word != "--port").nth(1);
        flag.or(NodeVariables(&variables).get("AZTEC_PORT"))
            .map_or(Some(DEFAULT_PORT), |port| port.trim().parse().ok().filter(|port| *port > 0))
    }

    pub(crate) fn runs_without_keys(&self) -> bool {
        self.facts.variables(RawFact::Variables).is_some_and(|variables| {
            let variables = NodeVariables(&variables);
            variables.keystore_path().is_none() && variables.all_attesters().next().is_none()
        })
    }

    pub fn has_preferred_peers(&self) -> bool {
        let variables = self.facts.variables(RawFact::Variables).or_else(|| match &self.runner {
            NodeRunner::Compose(project) => project.configured_variables(),
            NodeRunner::Systemd(_) => None,
        });
        variables.is_some_and(|variables| NodeVariables(&variables).get("P2P_PREFERRED_PEERS").is_some())
    }

    pub(crate) fn mounts(&self) -> BTreeMap<String, String> {
        match &self.runner {
            NodeRunner::Compose(project) => project.mounts(),
            NodeRunner::Systemd(_) => BTreeMap::new(),
        }
    }

    /// Returns `None` if the node's unit is unknown.
    pub fn commands(&self) -> Option<NodeCommands> {
        match &self.runner {
            NodeRunner::Compose(project) => Some(project.commands()),
            NodeRunner::Systemd(unit) => unit.commands(),
        }
    }

    pub(crate) fn settings_file_use(&self) -> SettingsFileUse {
        match &self.runner {
            NodeRunner::Compose(project) => {
                let list = project.file_list();
                let has_notice = has_way_back_notice(self.facts.text(RawFact::FormerSettings).as_bytes());
                SettingsFileUse {
                    is_unread: !list.is_read(),
                    is_ignored: list.is_ignored(),
                    change: list.change(),
                    obstacle: list.operator_obstacle().or_else(|| self.flag_before_move(&project.command())),
                    is_renamed: list.is_renamed(),
                    has_way_back_beside: list.is_renamed() && has_notice,
                }
            }
            NodeRunner::Systemd(unit) => SettingsFileUse {
                is_unread: unit.skips_settings(),
                obstacle: self.flag_before_move(self.facts.text(RawFact::Command)),
                ..SettingsFileUse::default()
            },
        }
    }

    /// Returns a flag that keeps a node from getting its first settings. A further node has passed no check of the move.
    fn flag_before_move(&self, command: &str) -> Option<Obstacle> {
        let has_settings = self.facts.text(RawFact::Settings).contains("VALIDATOR_HA_");
        self.flags(command).pop_first().filter(|_| !has_settings).map(Obstacle::Flag)
    }

    /// Returns the reasons why the node would not take Ollin's files, or why its variables do not tell how it signs.
    pub fn obstacles(&self) -> BTreeSet<Obstacle> {
        let (command, mut obstacles) = match &self.runner {
            NodeRunner::Compose(project) => (project.command(), project.obstacles()),
            NodeRunner::Systemd(unit) => (self.facts.text(RawFact::Command).to_owned(), unit.obstacles()),
        };
        obstacles.extend(self.flags(&command).into_iter().map(Obstacle::Flag));
        obstacles.extend(self.loaded_files(&command).into_iter().map(Obstacle::LoadedFile));
        obstacles.into_iter().collect()
    }

    /// Returns the flags of the running node and of its configured `command` that defeat the move, or that the move would defeat.
    pub(crate) fn flags(&self, command: &str) -> BTreeSet<NodeFlag> {
        let variables = self.facts.variables(RawFact::Variables).or_else(|| match &self.runner {
            NodeRunner::Compose(project) => project.configured_variables(),
            NodeRunner::Systemd(unit) => unit.variables().filter(|_| !self.facts.has(RawFact::Settings)),
        });
        let lacks_keystore = variables.is_some_and(|variables| NodeVariables(&variables).keystore_path().is_none());
        let mut flags = NodeFlag::all_in(&format!("{} {command}", self.facts.text(RawFact::Arguments)));
        let environments = [self.facts.variables(RawFact::Variables), self.own_variables()];
        flags.extend(environments.iter().flatten().filter_map(|variables| NodeFlag::among(NodeVariables(variables))));
        flags.retain(|flag| flag.effect == FlagEffect::SelectsSigning || lacks_keystore);
        flags
    }

    /// Returns the node's project folder if the host has no Compose file of the node there.
    pub(crate) fn foreign_project(&self) -> Option<&str> {
        let has_no_file = self.facts.has(RawFact::ProjectFolder) && self.facts.lines(RawFact::OwnFiles).is_empty();
        has_no_file.then(|| self.facts.text(RawFact::ProjectFolder))
    }

    /// Returns the files with signing variables that the node's command, or a script that it names, loads with a shell.
    fn loaded_files(&self, command: &str) -> Vec<String> {
        let texts = self.facts.texts(RawFile::Script).into_values().chain([command]);
        let loaded = Vec::from_iter(texts.flat_map(shell_words::loaded_files));
        if loaded.iter().any(|path| path.contains("ollin-node") && path.ends_with("/node.env")) {
            return Vec::new();
        }
        let directory = Path::new(self.facts.text(RawFact::Directory));
        let assignments = self.facts.texts(RawFile::Assignments);
        let sets_variables = |path: &String| {
            let text = assignments.iter().find(|(known, _)| Path::new(known) == directory.join(path));
            text.is_some_and(|(_, text)| env_file::parse(text).values().any(|value| !value.is_empty()))
        };
        loaded.into_iter().filter(sets_variables).collect()
    }
}

/// Returns the signing variables in which two lists differ.
fn differing_variables(left: &EnvVariables, right: &EnvVariables) -> Vec<&'static str> {
    NodeVariables::SIGNING.into_iter().filter(|name| NodeVariables(left).get(name) != NodeVariables(right).get(name)).collect()
}
