//! Runs a temporary PostgreSQL server for one scenario, using Debian's package.

use std::ffi::OsString;
use std::net::Ipv4Addr;
use std::os::unix::fs::chown;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, ensure};
use nix::sys::signal::Signal;
use nix::unistd::{User, geteuid};
use tempfile::TempDir;

use crate::child::{Child, ProcessSpec, run};
use crate::drop_in::NodeAccess;
use crate::drop_in::wire::PgTestClient;
use crate::network::which;
use crate::port;
use crate::test_chain::STEP_TIMEOUT;
use crate::wait::until;

/// A PostgreSQL server on the loopback address that accepts every login without a password. The superuser is `postgres`, and
/// official nodes use the role `aztec`.
///
/// Methods fail if PostgreSQL is not installed, rejects a command, or does not start within [`STEP_TIMEOUT`].
#[derive(Debug)]
pub struct PostgresServer {
    server: Option<Child>,
    port: u16,
    authority: Option<PathBuf>,
    /// The temporary directory with the server's data and log. It is outside the scenario's directory, which the server's user
    /// may not be allowed to enter.
    directory: TempDir,
    /// The directory under which a durable server, which syncs every commit to disk, keeps its data. It is `None` for a server
    /// that never syncs.
    durable_in: Option<PathBuf>,
}

impl PostgresServer {
    /// Starts an empty server that never syncs its disk, which is faster and enough for scenarios.
    pub async fn start() -> Result<Self> {
        Self::start_empty(None).await
    }

    /// Starts an empty server that syncs every commit, with its data below `parent`. The user `postgres` must be able to enter
    /// `parent`.
    pub async fn start_durable(parent: &Path) -> Result<Self> {
        Self::start_empty(Some(parent)).await
    }

    async fn start_empty(durable_in: Option<&Path>) -> Result<Self> {
        let mut postgres =
            Self::init_with("initdb", &["--auth=trust", "--username=postgres", "--encoding=UTF8"], durable_in).await?;
        postgres.serve().await?;
        postgres.execute("CREATE ROLE aztec LOGIN").await?;
        Ok(postgres)
    }

    /// Starts an independent server from a fresh backup of this server. The copy receives no later writes, so tests also use it
    /// to simulate a failover to a PostgreSQL standby that lags behind.
    pub async fn copy(&self) -> Result<Self> {
        self.start_from_backup(self.port, &[]).await
    }

    /// Starts a standby server, and returns it once this server replicates to it synchronously. The standby connects to
    /// `port`, which is this server's or that of a proxy in front of it.
    pub async fn add_synchronous_standby(&self, port: u16) -> Result<Self> {
        let standby = self.start_from_backup(port, &["--write-recovery-conf"]).await?;
        self.execute("ALTER SYSTEM SET synchronous_standby_names = '*'").await?;
        self.execute("SELECT pg_reload_conf()").await?;
        let is_synchronous = "DO $$ BEGIN ASSERT EXISTS (SELECT FROM pg_stat_replication WHERE sync_state = 'sync'); END $$";
        until("a synchronous standby", STEP_TIMEOUT, || async { self.execute(is_synchronous).await.ok() }).await?;
        Ok(standby)
    }

    async fn start_from_backup(&self, port: u16, options: &[&str]) -> Result<Self> {
        let source = NodeAccess { database_port: port, ..self.superuser() }.url();
        let arguments = [&["--checkpoint=fast", "--dbname", &source], options].concat();
        let mut copy = Self::init_with("pg_basebackup", &arguments, self.durable_in.as_deref()).await?;
        copy.serve().await?;
        Ok(copy)
    }

    /// Creates an empty database owned by the role `aztec`, and returns its connection settings.
    pub async fn create_database(&self, name: &str) -> Result<NodeAccess> {
        self.execute(&format!("CREATE DATABASE {name} OWNER aztec")).await?;
        Ok(self.access(name))
    }

    /// Returns the settings with which an official node connects to `database`.
    pub fn access(&self, database: &str) -> NodeAccess {
        NodeAccess {
            client_name: "",
            signatures_file: None,
            hosts: vec![Ipv4Addr::LOCALHOST],
            database_port: self.port,
            signer_port: None,
            user: "aztec".into(),
            secret: "password".into(),
            database: database.into(),
            authority: self.authority.clone(),
        }
    }

    /// Restarts the server so that it accepts only TLS. It uses the certificate for a replica's database port, from that
    /// replica's cluster directory `certificates`.
    pub async fn require_tls(&mut self, certificates: &Path) -> Result<()> {
        let data = self.directory.path().join("data");
        for (from, to) in [("ports-cert.pem", "server.crt"), ("ports-key.pem", "server.key")] {
            std::fs::copy(certificates.join(from), data.join(to))?;
            chown_to_server_user(&data.join(to))?;
        }
        std::fs::write(data.join("pg_hba.conf"), "hostssl all all 127.0.0.0/8 trust\n")?;
        self.execute("ALTER SYSTEM SET ssl = on").await?;
        self.stop();
        self.authority = Some(certificates.join("ca.pem"));
        self.serve().await
    }

    /// Starts the server, for example after [`Self::stop`], and waits until it accepts queries.
    pub async fn serve(&mut self) -> Result<()> {
        let port = self.port.to_string();
        let fsync = if self.durable_in.is_some() { "--fsync=on" } else { "--fsync=off" };
        let arguments = ["-p", &port, "-h", "127.0.0.1", "--unix_socket_directories=", fsync];
        let server = Child::start(self.recipe("postgres", &arguments)?)?;
        let up = until("PostgreSQL", STEP_TIMEOUT, || async { self.execute("SELECT 1").await.ok() }).await;
        up.with_context(|| server.tail(10))?;
        self.server = Some(server);
        Ok(())
    }

    /// Stops the server abruptly with SIGQUIT, which simulates a crash. SIGKILL would leave its shared memory and child processes
    /// behind.
    pub fn stop(&mut self) {
        self.stop_with(Signal::SIGQUIT);
    }

    /// Stops the server with `signal` and waits for it to exit, resuming it if it is paused. The signal must be one that makes
    /// PostgreSQL exit at once.
    pub fn stop_with(&mut self, signal: Signal) {
        if let Some(mut server) = self.server.take()
            && server.signal(signal).and_then(|()| server.signal(Signal::SIGCONT)).is_ok()
        {
            server.wait();
        }
    }

    /// Sends `signal` to the server's main process, which accepts connections. Fails if the server is not running.
    pub fn signal(&self, signal: Signal) -> Result<()> {
        self.server.as_ref().context("PostgreSQL does not run")?.signal(signal)
    }

    /// Stops this server and restarts `other` on the same port in its place.
    pub async fn replace_by(&mut self, mut other: Self) -> Result<()> {
        other.stop();
        other.port = self.port;
        *self = other;
        self.serve().await
    }

    async fn execute(&self, statement: &str) -> Result<()> {
        PgTestClient::open(&self.superuser()).await?.query(statement, &[]).await.map(|_| ())
    }

    fn superuser(&self) -> NodeAccess {
        NodeAccess { user: "postgres".into(), ..self.access("postgres") }
    }

    async fn init_with(name: &str, arguments: &[&str], durable_in: Option<&Path>) -> Result<Self> {
        let directory = durable_in.map_or_else(tempfile::tempdir, tempfile::tempdir_in)?;
        let durable_in = durable_in.map(Path::to_owned);
        let postgres = Self { server: None, port: port::free(1)?[0], authority: None, directory, durable_in };
        chown_to_server_user(postgres.directory.path())?;
        let (status, output) = run(postgres.recipe(name, &[arguments, &["--no-sync"]].concat())?, STEP_TIMEOUT).await?;
        ensure!(status.success(), "{name}: {output}");
        Ok(postgres)
    }

    fn recipe(&self, name: &str, own: &[&str]) -> Result<ProcessSpec> {
        // Set the parent-death signal again, because switching users clears it. Without it, the server would outlive the harness.
        let mut arguments: Vec<OsString> = vec!["--pdeathsig=QUIT".into()];
        if let Some(User { uid, gid, .. }) = user()? {
            arguments.extend([format!("--reuid={uid}").into(), format!("--regid={gid}").into(), "--clear-groups".into()]);
        }
        arguments.extend([program(name)?.into(), "-D".into(), self.directory.path().join("data").into()]);
        arguments.extend(own.iter().map(Into::into));
        let log = self.directory.path().join("log");
        Ok(ProcessSpec { name: name.into(), program: which("setpriv")?, arguments, environment: [].into(), log })
    }
}

impl Drop for PostgresServer {
    fn drop(&mut self) {
        self.stop();
    }
}

/// Returns the path of the PostgreSQL program `name`.
///
/// # Errors
/// When the program is not installed.
pub fn program(name: &str) -> Result<PathBuf> {
    let versions = std::fs::read_dir("/usr/lib/postgresql").into_iter().flatten().flatten();
    let found = versions.map(|version| version.path().join("bin").join(name)).filter(|path| path.is_file()).max();
    found.with_context(|| format!("there is no {name} below /usr/lib/postgresql: apt-get install postgresql"))
}

/// Returns the user `postgres` if the harness runs as root, because PostgreSQL refuses to run as root. Returns `None` otherwise.
fn user() -> Result<Option<User>> {
    let find = || User::from_name("postgres")?.context("there is no user postgres: apt-get install postgresql");
    geteuid().is_root().then(find).transpose()
}

fn chown_to_server_user(path: &Path) -> Result<()> {
    Ok(user()?.map_or(Ok(()), |user| chown(path, Some(user.uid.as_raw()), Some(user.gid.as_raw())))?)
}
