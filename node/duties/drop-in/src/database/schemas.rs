//! Loads the schema file, which sets the schema version that each official node is told.
//!
//! A node starts only if the database has exactly the version of its own release, and never says which version that is. The file
//! has a line `NAME VERSION` for each node of a later schema than its family's first.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::{fs, io};

use ollin_protocol::official::Family;
use ollin_text::limit;
use parking_lot::Mutex;

use crate::secrets::Secrets;

/// The name that stands for every node without a line of its own.
const ALL_OTHERS: &str = "*";

/// The entries of the last valid version of the schema file. All connections share them, behind a lock that is held for a single
/// lookup.
pub(crate) struct NodeSchemas {
    file: SchemaFile,
    loaded: Mutex<LoadedEntries>,
}

/// The place of the schema file.
pub(crate) enum SchemaFile {
    /// The operator has named the file, so it must exist.
    Named(PathBuf),
    /// The file has its default place, and need not exist.
    Default(PathBuf),
    None,
}

/// The database schema that one node is shown.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct NodeSchema {
    pub(super) version: i32,
    /// The names of the migrations that count as applied, so that `aztec migrate-ha-db up` finds nothing to do.
    pub(super) migrations: Vec<String>,
}

#[derive(Clone, Debug)]
struct SchemaEntry {
    line: usize,
    schema: NodeSchema,
}

#[derive(Default)]
struct LoadedEntries {
    in_effect: BTreeMap<String, SchemaEntry>,
    last_read: BTreeMap<String, SchemaEntry>,
}

/// An error from loading the schema file. The message never quotes the file, which may be the secrets file by mistake.
#[derive(Debug, thiserror::Error)]
#[error("the schema file {} (OLLIN_PORTS_SCHEMA_FILE) cannot be used: {fault}", path.display())]
pub struct SchemaFileError {
    path: PathBuf,
    fault: SchemaFileFault,
}

#[derive(Debug, thiserror::Error)]
enum SchemaFileFault {
    #[error(transparent)]
    Io(#[from] io::Error),
    #[error("expected a regular file")]
    NotAFile,
    #[error("line {line}: {rule}")]
    Line { line: usize, rule: &'static str },
    #[error("this cluster signs for nodes of 4.x, which all have schema 1: remove the file's lines")]
    OtherFamily,
}

impl NodeSchemas {
    /// Creates the entries for `file`, which are empty until [`Self::refresh`] reads it.
    pub(crate) fn new(file: SchemaFile) -> Self {
        Self { file, loaded: Mutex::default() }
    }

    /// Reloads the file for a cluster of `family`, if that is known. On an error the previous entries stay in effect.
    ///
    /// A node's entry is removed only at the second read in a row that lacks it, because the file may be half-written.
    pub(crate) fn refresh(&self, family: Option<Family>) -> Result<(), SchemaFileError> {
        let (SchemaFile::Named(path) | SchemaFile::Default(path)) = &self.file else { return Ok(()) };
        let entries = match read(path) {
            Err(SchemaFileFault::Io(_)) if self.is_left_out() => Ok(BTreeMap::new()),
            Ok(entries) if !family.is_none_or(Family::has_later_schemas) && !entries.is_empty() => {
                Err(SchemaFileFault::OtherFamily)
            }
            entries => entries,
        };
        let entries = entries.map_err(|fault| SchemaFileError { path: path.clone(), fault })?;
        let mut loaded = self.loaded.lock();
        loaded.in_effect = std::mem::replace(&mut loaded.last_read, entries.clone());
        loaded.in_effect.extend(entries);
        Ok(())
    }

    /// Checks whether the operator does without the default file. A link whose target is missing does not show that, and neither
    /// does the loss of the directory from which entries were read. Both happen when a mount goes away.
    fn is_left_out(&self) -> bool {
        let SchemaFile::Default(path) = &self.file else { return false };
        let is_absent = path.symlink_metadata().is_err_and(|error| error.kind() == io::ErrorKind::NotFound);
        is_absent && (path.with_file_name(".").is_dir() || self.loaded.lock().in_effect.is_empty())
    }

    /// Returns a warning about the first line whose name is no login. Such a line does not make the file invalid, because the
    /// other nodes must keep their versions when one login is revoked. The name is not quoted, because it may be a secret.
    pub(super) fn unknown_login_warning(&self, secrets: Option<&Secrets>) -> Option<String> {
        let (SchemaFile::Named(path) | SchemaFile::Default(path)) = &self.file else { return None };
        let is_unknown = |name: &str| name != ALL_OTHERS && secrets.is_none_or(|secrets| secrets.login(name).is_none());
        let line = self.loaded.lock().last_read.iter().filter(|(name, _)| is_unknown(name)).map(|(_, entry)| entry.line).min()?;
        Some(format!(
            "line {line} of the schema file {} (OLLIN_PORTS_SCHEMA_FILE) has no effect, because its name is no login of \
             OLLIN_PORTS_SECRET_FILE: correct the name, write `*` for all other nodes, or remove the line",
            path.display()
        ))
    }

    /// Returns the schema for the node that has logged in as `login`.
    pub(super) fn of(&self, login: Option<&str>, family: Family) -> NodeSchema {
        let loaded = self.loaded.lock();
        let entry = login.into_iter().chain([ALL_OTHERS]).find_map(|name| loaded.in_effect.get(name));
        entry.filter(|_| family.has_later_schemas()).map_or_else(|| NodeSchema::first_of(family), |entry| entry.schema.clone())
    }
}

impl NodeSchema {
    fn first_of(family: Family) -> Self {
        let migrations = family.migrations().iter().map(ToString::to_string).collect();
        Self { version: family.schema_version(), migrations }
    }
}

fn read(path: &Path) -> Result<BTreeMap<String, SchemaEntry>, SchemaFileFault> {
    // Check the kind of file first, because opening a named pipe would block.
    if !fs::metadata(path)?.is_file() {
        return Err(SchemaFileFault::NotAFile);
    }
    parse(&ollin_text::read(path, limit::NODE_LIST)?)
}

fn parse(text: &str) -> Result<BTreeMap<String, SchemaEntry>, SchemaFileFault> {
    let is_plain =
        |word: &str| word.len() <= 63 && word.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"_-".contains(&byte));
    let is_migration =
        |word: &&str| is_plain(word) && word.split_once('_').is_some_and(|(number, _)| number.parse::<u64>().is_ok());
    let mut entries = BTreeMap::new();
    for (line, text) in (1..).zip(ollin_text::lines(text)) {
        let fault = |rule| SchemaFileFault::Line { line, rule };
        let words: Vec<_> = text.split_whitespace().take_while(|word| !word.starts_with('#')).collect();
        let (name, version, migrations) = match &words[..] {
            [] => continue,
            [name, version, migrations @ ..] if migrations.iter().all(is_migration) => (*name, version, migrations),
            _ => return Err(fault("expected `NAME VERSION`, optionally followed by migrations such as `3_add-expiry`")),
        };
        if name != ALL_OTHERS && !is_plain(name) {
            return Err(fault("expected a name of OLLIN_PORTS_SECRET_FILE, or `*` for all other nodes"));
        }
        let mut schema = NodeSchema::first_of(Family::V5);
        let version = version.parse().ok().filter(|version| *version >= schema.version);
        schema.version = version.ok_or_else(|| fault("expected the version that `ollin node check` prints, at least 2"))?;
        schema.migrations.extend(migrations.iter().map(ToString::to_string));
        if entries.insert(name.to_owned(), SchemaEntry { line, schema }).is_some() {
            return Err(fault("its name already appears in an earlier line: keep one line for each node"));
        }
    }
    Ok(entries)
}

#[cfg(test)]
mod tests;
