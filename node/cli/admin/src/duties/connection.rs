//! Connects to the official nodes' PostgreSQL database. A URL and an environment that work for the nodes' own client,
//! node-postgres, work here too.

mod certificate;
mod password_file;
mod settings;
mod tls;
mod url_parameters;

use std::time::Duration;

use anyhow::{Context, Result};
use tokio::task::JoinHandle;
use tokio_postgres::Client;
use tokio_postgres::config::SslMode;
use tokio_postgres::error::SqlState;

use crate::refusal::CliError;
use settings::ConnectionSettings;

/// The total time allowed for connecting to PostgreSQL, including the TLS handshake and the login.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(30);
/// The time that each of the server's addresses gets to answer before the next is tried, unless the URL sets `connect_timeout`.
const ADDRESS_TIMEOUT: Duration = Duration::from_secs(4);

/// Connects to the database, runs `work`, and closes the connection. Error messages never include the URL, because it may contain
/// a password.
pub(super) async fn with_client<T>(url: &str, work: impl AsyncFnOnce(&mut Client) -> Result<T, CliError>) -> Result<T, CliError> {
    let connect = async { tokio::time::timeout(CONNECT_TIMEOUT, connect(url)).await? };
    let (mut client, connection) = connect.await.context("the database of --from-postgres")?;
    let done = work(&mut client).await;
    drop(client);
    // A connection error has already been reported by the statement that it interrupted.
    let _ended = connection.await;
    done
}

/// Returns a client, and the task that drives its connection.
async fn connect(url: &str) -> Result<(Client, JoinHandle<Result<(), tokio_postgres::Error>>)> {
    let variable = |name: &str| std::env::var(name).ok().filter(|value| !value.is_empty());
    let ConnectionSettings { mut config, tls } = ConnectionSettings::read(url, &variable)?;
    let tls = tls.connector()?;
    if config.get_connect_timeout().is_none() {
        config.connect_timeout(ADDRESS_TIMEOUT);
    }
    let (client, connection) = match config.connect(tls.clone()).await {
        // Where TLS is optional the nodes use none, so a server whose TLS is unusable works for them.
        Err(first) if config.get_ssl_mode() == SslMode::Prefer && first.code() != Some(&SqlState::INVALID_PASSWORD) => {
            let second = config.ssl_mode(SslMode::Disable).connect(tls).await;
            second.map_err(|second| if first.code().is_some() { first } else { second })?
        }
        connected => connected?,
    };
    Ok((client, tokio::spawn(connection)))
}
