//! The files that an operator edits in the folder of `ollin cluster init`. Each host's files are derived from them.
//!
//! [`SourceFolder`] holds them in memory, so that a dry run can change them without writing anything.

mod absorb;
mod access_keys;
mod applied;
mod before_move;
mod checks;
mod description;
pub(crate) mod disk;
mod earlier_release;
pub mod env_file;
mod generated;
mod hand_edits;
mod held_key;
mod keys;
mod layout;
mod log_limits;
pub mod logins;
mod lost_lines;
pub(crate) mod members;
pub(crate) mod monitoring;
mod new_cluster;
mod node_files;
mod node_flag;
mod node_keystore;
mod node_layout;
mod node_override;
mod node_variables;
pub(crate) mod old_keys;
mod publishers;
mod remote_keys;
mod render;
mod renewal;
mod validation;
mod way_back;

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

pub use absorb::{FileChanges, must_be_equal};
pub use access_keys::ADMIN_KEY_HASH;
use anyhow::{Context, Result, ensure};
pub use applied::{AppliedFolder, FetchedEdits};
use before_move::BEFORE_MOVE_FILE;
pub use before_move::{BeforeMove, NodeKeys};
pub use checks::COMPANION_SETTINGS;
pub use description::{DESCRIPTION_FILE, Description, HostDescription, NodeDescription, Standing};
pub use log_limits::FileLogDriver;
pub use node_files::{HOST_OVERRIDE_FILE, NODE_KEYS, OVERRIDE_FILE, RenderedNode};
pub use node_flag::{FlagEffect, NodeFlag};
pub use node_layout::{NodeLayout, NodeNetwork};
pub use node_override::{
    COMPANION_SERVICE, CompanionNetwork, CompanionService, NodeOverride, environment_of, is_generated_override, node_variables,
    parse_yaml,
};
pub use node_variables::{AccountList, NodeVariables};
use ollin_consensus::ClusterFile;
pub use render::RenderedCluster;
pub use renewal::{CERTIFICATE, Renewal, is_certificate_file};
use serde::{Deserialize, Serialize};
use toml_edit::DocumentMut;
pub use way_back::{
    Destination, ReleaseLimits, SLOTS_AHEAD, SlotTimes, WAY_BACK_FOLDER, WayBackRecord, WayBackStage, has_way_back_notice,
};

use crate::assignment::SettingOrigin;

/// The folder of the files that every host gets.
const ALL_HOSTS: &str = "all-hosts";
const CLUSTER_FILE: &str = "certificates/cluster.json";
const HISTORY_FILE: &str = ".applied.json";
/// The file that says which node pays with each publisher.
const PUBLISHERS_FILE: &str = "publishers.txt";
const SECRETS_FILE: &str = "all-hosts/secrets";
/// The file with a hash of the keystores whose passwords were last found to be right.
const CHECKED_KEYS_FILE: &str = ".checked-keys";
/// The file of the publishers that a command has made, until a finished one has asked the operator to fund them.
const UNFUNDED_FILE: &str = ".unfunded";

/// The contents of files, by their relative paths.
pub type Files = BTreeMap<String, Vec<u8>>;

pub struct SourceFolder {
    root: PathBuf,
    description: Description,
    cluster: ClusterFile,
    files: Files,
    /// The files as they are on the disk.
    saved: Files,
    pub history: ApplyHistory,
    origin: SettingOrigin,
    /// The operator's own path of each file that `ollin cluster init` copies into the folder.
    copied_from: BTreeMap<String, PathBuf>,
    /// The files of settings that the hosts were seen to have, by their paths among the generated files.
    applied_settings: BTreeMap<String, String>,
    /// The variables that each node has from an earlier cluster's files. It keeps them until it is moved to this one.
    inherited_variables: BTreeMap<String, env_file::EnvVariables>,
    /// The lines of `publishers.txt` that the hosts were seen to have got.
    applied_owners: publishers::AccountOwners,
}

/// The facts that `ollin cluster apply` keeps in the folder.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ApplyHistory {
    /// The ids of the runs that this copy of the folder knows. A host that names another run has got its files from a newer copy.
    pub runs: BTreeSet<String>,
    /// True once no official node can sign through its old database.
    pub is_old_database_closed: bool,
    /// True once `ollin cluster migrate` has passed its checks, and may have locked the old table.
    pub has_begun_migration: bool,
    /// The logins whose nodes have switched to a newer one.
    pub retired_logins: BTreeSet<String>,
    /// The ids that the cluster had before each `cluster recover`.
    #[serde(default)]
    pub retired_clusters: BTreeSet<String>,
    /// The hash of each file as this copy has last applied or fetched it. A file with another hash is a change of its own.
    #[serde(default)]
    pub applied_hashes: BTreeMap<String, String>,
    /// The edits that this copy has fetched, by the host's name.
    #[serde(default)]
    pub fetched: BTreeMap<String, FetchedEdits>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub way_back: Option<WayBackRecord>,
    /// The nodes whose hosts were last seen to have Ollin's Compose file as [`HOST_OVERRIDE_FILE`].
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub renamed_overrides: BTreeSet<String>,
    /// True once a command in this folder has seen the created cluster. Replicas without a log have then lost it.
    #[serde(default)]
    pub is_created: bool,
    /// The renewal of a certificate that a run has begun, and that the next run must finish.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub renewal: Option<Renewal>,
    /// The hosts whose Docker was last seen to write logs to files, by their generated folders.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub log_drivers: BTreeMap<String, FileLogDriver>,
}

impl SourceFolder {
    /// Checks whether `ollin cluster apply` has worked in the folder `root`.
    pub fn has_been_applied(root: &Path) -> bool {
        root.join(HISTORY_FILE).is_file()
    }

    /// Reads a folder that has a `cluster.toml`. Its keys are checked only by [`Self::render`].
    ///
    /// # Errors
    /// If a file is missing or invalid.
    pub fn open(root: &Path) -> Result<Self> {
        let text = disk::read(&root.join(DESCRIPTION_FILE))?;
        let mut folder = Self::with_description(root, text)?;
        let own = folder.description.hosts.keys().map(|id| format!("only-host-{id}"));
        for name in own.chain([ALL_HOSTS.to_owned()]) {
            folder.files.extend(disk::read_folder(root, &name)?);
        }
        if let Some(keys) = &folder.description.keys {
            folder.files.extend(disk::read_keys(root, keys)?);
        }
        for name in [PUBLISHERS_FILE, HISTORY_FILE, CHECKED_KEYS_FILE, UNFUNDED_FILE, BEFORE_MOVE_FILE]
            .into_iter()
            .chain([access_keys::METRICS_KEY_RECORD])
            .filter(|name| root.join(name).exists())
        {
            folder.files.insert(name.to_owned(), disk::read(&root.join(name))?);
        }
        if let Some(history) = folder.files.get(HISTORY_FILE) {
            let remedy = || format!("{HISTORY_FILE} is damaged: delete it, and run `ollin cluster apply --fetch`");
            folder.history = serde_json::from_slice(history).with_context(remedy)?;
        }
        folder.saved = folder.files.clone();
        Ok(folder)
    }

    /// Reads the admin key and the certificates, which the folders of all releases have.
    fn with_description(root: &Path, text: Vec<u8>) -> Result<Self> {
        let description = Description::parse(&text)?;
        let cluster = ClusterFile::load(&root.join(CLUSTER_FILE))?;
        let mut saved = Files::new();
        for name in ["admin.key", "certificates/ca.pem", CLUSTER_FILE] {
            saved.insert(name.to_owned(), disk::read(&root.join(name))?);
        }
        for id in description.hosts.keys() {
            ensure!(
                cluster.replicas.iter().any(|replica| replica.id.get() == *id),
                "{DESCRIPTION_FILE} lists host {id}, which {CLUSTER_FILE} lacks: add hosts with `ollin cluster extend`"
            );
            saved.extend(disk::read_folder(root, &format!("certificates/replica-{id}"))?);
        }
        let mut files = saved.clone();
        files.insert(DESCRIPTION_FILE.to_owned(), text);
        Ok(Self {
            root: root.to_owned(),
            description,
            cluster,
            files,
            saved,
            history: ApplyHistory::default(),
            origin: SettingOrigin::Description,
            copied_from: BTreeMap::new(),
            applied_settings: BTreeMap::new(),
            inherited_variables: BTreeMap::new(),
            applied_owners: BTreeMap::new(),
        })
    }

    pub fn root(&self) -> &Path {
        &self.root
    }

    pub const fn description(&self) -> &Description {
        &self.description
    }

    pub const fn cluster(&self) -> &ClusterFile {
        &self.cluster
    }

    /// Returns the files that [`Self::save`] would write or remove.
    pub fn unsaved(&self) -> BTreeSet<String> {
        self.files
            .keys()
            .chain(self.saved.keys())
            .filter(|name| self.files.get(*name) != self.saved.get(*name))
            .cloned()
            .collect()
    }

    /// Writes the changed files, and keeps their earlier versions in the folder `.replaced`.
    ///
    /// # Errors
    /// If a file cannot be written.
    pub fn save(&mut self) -> Result<()> {
        if self.history != ApplyHistory::default() {
            self.files.insert(HISTORY_FILE.to_owned(), serde_json::to_vec_pretty(&self.history)?);
        }
        let mut names = Vec::from_iter(self.unsaved());
        // These two files say that the others are complete, so they come last.
        names.sort_by_key(|name| (name == HISTORY_FILE, name == DESCRIPTION_FILE));
        for name in names {
            if !name.starts_with('.') {
                disk::keep_copy(&self.root, &name)?;
            }
            disk::replace(&self.root.join(&name), self.files.get(&name))?;
        }
        self.saved = self.files.clone();
        Ok(())
    }

    /// Changes `cluster.toml`, and keeps its comments.
    fn edit(&mut self, change: impl FnOnce(&mut DocumentMut)) -> Result<()> {
        let mut document: DocumentMut = self.text(DESCRIPTION_FILE).parse()?;
        change(&mut document);
        let text = document.to_string().into_bytes();
        self.description = Description::parse(&text)?;
        self.files.insert(DESCRIPTION_FILE.to_owned(), text);
        Ok(())
    }

    fn text(&self, name: &str) -> String {
        text_of(&self.files, name)
    }

    /// Returns the names and contents of the files in one subfolder.
    fn files_in<'a>(&'a self, folder: &str) -> impl Iterator<Item = (&'a str, &'a Vec<u8>)> + use<'a> {
        let prefix = format!("{folder}/");
        self.files.iter().filter_map(move |(path, contents)| Some((path.strip_prefix(&prefix)?, contents)))
    }
}

/// Returns a file's text, which is empty if the file is missing.
pub fn text_of(files: &Files, name: &str) -> String {
    files.get(name).map(|bytes| String::from_utf8_lossy(bytes).trim_start_matches('\u{feff}').to_owned()).unwrap_or_default()
}

/// Returns a SHA-256 hash as `sha256sum` prints it.
pub fn sha256(bytes: impl AsRef<[u8]>) -> String {
    hex::encode(<sha2::Sha256 as sha2::Digest>::digest(bytes))
}

fn random_secret() -> String {
    hex::encode(rand::random::<[u8; 32]>())
}
