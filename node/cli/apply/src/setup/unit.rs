//! A node under systemd.

use ollin_folder::source::NodeVariables;

use super::shell_words::quoted;
use super::{NodeCommands, Obstacle, RawFacts, differing_variables};
use crate::observed::NodePresence;

pub(super) struct NodeUnit<'a> {
    pub(super) facts: &'a RawFacts,
}

impl NodeUnit<'_> {
    fn name(&self) -> Option<&str> {
        Some(self.facts.text("service")).filter(|name| !name.is_empty())
    }

    pub(super) fn commands(&self) -> Option<NodeCommands> {
        let unit = quoted(self.name()?);
        let systemctl = if self.facts.text("operator").is_empty() { "systemctl" } else { "sudo systemctl" };
        let is_disabled = self.facts.presence() == NodePresence::Stopped;
        let enable = if is_disabled { format!("{systemctl} enable {unit} && ") } else { String::new() };
        Some(NodeCommands {
            stop: format!("{systemctl} disable --now {unit}"),
            restart: format!("{enable}{systemctl} restart {unit}"),
        })
    }

    /// Checks whether `node.env` exists, and the node's unit does not read it.
    pub(super) fn skips_settings(&self) -> bool {
        let is_listed = self.facts.lines("environment-files").contains(&self.facts.text("settings-path"));
        self.name().is_some() && self.facts.has("settings") && !is_listed
    }

    pub(super) fn obstacles(&self) -> Vec<Obstacle> {
        let mut obstacles = self.obstacles_of_process();
        let candidates = self.facts.text("candidates");
        if self.facts.presence() == NodePresence::Unknown && !candidates.is_empty() {
            obstacles.push(Obstacle::SeveralProcesses(candidates.to_owned()));
        }
        let Some(unit) = self.name() else { return obstacles };
        let [configured, seen] = ["unit-identity", "identity"].map(|name| self.facts.text(name).split(' ').next());
        if !matches!(configured, Some("" | "0")) && configured != seen {
            obstacles.push(Obstacle::UnitHasOtherUser(unit.to_owned()));
        }
        obstacles.extend(self.skips_settings().then(|| Obstacle::UnitSkipsSettings(unit.to_owned())));
        obstacles
    }

    /// Returns the signs that the running node has its variables from elsewhere than a unit.
    fn obstacles_of_process(&self) -> Vec<Obstacle> {
        let Some(running) = self.facts.variables("variables") else { return Vec::new() };
        let path = self.facts.text("settings-path");
        let directory = path.trim_end_matches("node.env");
        let variables = NodeVariables(&running);
        if variables.names_a_cluster() || variables.keystore_path().is_some_and(|keys| keys.starts_with(directory)) {
            return Vec::new();
        }
        match (self.name(), self.facts.text("control-group")) {
            (None, "") => Vec::new(),
            (None, group) => vec![Obstacle::NoUnit { group: group.to_owned(), path: path.to_owned() }],
            (Some(_), _) if self.facts.has("settings") => Vec::new(),
            (Some(unit), _) => {
                let differing = differing_variables(&running, &self.facts.variables("unit-variables").unwrap_or_default());
                differing.into_iter().map(|variable| Obstacle::NotFromUnit { variable, unit: unit.to_owned() }).collect()
            }
        }
    }
}
