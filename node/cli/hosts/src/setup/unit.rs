//! A node under systemd.

use ollin_folder::source::NodeVariables;
use ollin_folder::source::env_file::EnvVariables;

use super::facts::{NodePresence, RawFact, RawFacts, RawFile};
use super::obstacle::Obstacle;
use super::shell_words::quoted;
use super::{NodeCommands, differing_variables, environment_file};

pub(super) struct NodeUnit<'a> {
    pub(super) facts: &'a RawFacts,
}

impl NodeUnit<'_> {
    fn name(&self) -> Option<&str> {
        Some(self.facts.text(RawFact::Service)).filter(|name| !name.is_empty())
    }

    pub(super) fn commands(&self) -> Option<NodeCommands> {
        let unit = quoted(self.name()?);
        let systemctl = if self.facts.text(RawFact::Operator).is_empty() { "systemctl" } else { "sudo systemctl" };
        let is_disabled = self.facts.presence() == NodePresence::Stopped;
        let enable = if is_disabled { format!("{systemctl} enable {unit} && ") } else { String::new() };
        Some(NodeCommands {
            stop: format!("{systemctl} disable --now {unit}"),
            restart: format!("{enable}{systemctl} restart {unit}"),
        })
    }

    /// Returns the variables that the unit has without Ollin's file, or `None` if it has none.
    pub(super) fn variables(&self) -> Option<EnvVariables> {
        let inline = shlex::Shlex::new(self.facts.text(RawFact::UnitEnvironment));
        let inline = inline.filter_map(|word| word.split_once('=').map(|(name, value)| (name.to_owned(), value.to_owned())));
        let files = self.facts.texts(RawFile::Environment);
        let in_order = self.facts.lines(RawFact::EnvironmentFiles).into_iter().filter_map(|path| files.get(path).copied());
        let variables = EnvVariables::from_iter(inline.chain(in_order.flat_map(environment_file::parse)));
        (!variables.is_empty()).then_some(variables)
    }

    /// Checks whether `node.env` exists, and the node's unit does not read it.
    pub(super) fn skips_settings(&self) -> bool {
        let is_listed = self.facts.lines(RawFact::EnvironmentFiles).contains(&self.facts.text(RawFact::SettingsPath));
        self.name().is_some() && self.facts.has(RawFact::Settings) && !is_listed
    }

    pub(super) fn obstacles(&self) -> Vec<Obstacle> {
        let mut obstacles = self.obstacles_of_process();
        let candidates = self.facts.text(RawFact::Candidates);
        if self.facts.presence() == NodePresence::Unknown && !candidates.is_empty() {
            obstacles.push(Obstacle::SeveralProcesses(candidates.to_owned()));
        }
        let Some(unit) = self.name() else { return obstacles };
        let [configured, seen] = [RawFact::UnitIdentity, RawFact::Identity].map(|fact| self.facts.text(fact).split(' ').next());
        if !matches!(configured, Some("" | "0")) && configured != seen {
            obstacles.push(Obstacle::UnitHasOtherUser(unit.to_owned()));
        }
        obstacles.extend(self.skips_settings().then(|| Obstacle::UnitSkipsSettings(unit.to_owned())));
        obstacles
    }

    /// Returns the signs that the running node has its variables from elsewhere than a unit.
    fn obstacles_of_process(&self) -> Vec<Obstacle> {
        let Some(running) = self.facts.variables(RawFact::Variables) else { return Vec::new() };
        let path = self.facts.text(RawFact::SettingsPath);
        let directory = path.trim_end_matches("node.env");
        let variables = NodeVariables(&running);
        if variables.names_a_cluster() || variables.keystore_path().is_some_and(|keys| keys.starts_with(directory)) {
            return Vec::new();
        }
        match (self.name(), self.facts.text(RawFact::ControlGroup)) {
            (None, "") => Vec::new(),
            (None, group) => vec![Obstacle::NoUnit { group: group.to_owned(), path: path.to_owned() }],
            (Some(_), _) if self.facts.has(RawFact::Settings) => Vec::new(),
            (Some(unit), _) => {
                let differing = differing_variables(&running, &self.variables().unwrap_or_default());
                differing.into_iter().map(|variable| Obstacle::NotFromUnit { variable, unit: unit.to_owned() }).collect()
            }
        }
    }
}
