//! The tasks of a replica, and the signals that end them.

use std::time::Duration;

use anyhow::bail;
use tokio::signal::unix::{Signal, SignalKind, signal};
use tokio::sync::watch;
use tokio::task::JoinSet;

/// How long the tasks may take to stop.
const STOP_TIMEOUT: Duration = Duration::from_secs(8);

/// The tasks of a replica; each ends only at shutdown.
pub(super) type Tasks = JoinSet<(&'static str, anyhow::Result<()>)>;

/// Why a replica ended in order.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Ended {
    /// It was asked to.
    Stopped,
    /// It takes its Raft id, or does its work, as a new process: it was added to the cluster, L1 has come back, or the
    /// cluster was bound to another rollup than it reads.
    StartAnew,
}

pub(super) fn spawn(tasks: &mut Tasks, name: &'static str, part: impl Future<Output = anyhow::Result<()>> + Send + 'static) {
    tasks.spawn(async move { (name, part.await) });
}

pub(super) async fn ok(part: impl Future) -> anyhow::Result<()> {
    part.await;
    Ok(())
}

/// The signals that ask for a stop.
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

    /// Returns at the next one, also if it came before.
    pub(crate) async fn stop(&mut self) {
        tokio::select! {
            _ = self.interrupt.recv() => tracing::info!("SIGINT: stopping"),
            _ = self.terminate.recv() => tracing::info!("SIGTERM: stopping"),
            _ = self.hang_up.recv() => tracing::info!("SIGHUP: stopping"),
        }
    }
}

/// Waits for a signal, or for a part that ends: none may end by itself.
pub(super) async fn supervise(
    tasks: &mut Tasks,
    signals: &mut Signals,
    mut anew: watch::Receiver<bool>,
) -> anyhow::Result<Ended> {
    tokio::select! {
        // An order to stop counts before anything else.
        biased;
        () = signals.stop() => {}
        Ok(_) = anew.wait_for(|anew| *anew) => return Ok(Ended::StartAnew),
        ended = tasks.join_next() => match ended {
            Some(Ok((name, Ok(())))) => bail!("the {name} ended by itself"),
            Some(Ok((name, Err(error)))) => return Err(error.context(format!("the {name} failed"))),
            Some(Err(error)) => bail!("a part of the replica panicked: {error}"),
            None => bail!("no part is running"),
        },
    }
    Ok(Ended::Stopped)
}

/// Waits until leadership and official nodes have `left`. The engines go on meanwhile: what they have begun is finished. A signal ends the
/// wait; returns whether one came.
pub(super) async fn leave(left: impl Future, tasks: &mut Tasks, signals: &mut Signals) -> bool {
    let (_ends_anyway, anew) = watch::channel(false);
    tokio::select! {
        _ = left => false,
        ended = supervise(tasks, signals, anew) => {
            if let Err(error) = &ended {
                tracing::error!(%error, "while this replica was leaving");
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
