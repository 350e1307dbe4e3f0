//! Runs an `ollin companion` process with the settings given in the manual.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result};
use serde_json::Value;

use super::access::NodeAccess;
use super::manual::ManualSection;
use crate::child::{Child, ProcessSpec};
use crate::log_collector::LogCollector;
use crate::network::which;
use crate::port;
use crate::program::program;
use crate::test_chain::STEP_TIMEOUT;
use crate::wait::until;

/// A running companion process, which is killed on drop.
#[derive(Debug)]
pub struct CompanionProcess {
    pub child: Child,
    /// The ports and credentials with which an official node connects to this companion.
    pub access: NodeAccess,
    /// The working directory, with `ca.pem`, `secret` and `log`.
    pub directory: PathBuf,
    pub status_port: u16,
    http: reqwest::Client,
}

impl CompanionProcess {
    /// Starts a companion with the credentials and replica addresses in `replicas`, and waits until it reaches every replica.
    ///
    /// # Errors
    /// When the companion does not reach them all within [`STEP_TIMEOUT`].
    pub async fn start(replicas: &NodeAccess, directory: &Path) -> Result<Self> {
        Self::start_program(program("ollin")?, replicas, directory).await
    }

    /// Starts a companion like [`Self::start`], from the program of any release.
    ///
    /// # Errors
    /// As for [`Self::start`].
    pub async fn start_program(ollin: PathBuf, replicas: &NodeAccess, directory: &Path) -> Result<Self> {
        let companion = Self::launch_command(replicas, directory, Self::prepare(replicas, directory)?, vec![ollin.into()])?;
        companion.wait_for_replicas().await?;
        Ok(companion)
    }

    /// Starts a companion like [`Self::start`], with its output going through a collector that the caller can make hang.
    ///
    /// # Errors
    /// As for [`Self::start`].
    pub async fn start_with_collector(replicas: &NodeAccess, directory: &Path) -> Result<(Self, LogCollector)> {
        let (settings, collector) = (Self::prepare(replicas, directory)?, LogCollector::start(&directory.join("log"))?);
        let companion =
            Self::launch_command(replicas, directory, settings, [collector.prefix()?, vec![program("ollin")?.into()]].concat())?;
        companion.wait_for_replicas().await?;
        Ok((companion, collector))
    }

    /// Writes a companion's files into `directory`. Returns the settings from the manual, with its example values replaced by
    /// those in `replicas`.
    ///
    /// # Errors
    /// When a file cannot be written, or the manual has no such settings.
    pub fn prepare(replicas: &NodeAccess, directory: &Path) -> Result<BTreeMap<String, String>> {
        std::fs::create_dir_all(directory)?;
        std::fs::copy(replicas.authority.as_ref().context("the manual's replicas have TLS")?, directory.join("ca.pem"))?;
        std::fs::write(directory.join("secret"), format!("{} {}\n", replicas.user, replicas.secret))?;
        let hosts: Vec<String> = replicas.hosts.iter().map(ToString::to_string).collect();
        ManualSection::read("Set up the companions")?.settings(&[
            ("one.example,two.example,three.example", hosts.join(",")),
            ("5432", replicas.database_port.to_string()),
            ("9000", replicas.signer_port.map(|port| port.to_string()).unwrap_or_default()),
            ("ollin-1f3a9c07", replicas.database.clone()),
        ])
    }

    /// Starts a companion in `directory` with these settings, without waiting for it to be ready. Any port that the settings omit
    /// is set to a free port.
    ///
    /// # Errors
    /// When the program cannot be started.
    pub fn launch(replicas: &NodeAccess, directory: &Path, settings: BTreeMap<String, String>) -> Result<Self> {
        Self::launch_command(replicas, directory, settings, vec![program("ollin")?.into()])
    }

    /// Runs `command`, whose last word is the program `ollin`, as a companion.
    fn launch_command(
        replicas: &NodeAccess,
        directory: &Path,
        mut settings: BTreeMap<String, String>,
        command: Vec<OsString>,
    ) -> Result<Self> {
        let mut ports = port::free(3)?;
        for (name, port) in ["OLLIN_DATABASE_PORT", "OLLIN_SIGNER_PORT", "AZTEC_PORT"].into_iter().zip(&mut ports) {
            *port = settings.entry(name.to_owned()).or_insert_with(|| port.to_string()).parse()?;
        }
        let child = Child::start(ProcessSpec {
            name: format!("companion of {}", replicas.user),
            program: which("env")?,
            arguments: [vec!["--chdir".into(), directory.into()], command, vec!["companion".into()]].concat(),
            environment: settings,
            log: directory.join("log"),
        })?;
        let access = NodeAccess {
            hosts: vec![Ipv4Addr::LOCALHOST],
            database_port: ports[0],
            signer_port: replicas.signer_port.and(Some(ports[1])),
            authority: None,
            ..replicas.clone()
        };
        let http = reqwest::Client::builder().no_proxy().timeout(STEP_TIMEOUT).build()?;
        Ok(Self { child, access, directory: directory.to_owned(), status_port: ports[2], http })
    }

    /// Requests `path` from the companion's status port, and returns the HTTP status and the body.
    ///
    /// # Errors
    /// When the port does not answer.
    pub async fn get(&self, path: &str) -> Result<(u16, String)> {
        let response = self.http.get(format!("http://127.0.0.1:{}{path}", self.status_port)).send().await?;
        Ok((response.status().as_u16(), response.text().await?))
    }

    /// Waits until the companion's `/status` satisfies `holds`, and returns that status. `what` describes the condition in the
    /// error.
    ///
    /// # Errors
    /// When the condition is not met within [`STEP_TIMEOUT`].
    pub async fn wait_for_status(&self, what: &str, holds: impl Fn(&Value) -> bool) -> Result<Value> {
        let look = || async { serde_json::from_str(&self.get("/status").await.ok()?.1).ok().filter(&holds) };
        until(format!("{what} at the companion"), STEP_TIMEOUT, look).await.with_context(|| self.child.tail(8))
    }

    /// Waits until the companion reports that every replica answered its latest health probe.
    ///
    /// # Errors
    /// When [`Self::wait_for_status`] times out.
    pub async fn wait_for_replicas(&self) -> Result<()> {
        let all_serve =
            |status: &Value| status["replicas"].as_array().is_some_and(|all| all.iter().all(|one| one["serves"] == true));
        self.wait_for_status("replicas that all serve", all_serve).await.map(drop)
    }

    /// Waits until the companion tries the replica at `host` first.
    ///
    /// # Errors
    /// When [`Self::wait_for_status`] times out.
    pub async fn wait_until_preferred(&self, host: Ipv4Addr) -> Result<()> {
        let host = host.to_string();
        self.wait_for_status(&format!("a preference for {host}"), |status| status["preferred"] == host).await.map(drop)
    }

    /// Returns the address of the replica that the companion currently tries first.
    ///
    /// # Errors
    /// When [`Self::wait_for_status`] times out.
    pub async fn preferred(&self) -> Result<Ipv4Addr> {
        let status = self.wait_for_status("its status", Value::is_object).await?;
        Ok(status["preferred"].as_str().context("a status without a preferred replica")?.parse()?)
    }
}
