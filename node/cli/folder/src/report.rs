//! The result of `ollin cluster init`, with the commands that the operator runs next.

use std::fmt;
use std::path::PathBuf;

use alloy_primitives::Address;
use serde::Serialize;

use crate::FoundNode;
use crate::arguments::{ClusterUse, InitArgs};

#[derive(Debug, Serialize)]
pub struct InitReport {
    cluster_id: String,
    hosts: Vec<HostFolder>,
    /// The folders for the official nodes.
    nodes: Vec<PathBuf>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) found_nodes: Vec<FoundNode>,
    /// A sentence for each remote signer that keeps keys.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) remote_signers: Vec<String>,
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
    #[serde(skip)]
    has_keys: bool,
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
            found_nodes: Vec::new(),
            remote_signers: Vec::new(),
            publishers,
            ca_key: out.join("certificates/ca-key.pem"),
            start_script: out.join("start-hosts"),
            warnings,
            usage: arguments.usage,
            is_for_systemd: arguments.systemd,
            has_keys: arguments.has_keys(),
        }
    }
}

impl fmt::Display for InitReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "The files of cluster {} are written.", self.cluster_id)?;
        for node in &self.found_nodes {
            writeln!(f, "{node}")?;
        }
        if !self.has_keys {
            writeln!(
                f,
                "The keys stay on the nodes. To give them to the replicas, run this in an empty folder with --node-hosts and \
                 --read-nodes."
            )?;
        }
        for notice in &self.remote_signers {
            writeln!(f, "{notice}")?;
        }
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
        writeln!(f, "Keep this folder on an encrypted disk, and {} off the hosts.", self.ca_key.display())?;
        writeln!(
            f,
            "prometheus.yml scrapes the public port, which is on loopback unless OLLIN_LISTEN_ADDRESS names each host's \
             address in your private network. That does not open the admin port. See docs/operate.md#monitor."
        )?;
        let first = if self.is_for_systemd { "Install Ollin on each host. Then run" } else { "Run" };
        let create = if self.usage == ClusterUse::Sequencer { "create" } else { "migrate" };
        writeln!(f, "\n{first} these commands in this folder:\n\n  ollin cluster apply\n  ollin cluster {create}\n")?;
        if self.usage == ClusterUse::Sequencer {
            writeln!(f, "Before the second one, make sure that nobody else signs with the keys.")?;
        }
        writeln!(f, "If you manage the hosts by hand instead (docs/by-hand.md), this script starts the replicas:\n")?;
        let script = self.start_script.to_string_lossy();
        write!(f, "  {}", shlex::try_quote(&script).expect("the path of a file that was written has no NUL byte"))
    }
}
