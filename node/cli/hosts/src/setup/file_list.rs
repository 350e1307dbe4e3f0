//! Decides whether Compose reads Ollin's file after the node's own, and which change makes it do so.
//!
//! Other tools write and delete the override with Compose's default name. So Ollin's file has another name, which `COMPOSE_FILE`
//! lists last. A node of release 0.7.0 keeps the default name, its *former* one, for as long as something starts the node by it.

use std::fmt;
use std::path::Path;

use ollin_folder::source::{HOST_OVERRIDE_FILE, OVERRIDE_FILE};
use serde::Serialize;

use super::facts::{RawFact, RawFacts};
use super::list_line::ListLine;
use super::obstacle::Obstacle;
use super::starter::{ComposeCall, compose_calls};

/// The overrides that Compose reads by default, and thus those that other tools install.
const DEFAULT_OVERRIDES: [&str; 4] =
    ["compose.override.yml", "compose.override.yaml", OVERRIDE_FILE, "docker-compose.override.yaml"];

pub(super) struct FileList<'a> {
    facts: &'a RawFacts,
    separator: char,
    /// The entries of `COMPOSE_FILE` as Compose has expanded them.
    listed: Vec<&'a str>,
    /// The calls of Compose for this project in the host's units, cron jobs and scripts.
    calls: Vec<ComposeCall>,
}

/// A change of the names and the list of a node's Compose files.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(tag = "kind", rename_all = "snake_case")]
pub enum ListChange {
    /// Ollin's file keeps its former name, and gets the new one as a link.
    Link,
    /// Ollin's file gives up its former name, and the list stays as it is.
    Rename { old_line: String },
    /// The line replaces the old one, or is appended if that is empty. Ollin's file then gives up its former name.
    Write { file: String, old_line: String, line: String },
}

impl<'a> FileList<'a> {
    pub(super) fn of(facts: &'a RawFacts) -> Self {
        let mut list = facts.text(RawFact::List).chars();
        let separator = list.next().unwrap_or(':');
        let listed = list.as_str().split(separator).filter(|entry| !entry.is_empty()).collect();
        let mut calls = compose_calls(facts);
        let folder = Path::new(facts.text(RawFact::ProjectFolder));
        let (own_files, inner_projects) = (facts.lines(RawFact::OwnFiles), facts.lines(RawFact::InnerProjects));
        calls.retain(|call| call.concerns(folder, &own_files) || call.starts_below(folder, &inner_projects));
        Self { facts, separator, listed, calls }
    }

    /// Checks whether an entry of a list is the file of this name in the project's folder.
    fn is(&self, entry: impl AsRef<Path>, name: &str) -> bool {
        let folder = Path::new(self.facts.text(RawFact::ProjectFolder));
        folder.join(entry) == folder.join(name)
    }

    fn has_former(&self) -> bool {
        self.facts.has(RawFact::FormerSettings)
    }

    fn is_former(&self, entry: impl AsRef<Path>) -> bool {
        self.has_former() && self.is(entry, OVERRIDE_FILE)
    }

    /// Checks whether an entry leads to the file that a delivery writes.
    fn is_ollins(&self, entry: impl AsRef<Path>) -> bool {
        self.is(&entry, HOST_OVERRIDE_FILE) || (self.is_former(entry) && !self.is_renamed())
    }

    pub(super) fn is_renamed(&self) -> bool {
        self.is(self.facts.text(RawFact::SettingsPath), HOST_OVERRIDE_FILE)
    }

    /// Returns the files that Compose reads without any flag.
    fn plain(&self) -> Vec<&'a str> {
        if self.listed.is_empty() { self.facts.lines(RawFact::DefaultFiles) } else { self.listed.clone() }
    }

    fn started(&self) -> Vec<&'a str> {
        self.facts.text(RawFact::StartedFiles).split(',').collect()
    }

    fn is_started_with_flags(&self) -> bool {
        self.facts.lines(RawFact::OwnFiles) != self.facts.lines(RawFact::PlainFiles)
    }

    fn files_of_next_start(&self) -> Vec<&'a str> {
        if self.is_started_with_flags() { self.started() } else { self.plain() }
    }

    /// Checks whether the node's next start reads Ollin's file last, so that no other file overrides it.
    pub(super) fn is_read(&self) -> bool {
        self.files_of_next_start().last().is_some_and(|file| self.is_ollins(file))
    }

    /// Checks whether the node's next start reads no file of Ollin at all.
    pub(super) fn is_ignored(&self) -> bool {
        !self.files_of_next_start().iter().any(|file| self.is_ollins(file) || self.is_former(file))
    }

    /// Checks whether somebody has put another version of Ollin's file beside it. Only that person knows which one is meant.
    fn has_two_versions(&self) -> bool {
        self.has_former() && self.facts.text(RawFact::FormerSettings) != self.facts.text(RawFact::Settings)
    }

    /// Checks whether Compose needs no `--file`, at the latest after the change.
    pub(super) fn suits_plain_command(&self) -> bool {
        let will_be_read = self.is_read() || matches!(self.change(), Some(ListChange::Write { .. }));
        !self.is_started_with_flags() && will_be_read && self.missing().is_empty()
    }

    /// Returns the listed files that do not exist, apart from Ollin's, which a delivery restores.
    fn missing(&self) -> Vec<&'a str> {
        self.facts.lines(RawFact::MissingFiles).into_iter().filter(|entry| !self.is(entry, HOST_OVERRIDE_FILE)).collect()
    }

    /// Returns another tool's override that Compose would read if Ollin had not added the list. An operator's list stays theirs.
    fn hidden_override(&self) -> Option<&'a str> {
        let other = self.facts.lines(RawFact::DefaultFiles).into_iter().find(|name| DEFAULT_OVERRIDES.contains(name))?;
        let is_listed = self.plain().iter().any(|entry| self.is(entry, other));
        (self.facts.text(RawFact::ListAuthor) == "ollin" && !is_listed && !self.is_former(other)).then_some(other)
    }

    /// Returns the line as it is, or `None` if it cannot be edited.
    fn line(&self) -> Option<ListLine<'a>> {
        match self.facts.text(RawFact::ListLine) {
            // Compose could not be asked, or has its list from elsewhere.
            _ if self.facts.text(RawFact::List).is_empty() => None,
            "" => self.listed.is_empty().then_some(ListLine::NEW),
            // Compose reads its default files while the variables of such a line are empty.
            line => ListLine::parse(line).filter(|line| !self.listed.is_empty() || line.entries(self.separator).is_empty()),
        }
    }

    /// Returns the line that lists the right files.
    fn wanted_line(&self) -> Option<String> {
        let line = self.line()?;
        let mut entries = if self.listed.is_empty() { self.plain() } else { line.entries(self.separator) };
        let is_uninstalled = |entry| self.missing().contains(&entry) && DEFAULT_OVERRIDES.iter().any(|name| self.is(entry, name));
        entries.retain(|entry| !self.is(entry, HOST_OVERRIDE_FILE) && !self.is_former(entry) && !is_uninstalled(*entry));
        entries.extend(self.hidden_override());
        entries.push(HOST_OVERRIDE_FILE);
        (entries.len() > 1).then(|| line.with_entries(&entries, self.separator))
    }

    fn has_right_list(&self) -> bool {
        let ends_right = self.listed.last().is_some_and(|entry| self.is(entry, HOST_OVERRIDE_FILE));
        ends_right
            && self.missing().is_empty()
            && self.hidden_override().is_none()
            && !self.listed.iter().any(|entry| self.is_former(entry))
    }

    /// Returns a starter that runs Compose outside the project's folder, and would therefore miss the files of a new list.
    fn starter_from_elsewhere(&self) -> Option<&ComposeCall> {
        let folder = Path::new(self.facts.text(RawFact::ProjectFolder));
        self.calls
            .iter()
            .find(|call| self.listed.is_empty() && call.files.is_empty() && call.directory.as_deref() != Some(folder))
    }

    /// Returns something that would fail if Ollin's file lost its former name.
    fn user_of_former_name(&self) -> Option<String> {
        if !self.has_former() {
            return None;
        }
        let naming = self.calls.iter().find(|call| call.files.iter().any(|file| self.is_former(file)));
        if let Some(call) = naming.or(self.starter_from_elsewhere()) {
            return Some(call.source.clone());
        }
        if self.is_started_with_flags() && self.started().iter().any(|file| self.is_former(file)) {
            return Some("the command that has last started the node".to_owned());
        }
        let is_written_out =
            self.line().is_some_and(|line| line.entries(self.separator).iter().any(|entry| self.is_former(entry)));
        let is_in_variable = self.listed.iter().any(|entry| self.is_former(entry)) && !is_written_out;
        is_in_variable.then(|| self.facts.text(RawFact::EnvFile).to_owned())
    }

    pub(super) fn change(&self) -> Option<ListChange> {
        if self.facts.text(RawFact::Config).is_empty() || self.has_two_versions() {
            return None;
        }
        if self.user_of_former_name().is_some() {
            return (!self.facts.has(RawFact::Link)).then_some(ListChange::Link);
        }
        let old_line = self.facts.text(RawFact::ListLine).to_owned();
        // The plain files of a node that is started with others may be another project's.
        let concerns_node = !self.is_started_with_flags() || self.plain().iter().any(|entry| self.is_former(entry));
        if concerns_node && !self.has_right_list() && self.starter_from_elsewhere().is_none() {
            let line = self.wanted_line()?;
            if line != old_line {
                return Some(ListChange::Write { file: self.facts.text(RawFact::EnvFile).to_owned(), old_line, line });
            }
        }
        self.has_former().then_some(ListChange::Rename { old_line })
    }

    /// Returns the fault that no change of this command mends.
    pub(super) fn operator_obstacle(&self) -> Option<Obstacle> {
        if self.has_two_versions() {
            return Some(Obstacle::TwoVersions);
        }
        if let Some(user) = self.user_of_former_name().filter(|_| self.is_read()) {
            return Some(Obstacle::FormerName { user });
        }
        if self.is_read() || self.facts.text(RawFact::Config).is_empty() {
            return None;
        }
        let file = self.facts.text(RawFact::EnvFile).to_owned();
        if self.is_started_with_flags() {
            let folder = format!("{}/", self.facts.text(RawFact::ProjectFolder));
            let own = self.facts.lines(RawFact::OwnFiles).into_iter().map(|path| path.strip_prefix(&folder).unwrap_or(path));
            return Some(Obstacle::StartedWithOtherFiles { list: Vec::from_iter(own).join(&self.separator.to_string()), file });
        }
        match (self.change(), self.starter_from_elsewhere()) {
            (Some(ListChange::Write { .. }), _) => None,
            (_, Some(call)) => Some(Obstacle::StarterFromElsewhere { starter: call.source.clone() }),
            (_, None) => Some(Obstacle::NotListedLast { file }),
        }
    }

    pub(super) fn obstacles(&self) -> Vec<Obstacle> {
        let mut obstacles = Vec::from_iter(self.operator_obstacle());
        let file = self.facts.text(RawFact::EnvFile).to_owned();
        obstacles.extend(
            self.missing().into_iter().map(|entry| Obstacle::MissingFile { entry: entry.to_owned(), file: file.clone() }),
        );
        obstacles.extend(self.hidden_override().map(|name| Obstacle::HiddenOverride(name.to_owned())));
        match self.change() {
            Some(ListChange::Write { .. }) if !self.is_read() => obstacles.push(Obstacle::NotListedLast { file }),
            Some(ListChange::Write { .. } | ListChange::Rename { .. }) if self.has_former() => {
                obstacles.push(Obstacle::RenameDue)
            }
            Some(_) | None => {}
        }
        let path = self.facts.text(RawFact::SettingsPath);
        for call in self.calls.iter().filter(|call| call.creates_containers && !call.files.is_empty()) {
            if !call.files.iter().any(|file| self.is_ollins(file)) {
                let starter = call.source.clone();
                obstacles.push(Obstacle::StarterSkipsFile { starter, path: path.to_owned(), is_automatic: call.is_automatic });
            }
        }
        let folder = Path::new(self.facts.text(RawFact::ProjectFolder));
        for call in
            self.calls.iter().filter(|call| call.is_automatic && !self.listed.is_empty() && call.starts_below(folder, &[]))
        {
            obstacles.push(Obstacle::StarterFromElsewhere { starter: call.source.clone() });
        }
        obstacles.extend(self.was_skipped_at_last_start().then(|| Obstacle::LastStartSkippedFile(path.to_owned())));
        obstacles
    }

    /// Checks whether the container was created without Ollin's file although Compose would have read it. That shows a starter
    /// which the search has not found.
    fn was_skipped_at_last_start(&self) -> bool {
        let newest = |fact| self.facts.lines(fact).into_iter().filter_map(|time| time.parse::<u64>().ok()).max();
        let has_file = self
            .started()
            .iter()
            .any(|file| file.ends_with(HOST_OVERRIDE_FILE) || (self.has_former() && file.ends_with(OVERRIDE_FILE)));
        self.facts.has(RawFact::Settings)
            && self.is_read()
            && !has_file
            && newest(RawFact::ContainerCreated) > newest(RawFact::FilesChanged)
    }
}

impl fmt::Display for ListChange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Link => write!(f, "make {HOST_OVERRIDE_FILE} a link to Ollin's {OVERRIDE_FILE}"),
            Self::Rename { .. } => write!(f, "keep Ollin's Compose file only as {HOST_OVERRIDE_FILE}"),
            Self::Write { file, line, .. } => {
                f.write_str(&format!("write `{}` into {file}", line.trim()).replace(char::is_control, " "))
            }
        }
    }
}
