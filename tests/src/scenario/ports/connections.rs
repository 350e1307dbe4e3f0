//! Checks the ports' authentication, the reloading of secrets, and the limits on connections and frame sizes.

use std::time::{Duration, Instant};

use anyhow::Result;
use nix::sys::signal::Signal;
use serde_json::json;
use tokio::sync::Mutex;

use super::probe::{ASKED, Probe};
use crate::drop_in::wire::{Connection, SqlError, frame};
use crate::drop_in::{Access, Client, Cluster, PATIENCE, statement};
use crate::wait::until;

/// The id of the replica that runs without secrets and without a TLS certificate.
pub(super) const UNGUARDED: u64 = 3;
const CONNECTIONS: usize = 256;

pub(super) async fn play(probe: &mut Probe<'_>) -> Result<()> {
    crowd(probe).await?;
    let (mut idle, started) = (Connection::open(&probe.access).await?, Instant::now());
    let silent = Connection::connect(&probe.access).await?.answer().await;
    let waited = started.elapsed();
    probe.check(
        format!("no log-in: closed after {waited:.1?}"),
        silent.is_err() && (Duration::from_secs(5)..PATIENCE).contains(&waited),
    );
    strangers(probe).await?;
    large_frames(probe).await?;
    new_secret(probe).await?;
    probe.check("a connection that was idle all the while still works", idle.query(statement::VERSION, &[]).await.is_ok());
    Ok(())
}

/// Sends SIGTERM to a replica, and returns how long it keeps serving a connection that continues to send statements.
pub(super) async fn served_after_sigterm(cluster: &Cluster) -> Result<Duration> {
    let connection = Mutex::new(Connection::open(&cluster.access("node-1", &[ASKED])).await?);
    let stopped = Instant::now();
    cluster.signal(ASKED, Signal::SIGTERM)?;
    let severed = || async {
        let answer = connection.lock().await.query(statement::VERSION, &[]).await;
        (answer.is_err() && SqlError::of(&answer).is_none()).then(|| stopped.elapsed())
    };
    Ok(until("the end of the connection", PATIENCE, severed).await?)
}

/// Checks the limit of 256 connections. Uses the replica without passwords, because each password login takes a third of a second
/// in an unoptimised client.
async fn crowd(probe: &mut Probe<'_>) -> Result<()> {
    let access = Access { secret: String::new(), authority: None, ..probe.cluster.access("anybody", &[UNGUARDED]) };
    let accounts = Client::new(access.clone(), probe.node.family, probe.site.rollup)?.call("eth_accounts", json!([])).await;
    probe.check("on loopback without secrets, the signer's path is /", accounts.is_ok());
    let mut held = Vec::new();
    for _ in 0..CONNECTIONS {
        held.push(until("a connection", PATIENCE, || async { Connection::open(&access).await.ok() }).await?);
    }
    probe.refused("one connection more than 256", &Connection::open(&access).await, &["53300"]);
    drop(held);
    until("a free place", PATIENCE, || async { Connection::open(&access).await.ok() }).await?;
    Ok(())
}

async fn strangers(probe: &mut Probe<'_>) -> Result<()> {
    let guess = Access { secret: "x".repeat(32), ..probe.access.clone() };
    for (what, access) in [
        ("a wrong password", &guess),
        ("an unknown user", &Access { user: "nobody".into(), ..probe.access.clone() }),
        ("another node's password", &Access { user: "node-2".into(), ..probe.access.clone() }),
    ] {
        let started = Instant::now();
        probe.refused(what, &Connection::open(access).await, &["28P01"]);
        probe.check(format!("{what} costs a second"), started.elapsed() >= Duration::from_secs(1));
    }
    probe.refused("no TLS", &Connection::open(&Access { authority: None, ..probe.access.clone() }).await, &["28000"]);
    let stranger = Client::new(guess, probe.node.family, probe.site.rollup)?;
    probe.refused("a wrong secret at the signer", &stranger.call("eth_accounts", json!([])).await, &["404"]);
    let log = std::fs::read_to_string(probe.cluster.replica(ASKED).log_path())?;
    let names_address = log.lines().any(|line| line.contains("password") && line.contains("127.0.0.1"));
    probe.check(
        "the replica's log names the stranger's address, and no secret",
        names_address && !log.contains(&probe.access.secret),
    );
    Ok(())
}

/// Checks that the database port rejects oversized frames. Only each frame's header is sent, because the declared length alone
/// must cause the rejection.
async fn large_frames(probe: &mut Probe<'_>) -> Result<()> {
    let mut greeted = Connection::connect(&probe.access).await?;
    greeted.greet(&probe.access).await?;
    for (what, mut connection, frame) in [
        ("a frame over 8 KiB before the password", greeted, frame(b'p', &[0; 8 << 10])),
        ("a frame over 64 KiB", Connection::open(&probe.access).await?, frame(b'Q', &vec![0; 64 << 10])),
    ] {
        connection.send(&frame[..5]).await?;
        probe.refused(what, &connection.answer().await, &["08P01"]);
    }
    Ok(())
}

async fn new_secret(probe: &mut Probe<'_>) -> Result<()> {
    let file = probe.cluster.directory.join("secrets");
    let (before, access) =
        (std::fs::read_to_string(&file)?, Access { user: "next".into(), secret: "n".repeat(32), ..probe.access.clone() });
    std::fs::write(&file, format!("{before}{} {}\n", access.user, access.secret))?;
    let taken = until("the new secret", PATIENCE, || async { Connection::open(&access).await.ok() }).await;
    probe.check("a new line in the file of secrets counts without a restart", taken.is_ok());
    std::fs::write(&file, before)?;
    let refused = || async { SqlError::of(&Connection::open(&access).await).filter(|error| error.code == "28P01").map(drop) };
    probe.check("and so does its removal", until("the secret's end", PATIENCE, refused).await.is_ok());
    Ok(())
}
