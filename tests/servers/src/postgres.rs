//! Runs a temporary PostgreSQL server from Debian's package.

use std::fs::{self, File, Permissions};
use std::os::unix::fs::{PermissionsExt, chown};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use nix::sys::signal::{Signal, kill};
use nix::unistd::{Pid, User, geteuid};
use tempfile::TempDir;

const TIMEOUT: Duration = Duration::from_secs(180);
const POLL_INTERVAL: Duration = Duration::from_millis(50);
const SUPERUSER: &str = "postgres";

/// A PostgreSQL server on loopback that accepts every login without a password. The superuser is `postgres`, and official nodes
/// use the role `aztec`. The server stops when this value is dropped, or when the thread that started it ends.
///
/// Methods block, and fail if PostgreSQL is not installed, rejects a command, or does not start.
#[derive(Debug)]
pub struct PostgresServer {
    server: Option<Child>,
    port: u16,
    /// The directory with the server's data and log.
    directory: TempDir,
    /// The directory under which a server that syncs every commit keeps its data. It is `None` for a server that never syncs.
    durable_in: Option<PathBuf>,
}

impl PostgresServer {
    /// Starts an empty server that never syncs its disk.
    pub fn start() -> Result<Self> {
        Self::start_empty(None)
    }

    /// Starts an empty server that syncs every commit, with its data below `parent`. The user `postgres` must be able to enter
    /// `parent`.
    pub fn start_durable(parent: &Path) -> Result<Self> {
        Self::start_empty(Some(parent))
    }

    /// Starts an independent server from a backup of this one. It behaves like a standby that has missed all later writes.
    pub fn copy(&self) -> Result<Self> {
        self.start_from_backup(self.port, &[])
    }

    /// Starts a standby that follows this server through `port`, which is this server's or that of a proxy in front of it.
    pub fn standby(&self, port: u16) -> Result<Self> {
        self.start_from_backup(port, &["--write-recovery-conf"])
    }

    /// Makes every commit wait for this server's standby.
    pub fn replicate_synchronously(&self) -> Result<()> {
        self.reconfigure(&[], ("synchronous_standby_names", "*"))?;
        self.wait_for("SELECT sync_state FROM pg_stat_replication", "sync")
    }

    /// Writes files into the data directory, and waits until the server has applied them and the new setting.
    pub fn reconfigure(&self, files: &[(&str, &str)], (setting, value): (&str, &str)) -> Result<()> {
        for (name, text) in files {
            let path = self.directory.path().join("data").join(name);
            fs::write(&path, text)?;
            fs::set_permissions(&path, Permissions::from_mode(0o600))?;
            chown_to_server_user(&path)?;
        }
        self.execute(SUPERUSER, &format!("ALTER SYSTEM SET {setting} = '{value}'"))?;
        self.execute(SUPERUSER, "SELECT pg_reload_conf()")?;
        self.wait_for(&format!("SHOW {setting}"), value)
    }

    /// Starts the server, for example after [`Self::stop`], and waits until it accepts queries.
    pub fn serve(&mut self) -> Result<()> {
        let fsync = if self.durable_in.is_some() { "--fsync=on" } else { "--fsync=off" };
        let mut command = self.command_with_data("postgres")?;
        command.args(["-p", &self.port.to_string(), "-h", "127.0.0.1", "--unix_socket_directories=", fsync]);
        let log = self.directory.path().join("log");
        self.server = Some(command.stdout(Stdio::null()).stderr(File::create(&log)?).spawn()?);
        self.wait_for("SELECT 1", "1").with_context(|| fs::read_to_string(log).unwrap_or_default())
    }

    /// Stops the server as if it had crashed. It gets SIGQUIT, because SIGKILL would leave its shared memory and children behind.
    pub fn stop(&mut self) {
        self.stop_with(Signal::SIGQUIT);
    }

    /// Stops the server with `signal`, even if it is paused, and waits for it to exit.
    pub fn stop_with(&mut self, signal: Signal) {
        if self.signal(signal).and_then(|()| self.signal(Signal::SIGCONT)).is_ok() {
            drop(self.server.take().map(|mut server| server.wait()));
        }
    }

    /// Sends `signal` to the server's main process, which accepts connections. Fails if the server is not running.
    pub fn signal(&self, signal: Signal) -> Result<()> {
        Ok(kill(Pid::from_raw(self.server.as_ref().context("PostgreSQL does not run")?.id().try_into()?), signal)?)
    }

    /// Stops this server and restarts `other` on the same port in its place.
    pub fn replace_by(&mut self, mut other: Self) -> Result<()> {
        other.stop();
        other.port = self.port;
        *self = other;
        self.serve()
    }

    /// Returns the server's port on 127.0.0.1.
    pub const fn port(&self) -> u16 {
        self.port
    }

    /// Returns the URL at which `role` reaches the database `postgres`.
    pub fn url(&self, role: &str) -> String {
        url(role, self.port)
    }

    /// Runs SQL statements as `role`, and returns the output of `psql`. If they fail, that output is the error.
    pub fn execute(&self, role: &str, statements: &str) -> Result<String> {
        run(command("psql")?.args(["-v", "ON_ERROR_STOP=1", "-tAqc", statements]).arg(self.url(role)))
    }

    fn start_empty(durable_in: Option<&Path>) -> Result<Self> {
        let postgres = Self::start_after("initdb", &["--auth=trust", "--username=postgres", "--encoding=UTF8"], durable_in)?;
        postgres.execute(SUPERUSER, "CREATE ROLE aztec LOGIN")?;
        Ok(postgres)
    }

    fn start_from_backup(&self, port: u16, options: &[&str]) -> Result<Self> {
        let source = url(SUPERUSER, port);
        let arguments = [&["--checkpoint=fast", "--dbname", &source], options].concat();
        Self::start_after("pg_basebackup", &arguments, self.durable_in.as_deref())
    }

    /// Starts a server on the data directory that the program `name` writes.
    fn start_after(name: &str, arguments: &[&str], durable_in: Option<&Path>) -> Result<Self> {
        let (directory, port) =
            (durable_in.map_or_else(tempfile::tempdir, tempfile::tempdir_in)?, ollin_ports::free_address()?.port());
        let mut postgres = Self { server: None, port, directory, durable_in: durable_in.map(Path::to_owned) };
        chown_to_server_user(postgres.directory.path())?;
        run(postgres.command_with_data(name)?.args(arguments).arg("--no-sync"))?;
        postgres.serve()?;
        Ok(postgres)
    }

    fn wait_for(&self, query: &str, expected: &str) -> Result<()> {
        let deadline = Instant::now() + TIMEOUT;
        while !self.execute(SUPERUSER, query).is_ok_and(|output| output == expected) {
            ensure!(Instant::now() < deadline, "PostgreSQL does not answer `{query}` with {expected}");
            std::thread::sleep(POLL_INTERVAL);
        }
        Ok(())
    }

    fn command_with_data(&self, name: &str) -> Result<Command> {
        let mut command = command(name)?;
        command.arg("-D").arg(self.directory.path().join("data"));
        Ok(command)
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
    let versions = fs::read_dir("/usr/lib/postgresql").into_iter().flatten().flatten();
    let found = versions.map(|version| version.path().join("bin").join(name)).filter(|path| path.is_file()).max();
    found.with_context(|| format!("there is no {name} below /usr/lib/postgresql: apt-get install postgresql"))
}

fn url(role: &str, port: u16) -> String {
    format!("postgresql://{role}@127.0.0.1:{port}/postgres")
}

/// Returns the command that runs a PostgreSQL program as the server's user. The program ends if the test is killed.
fn command(name: &str) -> Result<Command> {
    let mut command = Command::new("setpriv");
    command.arg("--pdeathsig=QUIT").current_dir("/").stdin(Stdio::null());
    if let Some(User { uid, gid, .. }) = user()? {
        command.args([format!("--reuid={uid}"), format!("--regid={gid}"), "--clear-groups".to_owned()]);
    }
    command.arg(program(name)?);
    Ok(command)
}

fn run(command: &mut Command) -> Result<String> {
    let output = command.output()?;
    let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).trim().to_owned();
    ensure!(output.status.success(), "{text}");
    Ok(text)
}

/// Returns the user `postgres` if the test runs as root, because PostgreSQL refuses to run as root.
fn user() -> Result<Option<User>> {
    let find = || User::from_name("postgres")?.context("there is no user postgres: apt-get install postgresql");
    geteuid().is_root().then(find).transpose()
}

fn chown_to_server_user(path: &Path) -> Result<()> {
    Ok(user()?.map_or(Ok(()), |user| chown(path, Some(user.uid.as_raw()), Some(user.gid.as_raw())))?)
}
