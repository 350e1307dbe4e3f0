//! Checks the ports' authentication, the reloading of secrets, and the limits on connections and frame sizes.

use std::time::{Duration, Instant};

use anyhow::Result;
use nix::sys::signal::Signal;
use serde_json::json;
use tokio::sync::Mutex;

use super::probe::{PROBED_REPLICA, PortProbe};
use crate::cluster::TestCluster;
use crate::drop_in::wire::{PgServerError, PgTestClient, frame};
use crate::drop_in::{NodeAccess, SignerClient, statement};
use crate::test_chain::STEP_TIMEOUT;
use crate::wait::until;

/// The id of the replica that runs without secrets and without a TLS certificate.
pub(super) const UNSECURED_REPLICA: u64 = 3;
const MAX_CONNECTIONS: usize = 256;

pub(super) async fn run_scenario(probe: &mut PortProbe<'_>) -> Result<()> {
    check_connection_limit(probe).await?;
    let (mut idle, started) = (PgTestClient::open(&probe.access).await?, Instant::now());
    let silent = PgTestClient::connect(&probe.access).await?.read_result().await;
    let waited = started.elapsed();
    probe.check(
        format!("no log-in: closed after {waited:.1?}"),
        silent.is_err() && (Duration::from_secs(5)..STEP_TIMEOUT).contains(&waited),
    );
    check_bad_credentials(probe).await?;
    large_frames(probe).await?;
    new_secret(probe).await?;
    probe.check("a connection that was idle all the while still works", idle.query(statement::VERSION, &[]).await.is_ok());
    Ok(())
}

/// Sends SIGTERM to a replica, and returns how long it keeps serving a connection that continues to send statements.
pub(super) async fn served_after_sigterm(cluster: &TestCluster) -> Result<Duration> {
    let connection = Mutex::new(PgTestClient::open(&cluster.access("node-1", &[PROBED_REPLICA])).await?);
    let stopped = Instant::now();
    cluster.signal(PROBED_REPLICA, Signal::SIGTERM)?;
    let severed = || async {
        let answer = connection.lock().await.query(statement::VERSION, &[]).await;
        (answer.is_err() && PgServerError::of(&answer).is_none()).then(|| stopped.elapsed())
    };
    Ok(until("the end of the connection", STEP_TIMEOUT, severed).await?)
}

/// Checks that the database port enforces its limit of 256 connections. Uses the replica that requires no password, because each
/// password login takes the unoptimised test client a third of a second.
async fn check_connection_limit(probe: &mut PortProbe<'_>) -> Result<()> {
    let access = NodeAccess { secret: String::new(), authority: None, ..probe.cluster.access("anybody", &[UNSECURED_REPLICA]) };
    let accounts = SignerClient::new(access.clone(), probe.node.family, probe.site.rollup)?.call("eth_accounts", json!([])).await;
    probe.check("on loopback without secrets, the signer's path is /", accounts.is_ok());
    let mut held = Vec::new();
    for _ in 0..MAX_CONNECTIONS {
        held.push(until("a connection", STEP_TIMEOUT, || async { PgTestClient::open(&access).await.ok() }).await?);
    }
    probe.check_refused("one connection more than 256", &PgTestClient::open(&access).await, &["53300"]);
    drop(held);
    until("a free place", STEP_TIMEOUT, || async { PgTestClient::open(&access).await.ok() }).await?;
    Ok(())
}

async fn check_bad_credentials(probe: &mut PortProbe<'_>) -> Result<()> {
    let guess = NodeAccess { secret: "x".repeat(32), ..probe.access.clone() };
    for (what, access) in [
        ("a wrong password", &guess),
        ("an unknown user", &NodeAccess { user: "nobody".into(), ..probe.access.clone() }),
        ("another node's password", &NodeAccess { user: "node-2".into(), ..probe.access.clone() }),
    ] {
        let started = Instant::now();
        probe.check_refused(what, &PgTestClient::open(access).await, &["28P01"]);
        probe.check(format!("{what} costs a second"), started.elapsed() >= Duration::from_secs(1));
    }
    probe.check_refused("no TLS", &PgTestClient::open(&NodeAccess { authority: None, ..probe.access.clone() }).await, &["28000"]);
    let stranger = SignerClient::new(guess, probe.node.family, probe.site.rollup)?;
    probe.check_refused("a wrong secret at the signer", &stranger.call("eth_accounts", json!([])).await, &["404"]);
    let log = std::fs::read_to_string(probe.cluster.replica(PROBED_REPLICA).log_path())?;
    let names_address = log.lines().any(|line| line.contains("password") && line.contains("127.0.0.1"));
    probe.check(
        "the replica's log names the stranger's address, and no secret",
        names_address && !log.contains(&probe.access.secret),
    );
    Ok(())
}

/// Checks that the database port rejects oversized frames. Only each frame's header is sent, because the declared length alone
/// must cause the rejection.
async fn large_frames(probe: &mut PortProbe<'_>) -> Result<()> {
    let mut greeted = PgTestClient::connect(&probe.access).await?;
    greeted.send_startup(&probe.access).await?;
    for (what, mut connection, frame) in [
        ("a frame over 8 KiB before the password", greeted, frame(b'p', &[0; 8 << 10])),
        ("a frame over 64 KiB", PgTestClient::open(&probe.access).await?, frame(b'Q', &vec![0; 64 << 10])),
    ] {
        connection.send(&frame[..5]).await?;
        probe.check_refused(what, &connection.read_result().await, &["08P01"]);
    }
    Ok(())
}

async fn new_secret(probe: &mut PortProbe<'_>) -> Result<()> {
    let file = probe.cluster.directory.join("secrets");
    let (before, access) =
        (std::fs::read_to_string(&file)?, NodeAccess { user: "next".into(), secret: "n".repeat(32), ..probe.access.clone() });
    std::fs::write(&file, format!("{before}{} {}\n", access.user, access.secret))?;
    let taken = until("the new secret", STEP_TIMEOUT, || async { PgTestClient::open(&access).await.ok() }).await;
    probe.check("a new line in the file of secrets counts without a restart", taken.is_ok());
    std::fs::write(&file, before)?;
    let refused =
        || async { PgServerError::of(&PgTestClient::open(&access).await).filter(|error| error.code == "28P01").map(drop) };
    probe.check("and so does its removal", until("the secret's end", STEP_TIMEOUT, refused).await.is_ok());
    Ok(())
}
