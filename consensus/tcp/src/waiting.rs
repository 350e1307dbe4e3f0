//! Tracks the connections of a listener that are waiting for their client, so that they can be closed to make room.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;

use parking_lot::Mutex;
use tokio_util::sync::CancellationToken;

/// The connections of one listener whose client has yet to log in, or to send a complete request. Clones share the same list.
///
/// Each connection's task removes its own entry, so the list is behind a lock, which is held for one update.
#[derive(Clone, Debug, Default)]
pub struct WaitingConnections(Arc<Mutex<Table>>);

/// The entry of a connection in [`WaitingConnections`]. The connection can be evicted until this value is dropped.
#[derive(Debug)]
pub struct WaitingConnection {
    list: WaitingConnections,
    number: u64,
    eviction: CancellationToken,
}

#[derive(Debug, Default)]
struct Table {
    /// The client's address and the eviction signal of each connection, by order of arrival.
    entries: BTreeMap<u64, (IpAddr, CancellationToken)>,
    arrivals: u64,
}

impl WaitingConnections {
    /// Adds a new connection from `client`. If `limit` connections are already waiting, one of them is evicted.
    pub fn admit(&self, client: IpAddr, limit: usize) -> WaitingConnection {
        let is_full = self.0.lock().entries.len() >= limit;
        if is_full {
            self.evict_one();
        }
        self.add(client, CancellationToken::new())
    }

    /// Adds a connection from `client`, whose task closes it when `eviction` is cancelled.
    pub fn add(&self, client: IpAddr, eviction: CancellationToken) -> WaitingConnection {
        let mut table = self.0.lock();
        table.arrivals += 1;
        let number = table.arrivals;
        table.entries.insert(number, (client, eviction.clone()));
        WaitingConnection { list: self.clone(), number, eviction }
    }

    /// Evicts the oldest connection of the address that has the most connections waiting. A host that opens connections quickly
    /// therefore displaces its own, and not those of a distant node whose login takes several round trips.
    pub fn evict_one(&self) {
        let entries = &mut self.0.lock().entries;
        let mut by_client = BTreeMap::new();
        for (number, (client, _)) in entries.iter() {
            by_client.entry(*client).or_insert((0_usize, Reverse(*number))).0 += 1;
        }
        if let Some((_, eviction)) = by_client.into_values().max().and_then(|(_, Reverse(oldest))| entries.remove(&oldest)) {
            eviction.cancel();
        }
    }
}

impl WaitingConnection {
    /// Completes when the connection must be closed to make room for another.
    pub async fn evicted(&self) {
        self.eviction.cancelled().await;
    }
}

impl Drop for WaitingConnection {
    fn drop(&mut self) {
        self.list.0.lock().entries.remove(&self.number);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn evicted(connections: &[WaitingConnection]) -> Vec<bool> {
        connections.iter().map(|connection| connection.eviction.is_cancelled()).collect()
    }

    #[test]
    fn the_host_with_the_most_waiting_connections_has_its_oldest_evicted() {
        let list = WaitingConnections::default();
        let connections = [1, 2, 2, 2, 2].map(|host| list.admit([192, 0, 2, host].into(), 3));
        assert_eq!(evicted(&connections), [false, true, true, false, false]);
    }

    #[test]
    fn the_oldest_waiting_connection_is_evicted_on_a_tie_and_a_dropped_one_frees_its_place() {
        let list = WaitingConnections::default();
        drop(list.admit([192, 0, 2, 9].into(), 2));
        let connections = [3, 1, 2].map(|host| list.admit([192, 0, 2, host].into(), 2));
        assert_eq!(evicted(&connections), [true, false, false]);
    }
}
