//! Writes the files of a new cluster. Only the user who runs the command can read them.

use std::fs::{self, DirBuilder, File};
use std::io::Write;
use std::os::unix::fs::{DirBuilderExt, OpenOptionsExt};
use std::path::Path;

use anyhow::{Context, Result};
use ollin_consensus::MemberKind;
use ollin_consensus::certificates::{self, NewReplica};
use ollin_drop_in::{CompanionConfig, database_name, signer_token};
use ollin_protocol::units::ReplicaId;
use sha2::{Digest, Sha256};

use crate::arguments::{ClusterUse, Host, InitArgs};
use crate::checks::keystore_files;
use crate::runtime::Runtime;
use crate::settings::{self, HostSettings, SharedValues};
use crate::{monitoring, publishers};

pub(crate) const COMPOSE_FILE: &str = include_str!("../../../../deploy/compose.operator.yml");
pub(crate) const COMPOSE_SIGNING: &str = include_str!("../../../../deploy/compose.signing.yml");
pub(crate) const COMPOSE_COMPANION: &str = include_str!("../../../../deploy/compose.companion.yml");
pub(crate) const COMPOSE_START: &str = include_str!("../../../../deploy/init/start-compose");
/// The script that runs `ollin` from the image.
pub const OLLIN_SCRIPT: &str = include_str!("../../../../deploy/ollin");
pub(crate) const SYSTEMD_START: &str = include_str!("../../../../deploy/init/start-systemd");
pub(crate) const SYSTEMD_SIGNING: &str = include_str!("../../../../deploy/init/signing.conf");
pub(crate) const COMPOSE_START_COMPANION: &str = include_str!("../../../../deploy/init/start-companion-compose");
pub(crate) const SYSTEMD_START_COMPANION: &str = include_str!("../../../../deploy/init/start-companion-systemd");
/// The beginning of the script `start-hosts`, to which a line for each host is appended.
const START_HOSTS: &str = include_str!("../../../../deploy/init/start-hosts");

pub(crate) const FILE_MODE: u32 = 0o600;
/// The mode of scripts and folders.
pub(crate) const EXECUTABLE_MODE: u32 = 0o700;

pub(crate) struct WrittenCluster {
    pub(crate) id: String,
    /// The settings of each host, in the order of `--hosts`.
    pub(crate) settings: Vec<HostSettings>,
}

/// An official node with the secret by which it logs in.
pub(crate) struct Node<'a> {
    pub(crate) name: &'a str,
    pub(crate) secret: String,
}

/// The facts about the cluster from which a node's folder is written.
pub(crate) struct NodeLayout {
    pub(crate) hosts: Vec<String>,
    pub(crate) database: String,
    pub(crate) database_port: String,
    pub(crate) signer_port: Option<String>,
    pub(crate) runtime: Runtime,
}

/// Writes `admin.key`, `certificates`, `start-hosts`, a folder `host-N` for each host, and a folder for each official node into
/// `root`.
pub(crate) fn write(root: &Path, arguments: &InitArgs, chain_id: u64) -> Result<WrittenCluster> {
    let (authority, hosts) = (root.join("certificates"), (1..).zip(&arguments.hosts));
    let replicas = hosts.clone().map(|(id, host)| NewReplica {
        replica: ReplicaId::new(id),
        address: format!("{}:{}", host.name, host.port),
        kind: MemberKind::Full,
    });
    let cluster = certificates::create(&authority, &replicas.collect::<Vec<_>>())?;
    for replica in &cluster.replicas {
        certificates::for_ports(&authority, replica, &arguments.port_names)?;
    }
    let admin_key = random_secret();
    write_file(&root.join("admin.key"), FILE_MODE, &admin_key)?;
    let shared = SharedValues {
        chain_id,
        admin_key_hash: hex::encode(Sha256::digest(&admin_key)),
        metrics_key_hash: monitoring::write(root, arguments)?,
    };
    let nodes: Vec<_> = arguments.node_names().into_iter().map(|name| Node { name, secret: random_secret() }).collect();

    let mut written = Vec::new();
    for (id, host) in hosts {
        let (folder, own) = (root.join(format!("host-{id}")), settings::of_host(arguments, &shared, id, host)?);
        write_file(&folder.join(".env"), FILE_MODE, settings::format(&own.variables)?)?;
        write_file(&folder.join("admin.key"), FILE_MODE, &admin_key)?;
        for certificate in fs::read_dir(authority.join(format!("replica-{id}")))? {
            copy_into(&certificate?.path(), &folder.join("cluster"))?;
        }
        write_host_files(&folder, arguments, &nodes)?;
        for copy in &own.copies {
            let unreadable = || format!("{} names {}, which cannot be read", copy.variable, copy.source.display());
            write_file(&folder.join("cluster").join(copy.name()), FILE_MODE, fs::read(&copy.source).with_context(unreadable)?)?;
        }
        written.push(own);
    }
    let layout = NodeLayout {
        hosts: arguments.hosts.iter().map(|host| host.name.clone()).collect(),
        database: database_name(&cluster.cluster_id),
        database_port: settings::node_ports(arguments).0.to_string(),
        signer_port: arguments.keystore.is_some().then(|| settings::node_ports(arguments).1.to_string()),
        runtime: arguments.runtime(),
    };
    for node in &nodes {
        let folder = root.join(node.name);
        copy_into(&authority.join("ca.pem"), &folder.join("companion"))?;
        write_node_files(&folder, &layout, node)?;
    }
    write_file(
        &root.join("start-hosts"),
        EXECUTABLE_MODE,
        start_hosts_script((1..).zip(&arguments.hosts), arguments.usage, arguments.runtime()),
    )?;
    Ok(WrittenCluster { id: cluster.cluster_id, settings: written })
}

/// Returns the script that copies the folders to the hosts. A host's name needs no quotes, because it is a DNS name or an IP
/// address.
pub(crate) fn start_hosts_script<'a>(
    hosts: impl IntoIterator<Item = (u64, &'a Host)>,
    usage: ClusterUse,
    runtime: Runtime,
) -> String {
    let (remote, image) = (usage.remote_folder(), if runtime == Runtime::Systemd { "" } else { " ollin:latest" });
    let mut lines = vec![START_HOSTS.to_owned()];
    for (id, host) in hosts {
        lines.push(format!("start_replica {} host-{id} {remote}{image}\n", host.name.trim_matches(['[', ']'])));
    }
    lines.concat()
}

/// Writes the files that are the same for all hosts.
fn write_host_files(folder: &Path, arguments: &InitArgs, nodes: &[Node<'_>]) -> Result<()> {
    for file in arguments.keystore.as_deref().map(keystore_files).transpose()?.unwrap_or_default() {
        // A replica reads only the files in its folder of keys whose names end in `.json`.
        let name = file.with_extension("json");
        let copy = folder.join("keys").join(name.file_name().context("the keystore has no file name")?);
        let mut contents = fs::read(&file)?;
        // A replica skips a hidden file that is no keystore, such as `._keystore.json` from macOS.
        let is_hidden = file.file_name().is_some_and(|name| name.as_encoded_bytes().starts_with(b"."));
        if arguments.without_publishers && (!is_hidden || String::from_utf8_lossy(&contents).contains(r#""schemaVersion""#)) {
            contents = publishers::remove_from(contents).with_context(|| format!("{} is not JSON", file.display()))?;
        }
        write_file(&copy, FILE_MODE, contents)?;
    }
    if arguments.systemd {
        write_file(&folder.join("start"), EXECUTABLE_MODE, SYSTEMD_START)?;
    } else {
        write_file(&folder.join("start"), EXECUTABLE_MODE, COMPOSE_START)?;
        write_file(&folder.join("ollin"), EXECUTABLE_MODE, OLLIN_SCRIPT)?;
        write_file(&folder.join("docker-compose.yml"), FILE_MODE, COMPOSE_FILE)?;
    }
    if arguments.usage == ClusterUse::Signing {
        let (name, text) =
            if arguments.systemd { ("signing.conf", SYSTEMD_SIGNING) } else { ("docker-compose.override.yml", COMPOSE_SIGNING) };
        write_file(&folder.join(name), FILE_MODE, text)?;
        write_file(&folder.join("cluster/secrets"), FILE_MODE, nodes.iter().map(Node::secret_line).collect::<String>())?;
    }
    Ok(())
}

/// Writes the files of a node's companion, and the node's own settings.
pub(crate) fn write_node_files(folder: &Path, layout: &NodeLayout, node: &Node<'_>) -> Result<()> {
    let NodeLayout { database, database_port, .. } = layout;
    let hosts = layout.hosts.join(",");
    let signer_port = layout.signer_port.as_ref().map(|port| format!("OLLIN_REPLICA_SIGNER_PORT={port}\n")).unwrap_or_default();
    let companion_settings = format!(
        "OLLIN_REPLICA_HOSTS={hosts}\nOLLIN_REPLICA_DATABASE_PORT={database_port}\n{signer_port}OLLIN_DATABASE_NAME={database}\n\
         OLLIN_PORTS_AUTHORITY=ca.pem\nOLLIN_PORTS_SECRET_FILE=secret\n"
    );
    write_file(&folder.join("companion/companion.env"), FILE_MODE, companion_settings)?;
    write_file(&folder.join("companion/secret"), FILE_MODE, node.secret_line())?;
    if layout.runtime == Runtime::Systemd {
        write_file(&folder.join("start-companion"), EXECUTABLE_MODE, SYSTEMD_START_COMPANION)?;
    } else {
        write_file(&folder.join("start-companion"), EXECUTABLE_MODE, COMPOSE_START_COMPANION)?;
        write_file(&folder.join("docker-compose.override.yml"), FILE_MODE, COMPOSE_COMPANION)?;
    }

    let (Node { name, secret }, companion) =
        (node, if layout.runtime == Runtime::Systemd { "127.0.0.1" } else { "ollin-companion" });
    let mut lines = vec![
        "# Give the node these settings only after the import from its old database. See docs/official-nodes.md.".to_owned(),
        "VALIDATOR_HA_SIGNING_ENABLED=true".to_owned(),
        format!("VALIDATOR_HA_NODE_ID={name}"),
        format!(
            "VALIDATOR_HA_DATABASE_URL=postgresql://{name}:{secret}@{companion}:{}/{database}",
            CompanionConfig::DEFAULT_DATABASE_PORT
        ),
    ];
    if layout.signer_port.is_some() {
        let (port, token) = (CompanionConfig::DEFAULT_SIGNER_PORT, signer_token(secret));
        lines.push(format!("# In the node's keystore, write \"remoteSigner\": \"http://{companion}:{port}/{token}\"."));
    }
    write_file(&folder.join("node.env"), FILE_MODE, lines.join("\n") + "\n")
}

impl Node<'_> {
    /// Returns the node's line in a secret file.
    pub(crate) fn secret_line(&self) -> String {
        format!("{} {}\n", self.name, self.secret)
    }
}

pub(crate) fn random_secret() -> String {
    hex::encode(rand::random::<[u8; 32]>())
}

pub(crate) fn copy_into(file: &Path, folder: &Path) -> Result<()> {
    write_file(&folder.join(file.file_name().context("the file has no name")?), FILE_MODE, fs::read(file)?)
}

/// Creates a file that does not exist yet, with the folders above it.
pub(crate) fn write_file(path: &Path, mode: u32, contents: impl AsRef<[u8]>) -> Result<()> {
    write_unsynced(path, mode, contents)?.sync_all().with_context(|| format!("{} cannot be written", path.display()))
}

/// Creates a file that need not survive a power cut.
pub(crate) fn write_unsynced(path: &Path, mode: u32, contents: impl AsRef<[u8]>) -> Result<File> {
    let write = || {
        DirBuilder::new().recursive(true).mode(EXECUTABLE_MODE).create(path.parent().unwrap_or(path))?;
        let mut file = File::options().write(true).create_new(true).mode(mode).open(path)?;
        file.write_all(contents.as_ref()).map(|()| file)
    };
    write().with_context(|| format!("{} cannot be written", path.display()))
}
