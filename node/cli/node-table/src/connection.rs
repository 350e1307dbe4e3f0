//! Connects to the official nodes' PostgreSQL database. A URL and an environment that work for the nodes' own client,
//! node-postgres, work here too.

mod password_file;
mod settings;
mod tls;
mod url_parameters;

use std::error::Error;
use std::io;
use std::time::Duration;

use anyhow::{Context, Result, anyhow};
use ollin_client::CliError;
use ollin_console::errln;
use tokio::task::JoinHandle;
use tokio_postgres::config::{SslMode, TargetSessionAttrs};
use tokio_postgres::error::SqlState;
use tokio_postgres::{Client, Config};

use settings::ConnectionSettings;

/// The total time allowed for connecting to PostgreSQL, including the TLS handshake and the login.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(30);
/// The time that each of the server's addresses gets to answer before the next is tried, unless the URL sets `connect_timeout`.
const ADDRESS_TIMEOUT: Duration = Duration::from_secs(4);
/// The time in which a server must close the connection at the end.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(2);
/// The time allowed for statements that read no rows. It exceeds their wait for a lock, and is shorter than a slot of mainnet.
pub(crate) const CHANGE_TIMEOUT: Duration = Duration::from_secs(45);
/// The time allowed for statements that read the whole table.
pub(crate) const READ_TIMEOUT: Duration = Duration::from_secs(300);
/// The time after which a server that acknowledges no packet counts as lost, however long the statement may take.
const SILENCE_TIMEOUT: Duration = Duration::from_secs(30);
const KEEPALIVE_INTERVAL: Duration = Duration::from_secs(10);

/// An open connection. It ends when this is dropped. Error messages never include the URL, because it may contain a password.
pub struct DatabaseSession {
    pub client: Client,
    driver: JoinHandle<Result<(), tokio_postgres::Error>>,
}

impl DatabaseSession {
    pub async fn open(url: &str) -> Result<Self> {
        let (client, driver) = tokio::time::timeout(CONNECT_TIMEOUT, connect(url))
            .await
            .map_err(|_| silence("the connection", CONNECT_TIMEOUT))??;
        Ok(Self { client, driver })
    }

    pub async fn close(self) {
        drop(self.client);
        // A connection error has already been reported by the statement that it interrupted.
        let _ended = tokio::time::timeout(CLOSE_TIMEOUT, self.driver).await;
    }
}

/// Connects to the database, runs `work`, and closes the connection.
pub(crate) async fn with_client<T>(url: &str, work: impl AsyncFnOnce(&mut Client) -> Result<T, CliError>) -> Result<T, CliError> {
    let mut session = DatabaseSession::open(url).await.context("the database of --from-postgres")?;
    let done = work(&mut session.client).await;
    session.close().await;
    done
}

/// Waits for `statements` for at most `limit`. `what` names them in the error.
pub(crate) async fn within<T>(
    limit: Duration,
    what: &str,
    statements: impl Future<Output = Result<T, CliError>>,
) -> Result<T, CliError> {
    tokio::time::timeout(limit, statements).await.map_err(|_| silence(what, limit))?
}

/// Waits for statements that read the table, for a limited time.
pub(crate) async fn reading<T>(statements: impl Future<Output = Result<T, CliError>>) -> Result<T, CliError> {
    within(READ_TIMEOUT, "the reading of the table", statements).await
}

fn silence(what: &str, limit: Duration) -> anyhow::Error {
    anyhow!("the database has not answered {what} within {} s: check that its server runs, and can be reached", limit.as_secs())
}

/// Returns a client, and the task that drives its connection.
async fn connect(url: &str) -> Result<(Client, JoinHandle<Result<(), tokio_postgres::Error>>)> {
    let variable = |name: &str| std::env::var(name).ok().filter(|value| !value.is_empty());
    let ConnectionSettings { mut config, tls: tls_settings } = ConnectionSettings::read(url, &variable)?;
    let tls = tls_settings.connector()?;
    if config.get_connect_timeout().is_none() {
        config.connect_timeout(ADDRESS_TIMEOUT);
    }
    config
        .keepalives(true)
        .keepalives_idle(KEEPALIVE_INTERVAL)
        .keepalives_interval(KEEPALIVE_INTERVAL)
        .tcp_user_timeout(SILENCE_TIMEOUT);
    let connected = match config.connect(tls.clone()).await {
        // Where TLS is optional the nodes use none, so a server whose TLS is unusable works for them.
        Err(first) if config.get_ssl_mode() == SslMode::Prefer && first.code() != Some(&SqlState::INVALID_PASSWORD) => {
            let second = config.ssl_mode(SslMode::Disable).connect(tls).await;
            second.map_err(|second| if first.code().is_some() { first } else { second })
        }
        connected => connected,
    };
    let (client, connection) = connected.map_err(|error| {
        for fault in tls_settings.file_faults() {
            errln!("warning: {fault:#}");
        }
        explain(error, &config)
    })?;
    Ok((client, tokio::spawn(connection)))
}

/// Adds the remedy to an error which shows that the URL leads to the wrong server or database.
fn explain(error: tokio_postgres::Error, config: &Config) -> anyhow::Error {
    // The library reports a read-only server as a denied permission that has no error number of the operating system.
    let io_error = error.source().and_then(|source| source.downcast_ref::<io::Error>());
    let is_denied =
        io_error.is_some_and(|error| error.kind() == io::ErrorKind::PermissionDenied && error.raw_os_error().is_none());
    let advice = if error.code() == Some(&SqlState::CANNOT_CONNECT_NOW) {
        "the server is a standby, or is starting or stopping, so connect to the running primary that the nodes write to"
    } else if is_denied && config.get_target_session_attrs() == TargetSessionAttrs::ReadWrite {
        "the server is a standby, or has default_transaction_read_only on, so connect to the primary that the nodes write to"
    } else if error.code() == Some(&SqlState::INVALID_CATALOG_NAME) {
        "name the database of the nodes' VALIDATOR_HA_DATABASE_URL"
    } else {
        return error.into();
    };
    anyhow::Error::new(error).context(advice)
}
