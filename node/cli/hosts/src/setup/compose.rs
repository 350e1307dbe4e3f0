//! A node under Compose.

use std::collections::BTreeMap;

use ollin_folder::source::env_file::EnvVariables;
use ollin_folder::source::{
    COMPANION_SERVICE, CompanionNetwork, NodeNetwork, NodeOverride, NodeVariables, environment_of, parse_yaml,
};
use serde_json::Value;

use super::facts::{RawFact, RawFacts};
use super::file_list::FileList;
use super::obstacle::Obstacle;
use super::shell_words::quoted;
use super::{NodeCommands, differing_variables};

pub(super) struct ComposeProject<'a> {
    facts: &'a RawFacts,
    /// The configuration without Ollin's file, or null if Compose cannot read the node's files.
    config: Value,
    /// Ollin's file, which is empty if the host has none.
    pub(super) delivered: NodeOverride,
}

impl<'a> ComposeProject<'a> {
    pub(super) fn of(facts: &'a RawFacts) -> Self {
        let config = parse_yaml(facts.text(RawFact::Config)).unwrap_or_default();
        Self { facts, config, delivered: NodeOverride::parse(facts.text(RawFact::Settings)).unwrap_or_default() }
    }

    fn service(&self) -> &Value {
        &self.config["services"][self.facts.text(RawFact::Service)]
    }

    pub(super) fn file_list(&self) -> FileList<'a> {
        FileList::of(self.facts)
    }

    /// Returns the network that the node's own files give it.
    pub(super) fn network(&self) -> Option<NodeNetwork> {
        let service = Some(self.service()).filter(|service| service.is_object())?;
        if let Some(mode) = service["network_mode"].as_str() {
            return (mode == "host").then_some(NodeNetwork::Host);
        }
        let networks = service["networks"].as_object().filter(|networks| !networks.is_empty());
        // The override of release 0.6.0 has given the network the guide's name, even if the node's own file does not.
        let has_guides_name =
            self.config["networks"]["aztec"]["name"] == "aztec" || self.facts.lines(RawFact::Networks).contains(&"aztec");
        Some(match networks {
            None => NodeNetwork::Default,
            Some(networks) if networks.contains_key("default") => NodeNetwork::Default,
            Some(networks) if networks.contains_key("aztec") && has_guides_name => NodeNetwork::Aztec,
            Some(_) => NodeNetwork::Other,
        })
    }

    /// Returns the source of each mount by its target. Compose 1.29 prints a mount as `SOURCE:TARGET:MODE`.
    pub(super) fn mounts(&self) -> BTreeMap<String, String> {
        let mount = |volume: &Value| {
            let mut parts = volume.as_str().unwrap_or_default().split(':');
            let (source, target) = volume["source"].as_str().zip(volume["target"].as_str()).or(parts.next().zip(parts.next()))?;
            let place = if source.starts_with('/') { source.to_owned() } else { format!("the volume {source}") };
            Some((target.to_owned(), place))
        };
        self.service()["volumes"].as_array().into_iter().flatten().filter_map(mount).collect()
    }

    /// Returns the variables of the node's own files, or `None` if Compose cannot read them.
    pub(super) fn own_variables(&self) -> Option<EnvVariables> {
        Some(self.service()).filter(|service| service.is_object()).map(environment_of)
    }

    /// Returns the variables of the node's next start, or `None` if Compose cannot read its files.
    pub(super) fn configured_variables(&self) -> Option<EnvVariables> {
        Some(self.own_variables()?.into_iter().chain(self.delivered.variables.clone()).collect())
    }

    /// Checks whether the node's container lacks one of Ollin's signing variables. A boot would start it as it is.
    pub(super) fn has_outdated_container(&self) -> bool {
        let Some(present) = self.facts.variables(RawFact::ContainerVariables) else { return false };
        let wanted = &self.delivered.variables;
        differing_variables(&present, wanted).into_iter().any(|name| wanted.contains_key(name))
    }

    pub(super) fn commands(&self) -> NodeCommands {
        let mut flags = self.facts.lines(RawFact::ProjectFlags);
        if !self.file_list().suits_plain_command() {
            let ollins = self.facts.has(RawFact::Settings).then(|| self.facts.text(RawFact::SettingsPath));
            flags.extend(["--project-directory", "."]);
            flags.extend(self.facts.lines(RawFact::OwnFiles).into_iter().chain(ollins).flat_map(|file| ["--file", file]));
        }
        let may_use_docker = self.facts.text(RawFact::Operator).is_empty()
            || self.facts.text(RawFact::OperatorGroups).split(' ').any(|group| group == "docker");
        let mut compose = format!("cd {} && ", quoted(self.facts.text(RawFact::ProjectFolder)));
        let program = if self.facts.text(RawFact::Program) == "docker-compose" { "docker-compose" } else { "docker compose" };
        compose.extend([if may_use_docker { "" } else { "sudo " }, program]);
        compose.extend(flags.into_iter().map(|flag| format!(" {}", quoted(flag))));
        let service = quoted(self.facts.text(RawFact::Service));
        NodeCommands {
            stop: format!("{compose} rm --stop --force {service}"),
            restart: format!("{compose} up -d --force-recreate {service}"),
        }
    }

    /// Returns the node's entry point and its command as one line.
    pub(super) fn command(&self) -> String {
        let parts = ["entrypoint", "command"].map(|field| &self.service()[field]);
        let words = parts.into_iter().flat_map(|part| part.as_array().map_or(std::slice::from_ref(part), Vec::as_slice));
        Vec::from_iter(words.filter_map(Value::as_str)).join(" ")
    }

    pub(super) fn obstacles(&self) -> Vec<Obstacle> {
        let folder = self.facts.text(RawFact::ProjectFolder).to_owned();
        if !self.config.is_object() {
            return vec![Obstacle::UnreadableFiles { program: self.facts.text(RawFact::Program).to_owned(), folder }];
        }
        if !self.service().is_object() {
            return vec![Obstacle::NoService { service: self.facts.text(RawFact::Service).to_owned(), folder }];
        }
        let mut obstacles = self.file_list().obstacles();
        let mode = self.service()["network_mode"].as_str().filter(|mode| *mode != "host");
        obstacles.extend(mode.map(|mode| Obstacle::NetworkMode(mode.to_owned())));
        if self.facts.has(RawFact::Containers) {
            obstacles.extend([self.container_obstacles(), self.variable_obstacles(), self.companion_obstacles()].concat());
        }
        obstacles
    }

    fn container_obstacles(&self) -> Vec<Obstacle> {
        let mut obstacles = Vec::new();
        let user = self.service()["user"].as_str().filter(|user| *user != self.facts.text(RawFact::ContainerUser));
        obstacles.extend(user.map(|user| Obstacle::ContainerLacksUser(user.to_owned())));
        if self.facts.lines(RawFact::Containers).len() > 1 {
            obstacles.push(Obstacle::SeveralContainers(self.facts.text(RawFact::Service).to_owned()));
        }
        obstacles
    }

    /// Names the variables that the node has got from a shell or from its entry point.
    fn variable_obstacles(&self) -> Vec<Obstacle> {
        let of_container = self.facts.variables(RawFact::ContainerVariables).unwrap_or_default();
        let mut configured = environment_of(self.service());
        configured.retain(|_, value| value.contains(char::is_alphanumeric));
        configured.extend(self.delivered.variables.clone());
        // A container keeps a variable that Ollin has set aside until it is created anew.
        let set_aside = self.facts.lines(RawFact::VariablesSetAside);
        let is_from_shell = |name: &&str| {
            NodeVariables(&of_container).get(name).is_some() && !configured.contains_key(*name) && !set_aside.contains(name)
        };
        let from_shell = unset_variables(self.facts.text(RawFact::ConfigWarnings)).filter(is_from_shell);
        let file = self.facts.text(RawFact::EnvFile);
        let mut obstacles =
            Vec::from_iter(from_shell.map(|name| Obstacle::FromShell { variable: name.to_owned(), file: file.to_owned() }));
        if let Some(running) = self.facts.variables(RawFact::Variables) {
            obstacles.extend(differing_variables(&running, &of_container).into_iter().map(Obstacle::FromEntryPoint));
        }
        obstacles
    }

    /// Names each other project whose companion answers to the name that the node is to call.
    fn companion_obstacles(&self) -> Vec<Obstacle> {
        let network = self.delivered.companion.as_ref().map(|companion| &companion.network);
        if matches!(network, Some(CompanionNetwork::Private { alias, .. }) if alias != COMPANION_SERVICE) {
            return Vec::new();
        }
        self.facts.lines(RawFact::OtherCompanions).into_iter().map(|folder| Obstacle::OtherCompanion(folder.to_owned())).collect()
    }
}

/// Returns the variables that Compose has warned of. Version 2 puts their names in escaped quotes.
fn unset_variables(warnings: &str) -> impl Iterator<Item = &str> {
    warnings.lines().filter_map(|line| {
        let (before, _) = line.split_once(" variable is not set")?;
        before.rsplit(|letter: char| !letter.is_ascii_alphanumeric() && letter != '_').find(|word| !word.is_empty())
    })
}
