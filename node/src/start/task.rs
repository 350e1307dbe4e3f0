//! Supervises the tasks of a replica, and handles the signals that stop them.

use std::time::Duration;

use anyhow::bail;
use tokio::signal::unix::{Signal, SignalKind, signal};
use tokio::sync::watch;
use tokio::task::JoinSet;

/// The time allowed for the tasks to stop before they are aborted.
const STOP_TIMEOUT: Duration = Duration::from_secs(8);

/// The tasks of a replica, each of which returns its name and its result. No task may end before shutdown.
pub(super) type Tasks = JoinSet<(&'static str, anyhow::Result<()>)>;

/// The reason why a replica shut down without an error.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ShutdownReason {
    /// The replica received a stop signal.
    Stopped,
    /// The process must restart itself. Either the replica was added to the cluster and must take its Raft id, or L1 has become
    /// usable, or the cluster was bound to a rollup other than the one that this process reads, or a copied archive is ready.
    Restart,
}

pub(super) fn spawn(tasks: &mut Tasks, name: &'static str, part: impl Future<Output = anyhow::Result<()>> + Send + 'static) {
    tasks.spawn(async move { (name, part.await) });
}

pub(super) async fn ok(part: impl Future) -> anyhow::Result<()> {
    part.await;
    Ok(())
}

/// The listeners for the signals that stop the process: `SIGINT`, `SIGTERM` and `SIGHUP`.
pub(crate) struct Signals {
    interrupt: Signal,
    terminate: Signal,
    hang_up: Signal,
}

impl Signals {
    pub(crate) fn listen() -> std::io::Result<Self> {
        Ok(Self {
            interrupt: signal(SignalKind::interrupt())?,
            terminate: signal(SignalKind::terminate())?,
            hang_up: signal(SignalKind::hangup())?,
        })
    }

    /// Waits for a stop signal. Returns at once if a signal has arrived since the last call.
    pub(crate) async fn wait(&mut self) {
        tokio::select! {
            _ = self.interrupt.recv() => tracing::info!("SIGINT: stopping"),
            _ = self.terminate.recv() => tracing::info!("SIGTERM: stopping"),
            _ = self.hang_up.recv() => tracing::info!("SIGHUP: stopping"),
        }
    }
}

/// Waits for a stop signal or a request to restart. Returns an error if a task ends first, because every task must run until
/// shutdown.
pub(super) async fn supervise(
    tasks: &mut Tasks,
    signals: &mut Signals,
    mut anew: watch::Receiver<bool>,
) -> anyhow::Result<ShutdownReason> {
    tokio::select! {
        // A stop signal takes priority over a restart and over a failed task.
        biased;
        () = signals.wait() => {}
        Ok(_) = anew.wait_for(|anew| *anew) => return Ok(ShutdownReason::Restart),
        ended = tasks.join_next() => match ended {
            Some(Ok((name, Ok(())))) => bail!("the {name} ended by itself"),
            Some(Ok((name, Err(error)))) => return Err(error.context(format!("the {name} failed"))),
            Some(Err(error)) => bail!("a part of the replica panicked: {error}"),
            None => bail!("no part is running"),
        },
    }
    Ok(ShutdownReason::Stopped)
}

/// Waits for `left`, the future that hands leadership over and drains the ports for official nodes at shutdown. The other tasks
/// keep running, so that work in progress finishes. Returns true if another stop signal cut the wait short.
pub(super) async fn wait_for_drain(left: impl Future, tasks: &mut Tasks, signals: &mut Signals) -> bool {
    let (_ends_anyway, anew) = watch::channel(false);
    tokio::select! {
        _ = left => false,
        ended = supervise(tasks, signals, anew) => {
            if let Err(error) = &ended {
                tracing::error!(%error, "a task failed while this replica was shutting down");
            }
            ended.is_ok()
        }
    }
}

pub(super) async fn stop(tasks: &mut Tasks) {
    let all_stopped = async { while tasks.join_next().await.is_some() {} };
    if tokio::time::timeout(STOP_TIMEOUT, all_stopped).await.is_err() {
        tracing::warn!("some parts did not stop within {} s", STOP_TIMEOUT.as_secs());
        tasks.abort_all();
    }
}
