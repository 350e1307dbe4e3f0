//! A connection of the system's `ssh`, which all commands and tunnels to a host share. The operator's configuration, agent and
//! jump hosts thus apply, and so does their check of host keys.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::process::Stdio;
use std::sync::{Arc, Weak};
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use futures::future::join;
use tempfile::TempDir;
use tokio::io::{AsyncBufReadExt, AsyncRead, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio::process::{Child, Command};
use tokio::sync::{Mutex, watch};
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

/// The time allowed for logging in, in which the operator may have to answer a question of `ssh`.
const LOGIN_TIMEOUT: Duration = Duration::from_secs(120);
const KEEP_ALIVE_INTERVAL: Duration = Duration::from_secs(10);
const MAX_OUTPUT_BYTES: u64 = 64 << 20;
/// The number of a failed command's last lines that its error shows.
const QUOTED_LINES: usize = 6;
/// A script that joins its input and output to the port `$1` of the host `$0`. It needs no TCP forwarding from the SSH server.
const RELAY: &str = r#"exec 3<> "/dev/tcp/$0/$1" || exit; echo ready; cat <&0 >&3 & cat <&3 & wait -n; kill $(jobs -p)"#;

/// The open logins by their destinations, so that a command logs in to each machine once. The lock also keeps two questions of
/// `ssh` from appearing at the same time.
static LOGINS: Mutex<BTreeMap<String, Weak<SshLogin>>> = Mutex::const_new(BTreeMap::new());

pub struct SshConnection {
    login: Arc<SshLogin>,
    /// The session that holds the host's lock, if there is one.
    lock: Option<SshSession>,
}

struct SshLogin {
    client: SshClient,
    master: SshSession,
    _socket_folder: TempDir,
}

/// A remote command that runs until this is dropped.
struct SshSession {
    /// A channel that closes when the command has ended.
    life: watch::Sender<()>,
    _owner: JoinSet<()>,
}

/// The error of a session whose command has answered `busy`.
#[derive(Debug, thiserror::Error)]
#[error("another `ollin cluster` command is working on {0}: wait until it has ended")]
pub(crate) struct HostBusy(String);

/// A port on this machine's loopback that leads to a port of a host, until it is dropped.
pub(crate) struct SshTunnel {
    pub(crate) address: SocketAddr,
    _listener: JoinSet<()>,
}

#[derive(Clone)]
struct SshClient {
    destination: String,
    socket: PathBuf,
}

impl SshConnection {
    /// Logs in, unless this process already has a connection to `destination`.
    pub async fn open(destination: &str) -> Result<Self> {
        let mut logins = LOGINS.lock().await;
        let login = match logins.get(destination).and_then(Weak::upgrade).filter(|login| !login.master.life.is_closed()) {
            Some(login) => login,
            None => Arc::new(SshLogin::open(destination).await?),
        };
        logins.insert(destination.to_owned(), Arc::downgrade(&login));
        Ok(Self { login, lock: None })
    }

    /// Runs a command that holds a lock. It must print the line `ready`, and then read its input to the end.
    pub(crate) async fn hold(&mut self, command: &str) -> Result<()> {
        self.lock = Some(SshSession::start(self.command(command), &self.login.client.destination).await?);
        Ok(())
    }

    /// Returns a process that runs a shell command on the host, with pipes for its input and output.
    pub fn command(&self, line: &str) -> Command {
        let mut command = self.login.client.shared();
        command.arg(line);
        command
    }

    /// Runs a shell command, and returns its output. Secrets belong in `input`, because others can read a command line.
    pub async fn run(&self, command: &str, input: impl AsyncRead + Unpin, limit: Duration) -> Result<Vec<u8>> {
        let Some(lock) = &self.lock else { return self.run_unguarded(command, input, limit).await };
        tokio::select! {
            biased;
            () = lock.life.closed() => bail!("the connection that held its lock has ended"),
            output = self.run_unguarded(command, input, limit) => output,
        }
    }

    async fn run_unguarded(&self, command: &str, mut input: impl AsyncRead + Unpin, limit: Duration) -> Result<Vec<u8>> {
        let mut child = self.command(command).spawn()?;
        let mut stdin = child.stdin.take().context("ssh has no input")?;
        // If the command ends early, its own message says more than the broken pipe.
        let send = async move { drop(tokio::io::copy(&mut input, &mut stdin).await) };
        let finish = async { tokio::join!(send, read_all(child.stdout.take()), read_all(child.stderr.take()), child.wait()) };
        let ((), output, errors, status) =
            timeout(limit, finish).await.ok().with_context(|| format!("no result within {} s", limit.as_secs()))?;
        ensure!(status?.success(), "{}", last_lines(&errors?));
        output
    }

    /// Opens a tunnel to `remote`, as the host sees that address.
    pub(crate) async fn forward(&self, remote: SocketAddr) -> Result<SshTunnel> {
        let listener = TcpListener::bind("127.0.0.1:0").await?;
        let address = listener.local_addr()?;
        let client = self.login.client.clone();
        let line = shlex::try_join(["bash", "-c", RELAY, &remote.ip().to_string(), &remote.port().to_string()])?;
        let mut tasks = JoinSet::new();
        tasks.spawn(async move {
            let mut relays = JoinSet::new();
            while let Ok((stream, _)) = listener.accept().await {
                let mut command = client.shared();
                command.arg(&line);
                relays.spawn(relay(stream, command));
                while relays.try_join_next().is_some() {}
            }
        });
        Ok(SshTunnel { address, _listener: tasks })
    }
}

impl SshLogin {
    async fn open(destination: &str) -> Result<Self> {
        let private = std::os::unix::fs::PermissionsExt::from_mode(0o700);
        // The path of a socket must be short, so TMPDIR is not used.
        let folder = tempfile::Builder::new().prefix("ollin-ssh").permissions(private).tempdir_in("/tmp")?;
        let client = SshClient { destination: destination.to_owned(), socket: folder.path().join("socket") };
        let mut command = client.command(&["-oControlMaster=yes", "-oControlPersist=no"]);
        command.arg("echo ready; cat > /dev/null");
        Ok(Self { master: SshSession::start(command, destination).await?, client, _socket_folder: folder })
    }
}

impl SshSession {
    async fn start(mut command: Command, destination: &str) -> Result<Self> {
        let mut child = command.spawn().context("`ssh` cannot be run: install OpenSSH's client")?;
        timeout(LOGIN_TIMEOUT, wait_until_ready(&mut child, destination)).await.context("the login took too long")??;
        let mut input = child.stdin.take().context("ssh has no input")?;
        let errors = child.stderr.take();
        let keep_alive = async move {
            while input.write_all(b"\n").await.is_ok() {
                sleep(KEEP_ALIVE_INTERVAL).await;
            }
        };
        let mut owner = JoinSet::new();
        let (life, receiver) = watch::channel(());
        owner.spawn(async move {
            let _receiver = receiver;
            tokio::select! {
                // The process would block if nobody read its messages.
                _ = join(keep_alive, read_all(errors)) => {}
                _ = child.wait() => {}
            }
        });
        Ok(Self { life, _owner: owner })
    }
}

impl SshClient {
    fn command(&self, options: &[&str]) -> Command {
        let mut command = Command::new("ssh");
        command.args(["-T", "-oRemoteCommand=none", "-oClearAllForwardings=yes", "-S"]).arg(&self.socket);
        command.args(["-oConnectTimeout=8", "-oServerAliveInterval=10"]).args(options).args(["--", &self.destination]);
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).kill_on_drop(true);
        command
    }

    /// Returns a command that uses the master. If the server's `MaxSessions` forbids that, `ssh` logs in again without a question.
    fn shared(&self) -> Command {
        self.command(&["-oControlMaster=no", "-oBatchMode=yes"])
    }
}

async fn wait_until_ready(master: &mut Child, destination: &str) -> Result<()> {
    let mut lines = BufReader::new(master.stdout.as_mut().context("ssh has no output")?.take(MAX_OUTPUT_BYTES)).lines();
    while let Some(line) = lines.next_line().await? {
        ensure!(line != "busy", HostBusy(destination.to_owned()));
        if line == "ready" {
            return Ok(());
        }
    }
    bail!("{}", last_lines(&read_all(master.stderr.take()).await?))
}

async fn relay(mut stream: TcpStream, mut command: Command) -> Result<()> {
    let mut child = command.stderr(Stdio::null()).spawn()?;
    let (mut input, output) = child.stdin.take().zip(child.stdout.take()).context("ssh has no pipes")?;
    let mut output = BufReader::new(output);
    // The host's shell may print lines at the login.
    let mut lines = (&mut output).take(MAX_OUTPUT_BYTES).lines();
    while lines.next_line().await?.context("the port is closed")? != "ready" {}
    let (mut reader, mut writer) = stream.split();
    tokio::select! {
        sent = tokio::io::copy(&mut reader, &mut input) => sent?,
        received = tokio::io::copy(&mut output, &mut writer) => received?,
    };
    Ok(())
}

async fn read_all(pipe: Option<impl AsyncRead + Unpin>) -> Result<Vec<u8>> {
    let mut bytes = Vec::new();
    let mut limited = pipe.context("ssh has no output")?.take(MAX_OUTPUT_BYTES);
    limited.read_to_end(&mut bytes).await?;
    ensure!(limited.limit() > 0, "the host sent more than {MAX_OUTPUT_BYTES} bytes");
    Ok(bytes)
}

/// Joins the last lines of a host's output into one that cannot control the terminal.
pub fn last_lines(output: &[u8]) -> String {
    let text = String::from_utf8_lossy(output);
    let mut lines = Vec::from_iter(text.lines().map(str::trim).filter(|line| !line.is_empty()));
    // A service that keeps restarting repeats its error.
    lines.dedup();
    let joined = lines[lines.len().saturating_sub(QUOTED_LINES)..].join(" | ").replace(char::is_control, " ");
    if joined.is_empty() { "the connection ended without a message".to_owned() } else { joined }
}
