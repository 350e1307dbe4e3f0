//! Clients that keep connections open and never send anything.

use std::net::SocketAddr;
use std::time::Duration;

use anyhow::Result;
use tokio::io::AsyncReadExt;
use tokio::net::TcpStream;
use tokio::task::JoinSet;
use tokio::time::MissedTickBehavior;

/// The time between two attempts of one client. It keeps the clients from using up the processors.
const RECONNECT_INTERVAL: Duration = Duration::from_secs(2);

/// A crowd of idle clients, each of which connects again when the server has closed its connection. They end when this is dropped.
#[derive(Debug)]
pub struct IdleClients {
    _tasks: JoinSet<()>,
}

impl IdleClients {
    /// Opens `count` connections to each address, and returns once all have been opened.
    ///
    /// # Errors
    /// When a first connection cannot be opened.
    pub async fn connect(addresses: &[SocketAddr], count: usize) -> Result<Self> {
        ollin_tcp::open_files::raise_limit()?;
        let mut tasks = JoinSet::new();
        for address in addresses.iter().copied().cycle().take(count * addresses.len()) {
            tasks.spawn(stay_connected(address, TcpStream::connect(address).await?));
        }
        Ok(Self { _tasks: tasks })
    }
}

async fn stay_connected(address: SocketAddr, first: TcpStream) {
    let (mut connection, mut pace) = (Some(first), tokio::time::interval(RECONNECT_INTERVAL));
    // Attempts that are made up for would load a busy machine further, and so delay still more attempts.
    pace.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        pace.tick().await;
        if let Some(mut stream) = connection {
            // Any result means that the server has closed the connection, because it sends nothing unasked.
            drop(stream.read_to_end(&mut Vec::new()).await);
        }
        connection = TcpStream::connect(address).await.ok();
    }
}
