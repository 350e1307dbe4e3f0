//! The result of `ollin cluster init`, with the commands that the operator runs next.

use std::fmt;
use std::path::PathBuf;

use alloy_primitives::Address;
use serde::Serialize;

use crate::arguments::{ClusterUse, InitArgs};

#[derive(Debug, Serialize)]
pub struct InitReport {
    cluster_id: String,
    hosts: Vec<HostFolder>,
    /// The folders for the official nodes.
    nodes: Vec<PathBuf>,
    /// The publishers and funding accounts whose L1 transactions the cluster will sign for official nodes.
    publishers: Vec<Address>,
    ca_key: PathBuf,
    /// The script that copies the folders to the hosts and starts the replicas.
    start_script: PathBuf,
    warnings: Vec<String>,
    #[serde(skip)]
    usage: ClusterUse,
    #[serde(skip)]
    is_for_systemd: bool,
}

#[derive(Debug, Serialize)]
struct HostFolder {
    replica: u64,
    host: String,
    directory: PathBuf,
}

impl InitReport {
    pub(crate) fn new(arguments: &InitArgs, cluster_id: String, publishers: Vec<Address>, warnings: Vec<String>) -> Self {
        let out = &arguments.out;
        let hosts = (1..).zip(&arguments.hosts).map(|(replica, host)| HostFolder {
            replica,
            host: host.name.clone(),
            directory: out.join(format!("host-{replica}")),
        });
        Self {
            cluster_id,
            hosts: hosts.collect(),
            nodes: arguments.node_names().iter().map(|name| out.join(name)).collect(),
            publishers,
            ca_key: out.join("certificates/ca-key.pem"),
            start_script: out.join("start-hosts"),
            warnings,
            usage: arguments.usage,
            is_for_systemd: arguments.systemd,
        }
    }
}

impl fmt::Display for InitReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "The files of cluster {} are written.", self.cluster_id)?;
        for warning in &self.warnings {
            writeln!(f, "warning: {warning}")?;
        }
        if !self.publishers.is_empty() {
            writeln!(f, "The cluster will sign the official nodes' L1 transactions for these accounts:")?;
            for publisher in &self.publishers {
                writeln!(f, "  {publisher}")?;
            }
            writeln!(f, "If the nodes keep those keys, delete the written files and run this again with --without-publishers.")?;
        }
        writeln!(f, "Keep {} off the hosts. You need it only to add or replace a replica.", self.ca_key.display())?;
        writeln!(
            f,
            "prometheus.yml scrapes port 8080, which is on loopback unless OLLIN_LISTEN_ADDRESS in each host's .env names its \
             address in your private network. That does not open the admin port. See docs/operate.md#monitor."
        )?;
        let first = if self.is_for_systemd { "Install Ollin on each host. Then run" } else { "Run" };
        writeln!(f, "\n{first} this script, which copies the files to the hosts by SSH as root, and starts the replicas:\n")?;
        let script = self.start_script.to_string_lossy();
        writeln!(f, "  {}", shlex::try_quote(&script).expect("the path of a file that was written has no NUL byte"))?;
        let remote = self.usage.remote_folder();
        if self.usage == ClusterUse::Sequencer {
            writeln!(f, "\nMake sure that nobody else signs with the keys. Then run this on one host, in ~/{remote}:\n")?;
            return write!(f, "  ollin cluster create --api-key-file admin.key");
        }
        let nodes: Vec<_> = self.nodes.iter().map(|folder| folder.display().to_string()).collect();
        write!(
            f,
            "\nThen import the nodes' database, as docs/official-nodes.md#move-from-postgresql describes. Only after that, give \
             each official node the files in its folder, and run `start-companion` there: {}",
            nodes.join(", ")
        )
    }
}
