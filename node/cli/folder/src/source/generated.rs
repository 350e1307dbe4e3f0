//! Writes the generated files into the operator's folder, and records their hashes, so that an edit can be told from an old version.

use std::collections::BTreeMap;

use anyhow::Result;
use ollin_drop_in::CompanionConfig;

use super::{Files, NODE_KEYS, RenderedCluster, SourceFolder, disk, sha256};

const RECORD_FILE: &str = ".generated.json";

/// One update of the generated files.
pub(super) struct GeneratedFiles<'a> {
    folder: &'a SourceFolder,
    /// The hash of the version that was last derived, by each file's path.
    record: BTreeMap<String, String>,
    pub(super) warnings: Vec<String>,
}

impl SourceFolder {
    /// Brings the generated files up to date, and returns the warnings. An edited file of a host or a node is replaced, and kept in
    /// `.replaced`. Any other edited file stays.
    ///
    /// # Errors
    /// If a file cannot be written.
    pub fn write_generated(&self, rendered: &RenderedCluster) -> Result<Vec<String>> {
        let mut generated = GeneratedFiles::of(self);
        for (path, contents) in &rendered.folder_files {
            if !path.contains('/') {
                generated.write_unless_edited(path, contents)?;
            } else if !is_hosts_list(path) || self.root.join(path).exists() {
                generated.write(path, Some(contents))?;
            }
        }
        for path in self.underived_files(rendered)?.keys() {
            if path.starts_with("host-") && generated.is_edited(path) {
                generated.warnings.push(format!("{path} is not in the description, so it has moved to the folder .replaced"));
            }
            generated.write(path, None)?;
        }
        generated.finish()
    }

    /// Returns the keys and other files that a host would read from its generated folder, and that are no longer derived.
    pub(super) fn underived_files(&self, rendered: &RenderedCluster) -> Result<Files> {
        let mut files = Files::new();
        for id in rendered.replicas.keys() {
            files.extend(disk::read_folder(&self.root, &format!("host-{id}/cluster"))?);
            if self.description.keys.is_some() {
                files.extend(disk::read_keys(&self.root, &format!("host-{id}/keys"))?);
            }
        }
        for name in rendered.nodes.keys() {
            files.extend(disk::read_keys(&self.root, &format!("{name}/{NODE_KEYS}"))?);
        }
        files.retain(|path, _| !rendered.folder_files.contains_key(path));
        Ok(files)
    }
}

impl<'a> GeneratedFiles<'a> {
    /// Reads the record. Without a valid one, every file that differs counts as edited.
    pub(super) fn of(folder: &'a SourceFolder) -> Self {
        let record = disk::read(&folder.root.join(RECORD_FILE)).ok().and_then(|record| serde_json::from_slice(&record).ok());
        Self { folder, record: record.unwrap_or_default(), warnings: Vec::new() }
    }

    /// Records each file that has the contents in `derived` as unedited. Without a record, any other counts as edited or deleted.
    pub(super) fn recognise(&mut self, derived: &Files) {
        let lacks_record = self.record.is_empty();
        for (path, contents) in derived {
            if lacks_record || self.read(path).as_ref() == Some(contents) {
                self.record.insert(path.clone(), sha256(contents));
            }
        }
    }

    pub(super) fn read(&self, path: &str) -> Option<Vec<u8>> {
        disk::read(&self.folder.root.join(path)).ok()
    }

    /// Checks whether somebody has changed, added or deleted a file.
    pub(super) fn is_edited(&self, path: &str) -> bool {
        self.read(path).map(sha256).as_ref() != self.record.get(path)
    }

    /// Writes a derived file, or removes one.
    pub(super) fn write(&mut self, path: &str, contents: Option<&Vec<u8>>) -> Result<()> {
        match contents {
            Some(contents) => self.record.insert(path.to_owned(), sha256(contents)),
            None => self.record.remove(path),
        };
        self.write_edited(path, contents)
    }

    /// Writes or removes a file, which counts as edited afterwards unless it is the recorded version.
    pub(super) fn write_edited(&self, path: &str, contents: Option<&Vec<u8>>) -> Result<()> {
        if self.read(path).as_ref() == contents {
            return Ok(());
        }
        disk::keep_copy(&self.folder.root, path)?;
        disk::replace(&self.folder.root.join(path), contents)
    }

    /// Writes a derived file. If the operator has edited it, a changed version goes beside it, with a warning.
    pub(super) fn write_unless_edited(&mut self, path: &str, contents: &Vec<u8>) -> Result<()> {
        let is_ours =
            |present: Vec<u8>| present == *contents || !self.is_edited(path) || self.folder.is_earlier_monitoring_file(&present);
        if self.read(path).is_none_or(is_ours) {
            return self.write(path, Some(contents));
        }
        if self.record.insert(path.to_owned(), sha256(contents)) != Some(sha256(contents)) {
            self.warnings.push(format!("{path} may have edits of yours, so it stays as it is: compare it with {path}.new"));
            self.write_edited(&format!("{path}.new"), Some(contents))?;
        }
        Ok(())
    }

    pub(super) fn finish(self) -> Result<Vec<String>> {
        disk::replace(&self.folder.root.join(RECORD_FILE), Some(&serde_json::to_vec_pretty(&self.record)?))?;
        Ok(self.warnings)
    }
}

/// Checks whether a file is a companion's list of hosts. That list is first written when the hosts change, because an edit of the
/// list in `companion.env` has no effect from then on.
pub(super) fn is_hosts_list(path: &str) -> bool {
    path.ends_with(CompanionConfig::HOSTS_FILE_NAME)
}
