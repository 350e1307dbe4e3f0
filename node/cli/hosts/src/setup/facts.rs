//! The texts that a host reports about a node.

use std::collections::BTreeMap;

use ollin_folder::source::env_file::EnvVariables;
use serde::Deserialize;
use serde::de::DeserializeOwned;

/// The outputs of commands and the contents of files that the script's function `raw` has reported.
#[derive(Clone, Default)]
pub struct RawFacts {
    texts: BTreeMap<RawFact, String>,
    /// The files of each kind, by their paths.
    files: BTreeMap<RawFile, BTreeMap<String, String>>,
}

/// The name of a fact. The line in `deploy/init` that reports it under this name shows what it holds.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum RawFact {
    // The facts of any node.
    Presence,
    Operator,
    Arguments,
    Variables,
    Service,
    SettingsPath,
    Settings,
    Directory,
    // The facts of a node under Compose.
    ProjectFolder,
    OwnFiles,
    Config,
    Networks,
    Program,
    OperatorGroups,
    ProjectFlags,
    StartedFiles,
    PlainFiles,
    DefaultFiles,
    List,
    MissingFiles,
    EnvFile,
    ListLine,
    ListAuthor,
    Link,
    FormerSettings,
    ContainerVariables,
    Homes,
    InnerProjects,
    ConfigWarnings,
    VariablesSetAside,
    ContainerUser,
    ContainerCreated,
    FilesChanged,
    Containers,
    OtherCompanions,
    // The facts of a node under systemd.
    EnvironmentFiles,
    UnitEnvironment,
    Candidates,
    ControlGroup,
    Command,
    UnitIdentity,
    Identity,
    // The facts of the searches for nodes and for their old keys.
    Folder,
    VariableFiles,
    FixedSettings,
}

/// The kind of a file that the script reports under the name `KIND PATH`.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum RawFile {
    /// A script that the node's command names.
    Script,
    /// The signing variables in a file that the node's command, or such a script, names.
    Assignments,
    /// An `EnvironmentFile` of the node's unit, other than Ollin's.
    Environment,
    /// A unit or a cron job that may run Compose.
    Starter,
    /// A script that may run Compose.
    Called,
    /// A file with old keys that Ollin may not change.
    Fixed,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum NodePresence {
    Running,
    /// The node does not run now, but a restart or a boot can bring it back.
    Dormant,
    /// The node's container does not run now, and can come back with other settings than the generated files have.
    Outdated,
    /// An earlier run has seen the node, and now its container is removed or its unit is disabled.
    Stopped,
    #[default]
    Unknown,
}

impl RawFacts {
    /// Adds a fact under the name that the script has given it. A name without a variant is dropped, because nothing can ask for it.
    pub fn insert(&mut self, name: &str, text: String) {
        if let Some(fact) = variant_named(name) {
            self.texts.insert(fact, text);
        } else if let Some((kind, path)) = name.split_once(' ')
            && let Some(kind) = variant_named(kind)
        {
            self.files.entry(kind).or_default().insert(path.to_owned(), text);
        }
    }

    /// Returns a fact exactly as it was reported.
    pub fn get(&self, fact: RawFact) -> Option<&str> {
        self.texts.get(&fact).map(String::as_str)
    }

    pub(super) fn has(&self, fact: RawFact) -> bool {
        self.texts.contains_key(&fact)
    }

    /// Returns a fact without its last line break. A missing one is empty.
    pub fn text(&self, fact: RawFact) -> &str {
        self.get(fact).map_or("", |text| text.trim_end_matches('\n'))
    }

    pub(super) fn lines(&self, fact: RawFact) -> Vec<&str> {
        self.text(fact).lines().filter(|line| !line.is_empty()).collect()
    }

    /// Returns a list of assignments that end with NUL bytes.
    pub fn variables(&self, fact: RawFact) -> Option<EnvVariables> {
        let assignments = self.get(fact).filter(|text| !text.is_empty())?.split('\0').filter_map(|item| item.split_once('='));
        Some(assignments.map(|(name, value)| (name.to_owned(), value.to_owned())).collect())
    }

    /// Returns the files of one kind by their paths.
    pub(crate) fn texts(&self, kind: RawFile) -> BTreeMap<&str, &str> {
        self.files.get(&kind).into_iter().flatten().map(|(path, text)| (path.as_str(), text.as_str())).collect()
    }

    pub(super) fn presence(&self) -> NodePresence {
        variant_named(self.text(RawFact::Presence)).unwrap_or_default()
    }
}

impl<N: AsRef<str>, T: Into<String>> FromIterator<(N, T)> for RawFacts {
    fn from_iter<I: IntoIterator<Item = (N, T)>>(reported: I) -> Self {
        let mut facts = Self::default();
        reported.into_iter().for_each(|(name, text)| facts.insert(name.as_ref(), text.into()));
        facts
    }
}

fn variant_named<T: DeserializeOwned>(name: &str) -> Option<T> {
    serde_json::from_value(name.into()).ok()
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::path::Path;

    use super::*;

    #[test]
    fn every_name_that_a_script_reports_has_a_variant() {
        let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../../deploy/init");
        let paths = fs::read_dir(folder.join("host")).unwrap().map(|entry| entry.unwrap().path());
        let scripts = String::from_iter(paths.chain([folder.join("read-nodes")]).map(|path| fs::read_to_string(path).unwrap()));
        let lines = scripts.lines().filter(|line| !line.trim_start().starts_with('#'));
        let words = Vec::from_iter(lines.flat_map(str::split_whitespace));
        let calls = words.windows(2).filter(|pair| ["raw", "report_text"].contains(&pair[0]) && !pair[1].contains('$'));
        let names = Vec::from_iter(calls.map(|pair| pair[1]));
        assert!(names.contains(&"presence") && names.contains(&"\"starter"), "the search finds both kinds of name");
        for name in names {
            match name.strip_prefix('"') {
                Some(kind) => assert!(variant_named::<RawFile>(kind).is_some(), "{kind}"),
                None => assert!(variant_named::<RawFact>(name).is_some(), "{name}"),
            }
        }
    }
}
