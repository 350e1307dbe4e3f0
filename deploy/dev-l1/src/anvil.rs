//! Starts, monitors and stops the anvil child process.

use std::net::{SocketAddr, TcpListener};
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::sync::mpsc::{Receiver, RecvTimeoutError, SyncSender, sync_channel};
use std::time::Duration;

use tempfile::TempDir;
use tokio::sync::{oneshot, watch};
use url::Url;

use crate::clock::poll_until;
use crate::error::{DevL1Error, tail};
use crate::rpc::ClientRpc;

/// The chain id of every development chain.
pub(crate) const CHAIN_ID: u64 = 31337;
/// The command-line arguments with which Aztec's own test helper starts anvil (npm @aztec/ethereum 4.1.2,
/// `src/test/start_anvil.ts`).
const OFFICIAL_ARGUMENTS: [&str; 8] =
    ["--accounts", "20", "--gas-limit", "45000000", "--chain-id", "31337", "--slots-in-an-epoch", "1"];
const EXIT_POLL_INTERVAL: Duration = Duration::from_millis(50);
const STARTUP_TIMEOUT: Duration = Duration::from_secs(20);

/// A running anvil process. It is killed when this value is dropped, or when the parent process exits for any reason.
#[derive(Debug)]
pub(crate) struct Anvil {
    rpc: ClientRpc,
    url: Url,
    pid: u32,
    parent_thread: ParentThread,
    directory: TempDir,
}

/// The timestamp of a new anvil's genesis block.
#[derive(Clone, Copy, Debug)]
pub(crate) enum AnvilStartTime {
    Now,
    /// The chain starts at the given Unix time, in seconds.
    At(u64),
}

impl Anvil {
    /// Starts an anvil that listens on `address` and mines one block per transaction, and waits until it responds. Port 0 selects
    /// any free port.
    pub(crate) async fn start(program: &Path, address: SocketAddr, genesis: AnvilStartTime) -> Result<Self, DevL1Error> {
        let address = SocketAddr::new(address.ip(), free_port(address)?);
        let directory = TempDir::with_prefix("ollin-anvil-").map_err(|source| DevL1Error::File {
            action: "create a directory in",
            path: std::env::temp_dir(),
            source,
        })?;
        let (keeper, pid) = ParentThread::spawn(program, address, genesis, &directory).await?;
        // Parsing cannot fail, because only the port number varies.
        let url = Url::parse(&format!("http://127.0.0.1:{}", address.port()))
            .map_err(|_| DevL1Error::Constant { what: "L1 address" })?;
        let anvil = Self { rpc: ClientRpc::new(url.clone()), url, pid, parent_thread: keeper, directory };
        poll_until(STARTUP_TIMEOUT, "anvil to answer", || async {
            match anvil.exit_error() {
                Some(end) => Err(end),
                None => Ok(anvil.rpc.request::<_, String>("eth_chainId", ()).await.ok()),
            }
        })
        .await?;
        Ok(anvil)
    }

    pub(crate) fn rpc(&self) -> &ClientRpc {
        &self.rpc
    }

    pub(crate) fn url(&self) -> &Url {
        &self.url
    }

    pub(crate) fn pid(&self) -> u32 {
        self.pid
    }

    /// Returns an error with anvil's exit status and last log lines, or `None` if anvil is still running.
    fn exit_error(&self) -> Option<DevL1Error> {
        let status = self.parent_thread.exited.borrow().clone()?;
        let log = std::fs::read_to_string(self.directory.path().join("log")).unwrap_or_default();
        Some(DevL1Error::AnvilDied { status, detail: tail(&log, 5) })
    }

    /// Waits until anvil exits unexpectedly, and returns an error that describes the exit.
    pub(crate) async fn wait_for_exit(&self) -> DevL1Error {
        let mut exited = self.parent_thread.exited.clone();
        let gone = exited.wait_for(Option::is_some).await.is_err();
        let unknown = || DevL1Error::AnvilDied { status: "unknown".to_owned(), detail: String::new() };
        if gone { unknown() } else { self.exit_error().unwrap_or_else(unknown) }
    }

    /// Kills anvil and waits until it has exited.
    pub(crate) async fn stop(self) {
        let mut exited = self.parent_thread.exited.clone();
        drop(self.parent_thread.stop);
        // An error means that the parent thread has ended, so anvil has already exited.
        let _ = exited.wait_for(Option::is_some).await;
    }
}

/// A handle to the dedicated thread that spawns anvil and lives exactly as long as anvil does.
///
/// The kernel sends the parent-death signal to a child when the *thread* that spawned the child exits. A thread of the async
/// runtime may exit at any time, which would kill anvil.
#[derive(Debug)]
struct ParentThread {
    /// The sender that is dropped to make the thread kill anvil.
    stop: SyncSender<()>,
    exited: watch::Receiver<Option<String>>,
}

impl ParentThread {
    async fn spawn(
        program: &Path,
        address: SocketAddr,
        genesis: AnvilStartTime,
        directory: &TempDir,
    ) -> Result<(Self, u32), DevL1Error> {
        let spawn_error = |source| DevL1Error::Spawn { program: program.display().to_string(), source };
        let log = std::fs::File::create(directory.path().join("log")).map_err(spawn_error)?;
        let errors = log.try_clone().map_err(spawn_error)?;
        let mut command = command_that_dies_with_us(program);
        command.args([
            "--host",
            &address.ip().to_string(),
            "--port",
            &address.port().to_string(),
            "--silent",
            "--no-request-size-limit",
        ]);
        command.args(OFFICIAL_ARGUMENTS).arg("--cache-path").arg(directory.path());
        if let AnvilStartTime::At(timestamp) = genesis {
            command.args(["--timestamp", &timestamp.to_string()]);
        }
        // anvil gets its own process group, so that Ctrl-C reaches only this process, which then stops anvil.
        command.env("RAYON_NUM_THREADS", "1").process_group(0);
        command.stdin(Stdio::null()).stdout(log).stderr(errors);

        let (stop, stopped) = sync_channel(1);
        let (exited_sender, exited) = watch::channel(None);
        let (started_sender, started) = oneshot::channel();
        std::thread::Builder::new()
            .name("anvil-keeper".to_owned())
            .spawn(move || match command.spawn() {
                Ok(child) => {
                    // Sending fails if the caller was dropped. In that case `stopped` is disconnected too, and the child is
                    // killed at once.
                    let _ = started_sender.send(Ok(child.id()));
                    supervise(child, &stopped, &exited_sender);
                }
                Err(error) => drop(started_sender.send(Err(error))),
            })
            .map_err(spawn_error)?;
        let pid = match started.await {
            Ok(pid) => pid.map_err(spawn_error)?,
            Err(_) => return Err(spawn_error(std::io::Error::other("its keeper thread ended"))),
        };
        Ok((Self { stop, exited }, pid))
    }
}

/// Waits until the child exits, or kills it when `stopped` fires or disconnects. Publishes the exit status on `exited`.
fn supervise(mut child: Child, stopped: &Receiver<()>, exited: &watch::Sender<Option<String>>) {
    let status = loop {
        match stopped.recv_timeout(EXIT_POLL_INTERVAL) {
            Err(RecvTimeoutError::Timeout) => match child.try_wait() {
                Ok(None) => {}
                Ok(Some(status)) => break status.to_string(),
                Err(error) => break error.to_string(),
            },
            Ok(()) | Err(RecvTimeoutError::Disconnected) => {
                // An error means that the child has just exited by itself.
                let _ = child.kill();
                break child.wait().map_or_else(|error| error.to_string(), |status| status.to_string());
            }
        }
    };
    exited.send_replace(Some(status));
}

/// Builds a command whose process is killed when its parent dies. It uses `setpriv` from util-linux, which sets the parent-death
/// signal and then executes the program.
fn command_that_dies_with_us(program: &Path) -> Command {
    let setpriv =
        ["/usr/bin/setpriv", "/bin/setpriv", "/usr/local/bin/setpriv"].into_iter().find(|path| Path::new(path).exists());
    match setpriv {
        Some(setpriv) => {
            let mut command = Command::new(setpriv);
            command.args(["--pdeathsig", "KILL", "--"]).arg(program);
            command
        }
        None => {
            tracing::warn!("setpriv (util-linux) is not installed: a SIGKILL of this process will leave anvil running");
            Command::new(program)
        }
    }
}

/// Checks that the port is free, or finds a free port if it is 0. Another process may still take the port before anvil does, in
/// which case anvil exits with an error.
fn free_port(address: SocketAddr) -> Result<u16, DevL1Error> {
    let bound = TcpListener::bind(address).and_then(|listener| listener.local_addr());
    bound.map(|address| address.port()).map_err(|source| DevL1Error::bind(address, "the L1 RPC", source))
}
