//! Reads the folder of `ollin cluster init`, and collects the changes to it in a temporary folder.

use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, anyhow, ensure};
use ollin_consensus::{ClusterFile, MemberKind};
use ollin_drop_in::{CompanionConfig, ReplicaHost};
use tempfile::TempDir;

use crate::arguments::{ClusterUse, Host};
use crate::runtime::Runtime;

pub(crate) struct ClusterFolder {
    root: PathBuf,
    staging: TempDir,
    pub(crate) cluster: ClusterFile,
    /// The replicas that have a folder `host-N`. There is at least one.
    pub(crate) host_ids: Vec<u64>,
    /// The folders of the official nodes, relative to the root.
    pub(crate) nodes: Vec<PathBuf>,
}

impl ClusterFolder {
    pub(crate) fn open(root: &Path) -> Result<Self> {
        let remedy =
            || format!("{} is not a complete folder of `ollin cluster init`: name that folder with --out", root.display());
        let cluster = ClusterFile::load(&root.join("certificates/cluster.json")).with_context(remedy)?;
        let full = cluster.replicas.iter().filter(|replica| replica.kind == MemberKind::Full).map(|replica| replica.id.get());
        let host_ids = Vec::from_iter(full.filter(|id| root.join(format!("host-{id}/.env")).is_file()));
        ensure!(!host_ids.is_empty(), "no folder host-N has a file .env, so {}", remedy());
        let mut nodes = entry_names(root)?;
        nodes.retain(|name| root.join(name).join("companion/companion.env").is_file());
        let staging = tempfile::Builder::new().prefix(".ollin-extend").tempdir_in(root);
        let staging = staging.with_context(|| format!("the folder {} cannot be written", root.display()))?;
        Ok(Self { root: root.to_owned(), staging, cluster, host_ids, nodes })
    }

    pub(crate) fn path(&self, name: impl AsRef<Path>) -> PathBuf {
        self.root.join(name)
    }

    /// Returns the path at which the new version of a file is written.
    pub(crate) fn staged(&self, name: impl AsRef<Path>) -> PathBuf {
        self.staging.path().join(name)
    }

    pub(crate) fn read(&self, name: impl AsRef<Path>) -> Result<String> {
        let path = self.path(name);
        ollin_text::read(&path).with_context(|| format!("{} cannot be read", path.display()))
    }

    pub(crate) fn require_absent(&self, name: &str) -> Result<()> {
        ensure!(
            self.path(name).symlink_metadata().is_err(),
            "{} exists already: move it away if it is unused",
            self.path(name).display()
        );
        Ok(())
    }

    pub(crate) fn usage(&self) -> ClusterUse {
        if self.first_host_has("cluster/secrets") { ClusterUse::Signing } else { ClusterUse::Sequencer }
    }

    pub(crate) fn runtime(&self) -> Runtime {
        if self.first_host_has("docker-compose.yml") { Runtime::Compose } else { Runtime::Systemd }
    }

    /// Returns the path of the folder `cluster` on a host that runs.
    pub(crate) fn remote_cluster_folder(&self) -> String {
        match self.runtime() {
            Runtime::Compose => format!("~/{}/cluster", self.usage().remote_folder()),
            Runtime::Systemd => Runtime::Systemd.cluster_directory().to_owned(),
        }
    }

    /// Returns the address of a replica that has a host's folder.
    pub(crate) fn host(&self, id: u64) -> Result<Host> {
        let listed = self.cluster.replicas.iter().find(|replica| replica.id.get() == id && self.host_ids.contains(&id));
        let listed =
            listed.with_context(|| format!("replica {id} has no folder host-{id}, expected one of {:?}", self.host_ids))?;
        Host::parse(&listed.address).map_err(|rule| anyhow!("replica {id} has the address {}, {rule}", listed.address))
    }

    /// Returns the hosts that the companion in a node's folder uses, written as in [`Host::name`].
    pub(crate) fn companion_hosts(&self, node: &Path) -> Result<Vec<String>> {
        let file = node.join("companion").join(CompanionConfig::HOSTS_FILE_NAME);
        let text = if self.path(&file).exists() {
            self.read(file)?
        } else {
            value_of(&self.read(node.join("companion/companion.env"))?, "OLLIN_REPLICA_HOSTS").unwrap_or_default()
        };
        let hosts = ReplicaHost::parse_file(&text)
            .map_err(|fault| anyhow!("correct the list of replicas in {}: {fault}", node.display()))?;
        hosts.iter().map(|host| Ok(Host::parse(&host.to_string()).map_err(anyhow::Error::msg)?.name)).collect()
    }

    /// Returns a warning for each node's folder that lists a host which no replica has. The operator may have edited the list on
    /// the node's host, so this folder's copy may be outdated.
    pub(crate) fn outdated_list_warnings(&self) -> Result<Vec<String>> {
        let replicas = self.cluster.replicas.iter().filter_map(|replica| Host::parse(&replica.address).ok());
        let known = Vec::from_iter(replicas.map(|host| host.name));
        let mut warnings = Vec::new();
        for node in &self.nodes {
            if let Some(unknown) = self.companion_hosts(node)?.iter().find(|host| !known.contains(host)) {
                warnings.push(format!(
                    "{} lists {unknown}, which is no replica's address: check each new list of hosts before you use it",
                    node.display()
                ));
            }
        }
        Ok(warnings)
    }

    /// Moves the staged files into place.
    pub(crate) fn commit(self) -> Result<()> {
        merge(self.staging.path(), &self.root)
    }

    fn first_host_has(&self, file: &str) -> bool {
        self.path(format!("host-{}/{file}", self.host_ids[0])).exists()
    }
}

/// Returns the variable that a line of an environment file sets, with its value.
pub(crate) fn assignment(line: &str) -> Option<(&str, String)> {
    let (name, value) = line.trim().trim_start_matches("export ").split_once('=').filter(|(name, _)| !name.starts_with('#'))?;
    Some((name.trim(), ollin_text::unquoted(value)))
}

/// Returns the last value that an environment file gives to `variable`, unless it is empty.
pub(crate) fn value_of(file: &str, variable: &str) -> Option<String> {
    let (_, value) = file.lines().filter_map(assignment).rfind(|(name, _)| *name == variable)?;
    Some(value).filter(|value| !value.is_empty())
}

pub(crate) fn entry_names(folder: &Path) -> Result<Vec<PathBuf>> {
    let entries = fs::read_dir(folder).with_context(|| format!("{} cannot be read", folder.display()))?;
    let mut names = entries.map(|entry| Ok(entry?.file_name().into())).collect::<Result<Vec<PathBuf>>>()?;
    names.sort();
    Ok(names)
}

fn merge(from: &Path, to: &Path) -> Result<()> {
    if from.is_dir() && to.is_dir() {
        return entry_names(from)?.iter().try_for_each(|name| merge(&from.join(name), &to.join(name)));
    }
    fs::rename(from, to).with_context(|| format!("{} cannot be written", to.display()))
}
