//! Finds the calls of Compose in a host's units, cron jobs and scripts.
//!
//! It follows `cd`, plain variables and the scripts that the host has sent. It takes every branch, because any of them may run.

#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Component, Path, PathBuf};

use ollin_folder::source::OVERRIDE_FILE;

use super::facts::{RawFact, RawFacts, RawFile};
use super::shell_words::commands;

/// The greatest depth of scripts and quoted commands that is followed.
const MAX_DEPTH: usize = 4;
/// The length of the longest path. A variable that doubles itself would otherwise fill the memory.
const MAX_WORD_BYTES: usize = 4096;
/// The flags of Compose that have a value, apart from those for its files and its folder.
const FLAGS_WITH_VALUE: [&str; 11] = [
    "-p",
    "--project-name",
    "--env-file",
    "--profile",
    "--ansi",
    "--progress",
    "--parallel",
    "--log-level",
    "-H",
    "--host",
    "--context",
];
/// The commands whose `-f` names no file of Compose.
const FILE_COMMANDS: [&str; 8] = ["rm", "mv", "cp", "ln", "tail", "test", "[", "[["];

/// A command that runs Compose.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct ComposeCall {
    /// The path of the unit, the cron job or the script that has the command.
    pub(super) source: String,
    /// False for a script that only a person is known to run.
    pub(super) is_automatic: bool,
    /// The working directory, if it is known.
    pub(super) directory: Option<PathBuf>,
    project_directory: Option<PathBuf>,
    pub(super) files: Vec<PathBuf>,
    pub(super) creates_containers: bool,
}

impl ComposeCall {
    /// Checks whether the call works on the project that has `own_files` in `folder`.
    pub(super) fn concerns(&self, folder: &Path, own_files: &[&str]) -> bool {
        // The host has resolved the links in the paths of the node's files, which may include the folder itself.
        let is_own = |file: &PathBuf| {
            let is_in_folder = file.parent() == Some(folder);
            own_files.iter().map(Path::new).any(|own| own == file || (is_in_folder && own.file_name() == file.file_name()))
        };
        self.files.iter().any(is_own)
            || (self.files.is_empty() && self.project_directory.as_deref() == Some(folder))
            || (!self.creates_containers && self.files.contains(&folder.join(OVERRIDE_FILE)))
    }

    /// Checks whether the call starts the project from a subfolder. Compose then finds the default files, and ignores their list.
    pub(super) fn starts_below(&self, folder: &Path, inner_projects: &[&str]) -> bool {
        let is_below = |directory: &PathBuf| {
            directory != folder
                && directory.starts_with(folder)
                && !inner_projects.iter().any(|project| directory.starts_with(project))
        };
        let is_plain = self.files.is_empty() && self.project_directory.is_none();
        self.creates_containers && is_plain && self.directory.as_ref().is_some_and(is_below)
    }
}

/// Returns the calls in all files that the host has sent.
pub(super) fn compose_calls(facts: &RawFacts) -> Vec<ComposeCall> {
    let homes = facts.lines(RawFact::Homes).into_iter().filter_map(|line| line.split_once(':')).collect();
    let folder = facts.text(RawFact::ProjectFolder);
    let mut search = Search { folder, scripts: facts.texts(RawFile::Called), homes, visited: BTreeSet::new(), calls: Vec::new() };
    let mut units = BTreeMap::<&str, String>::new();
    for (path, text) in facts.texts(RawFile::Starter) {
        if path.contains("/systemd/") {
            // A drop-in sorts after its unit, and continues it.
            units.entry(path.split(".d/").next().unwrap_or(path)).or_default().extend([text, "\n"]);
        } else if text.starts_with("#!") {
            search.run(text, &mut search.shell(path, "root").in_directory("/"));
        } else {
            search.read_crontab(path, text);
        }
    }
    units.iter().for_each(|(path, text)| search.read_unit(path, text));
    let operator = Some(facts.text(RawFact::Operator)).filter(|name| !name.is_empty()).unwrap_or("root");
    for (path, text) in
        facts.texts(RawFile::Called).into_iter().filter(|(path, _)| Path::new(path).parent() == Some(Path::new(folder)))
    {
        if !search.calls.iter().any(|call| call.source == path) {
            search.run(text, &mut Shell { is_automatic: false, ..search.shell(path, operator).in_directory(folder) });
        }
    }
    search.calls
}

struct Search<'a> {
    /// The folder of the node's project.
    folder: &'a str,
    scripts: BTreeMap<&'a str, &'a str>,
    /// Each user's home directory.
    homes: BTreeMap<&'a str, &'a str>,
    /// The scripts that have been followed, each with its working directory.
    visited: BTreeSet<(&'a str, Option<PathBuf>)>,
    calls: Vec<ComposeCall>,
}

/// The state of a shell, as far as it is known.
#[derive(Clone)]
struct Shell {
    source: String,
    is_automatic: bool,
    directory: Option<PathBuf>,
    variables: BTreeMap<String, String>,
    depth: usize,
}

impl Search<'_> {
    /// Returns a shell in a user's home directory.
    fn shell(&self, source: &str, user: &str) -> Shell {
        let home = self.homes.get(user);
        let variables = home.map(|home| ("HOME".to_owned(), (*home).to_owned())).into_iter().collect();
        Shell { source: source.to_owned(), is_automatic: true, directory: home.map(PathBuf::from), variables, depth: 0 }
    }

    /// Reads a user's own table, which has that user's name, or one in `/etc`, which names the user of each job.
    fn read_crontab(&mut self, path: &str, text: &str) {
        let mut assignments = BTreeMap::new();
        for line in text.lines().map(str::trim).filter(|line| !line.starts_with('#')) {
            assignments
                .extend(assignment(line).map(|(name, value)| (name.to_owned(), value.trim_matches(['"', '\'']).to_owned())));
            let time_fields = if line.starts_with('@') { 1 } else { 5 };
            let user = if path.starts_with("/etc/") { line.split_whitespace().nth(time_fields) } else { path.rsplit('/').next() };
            let mut shell = self.shell(path, user.unwrap_or_default());
            shell.variables.extend(assignments.clone());
            self.run(line, &mut shell);
        }
    }

    fn read_unit(&mut self, path: &str, text: &str) {
        let joined = text.replace("\\\n", " ");
        let mut settings = BTreeMap::<&str, Vec<&str>>::new();
        for (name, value) in joined.lines().filter_map(|line| line.split_once('=')) {
            let values = settings.entry(name.trim()).or_default();
            // An empty value discards the earlier ones.
            if value.trim().is_empty() { values.clear() } else { values.push(value.trim()) }
        }
        let last = |name| settings.get(name).and_then(|values| values.last().copied());
        let owner = self.homes.iter().find(|(_, home)| path.starts_with(&format!("{home}/.config/"))).map(|(user, _)| *user);
        let mut shell = self.shell(path, last("User").or(owner).unwrap_or("root"));
        match last("WorkingDirectory") {
            Some(directory) => shell.directory = shell.resolve(&shell.expand(directory.trim_matches(['-', '"']))),
            None if owner.is_none() => shell = shell.in_directory("/"),
            None => {}
        }
        settings.get("Environment").into_iter().flatten().for_each(|line| self.run(line, &mut shell));
        for line in settings.iter().filter(|(name, _)| name.starts_with("Exec")).flat_map(|(_, lines)| lines) {
            self.run(line.trim_start_matches(['-', '+', '!', '@', ':']), &mut shell.clone());
        }
    }

    fn run(&mut self, text: &str, shell: &mut Shell) {
        if shell.depth > MAX_DEPTH {
            return;
        }
        for command in commands(text) {
            if ["echo", "printf"].contains(&command[0].as_str()) {
                continue;
            }
            self.note_named_override(&command, shell);
            let words = shell.words_of(&command);
            if let Some(position) = words.iter().position(|word| word == "cd" || word == "pushd") {
                let target = words[position + 1..].iter().find(|word| !word.starts_with('-'));
                shell.directory = shell.resolve(&target.cloned().unwrap_or_else(|| shell.expand("~")));
            } else if let Some(position) = words.iter().position(|word| word == "compose" || word.ends_with("docker-compose")) {
                self.calls.push(shell.compose_call(&words[position + 1..]));
            } else {
                self.follow(&words, shell);
            }
        }
    }

    /// Notes a command that lists the default override in any form, such as an array or the arguments of a function. An override in an
    /// unknown folder counts as the node's, because a rename of that file would break the command.
    fn note_named_override(&mut self, command: &[String], shell: &Shell) {
        // A quoted command is read later, in the folder into which it changes.
        let words = Vec::from_iter(command.iter().take_while(|word| !is_command_flag(word)).map(|word| shell.expand(word)));
        let parts = words.iter().flat_map(|word| word.split([' ', '=', ':']));
        let listed = parts
            .take_while(|part| !FILE_COMMANDS.contains(part))
            .skip_while(|part| !["-f", "--file", "COMPOSE_FILE"].contains(part));
        for name in listed.filter(|part| part.ends_with(OVERRIDE_FILE)) {
            let file = shell.resolve(name).unwrap_or_else(|| Path::new(self.folder).join(OVERRIDE_FILE));
            self.calls.push(ComposeCall { files: vec![file], ..shell.compose_call(&[]) });
        }
    }

    /// Runs the scripts that a command names, and the commands that it gives to another shell.
    fn follow(&mut self, words: &[String], shell: &Shell) {
        let inner = || Shell { depth: shell.depth + 1, ..shell.clone() };
        for pair in words.windows(2).filter(|pair| is_command_flag(&pair[0])) {
            self.run(&pair[1], &mut inner());
        }
        for path in words.iter().filter_map(|word| shell.resolve(word)) {
            let Some((name, text)) =
                self.scripts.iter().map(|(name, text)| (*name, *text)).find(|(name, _)| Path::new(name) == path)
            else {
                continue;
            };
            if self.visited.insert((name, shell.directory.clone())) {
                self.run(text, &mut Shell { source: name.to_owned(), ..inner() });
            }
        }
    }
}

impl Shell {
    fn in_directory(self, directory: &str) -> Self {
        Self { directory: Some(directory.into()), ..self }
    }

    /// Notes a command's assignments, and returns its other words with their variables replaced.
    fn words_of(&mut self, command: &[String]) -> Vec<String> {
        let mut words = Vec::new();
        for word in command {
            let expanded = self.expand(word);
            if let Some((name, value)) = assignment(word).filter(|_| !words.iter().any(|word: &String| word.starts_with('-'))) {
                self.variables.insert(name.to_owned(), self.expand(value));
            } else if word.starts_with('$')
                && (expanded.starts_with('-') || expanded.contains(" -") || expanded.contains("compose"))
            {
                // The variable holds flags, or the command `docker compose`.
                words.extend(expanded.split_whitespace().map(str::to_owned));
            } else {
                words.push(expanded);
            }
        }
        words
    }

    /// Replaces the known variables in a word, and the usual ways to write the home or the script's own directory.
    fn expand(&self, word: &str) -> String {
        if word.starts_with('$') && (word.contains("dirname") || word.starts_with("${0%/*}")) {
            let directory = Path::new(&self.source).parent().unwrap_or(Path::new("/"));
            return format!("{}{}", directory.display(), word.rsplit_once([')', '}']).map_or("", |(_, rest)| rest));
        }
        let word = word.strip_prefix('~').map_or_else(|| word.replace("%h", "${HOME}"), |rest| format!("${{HOME}}{rest}"));
        let mut parts = word.split('$');
        let mut text = parts.next().unwrap_or_default().to_owned();
        for part in parts {
            let plain = || part.split_at(part.find(|letter| !is_name_letter(letter)).unwrap_or(part.len()));
            let (name, rest) = part.strip_prefix('{').and_then(|part| part.split_once('}')).unwrap_or_else(plain);
            match self.variables.get(name).filter(|value| text.len() + value.len() < MAX_WORD_BYTES) {
                Some(value) => text.extend([value, rest]),
                None => text.extend(["$", part]),
            }
        }
        text
    }

    /// Returns the whole path that a word names, if that is known.
    fn resolve(&self, word: &str) -> Option<PathBuf> {
        let whole = if word.starts_with('/') { word.into() } else { self.directory.as_ref()?.join(word) };
        let mut path = PathBuf::new();
        for part in whole.components() {
            if part == Component::ParentDir { _ = path.pop() } else { path.push(part) }
        }
        (!word.contains('$') && path.as_os_str().len() < MAX_WORD_BYTES).then_some(path)
    }

    fn compose_call(&self, arguments: &[String]) -> ComposeCall {
        let mut call = ComposeCall {
            source: self.source.clone(),
            is_automatic: self.is_automatic,
            directory: self.directory.clone(),
            ..ComposeCall::default()
        };
        let mut words = arguments.iter().map(String::as_str);
        while let Some(word) = words.next() {
            let attached =
                word.strip_prefix("-f").filter(|rest| !rest.is_empty() && !rest.starts_with('=')).map(|rest| ("-f", rest));
            let (flag, value) = attached.or(word.split_once('=')).map_or((word, None), |(flag, value)| (flag, Some(value)));
            let mut path = || self.resolve(value.or_else(|| words.next())?);
            match flag {
                "-f" | "--file" => call.files.extend(path()),
                "--project-directory" => call.project_directory = path(),
                _ if FLAGS_WITH_VALUE.contains(&flag) => drop(path()),
                _ if flag.starts_with('-') => {}
                _ => {
                    call.creates_containers = ["up", "create"].contains(&flag);
                    break;
                }
            }
        }
        if let Some(list) = self.variables.get("COMPOSE_FILE").filter(|_| call.files.is_empty()) {
            call.files.extend(list.split(':').filter_map(|entry| self.resolve(entry)));
        }
        call
    }
}

/// Checks whether a word is a shell's flag that a command follows, such as `-c` or `-ec`.
fn is_command_flag(word: &str) -> bool {
    word.starts_with('-') && word.ends_with('c')
}

fn is_name_letter(letter: char) -> bool {
    letter.is_ascii_alphanumeric() || letter == '_'
}

fn assignment(word: &str) -> Option<(&str, &str)> {
    word.split_once('=').filter(|(name, _)| !name.is_empty() && name.chars().all(is_name_letter))
}
