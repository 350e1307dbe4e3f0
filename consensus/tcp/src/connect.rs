//! Connects to a host name that has several addresses, as RFC 8305 describes.

use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use futures::StreamExt;
use futures::stream::FuturesUnordered;
use tokio::net::{TcpStream, ToSocketAddrs, lookup_host};
use tokio::time::sleep;

/// The time that an attempt to connect gets before the next address is tried beside it.
const ATTEMPT_DELAY: Duration = Duration::from_millis(250);

/// Connects to the first of the target's addresses that answers. The next address is tried as soon as an attempt fails, or after
/// 250 ms while the earlier attempts go on. The caller must apply a timeout.
///
/// # Errors
/// Returns the error of the lookup, or of the last attempt if all have failed.
pub async fn connect(target: impl ToSocketAddrs) -> io::Result<TcpStream> {
    let mut untried = alternate_ip_versions(lookup_host(target).await?.collect()).into_iter();
    let mut attempts = FuturesUnordered::new();
    let mut last_error = io::Error::new(io::ErrorKind::InvalidInput, "the name has no address");
    loop {
        attempts.extend(untried.next().map(TcpStream::connect));
        tokio::select! {
            biased;
            ended = attempts.next() => match ended {
                Some(Ok(stream)) => return Ok(stream),
                Some(Err(error)) => last_error = error,
                None => return Err(last_error),
            },
            () = sleep(ATTEMPT_DELAY), if untried.len() > 0 => {}
        }
    }
}

/// Orders the addresses so that IPv6 and IPv4 take turns, because a firewall often drops all packets of one version.
fn alternate_ip_versions(addresses: Vec<SocketAddr>) -> Vec<SocketAddr> {
    let begins_with_ipv6 = addresses.first().is_some_and(SocketAddr::is_ipv6);
    let (preferred, others): (Vec<_>, Vec<_>) = addresses.into_iter().partition(|address| address.is_ipv6() == begins_with_ipv6);
    let turns = 0..preferred.len().max(others.len());
    turns.flat_map(|turn| [preferred.get(turn), others.get(turn)]).flatten().copied().collect()
}

#[cfg(test)]
mod tests {
    use socket2::{Domain, Socket, Type};
    use tokio::net::TcpListener;
    use tokio::time::timeout;

    use super::*;

    /// Returns a bound socket that refuses connections, and its address.
    fn refusing() -> (Socket, SocketAddr) {
        let socket = Socket::new(Domain::IPV4, Type::STREAM, None).unwrap();
        socket.bind(&SocketAddr::from(([127, 0, 0, 1], 0)).into()).unwrap();
        let address = socket.local_addr().unwrap().as_socket().unwrap();
        (socket, address)
    }

    #[tokio::test]
    async fn connect_skips_silent_and_refusing_addresses_and_reaches_one_that_accepts() {
        let ((_closed, closed), (full, silent)) = (refusing(), refusing());
        // The kernel drops the packets for a listener whose queue is full.
        full.listen(0).unwrap();
        let mut queued = Vec::new();
        while let Ok(stream) = timeout(ATTEMPT_DELAY, TcpStream::connect(silent)).await {
            queued.push(stream.unwrap());
        }
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let addresses = [silent, closed, silent, listener.local_addr().unwrap()];
        let stream = timeout(Duration::from_secs(20), connect(&addresses[..])).await.unwrap().unwrap();
        assert_eq!(stream.peer_addr().unwrap(), addresses[3]);
        assert_eq!(connect(&[closed, closed][..]).await.unwrap_err().kind(), io::ErrorKind::ConnectionRefused);
    }

    #[test]
    fn addresses_alternate_between_ipv6_and_ipv4_starting_with_the_first_resolved() {
        let [a, b, c, d] = ["[::1]:1", "[::1]:2", "[::1]:3", "127.0.0.1:4"].map(|text| text.parse().unwrap());
        assert_eq!(alternate_ip_versions(vec![a, b, c, d]), [a, d, b, c]);
        assert_eq!(alternate_ip_versions(vec![d, a, b]), [d, a, b]);
    }
}
