//! Reads and edits the files whose lines begin with a login: the secrets, the login keys and the schemas.

use std::collections::{BTreeMap, BTreeSet};

use alloy_primitives::Address;
use anyhow::{Context, Result, ensure};
use toml_edit::{Item, value};

use super::{ALL_HOSTS, Files, SECRETS_FILE, SourceFolder, env_file, random_secret, text_of};

const LOGIN_KEYS_VARIABLE: &str = "OLLIN_PORTS_LOGIN_KEYS_FILE";

/// Returns each login's secret in a host's files.
pub fn secrets(host: &Files) -> BTreeMap<String, String> {
    entries(&text_of(host, "cluster/secrets")).map(|(login, words)| (login, words.concat())).collect()
}

/// Returns the addresses that each login may use at a host, or `None` if logins are not tied to keys.
pub fn login_keys(host: &Files) -> Option<BTreeMap<String, BTreeSet<Address>>> {
    let mut allowed = BTreeMap::<_, BTreeSet<_>>::new();
    for (login, words) in entries(&text_of(host, &path_in(host, LOGIN_KEYS_VARIABLE)?)) {
        allowed.entry(login).or_default().extend(words.iter().filter_map(|word| word.parse::<Address>().ok()));
    }
    Some(allowed)
}

/// Returns the paths of a host's files of logins, which a replica reads again when they change.
pub fn login_files(host: &Files) -> BTreeSet<String> {
    let named = [LOGIN_KEYS_VARIABLE, "OLLIN_PORTS_SCHEMA_FILE"].into_iter().filter_map(|variable| path_in(host, variable));
    named.chain(["cluster/secrets", "cluster/schemas"].map(str::to_owned)).collect()
}

/// Returns the path among a host's files that a setting names.
fn path_in(host: &Files, variable: &str) -> Option<String> {
    let variables = env_file::parse(&text_of(host, ".env"));
    Some(format!("cluster/{}", variables.get(variable)?.rsplit_once("/cluster/")?.1))
}

fn entries(text: &str) -> impl Iterator<Item = (String, Vec<&str>)> {
    ollin_text::lines(text).filter_map(|line| {
        let mut words = line.split('#').next()?.split([' ', '\t', ',']).filter(|word| !word.is_empty());
        Some((words.next()?.to_owned(), words.collect()))
    })
}

impl SourceFolder {
    /// Returns the schema version that each replica's files give to `login`, or `None` where no line applies.
    ///
    /// # Errors
    /// If a replica's files cannot be derived.
    pub fn schema_versions(&self, login: &str) -> Result<Vec<Option<i32>>> {
        let mut versions = Vec::new();
        for id in self.hosts_in_use() {
            let host = self.host_files(id)?;
            let text = text_of(&host, path_in(&host, "OLLIN_PORTS_SCHEMA_FILE").as_deref().unwrap_or("cluster/schemas"));
            let lines: BTreeMap<_, _> = entries(&text).collect();
            versions.push(lines.get(login).or(lines.get("*")).and_then(|words| words.first()?.parse::<i32>().ok()));
        }
        Ok(versions)
    }

    pub(super) fn has_login(&self, name: &str) -> bool {
        entries(&self.text(SECRETS_FILE)).any(|(login, _)| login == name)
    }

    /// Adds a login with a new secret, also to each host that has a file of secrets of its own.
    pub(super) fn add_login(&mut self, name: &str) {
        let line = format!("{name} {}\n", random_secret());
        self.files.entry(SECRETS_FILE.to_owned()).or_default();
        let is_own = |path: &str| path.starts_with("only-host-") && path.ends_with("/secrets");
        for (_, file) in self.files.iter_mut().filter(|(path, _)| *path == SECRETS_FILE || is_own(path)) {
            if !file.is_empty() && !file.ends_with(b"\n") {
                file.push(b'\n');
            }
            file.extend(line.bytes());
        }
    }

    /// Gives a node a new login with a new secret, and with the old login's keys and schema.
    pub(crate) fn replace_login(&mut self, name: &str) -> Result<()> {
        let node = self.description.nodes.get(name).with_context(|| format!("cluster.toml lists no node {name}"))?;
        ensure!(
            node.replaced_login.is_none(),
            "{name} does not use its last new secret yet: run `ollin cluster apply`, restart the node, and apply again"
        );
        let old = node.login.clone().unwrap_or_else(|| name.to_owned());
        let new = format!("{name}-{:.4}", random_secret());
        self.edit_login_files(|path, text| {
            let own = entries(text).filter(|(login, _)| *login == old).map(|(_, words)| words.join(" "));
            let values = if path == SECRETS_FILE { vec![random_secret()] } else { own.collect() };
            values.iter().fold(text.to_owned(), |text, value| format!("{}\n{new} {value}\n", text.trim_end()))
        })?;
        self.set_field(["nodes", name, "login"], value(new))?;
        self.set_field(["nodes", name, "replaced_login"], value(old))
    }

    /// Removes the lines of a node's replaced login.
    ///
    /// # Errors
    /// If the hosts' files cannot be derived.
    pub fn retire_replaced_login(&mut self, name: &str) -> Result<()> {
        let Some(old) = self.description.nodes.get(name).and_then(|node| node.replaced_login.clone()) else { return Ok(()) };
        self.edit_login_files(|_, text| {
            text.split_inclusive(['\n', '\r']).filter(|line| entries(line).all(|(login, _)| login != old)).collect()
        })?;
        self.history.retired_logins.insert(old);
        self.set_field(["nodes", name, "replaced_login"], Item::None)
    }

    fn edit_login_files(&mut self, change: impl Fn(&str, &str) -> String) -> Result<()> {
        for path in login_files(&self.host_files(self.first_host()?)?) {
            let path = path.replacen("cluster", ALL_HOSTS, 1);
            if self.files.contains_key(&path) {
                let text = change(&path, &self.text(&path));
                self.files.insert(path, text.into_bytes());
            }
        }
        Ok(())
    }
}
