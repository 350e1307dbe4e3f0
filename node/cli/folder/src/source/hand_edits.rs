//! Writes the result of `ollin cluster extend` into generated folders that the operator may have edited, and keeps those edits.

use std::collections::BTreeSet;

use anyhow::Result;
use ollin_text::lines;

use super::generated::{GeneratedFiles, is_hosts_list};
use super::members::NewHost;
use super::{Files, RenderedCluster, SourceFolder, disk, env_file, text_of};
use crate::settings::belongs_to_one_host;

impl SourceFolder {
    /// Takes the keys of a generated folder, in memory, if the operator has moved the description's own away.
    pub(crate) fn fall_back_on_generated_keys(&mut self) -> Result<()> {
        let Some(keys) = self.description.keys.clone() else { return Ok(()) };
        // With `without_publishers`, the hosts' folders lack keys that the nodes need.
        if self.files_in(&keys).next().is_none() && !self.description.without_publishers {
            for (path, contents) in disk::read_keys(&self.root.join(format!("host-{}", self.first_host()?)), "keys")? {
                self.saved.insert(path.replacen("keys", &keys, 1), contents.clone());
                self.files.insert(path.replacen("keys", &keys, 1), contents);
            }
        }
        Ok(())
    }

    /// Makes the change from `before` to `after` in the generated files, and returns the warnings.
    pub(crate) fn write_extension(
        &self,
        before: &RenderedCluster,
        after: &RenderedCluster,
        new_host: Option<NewHost>,
    ) -> Result<Vec<String>> {
        let old = &before.folder_files;
        let mut generated = GeneratedFiles::of(self);
        generated.recognise(old);
        let is_behind = |(path, file): &(&String, &Vec<u8>)| {
            !is_hosts_list(path) && !generated.is_edited(path) && generated.read(path).as_ref() != Some(file)
        };
        if let Some((path, _)) = old.iter().find(is_behind) {
            generated.warnings.push(format!(
                "generated files such as {path} have also got the description's earlier changes: deliver those too"
            ));
        }
        let present = BTreeSet::from_iter(disk::entry_names(&self.root)?);
        let outdated = self.underived_files(after)?;
        for (path, new) in &after.folder_files {
            let Some((subfolder, _)) = path.split_once('/') else {
                generated.write_unless_edited(path, new)?;
                continue;
            };
            let is_changed = old.get(path).is_some_and(|old| old != new);
            match generated.read(path) {
                None if is_hosts_list(path) && !is_changed => {}
                None if is_hosts_list(path) || !present.contains(subfolder) => generated.write(path, Some(new))?,
                // The operator has deleted this file, or has its contents under another name.
                None if generated.is_edited(path) => {}
                Some(edited) if generated.is_edited(path) => {
                    if is_changed {
                        generated.add_change(path, &edited, [&old[path], new])?;
                    }
                }
                None | Some(_) => generated.write(path, Some(new))?,
            }
        }
        for path in outdated.keys() {
            if !generated.is_edited(path) {
                generated.write(path, None)?;
            }
        }
        if let Some(new_host) = new_host.filter(|host| present.contains(&format!("host-{}", host.model)))
            && let Some(of_model) = before.replicas.get(&new_host.model)
        {
            self.repeat_edits(&mut generated, of_model, &after.replicas[&new_host.id], new_host)?;
        }
        generated.finish()
    }

    /// Repeats the edits of a new host's model in the new host's folder. Otherwise a key that was added by hand would be missing
    /// there, and a secret that was revoked by hand would work again. `of_model` and `of_new` are the two hosts' derived files.
    fn repeat_edits(&self, generated: &mut GeneratedFiles<'_>, of_model: &Files, of_new: &Files, host: NewHost) -> Result<()> {
        let [model, new] = [host.model, host.id].map(|id| format!("host-{id}"));
        let edited = super::earlier_release::read_generated(&self.root.join(&model))?;
        let settings = env_file::parse(&text_of(&edited, ".env"));
        let private = BTreeSet::from_iter(settings.iter().filter(|(name, value)| belongs_to_one_host(name, value)));
        let is_shared = |path: &&String| {
            let is_certificate = super::absorb::CERTIFICATE_FILES.contains(&path.trim_start_matches("cluster/"));
            let is_private = private.iter().any(|(_, value)| value.ends_with(path.as_str()));
            !is_certificate && !is_private && !["admin.key", "cluster/cluster.json", "cluster/ca.pem"].contains(&path.as_str())
        };
        for path in BTreeSet::from_iter(edited.keys().chain(of_model.keys()).filter(is_shared)) {
            if !generated.is_edited(&format!("{model}/{path}")) || edited.get(path) == of_model.get(path) {
                continue;
            }
            match path.as_str() {
                // The Compose file of an earlier release drops newer variables.
                "docker-compose.yml" => generated.warnings.push(format!(
                    "{new} has this release's docker-compose.yml: carry over your own changes from that of {model}"
                )),
                ".env" => {
                    let derived = env_file::parse(&text_of(of_model, path));
                    let mut wanted = settings.clone();
                    for (name, _) in private.iter().filter(|(name, value)| derived.get(*name) != Some(value)) {
                        generated
                            .warnings
                            .push(format!("the value of {name} belongs to {model}, and was not copied: set it in {new}/.env"));
                        wanted.remove(*name);
                        wanted.extend(derived.get(*name).map(|value| ((*name).clone(), value.clone())));
                    }
                    let text = env_file::with_changes(&text_of(of_new, path), &derived, &wanted)?;
                    generated.write_edited(&format!("{new}/{path}"), Some(&text.into_bytes()))?;
                }
                _ => {
                    generated
                        .warnings
                        .push(format!("{model}/{path} differs from the description, and {new} follows {model}: check it"));
                    generated.write_edited(&format!("{new}/{path}"), edited.get(path))?;
                }
            }
        }
        Ok(())
    }
}

impl GeneratedFiles<'_> {
    /// Makes the change between two derived `versions` of a file in its `edited` contents.
    fn add_change(&mut self, path: &str, edited: &[u8], versions: [&Vec<u8>; 2]) -> Result<()> {
        let edited = String::from_utf8_lossy(edited);
        let [old, new] = versions.map(|version| String::from_utf8_lossy(version));
        let merged = match path.rsplit_once('.').map(|(_, extension)| extension) {
            Some("env") => env_file::with_changes(&edited, &env_file::parse(&old), &env_file::parse(&new))?,
            // These are copies of files in the folder `certificates`.
            Some("pem" | "json") if path.contains("/cluster/") => return self.write(path, Some(versions[1])),
            Some(_) => return self.write_unless_edited(path, versions[1]),
            None => {
                self.warnings.push(format!("{path} differs from the description, and its other lines were kept: check them"));
                let has = |text: &str, line: &str| lines(text).any(|other| other.trim() == line.trim());
                let kept = lines(&edited).filter(|line| has(&new, line) || !has(&old, line));
                let added = lines(&new).filter(|line| !has(&old, line) && !has(&edited, line));
                kept.chain(added).flat_map(|line| [line, "\n"]).collect()
            }
        };
        self.write_edited(path, Some(&merged.into_bytes()))
    }
}
