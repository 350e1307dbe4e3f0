//! A test cluster of three drop-in replicas. They share one host name, and serve the same database and signer ports on three
//! different addresses.

use std::fs::Permissions;
use std::net::{Ipv4Addr, SocketAddr};
use std::ops::Range;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use alloy::primitives::keccak256;
use alloy::signers::local::PrivateKeySigner;
use anyhow::{Context, Result, ensure};
use nix::sys::signal::Signal;
use ollin_dev_l1::{DevAccount, DevL1Info};
use ollin_protocol::official::Family;
use serde_json::{Value, json};
use tempfile::TempDir;

use super::access::{HOST_NAME, NodeAccess};
use super::site::{STEP_TIMEOUT, TestChain};
use crate::child::{ProcessSpec, run};
use crate::l1_proxy::L1Proxy;
use crate::log_collector::LogCollector;
use crate::network::VirtualNetwork;
use crate::replica::{ReplicaPorts, ReplicaProcess};
use crate::wait::until;
use crate::world::{ADMIN_KEY, World, command, last_json, prepare_member, program, shared_environment};
use crate::{backup, port};

/// The names under which official nodes can log in to the test cluster. Each has a password in the cluster's secrets file.
const NODES: [&str; 3] = ["node-1", "node-2", "node-3"];

/// A test cluster of drop-in replicas with ids 1, 2 and 3. Methods that wait for a process fail after [`STEP_TIMEOUT`].
#[derive(Debug)]
pub struct DropInCluster {
    pub replicas: Vec<ReplicaProcess>,
    /// The directory that holds the certificates (in `cluster/`), `secrets`, `keystore.json` and each replica's own directory.
    pub directory: PathBuf,
    /// The address on which each replica serves its database and signer ports, ordered by replica id.
    hosts: Vec<Ipv4Addr>,
    database_port: u16,
    signer_port: Option<u16>,
    database: String,
    /// An in-memory directory with one subdirectory for each replica's anchor.
    anchors: TempDir,
}

/// The way in which the replicas reach each other.
#[derive(Clone, Copy)]
enum Placement<'a> {
    Loopback,
    LoopbackByName,
    Namespaces(&'a VirtualNetwork),
}

#[derive(Debug)]
pub struct CommandOutput {
    /// The exit code, or `None` if a signal ended the command.
    pub code: Option<i32>,
    /// The command's standard output and standard error.
    pub text: String,
    /// The last JSON object in the output, or null if there is none.
    pub json: Value,
}

impl DropInCluster {
    /// Writes the cluster's certificates, secrets and a keystore with `keys`, but starts nothing. If `keys` is empty, the
    /// replicas get no signer port.
    pub async fn prepare(site: &TestChain, name: &str, keys: &[DevAccount]) -> Result<Self> {
        Self::prepare_on(site.l1_info(), site.directory.join(name), keys, Placement::Loopback).await
    }

    /// Writes the cluster's files like `prepare`, for the chain that the replicas of `world` build.
    pub async fn prepare_beside(world: &World, name: &str, keys: &[DevAccount]) -> Result<Self> {
        Self::prepare_on(world.l1_info(), world.directory().join(name), keys, Placement::Loopback).await
    }

    /// Writes the cluster's files like `prepare`, but lists the replicas under [`HOST_NAME`]. The caller must make that name resolve
    /// to 127.0.0.1.
    pub async fn prepare_with_host_name(site: &TestChain, name: &str, keys: &[DevAccount]) -> Result<Self> {
        Self::prepare_on(site.l1_info(), site.directory.join(name), keys, Placement::LoopbackByName).await
    }

    /// Writes the cluster's files like `prepare`, and gives each replica its own network namespace.
    pub async fn prepare_in_namespaces(
        site: &TestChain,
        name: &str,
        keys: &[DevAccount],
        network: &mut VirtualNetwork,
    ) -> Result<Self> {
        for id in 1..=3 {
            network.add_host(id).await?;
        }
        Self::prepare_on(site.l1_info(), site.directory.join(name), keys, Placement::Namespaces(network)).await
    }

    async fn prepare_on(l1: &DevL1Info, directory: PathBuf, keys: &[DevAccount], placement: Placement<'_>) -> Result<Self> {
        let network = if let Placement::Namespaces(network) = placement { Some(network) } else { None };
        let hosts: Vec<Ipv4Addr> = match network {
            Some(_) => (1..=3).map(VirtualNetwork::address).collect::<Result<_>>()?,
            None => (11..=13).map(|last| Ipv4Addr::new(127, 0, 0, last)).collect(),
        };
        std::fs::create_dir_all(&directory)?;
        let path = |file: &str| directory.join(file).display().to_string();
        let free = port::free(14)?;
        let (database_port, signer_port) = (free[12], (!keys.is_empty()).then_some(free[13]));
        write_private(&directory.join("admin-key"), ADMIN_KEY)?;
        write_private(&directory.join("secrets"), &NODES.map(|node| format!("{node} {}\n", secret(node))).concat())?;
        let mut environment = shared_environment(l1, &directory.join("keystore.json"), network);
        environment.retain(|name, _| !["SEQ_", "P2P_", "BLOB_", "TEST_"].iter().any(|of_builders| name.starts_with(of_builders)));
        environment.insert("OLLIN_DATABASE_PORT".into(), database_port.to_string());
        environment.insert("OLLIN_PORTS_SECRET_FILE".into(), path("secrets"));
        if let Some(port) = signer_port {
            write_private(&directory.join("keystore.json"), &keystore(keys).to_string())?;
            environment.insert("OLLIN_SIGNER_PORT".into(), port.to_string());
        } else {
            environment.remove("KEY_STORE_DIRECTORY");
        }
        let mut words =
            ["cluster", "certificates", "--out", &path("cluster"), "--port-name", HOST_NAME].map(String::from).to_vec();
        let (mut replicas, anchors) = (Vec::new(), tempfile::tempdir_in("/dev/shm")?);
        for ((id, free), host) in (1..).zip(free.chunks_exact(4)).zip(&hosts) {
            if network.is_none() {
                // Without namespaces, all replicas use 127.0.0.1 between themselves but serve official nodes on three other
                // addresses. Add each of these to the certificates' names.
                words.extend(["--port-name".into(), host.to_string()]);
            }
            let ports = ReplicaPorts {
                host: network.map_or(Ipv4Addr::LOCALHOST, |_| *host),
                public: free[0],
                admin: free[1],
                p2p: free[2],
                cluster: free[3],
            };
            let listed =
                if matches!(placement, Placement::LoopbackByName) { HOST_NAME.to_owned() } else { ports.host.to_string() };
            words.extend(["--replica".into(), format!("{id}={listed}:{}", ports.cluster)]);
            let mut replica = prepare_member(id, &directory, ports, &environment)?;
            replica.set_arguments(&["start", "--node"]);
            replica.set_env("OLLIN_PORTS_LISTEN_ADDRESS", host.to_string());
            replica.set_env("OLLIN_PORTS_CERTIFICATE", path(&format!("cluster/replica-{id}/ports-cert.pem")));
            replica.set_env("OLLIN_PORTS_KEY", path(&format!("cluster/replica-{id}/ports-key.pem")));
            replica.set_env("OLLIN_ANCHOR_DIRECTORY", anchors.path().join(id.to_string()).display().to_string());
            replicas.push(replica.with_prefix(network.map(|network| network.prefix(id)).transpose()?.unwrap_or_default()));
        }
        let (status, output) =
            run(command("cluster certificates", &words, directory.join("certificates.log"))?, STEP_TIMEOUT).await?;
        ensure!(status.success(), "ollin cluster certificates: {status}\n{output}");
        let file: Value = serde_json::from_slice(&std::fs::read(path("cluster/cluster.json"))?)?;
        let database = format!("ollin-{:.8}", file["cluster_id"].as_str().context("a cluster file without an id")?);
        Ok(Self { replicas, directory, hosts, database_port, signer_port, database, anchors })
    }

    /// Sets an environment variable of all replicas, from their next start on.
    pub fn set_env(&mut self, name: &str, value: &str) {
        self.replicas.iter_mut().for_each(|replica| replica.set_env(name, value));
    }

    /// Returns the path of the keystore that the replicas share.
    pub fn keystore_path(&self) -> PathBuf {
        self.directory.join("keystore.json")
    }

    /// Replaces the replicas' keystore atomically.
    pub fn write_keystore(&self, keystore: &Value) -> Result<()> {
        write_private(&self.keystore_path(), &keystore.to_string())
    }

    /// Creates or replaces a file in the cluster's directory atomically, and returns its path.
    pub fn write_file(&self, name: &str, text: &str) -> Result<PathBuf> {
        let path = self.directory.join(name);
        write_private(&path, text)?;
        Ok(path)
    }

    /// Starts any replica that is not running, and waits until all replicas serve their status.
    pub async fn start(&mut self) -> Result<()> {
        for replica in &mut self.replicas {
            if !replica.alive() {
                replica.start()?;
            }
        }
        for id in 1..=3 {
            self.wait_for_status_with_restarts(id, "its status", |_| true).await?;
        }
        Ok(())
    }

    /// Restarts a replica gracefully, as an upgrade would, and waits until all replicas' ports are open.
    pub async fn restart(&mut self, id: u64) -> Result<()> {
        self.signal(id, Signal::SIGTERM)?;
        let replica = self.replica_mut(id);
        let code = until(format!("the end of replica {id}"), STEP_TIMEOUT, || std::future::ready(replica.exit_code())).await?;
        ensure!(code == 0, "replica {id} ended with {code}:\n{}", replica.log_tail(10));
        self.start().await?;
        self.wait_until_serving().await.map(drop)
    }

    /// Simulates a power loss by killing a replica and deleting its in-memory anchor.
    pub fn power_off(&mut self, id: u64) -> Result<()> {
        self.replica_mut(id).kill()?;
        backup::empty(&self.anchors.path().join(id.to_string()))
    }

    pub fn signal(&self, id: u64, signal: Signal) -> Result<()> {
        self.replica(id).child().with_context(|| format!("replica {id} does not run"))?.signal(signal)
    }

    /// Creates the cluster with `attesters` as drop-in attesters, and waits for the ports to open.
    /// Returns the cluster's floor.
    pub async fn create(&mut self, family: Family, attesters: &[DevAccount]) -> Result<u64> {
        let addresses = attesters.iter().map(|account| account.address.to_string()).collect::<Vec<_>>().join(",");
        let words =
            ["cluster", "create", "--json", "--drop-in", &addresses, "--family", &family.to_string(), "--accept", "unheard"];
        // Retry on the error code `witness`, which a newly started replica returns until it has had a response from L1.
        let create = || async { self.ollin(1, &words).await.ok().filter(|said| said.json["error"]["code"] != "witness") };
        let created = until("an answer to `cluster create`", STEP_TIMEOUT, create).await?.ensure_success()?;
        self.wait_until_serving().await?;
        created.json["floor"].as_u64().context("`cluster create` names no floor")
    }

    /// Waits until all replicas have opened their ports for official nodes, and returns the leader's id.
    pub async fn wait_until_serving(&mut self) -> Result<u64> {
        for id in 1..=3 {
            self.wait_for_status_with_restarts(id, "open ports", |status| status["official_nodes"]["ports_open"] == true).await?;
        }
        self.leader().await
    }

    /// Waits until a replica is the active leader, and returns its id.
    pub async fn leader(&self) -> Result<u64> {
        let look = || async {
            for id in 1..=3 {
                if self.status(id).await["replica"]["duty_state"] == "active" {
                    return Some(id);
                }
            }
            None
        };
        Ok(until("a leader", STEP_TIMEOUT, look).await?)
    }

    /// Returns a replica's `/cluster/status`, or null if the replica does not respond.
    pub async fn status(&self, id: u64) -> Value {
        self.replica(id).admin().get("/cluster/status").await.unwrap_or_default()
    }

    /// Waits until a replica's status satisfies `holds`, and returns that status. `what` describes the condition in the timeout
    /// error.
    pub async fn wait_for_status(&self, id: u64, what: &str, holds: impl Fn(&Value) -> bool) -> Result<Value> {
        let shown =
            until(format!("{what} at replica {id}"), STEP_TIMEOUT, || async { Some(self.status(id).await).filter(&holds) });
        shown.await.with_context(|| self.replica(id).log_tail(8))
    }

    /// Runs `ollin` with the arguments `words` against the admin port of replica `via`.
    pub async fn ollin(&self, via: u64, words: &[&str]) -> Result<CommandOutput> {
        self.run_program(&program("ollin")?, via, words).await
    }

    /// Runs a command like [`Self::ollin`], with the `ollin` program of any release.
    pub async fn run_program(&self, program: &Path, via: u64, words: &[&str]) -> Result<CommandOutput> {
        let key_file = self.directory.join("admin-key").display().to_string();
        let at = ["--admin-url", self.replica(via).admin().url(), "--api-key-file", &key_file];
        let arguments: Vec<String> = words.iter().chain(&at).map(|word| (*word).to_owned()).collect();
        let log = self.directory.join(format!("command-{:08x}.log", rand::random::<u32>()));
        let spec = ProcessSpec { program: program.to_owned(), ..command(&words.join(" "), &arguments, log)? };
        let (status, text) = run(spec, STEP_TIMEOUT).await?;
        Ok(CommandOutput { code: status.code(), json: last_json(&text).unwrap_or_default(), text })
    }

    /// Returns the connection settings for `node` (`node-1`, `node-2` or `node-3`), which tries the given replicas in order.
    pub fn access(&self, node: &str, replicas: &[u64]) -> NodeAccess {
        NodeAccess {
            hosts: replicas.iter().map(|id| self.host(*id)).collect(),
            database_port: self.database_port,
            signer_port: self.signer_port,
            user: node.to_owned(),
            secret: secret(node),
            database: self.database.clone(),
            authority: Some(self.directory.join("cluster/ca.pem")),
            client_name: "",
        }
    }

    pub fn replica(&self, id: u64) -> &ReplicaProcess {
        self.replicas.iter().find(|replica| replica.id() == id).expect("an id from 1 to 3")
    }

    pub fn replica_mut(&mut self, id: u64) -> &mut ReplicaProcess {
        self.replicas.iter_mut().find(|replica| replica.id() == id).expect("an id from 1 to 3")
    }

    /// Returns the replica ids 1, 2 and 3, rotated to start with `first`. For example, 2 gives `[2, 3, 1]`.
    pub const fn ids_starting_with(first: u64) -> [u64; 3] {
        [first, first % 3 + 1, (first + 1) % 3 + 1]
    }

    /// Returns the address on which a replica serves its database and signer ports.
    pub fn host(&self, id: u64) -> Ipv4Addr {
        *(1..).zip(&self.hosts).find(|(own, _)| *own == id).expect("an id from 1 to 3").1
    }

    /// Returns the addresses of a replica's public, admin, cluster, database and signer ports.
    pub fn addresses(&self, id: u64) -> Vec<SocketAddr> {
        let ports = self.replica(id).ports();
        let own = [ports.public, ports.admin, ports.cluster].map(|port| (ports.host, port));
        let for_nodes = [Some(self.database_port), self.signer_port].into_iter().flatten().map(|port| (self.host(id), port));
        own.into_iter().chain(for_nodes).map(SocketAddr::from).collect()
    }

    /// Puts three proxies between the replicas and L1 from the replicas' next start on, and returns them. The replicas reach the
    /// proxies at the address `host`.
    pub async fn use_l1_proxies(&mut self, site: &TestChain, host: Ipv4Addr) -> Result<[L1Proxy; 3]> {
        let start = || L1Proxy::start(site.l1_info().rpc_url.as_str());
        let proxies = [start().await?, start().await?, start().await?];
        let urls = proxies.each_ref().map(|proxy| format!("http://{host}:{}", proxy.port())).join(",");
        self.set_env("ETHEREUM_HOSTS", &urls);
        Ok(proxies)
    }

    /// Sends each replica's output through a collector from its next start on, and returns the collectors.
    pub fn use_log_collectors(&mut self) -> Result<Vec<LogCollector>> {
        let collect = |replica: &mut ReplicaProcess| {
            let collector = LogCollector::start(&replica.log_path())?;
            replica.extend_prefix(collector.prefix()?);
            Ok(collector)
        };
        self.replicas.iter_mut().map(collect).collect()
    }

    /// Waits until every replica shows the warning `code`, and returns the last replica's message.
    pub async fn wait_for_warning(&self, code: &str) -> Result<String> {
        let mut message = None;
        for id in 1..=3 {
            message = warning(&self.wait_for_status(id, code, |status| warning(status, code).is_some()).await?, code);
        }
        message.context("the warning has no message")
    }

    /// Waits until no replica shows the warning `code`.
    pub async fn wait_for_end_of_warning(&self, code: &str) -> Result<()> {
        let what = format!("the end of {code}");
        for id in 1..=3 {
            self.wait_for_status(id, &what, |status| status.is_object() && warning(status, code).is_none()).await?;
        }
        Ok(())
    }

    /// Makes the replicas use the named timer profile instead of the tests' own Raft timers, from their next start on.
    pub fn use_timer_profile(&mut self, profile: &str) {
        for replica in &mut self.replicas {
            replica.use_default_timers();
            replica.set_env("OLLIN_TIMER_PROFILE", profile);
        }
    }

    /// Waits like [`Self::wait_for_status`], but restarts a replica that exited because the machine was too slow for its timers,
    /// as a supervisor would.
    async fn wait_for_status_with_restarts(&mut self, id: u64, what: &str, holds: impl Fn(&Value) -> bool) -> Result<()> {
        let (replica, holds) = (self.replica_mut(id), &holds);
        let admin = &replica.admin().clone();
        let look = || {
            let runs = replica.alive() || (replica.log_tail(15).contains("timers do not fit") && replica.start().is_ok());
            async move { if runs { admin.get("/cluster/status").await.ok().filter(holds).map(|_| true) } else { Some(false) } }
        };
        let shown = until(what, STEP_TIMEOUT, look).await;
        ensure!(matches!(shown, Ok(true)), "replica {id} does not show {what}:\n{}", replica.log_tail(10));
        Ok(())
    }
}

impl CommandOutput {
    /// Returns `self` if the command succeeded, and otherwise an error with its output.
    pub fn ensure_success(self) -> Result<Self> {
        ensure!(self.code == Some(0), "a command ended with {:?}: {}", self.code, self.text);
        Ok(self)
    }
}

/// Derives a test attester from `number`. It is not registered on L1. Test cases with different attesters can use the same slot
/// without conflict.
pub fn attester(number: usize) -> DevAccount {
    let private_key = keccak256(format!("attester {number}"));
    let key = PrivateKeySigner::from_bytes(&private_key).expect("a hash is below the curve's order but for one in 2^128");
    DevAccount { address: key.address(), private_key }
}

/// Derives the test attesters with these numbers.
pub fn attesters(numbers: Range<usize>) -> Vec<DevAccount> {
    numbers.map(attester).collect()
}

/// Returns a keystore in the official JSON format with these attesters' keys.
pub fn keystore(keys: &[DevAccount]) -> Value {
    let keys: Vec<_> = keys.iter().map(|account| account.private_key).collect();
    json!({"schemaVersion": 1, "validators": [{"attester": keys, "feeRecipient": format!("{:#066x}", 0)}]})
}

/// Returns the message of the warning `code` in a status.
fn warning(status: &Value, code: &str) -> Option<String> {
    Some(status["warnings"].as_array()?.iter().find(|warning| warning["code"] == code)?["message"].as_str()?.to_owned())
}

fn secret(node: &str) -> String {
    alloy::hex::encode(keccak256(node))
}

fn write_private(path: &Path, text: &str) -> Result<()> {
    let unfinished = path.with_extension("new");
    std::fs::write(&unfinished, text)?;
    std::fs::set_permissions(&unfinished, Permissions::from_mode(0o600))?;
    Ok(std::fs::rename(unfinished, path)?)
}
