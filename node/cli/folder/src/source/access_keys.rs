//! Derives the hashes that the replicas get from the folder's `admin.key` and `metrics.key`.

use anyhow::{Context, Result, ensure};
use toml_edit::{DocumentMut, Item, value};

use super::monitoring::{METRICS_KEY_FILE, METRICS_KEY_HASH};
use super::{SourceFolder, disk, sha256};

pub const ADMIN_KEY_HASH: &str = "AZTEC_ADMIN_API_KEY_HASH";
/// The file with the hash of the `metrics.key` that this copy of the folder has last seen. The key reaches no host, so only this
/// record tells a new key from an old one that another copy, or an edit of `cluster.toml`, has replaced.
pub(super) const METRICS_KEY_RECORD: &str = ".metrics-key";

impl SourceFolder {
    /// Makes a new `admin.key` or `metrics.key` replace the hash in `cluster.toml`, in memory. Returns what the operator must do.
    ///
    /// # Errors
    /// If a file holds something other than one key.
    pub fn take_new_access_keys(&mut self) -> Result<Vec<String>> {
        let applied = self.history.applied_hashes.get("admin.key");
        if applied.is_some_and(|applied| *applied != sha256(&self.files["admin.key"])) && !self.named(ADMIN_KEY_HASH).is_empty() {
            self.edit(|document| remove_setting(document, ADMIN_KEY_HASH))?;
        }
        let path = self.root.join(METRICS_KEY_FILE);
        if !path.exists() {
            return Ok(Vec::new());
        }
        let hash = hash_of_key(METRICS_KEY_FILE, &disk::read(&path)?)?;
        let named = self.named(METRICS_KEY_HASH);
        let is_named = named.contains(&&hash);
        let last_seen = self.files.get(METRICS_KEY_RECORD).map(Vec::as_slice);
        if last_seen.is_none() && !named.is_empty() && !is_named {
            return Ok(vec![format!(
                "{METRICS_KEY_FILE} is not the key that cluster.toml names. To deliver it, delete {METRICS_KEY_HASH} from cluster.toml. \
                 If it is an old key, delete the file"
            )]);
        }
        if last_seen != Some(hash.as_bytes()) && !is_named {
            self.edit(|document| {
                remove_setting(document, METRICS_KEY_HASH);
                document["settings"].or_insert(toml_edit::table())[METRICS_KEY_HASH] = value(&hash);
            })?;
        }
        self.files.insert(METRICS_KEY_RECORD.to_owned(), hash.into_bytes());
        Ok(Vec::new())
    }

    /// Returns the hash of `admin.key`.
    ///
    /// # Errors
    /// If that file holds something other than one key.
    pub fn admin_key_hash(&self) -> Result<String> {
        hash_of_key("admin.key", &self.files["admin.key"])
    }

    /// Returns the values that `cluster.toml` gives a setting, for all replicas or for one.
    fn named(&self, setting: &str) -> Vec<&String> {
        let tables = self.description.hosts.values().map(|host| &host.settings).chain([&self.description.settings]);
        tables.filter_map(|table| table.get(setting)).collect()
    }
}

/// Returns the hash of the key in the file `name`. An empty file must not become a key that everybody knows.
fn hash_of_key(name: &str, contents: &[u8]) -> Result<String> {
    let text = ollin_text::decode(contents).with_context(|| format!("{name} cannot be read"))?;
    let key = text.trim();
    let remedy = format!("write a new one with `openssl rand -hex 32 > {name}`");
    ensure!(
        !key.is_empty() && !key.contains(char::is_control),
        "{name} holds {}, expected only the key: {remedy}",
        ollin_text::key::describe(key)
    );
    Ok(sha256(key))
}

fn remove_setting(document: &mut DocumentMut, setting: &str) {
    let remove = |parent: &mut Item| {
        let settings = parent.as_table_like_mut().and_then(|parent| parent.get_mut("settings")?.as_table_like_mut());
        settings.and_then(|settings| settings.remove(setting));
    };
    remove(document.as_item_mut());
    document["hosts"].as_table_like_mut().into_iter().flat_map(|hosts| hosts.iter_mut()).for_each(|(_, host)| remove(host));
}
