//! Runs Debian's PostgreSQL server for the duration of one test.

use std::ffi::OsStr;
use std::fs::{self, File};
use std::os::unix::fs::{PermissionsExt, chown};
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use nix::unistd::{User, geteuid};
use tempfile::TempDir;

const START_TIMEOUT: Duration = Duration::from_secs(60);

/// A PostgreSQL server with the superuser `postgres`. Dropping this value stops the server.
pub(crate) struct PostgresTestServer {
    child: Child,
    port: u16,
    directory: TempDir,
}

impl Drop for PostgresTestServer {
    fn drop(&mut self) {
        // Stop the server with SIGINT, because SIGKILL would leak its shared memory.
        let pid = nix::unistd::Pid::from_raw(self.child.id().try_into().unwrap());
        let _gone = nix::sys::signal::kill(pid, nix::sys::signal::Signal::SIGINT);
        let _ended = self.child.wait();
    }
}

impl PostgresTestServer {
    pub(crate) fn start() -> Self {
        Self::start_after(program("initdb").args(["--auth=trust", "--username=postgres", "--encoding=UTF8"]))
    }

    /// Starts a standby that follows this server by streaming replication.
    pub(crate) fn standby(&self) -> Self {
        Self::start_after(program("pg_basebackup").args([
            "--write-recovery-conf",
            "--checkpoint=fast",
            "-d",
            &self.url("postgres"),
        ]))
    }

    /// Starts a server on the data directory that `create` writes.
    fn start_after(create: &mut Command) -> Self {
        let directory = tempfile::tempdir().unwrap();
        let data = directory.path().join("data");
        own(directory.path());
        let made = create.args(["--no-sync", "-D"]).arg(&data).output().expect("install postgresql");
        assert!(made.status.success(), "{}", String::from_utf8_lossy(&made.stderr));
        let port = ollin_ports::free_address().unwrap().port();
        let log = File::create(directory.path().join("log")).unwrap();
        let mut command = program("postgres");
        command.arg("-D").arg(&data).args(["-p", &port.to_string(), "-c", "listen_addresses=127.0.0.1"]);
        command.args(["-c", "unix_socket_directories=", "-c", "fsync=off"]);
        let child = command.stdout(Stdio::null()).stderr(log).spawn().unwrap();
        let server = Self { child, port, directory };
        let deadline = Instant::now() + START_TIMEOUT;
        while !server.psql("postgres", "SELECT 1").0 {
            assert!(Instant::now() < deadline, "PostgreSQL is not ready");
            std::thread::sleep(Duration::from_millis(50));
        }
        server
    }

    /// Writes files into the server's data directory, and waits until the server has applied them and the new `setting`.
    pub(crate) fn reconfigure(&self, files: &[(&str, &str)], (setting, value): (&str, &str)) {
        for (name, text) in files {
            let path = self.directory.path().join("data").join(name);
            fs::write(&path, text).unwrap();
            fs::set_permissions(&path, fs::Permissions::from_mode(0o600)).unwrap();
            own(&path);
        }
        self.execute("postgres", &format!("ALTER SYSTEM SET {setting} = '{value}'"));
        self.execute("postgres", "SELECT pg_reload_conf()");
        let deadline = Instant::now() + START_TIMEOUT;
        while self.psql("postgres", &format!("SHOW {setting}")).1 != value {
            assert!(Instant::now() < deadline, "PostgreSQL does not set {setting}");
        }
    }

    pub(crate) fn url(&self, role: &str) -> String {
        format!("postgresql://{role}@127.0.0.1:{}/postgres", self.port)
    }

    /// Runs SQL statements as `role`. Returns whether they succeeded, and the output of `psql`.
    pub(crate) fn psql(&self, role: &str, statements: &str) -> (bool, String) {
        let mut command = program("psql");
        let output = command.args(["-v", "ON_ERROR_STOP=1", "-tAqc", statements]).arg(self.url(role)).output().unwrap();
        let said = [output.stdout, output.stderr].concat();
        (output.status.success(), String::from_utf8_lossy(&said).trim().to_owned())
    }

    /// Runs SQL statements as `role`, asserts that they succeed, and returns the output of `psql`.
    pub(crate) fn execute(&self, role: &str, statements: &str) -> String {
        let (done, said) = self.psql(role, statements);
        assert!(done, "{role}: {said}");
        said
    }
}

/// Returns the user `postgres` if the tests run as root, because PostgreSQL refuses to run as root.
fn user() -> Option<User> {
    geteuid().is_root().then(|| User::from_name("postgres").unwrap().expect("there is no user postgres: install postgresql"))
}

fn own(directory: &Path) {
    if let Some(user) = user() {
        chown(directory, Some(user.uid.as_raw()), Some(user.gid.as_raw())).unwrap();
    }
}

fn program(name: impl AsRef<OsStr>) -> Command {
    let versions = fs::read_dir("/usr/lib/postgresql").expect("PostgreSQL: install postgresql");
    let mut found: Vec<PathBuf> = versions.flatten().map(|version| version.path().join("bin").join(name.as_ref())).collect();
    found.retain(|program| program.exists());
    found.sort();
    let mut command = Command::new(found.pop().expect("PostgreSQL: install postgresql"));
    command.current_dir("/").stdin(Stdio::null());
    if let Some(user) = user() {
        command.uid(user.uid.as_raw()).gid(user.gid.as_raw());
    }
    command
}
