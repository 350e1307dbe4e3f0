//! Manages one replica's `ollin` process, directories and ports across restarts.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, ensure};
use ollin_schema::view::ClusterStatus;

use crate::child::{Child, ProcessSpec};
use crate::cluster::{CommandOutput, run_ollin};
use crate::failpoint::Failpoints;
use crate::rpc::Rpc;
use crate::test_chain::STEP_TIMEOUT;

#[derive(Clone, Copy, Debug)]
pub struct ReplicaPorts {
    /// The IP address at which the harness and the other replicas reach this replica.
    pub host: Ipv4Addr,
    /// The public port, which serves the node's JSON-RPC API and basic status.
    pub public: u16,
    /// The admin port, which serves the admin JSON-RPC API and the full status.
    pub admin: u16,
    /// The port reserved for libp2p.
    pub p2p: u16,
    /// The port for traffic between replicas.
    pub cluster: u16,
}

/// One replica of a test cluster, with its configuration and its process if it is running.
#[derive(Debug)]
pub struct ReplicaProcess {
    id: u64,
    directory: PathBuf,
    ports: ReplicaPorts,
    environment: BTreeMap<String, String>,
    program: PathBuf,
    arguments: Vec<OsString>,
    /// The command prefix that runs the replica in its own network namespace. It is empty if the replica shares the harness's
    /// namespace.
    prefix: Vec<OsString>,
    failpoints: Failpoints,
    public: Rpc,
    admin: Rpc,
    child: Option<Child>,
}

impl ReplicaProcess {
    /// Prepares a replica with all of its files under `directory`, without starting it. `environment` holds the variables that
    /// all replicas share.
    ///
    /// # Errors
    /// When the replica's directories cannot be created.
    pub fn new(
        program: &Path,
        id: u64,
        directory: &Path,
        ports: ReplicaPorts,
        environment: &BTreeMap<String, String>,
    ) -> Result<Self> {
        let directory = directory.join(format!("replica-{id}"));
        std::fs::create_dir_all(directory.join("data")).with_context(|| format!("making {}", directory.display()))?;
        let failpoints = Failpoints::at(directory.join("failpoints"));
        let mut environment = environment.clone();
        let text = |path: &Path| path.display().to_string();
        environment.extend([
            ("DATA_DIRECTORY".to_owned(), text(&directory.join("data"))),
            ("AZTEC_PORT".to_owned(), ports.public.to_string()),
            ("AZTEC_ADMIN_PORT".to_owned(), ports.admin.to_string()),
            ("P2P_PORT".to_owned(), ports.p2p.to_string()),
            ("OLLIN_REPLICA_ID".to_owned(), id.to_string()),
            ("OLLIN_OUTLET_RECORD".to_owned(), text(&directory.join("outlets.jsonl"))),
        ]);
        Ok(Self {
            id,
            ports,
            environment,
            program: program.to_owned(),
            arguments: ["start", "--node", "--archiver", "--sequencer", "--network", "local"].map(OsString::from).into(),
            prefix: Vec::new(),
            failpoints,
            public: Rpc::new(format!("http://{}:{}", ports.host, ports.public))?,
            admin: Rpc::new(format!("http://{}:{}", ports.host, ports.admin))?,
            directory,
            child: None,
        })
    }

    /// Sets the API key that the harness sends to the replica's admin port.
    pub fn with_admin_key(self, key: &str) -> Self {
        Self { admin: self.admin.with_key(key), ..self }
    }

    /// Adds words to the prefix. They come directly in front of the program, from the next start on.
    pub fn extend_prefix(&mut self, words: impl IntoIterator<Item = OsString>) {
        self.prefix.extend(words);
    }

    pub const fn id(&self) -> u64 {
        self.id
    }

    pub const fn ports(&self) -> ReplicaPorts {
        self.ports
    }

    /// Returns the directory with the replica's data, logs and failpoints.
    pub fn directory(&self) -> &Path {
        &self.directory
    }

    pub fn data_directory(&self) -> PathBuf {
        self.directory.join("data")
    }

    pub const fn public(&self) -> &Rpc {
        &self.public
    }

    /// Returns a client for the replica's admin port, which sends the admin key.
    pub const fn admin(&self) -> &Rpc {
        &self.admin
    }

    /// Lets the test hold the replica at failpoints, from its next start on.
    pub(crate) fn enable_failpoints(&mut self) -> Result<()> {
        let directory = self.failpoints.enable()?.display().to_string();
        self.set_env("OLLIN_FAILPOINTS", directory);
        Ok(())
    }

    pub const fn failpoints(&self) -> &Failpoints {
        &self.failpoints
    }

    /// Returns the replica's process, or `None` if it was never started or was killed with `kill`.
    pub const fn child(&self) -> Option<&Child> {
        self.child.as_ref()
    }

    /// Sets the executable that the replica runs from its next start on.
    pub fn set_program(&mut self, program: PathBuf) {
        self.program = program;
    }

    /// Sets the command-line arguments for the replica's next start.
    pub fn set_arguments(&mut self, arguments: &[&str]) {
        self.arguments = arguments.iter().map(Into::into).collect();
    }

    /// Sets an environment variable, which takes effect at the replica's next start.
    pub fn set_env(&mut self, name: &str, value: impl Into<String>) {
        self.environment.insert(name.to_owned(), value.into());
    }

    pub fn variable(&self, name: &str) -> Option<&str> {
        self.environment.get(name).map(String::as_str)
    }

    /// Removes an environment variable, which takes effect at the replica's next start.
    pub fn unset_env(&mut self, name: &str) {
        self.environment.remove(name);
    }

    /// Returns the description of the replica's `ollin start` process. Its output goes to the file `log` in the replica's
    /// directory.
    pub fn process_spec(&self, log: &str) -> ProcessSpec {
        let program = OsString::from(&self.program);
        let mut words = self.prefix.iter().cloned().chain([program]).chain(self.arguments.clone());
        ProcessSpec {
            name: format!("replica {}", self.id),
            program: words.next().map_or_else(PathBuf::new, PathBuf::from),
            arguments: words.collect(),
            environment: self.environment.clone(),
            log: self.directory.join(log),
        }
    }

    /// Runs `ollin` with the replica's settings and the arguments `words`, and without its admin port.
    pub async fn ollin(&self, words: &[&str]) -> Result<CommandOutput> {
        let spec = self.process_spec(&format!("command-{:08x}.log", rand::random::<u32>()));
        CommandOutput::of(ProcessSpec { arguments: words.iter().map(Into::into).collect(), ..spec }, STEP_TIMEOUT).await
    }

    /// Runs `ollin status` against the replica's public port.
    pub async fn ollin_status(&self) -> Result<CommandOutput> {
        run_ollin(&self.directory, &["status", "--url", self.public.url()]).await
    }

    /// Clears the replica's failpoints and starts its process.
    ///
    /// # Errors
    /// When the program cannot be started.
    pub fn start(&mut self) -> Result<()> {
        self.failpoints.clear()?;
        self.child = Some(Child::start(self.process_spec("log"))?);
        Ok(())
    }

    /// Checks that the replica's process is running.
    ///
    /// # Errors
    /// When it has ended, with the last lines of its log.
    pub(crate) fn ensure_running(&mut self) -> Result<()> {
        ensure!(self.alive(), "replica {} has ended by itself:\n{}", self.id, self.log_tail(15));
        Ok(())
    }

    /// Kills the replica's process with SIGKILL, if it is running.
    ///
    /// # Errors
    /// When the signal cannot be sent.
    pub fn kill(&mut self) -> Result<()> {
        self.child.take().map_or(Ok(()), |mut child| child.kill())
    }

    /// Checks whether the replica's process is running.
    pub fn alive(&mut self) -> bool {
        self.child.as_mut().is_some_and(|child| child.exit_status().is_none())
    }

    /// Returns the exit code of the replica's latest process, or `None` if that process is still running or was killed.
    pub fn exit_code(&mut self) -> Option<i32> {
        self.child.as_mut().and_then(Child::exit_status).and_then(|status| status.code())
    }

    /// Returns the cluster status from the replica's admin port, or `None` if the replica does not respond.
    pub async fn status(&self) -> Option<ClusterStatus> {
        self.admin.get("/cluster/status").await.ok()
    }

    /// Returns the message of the warning `code`, if the replica's status has it.
    pub async fn warning(&self, code: &str) -> Option<String> {
        self.status().await?.warnings.into_iter().find(|warning| warning.code.as_str() == code).map(|warning| warning.message)
    }

    pub fn outlet_path(&self) -> PathBuf {
        self.environment.get("OLLIN_OUTLET_RECORD").map_or_else(|| self.directory.join("outlets.jsonl"), PathBuf::from)
    }

    /// Returns the last `lines` lines of the replica's log.
    pub fn log_tail(&self, lines: usize) -> String {
        crate::child::tail(&self.log_path(), lines)
    }

    /// Returns the path of the log file that all runs of the replica append to.
    pub fn log_path(&self) -> PathBuf {
        self.directory.join("log")
    }
}
