//! Debian's PostgreSQL, for one scenario.

use std::ffi::OsString;
use std::net::Ipv4Addr;
use std::os::unix::fs::chown;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, ensure};
use nix::sys::signal::Signal;
use nix::unistd::{User, geteuid};
use tempfile::TempDir;

use crate::child::{Child, Recipe, run};
use crate::drop_in::wire::Connection;
use crate::drop_in::{Access, PATIENCE};
use crate::network::which;
use crate::port;
use crate::wait::until;

/// A server on the loopback address that believes every log-in. Its superuser is `postgres`; nodes are the role `aztec`.
///
/// A method fails when PostgreSQL is not installed, refuses, or does not come up within [`PATIENCE`].
#[derive(Debug)]
pub struct Postgres {
    server: Option<Child>,
    port: u16,
    authority: Option<PathBuf>,
    /// Not below the scenario's directory, which the server's user may be unable to enter.
    directory: TempDir,
    /// The parent of `directory`, for a server that syncs every commit.
    durable_in: Option<PathBuf>,
}

impl Postgres {
    /// Starts an empty server that never syncs its disk, which is faster and enough for scenarios.
    pub async fn start() -> Result<Self> {
        Self::start_empty(None).await
    }

    /// Starts an empty server that syncs every commit, with its data below `parent`. The user `postgres` must be able to enter `parent`.
    pub async fn start_durable(parent: &Path) -> Result<Self> {
        Self::start_empty(Some(parent)).await
    }

    async fn start_empty(durable_in: Option<&Path>) -> Result<Self> {
        let mut postgres =
            Self::made_by("initdb", &["--auth=trust", "--username=postgres", "--encoding=UTF8"], durable_in).await?;
        postgres.serve().await?;
        postgres.tell("CREATE ROLE aztec LOGIN").await?;
        Ok(postgres)
    }

    /// Starts an independent server from a backup taken now. It also stands for a lagging standby that has been promoted.
    pub async fn copy(&self) -> Result<Self> {
        self.start_from_backup(&[]).await
    }

    /// Starts a standby, and returns it once every commit of this server waits for it.
    pub async fn add_synchronous_standby(&self) -> Result<Self> {
        let standby = self.start_from_backup(&["--write-recovery-conf"]).await?;
        self.tell("ALTER SYSTEM SET synchronous_standby_names = '*'").await?;
        self.tell("SELECT pg_reload_conf()").await?;
        let is_synchronous = "DO $$ BEGIN ASSERT EXISTS (SELECT FROM pg_stat_replication WHERE sync_state = 'sync'); END $$";
        until("a synchronous standby", PATIENCE, || async { self.tell(is_synchronous).await.ok() }).await?;
        Ok(standby)
    }

    async fn start_from_backup(&self, options: &[&str]) -> Result<Self> {
        let source = self.superuser().url();
        let arguments = [&["--checkpoint=fast", "--dbname", &source], options].concat();
        let mut copy = Self::made_by("pg_basebackup", &arguments, self.durable_in.as_deref()).await?;
        copy.serve().await?;
        Ok(copy)
    }

    /// Makes an empty database that the nodes' role owns.
    pub async fn create_database(&self, name: &str) -> Result<Access> {
        self.tell(&format!("CREATE DATABASE {name} OWNER aztec")).await?;
        Ok(self.access(name))
    }

    /// What a node is told of a database.
    pub fn access(&self, database: &str) -> Access {
        Access {
            client_name: "",
            hosts: vec![Ipv4Addr::LOCALHOST],
            database_port: self.port,
            signer_port: None,
            user: "aztec".into(),
            secret: "password".into(),
            database: database.into(),
            authority: self.authority.clone(),
        }
    }

    /// Takes only TLS from now on, with the ports' certificate from a replica's cluster directory.
    pub async fn demand_tls(&mut self, certificates: &Path) -> Result<()> {
        let data = self.directory.path().join("data");
        for (from, to) in [("ports-cert.pem", "server.crt"), ("ports-key.pem", "server.key")] {
            std::fs::copy(certificates.join(from), data.join(to))?;
            hand_over(&data.join(to))?;
        }
        std::fs::write(data.join("pg_hba.conf"), "hostssl all all 127.0.0.0/8 trust\n")?;
        self.tell("ALTER SYSTEM SET ssl = on").await?;
        self.stop();
        self.authority = Some(certificates.join("ca.pem"));
        self.serve().await
    }

    /// Starts the server after [`Self::stop`].
    pub async fn serve(&mut self) -> Result<()> {
        let port = self.port.to_string();
        let fsync = if self.durable_in.is_some() { "--fsync=on" } else { "--fsync=off" };
        let arguments = ["-p", &port, "-h", "127.0.0.1", "--unix_socket_directories=", fsync];
        let server = Child::start(self.recipe("postgres", &arguments)?)?;
        let up = until("PostgreSQL", PATIENCE, || async { self.tell("SELECT 1").await.ok() }).await;
        up.with_context(|| server.tail(10))?;
        self.server = Some(server);
        Ok(())
    }

    /// Ends the server as a crash does. SIGKILL would leave its shared memory and its other processes.
    pub fn stop(&mut self) {
        self.end_by(Signal::SIGQUIT);
    }

    /// Ends the server, also a frozen one, by a signal that PostgreSQL obeys at once.
    pub fn end_by(&mut self, signal: Signal) {
        if let Some(mut server) = self.server.take()
            && server.signal(signal).and_then(|()| server.signal(Signal::SIGCONT)).is_ok()
        {
            server.wait();
        }
    }

    /// Signals the process that accepts connections; fails when there is none.
    pub fn signal(&self, signal: Signal) -> Result<()> {
        self.server.as_ref().context("PostgreSQL does not run")?.signal(signal)
    }

    /// Ends this server, and gives its address to `other`.
    pub async fn replace_by(&mut self, mut other: Self) -> Result<()> {
        other.stop();
        other.port = self.port;
        *self = other;
        self.serve().await
    }

    async fn tell(&self, statement: &str) -> Result<()> {
        Connection::open(&self.superuser()).await?.query(statement, &[]).await.map(|_| ())
    }

    fn superuser(&self) -> Access {
        Access { user: "postgres".into(), ..self.access("postgres") }
    }

    async fn made_by(name: &str, arguments: &[&str], durable_in: Option<&Path>) -> Result<Self> {
        let directory = durable_in.map_or_else(tempfile::tempdir, tempfile::tempdir_in)?;
        let durable_in = durable_in.map(Path::to_owned);
        let postgres = Self { server: None, port: port::free(1)?[0], authority: None, directory, durable_in };
        hand_over(postgres.directory.path())?;
        let (status, output) = run(postgres.recipe(name, &[arguments, &["--no-sync"]].concat())?, PATIENCE).await?;
        ensure!(status.success(), "{name}: {output}");
        Ok(postgres)
    }

    fn recipe(&self, name: &str, own: &[&str]) -> Result<Recipe> {
        // A change of the user clears the signal that ends a child with the harness: it is asked for again.
        let mut arguments: Vec<OsString> = vec!["--pdeathsig=QUIT".into()];
        if let Some(User { uid, gid, .. }) = user()? {
            arguments.extend([format!("--reuid={uid}").into(), format!("--regid={gid}").into(), "--clear-groups".into()]);
        }
        arguments.extend([program(name)?.into(), "-D".into(), self.directory.path().join("data").into()]);
        arguments.extend(own.iter().map(Into::into));
        let log = self.directory.path().join("log");
        Ok(Recipe { name: name.into(), program: which("setpriv")?, arguments, environment: [].into(), log })
    }
}

impl Drop for Postgres {
    fn drop(&mut self) {
        self.stop();
    }
}

/// One of PostgreSQL's programs.
///
/// # Errors
/// When it is not installed.
pub fn program(name: &str) -> Result<PathBuf> {
    let versions = std::fs::read_dir("/usr/lib/postgresql").into_iter().flatten().flatten();
    let found = versions.map(|version| version.path().join("bin").join(name)).filter(|path| path.is_file()).max();
    found.with_context(|| format!("there is no {name} below /usr/lib/postgresql: apt-get install postgresql"))
}

/// Who runs the server in the place of root, whom PostgreSQL refuses.
fn user() -> Result<Option<User>> {
    let find = || User::from_name("postgres")?.context("there is no user postgres: apt-get install postgresql");
    geteuid().is_root().then(find).transpose()
}

fn hand_over(path: &Path) -> Result<()> {
    Ok(user()?.map_or(Ok(()), |user| chown(path, Some(user.uid.as_raw()), Some(user.gid.as_raw())))?)
}
