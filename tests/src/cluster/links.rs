//! The connections between replicas on one host, which a test can slow down for each pair.
//!
//! All replicas are listed under one name, which resolves to another loopback address for each replica that looks it up. The
//! proxies at that address therefore carry only that replica's connections.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::net::{Ipv4Addr, SocketAddr};
use std::time::Duration;

use anyhow::Result;
use ollin_test_servers::TcpProxy;

use super::TestCluster;
use crate::drop_in::HOST_NAME;
use crate::network::which;

/// The script that makes a replica look names up only in the file `$0/hosts`.
const OWN_HOSTS: &str =
    r#"mount --bind "$0/hosts" /etc/hosts && mount --bind "$0/nsswitch.conf" /etc/nsswitch.conf && exec "$@""#;

/// The proxies between the replicas, by the id of the replica that connects and that of its target.
#[derive(Debug)]
pub struct ReplicaLinks(BTreeMap<(u64, u64), TcpProxy>);

impl ReplicaLinks {
    /// Sends all connections between the replicas through proxies, from the replicas' next start on. The cluster must have the
    /// placement `LoopbackByName`.
    pub fn install(cluster: &mut TestCluster) -> Result<Self> {
        let ports = Vec::from_iter(cluster.replicas.iter().map(|replica| (replica.id(), replica.ports().cluster)));
        let mut proxies = BTreeMap::new();
        for replica in &mut cluster.replicas {
            let own_proxies = Ipv4Addr::new(127, 0, 1, u8::try_from(replica.id())?);
            for &(target, port) in &ports {
                let proxy = TcpProxy::start_at((own_proxies, port).into(), (Ipv4Addr::LOCALHOST, port).into())?;
                proxies.insert((replica.id(), target), proxy);
            }
            let directory = replica.directory().to_owned();
            std::fs::write(directory.join("hosts"), format!("{own_proxies} {HOST_NAME}\n"))?;
            std::fs::write(directory.join("nsswitch.conf"), "hosts: files\n")?;
            let words = ["--map-root-user", "--mount", "sh", "-c", OWN_HOSTS].map(OsString::from);
            replica.extend_prefix([vec![which("unshare")?.into()], words.into(), vec![directory.into()]].concat());
            replica.set_env("OLLIN_CLUSTER_LISTEN", SocketAddr::from((Ipv4Addr::LOCALHOST, replica.ports().cluster)).to_string());
        }
        Ok(Self(proxies))
    }

    /// Sets the round-trip time between each of the replicas `ids` and every other replica.
    pub fn set_round_trip(&self, ids: &[u64], round_trip: Duration) {
        let affected = self.0.iter().filter(|((from, to), _)| from != to && (ids.contains(from) || ids.contains(to)));
        affected.for_each(|(_, proxy)| proxy.delay(round_trip / 2));
    }

    /// Refuses all further connections to replica `id`, as the host of a dead process does.
    pub fn close(&mut self, id: u64) {
        self.0.retain(|(_, to), _| *to != id);
    }
}
