//! Starts PostgreSQL as the official signer's database. The server syncs every commit to disk.

use std::net::Ipv4Addr;
use std::path::Path;
use std::time::Duration;

use anyhow::Result;
use ollin_test_servers::{PostgresServer, TcpProxy};

/// A PostgreSQL primary, optionally with a synchronous standby that must flush each commit before the commit returns.
pub(crate) struct SignerDatabase {
    primary: PostgresServer,
    _standby: Option<PostgresServer>,
    /// The proxy through which the standby's region reaches the primary, if that region is another one.
    far_proxy: Option<TcpProxy>,
}

impl SignerDatabase {
    /// Starts the PostgreSQL primary, and a synchronous standby if a round trip to it is given. Their data is stored below
    /// `directory`.
    pub(crate) fn start(directory: &Path, standby_round_trip: Option<Duration>) -> Result<Self> {
        std::fs::create_dir_all(directory)?;
        let mut database = Self { primary: PostgresServer::start_durable(directory)?, _standby: None, far_proxy: None };
        let Some(round_trip) = standby_round_trip else { return Ok(database) };
        if !round_trip.is_zero() {
            let proxy = TcpProxy::start(0, (Ipv4Addr::LOCALHOST, database.primary.port()).into())?;
            proxy.delay(round_trip / 2);
            database.far_proxy = Some(proxy);
        }
        database._standby = Some(database.primary.standby(database.far_port())?);
        database.primary.replicate_synchronously()?;
        Ok(database)
    }

    /// Returns the URL of the primary for a client beside it.
    pub(crate) fn url(&self) -> String {
        self.primary.url("postgres")
    }

    /// Returns the URL of the primary for a client beside the standby.
    pub(crate) fn far_url(&self) -> String {
        format!("postgresql://postgres@127.0.0.1:{}/postgres", self.far_port())
    }

    fn far_port(&self) -> u16 {
        self.far_proxy.as_ref().map_or(self.primary.port(), |proxy| proxy.address().port())
    }
}
