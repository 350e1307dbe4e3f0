//! Starts PostgreSQL as the official signer's database. The server is launched as in the scenario tests, except that it syncs
//! every commit to disk.

use std::net::Ipv4Addr;
use std::path::Path;
use std::time::Duration;

use anyhow::Result;
use ollin_tests::postgres::PostgresServer;

use crate::proxy::DelayProxy;

/// A PostgreSQL primary, optionally with a synchronous standby that must flush each commit before the commit returns.
pub(crate) struct SignerDatabase {
    primary: PostgresServer,
    _standby: Option<PostgresServer>,
}

impl SignerDatabase {
    /// Starts the PostgreSQL primary, and a synchronous standby if a round trip to it is given. Their data is stored below
    /// `directory`.
    pub(crate) fn start(directory: &Path, standby_round_trip: Option<Duration>) -> Result<Self> {
        std::fs::create_dir_all(directory)?;
        tokio::runtime::Builder::new_current_thread().enable_all().build()?.block_on(async {
            let primary = PostgresServer::start_durable(directory).await?;
            let standby = match standby_round_trip {
                Some(round_trip) => Some(primary.add_synchronous_standby(distant_port(&primary, round_trip)?).await?),
                None => None,
            };
            Ok(Self { primary, _standby: standby })
        })
    }

    /// Returns the URL of the PostgreSQL primary. If `round_trip` is not zero, the URL points to a new proxy that adds this delay
    /// to every round trip.
    pub(crate) fn url(&self, round_trip: Duration) -> Result<String> {
        let port = distant_port(&self.primary, round_trip)?;
        Ok(format!("postgresql://postgres@127.0.0.1:{port}/postgres"))
    }
}

/// Returns a port on which `server` is `round_trip` away.
fn distant_port(server: &PostgresServer, round_trip: Duration) -> Result<u16> {
    let port = server.access("postgres").database_port;
    if round_trip.is_zero() {
        return Ok(port);
    }
    Ok(DelayProxy::start(0, (Ipv4Addr::LOCALHOST, port).into(), round_trip / 2)?.address().port())
}
