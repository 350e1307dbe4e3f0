//! Simulates separate hosts and network partitions. Each replica runs in its own network namespace, connected by a bridge in the
//! harness's namespace.
//!
//! A broken link drops packets silently, as a real network does, and resets no connection. The link is broken by a neighbour
//! (ARP) entry with an unused MAC address, so only a fault that selects packets needs `iptables`.
//!
//! The harness must itself run in a private network namespace (see [`is_private_namespace`]). It then neither sees nor changes
//! the machine's network, and everything it sets up disappears when its processes exit.

mod uplink;

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use anyhow::{Context, Result, ensure};

use crate::child::{Child, ProcessSpec};
use crate::wait::until;
pub use uplink::FullUplink;

const BRIDGE: &str = "ollin0";
/// The bridge's MAC address. Without a fixed one, Linux gives a bridge the lowest address of its ports. A new host could then
/// change it, and cut the other hosts off from L1 until their ARP entries expire.
const BRIDGE_MAC: &str = "02:00:00:00:00:02";
/// A MAC address that no interface has, so packets sent to it are lost.
const UNUSED_MAC: &str = "02:00:00:00:00:01";
/// The time allowed for a new network namespace to appear.
const NAMESPACE_TIMEOUT: Duration = Duration::from_secs(10);

/// The number of log entries between snapshots for replicas in their own network namespace. It is the smallest value that a
/// replica accepts.
pub const SNAPSHOT_EVERY: u64 = 100;

/// The harness's IP address on the bridge.
pub(crate) const HARNESS: Ipv4Addr = Ipv4Addr::new(10, 77, 0, 254);
/// The IP address of the development L1 and its proxies. It differs from the harness's address, so that the harness can still
/// query a replica that is cut off from L1.
pub const L1: Ipv4Addr = Ipv4Addr::new(10, 77, 0, 253);

/// One replica's network namespace.
#[derive(Debug)]
struct VirtualHost {
    /// A sleeping process that keeps the namespace alive until the harness exits.
    holder: Child,
}

/// The simulated network of a test cluster, with one network namespace for each replica.
#[derive(Debug)]
pub struct VirtualNetwork {
    hosts: BTreeMap<u64, VirtualHost>,
    logs: PathBuf,
}

impl VirtualNetwork {
    /// Creates the bridge. The processes that keep the namespaces alive will log to `logs`.
    ///
    /// # Errors
    /// When the harness is not in a private network namespace, or lacks permission to configure it.
    pub fn start(logs: &Path) -> Result<Self> {
        ensure!(is_private_namespace()?, "the harness has to be in a network namespace of its own: `unshare --net`");
        ip(&["link", "set", "lo", "up"])?;
        // Delete any devices left by an earlier test cluster, because the kernel cleans up its namespaces asynchronously.
        for device in std::fs::read_to_string("/proc/net/dev")?.lines().filter_map(|line| line.split_once(':')) {
            if device.0.trim().starts_with("ollin") {
                let _ = ip(&["link", "delete", device.0.trim()]);
            }
        }
        ip(&["link", "add", BRIDGE, "address", BRIDGE_MAC, "type", "bridge"])?;
        for address in [HARNESS, L1] {
            ip(&["addr", "add", &format!("{address}/24"), "dev", BRIDGE])?;
        }
        ip(&["link", "set", BRIDGE, "up"])?;
        Ok(Self { hosts: BTreeMap::new(), logs: logs.to_owned() })
    }

    /// Returns the IP address of a replica's simulated host.
    ///
    /// # Errors
    /// When `id` is not between 1 and 199.
    pub fn address(id: u64) -> Result<Ipv4Addr> {
        let last = u8::try_from(id).ok().filter(|id| (1..200).contains(id));
        Ok(Ipv4Addr::new(10, 77, 0, last.with_context(|| format!("replica {id} has no address"))?))
    }

    /// Creates the network namespace for replica `id` and connects it to the bridge, unless it already exists.
    ///
    /// # Errors
    /// When the namespace or its link cannot be made.
    pub async fn add_host(&mut self, id: u64) -> Result<()> {
        if self.hosts.contains_key(&id) {
            return Ok(());
        }
        let holder = Child::start(ProcessSpec {
            name: format!("host of replica {id}"),
            program: which("unshare")?,
            arguments: ["--net", "sleep", "infinity"].map(Into::into).to_vec(),
            environment: BTreeMap::new(),
            log: self.logs.join(format!("host-{id}.log")),
        })?;
        let namespace = namespace_of(holder.pid());
        let own = std::fs::read_link("/proc/self/ns/net")?;
        let made = || std::future::ready(std::fs::read_link(&namespace).ok().filter(|link| *link != own));
        until(format!("the network namespace of replica {id}"), NAMESPACE_TIMEOUT, made).await?;
        let (outer, pid) = (format!("ollin{id}"), holder.pid().to_string());
        ip(&["link", "add", &outer, "type", "veth", "peer", "name", "eth0", "netns", &pid])?;
        ip(&["link", "set", &outer, "master", BRIDGE, "up"])?;
        let host = VirtualHost { holder };
        host.ip(&["addr", "add", &format!("{}/24", Self::address(id)?), "dev", "eth0"])?;
        host.ip(&["link", "set", "eth0", "up"])?;
        host.ip(&["link", "set", "lo", "up"])?;
        self.hosts.insert(id, host);
        Ok(())
    }

    /// Returns the `nsenter` command prefix that runs a program in the network namespace of replica `id`.
    ///
    /// # Errors
    /// When there is no such host.
    pub fn prefix(&self, id: u64) -> Result<Vec<OsString>> {
        Ok(vec![which("nsenter")?.into(), self.of(id)?.nsenter_argument(), "--".into()])
    }

    /// Drops all packets from replica `from` to replica `to`. The opposite direction is not affected.
    ///
    /// # Errors
    /// When there is no such host.
    pub fn drop_packets(&self, from: u64, to: u64) -> Result<()> {
        self.drop_packets_to(from, Self::address(to)?)
    }

    /// Drops all packets from replica `from` to L1.
    ///
    /// # Errors
    /// When there is no such host.
    pub fn drop_packets_to_l1(&self, from: u64) -> Result<()> {
        self.drop_packets_to(from, L1)
    }

    /// Drops all packets between two replicas, in both directions.
    ///
    /// # Errors
    /// When there is no such host.
    pub fn cut(&self, one: u64, other: u64) -> Result<()> {
        self.drop_packets(one, other)?;
        self.drop_packets(other, one)
    }

    /// Disconnects a replica's host from the bridge, so that connections to it get neither a response nor a reset.
    ///
    /// # Errors
    /// When there is no such host.
    pub fn unplug(&self, id: u64) -> Result<()> {
        ip(&["link", "set", &format!("ollin{id}"), "down"])
    }

    /// Undoes [`Self::unplug`].
    ///
    /// # Errors
    /// When there is no such host.
    pub fn plug_in(&self, id: u64) -> Result<()> {
        ip(&["link", "set", &format!("ollin{id}"), "up"])
    }

    /// Stops dropping packets on all links. Hosts that were unplugged stay unplugged.
    ///
    /// # Errors
    /// When an `ip` command fails.
    pub fn restore_links(&self) -> Result<()> {
        for host in self.hosts.values() {
            host.ip(&["neigh", "flush", "dev", "eth0", "nud", "permanent"])?;
        }
        Ok(())
    }

    /// Drops all packets that arrive at a TCP port of replica `id`.
    ///
    /// # Errors
    /// When `iptables` fails.
    pub fn close_port(&self, id: u64, port: u16) -> Result<()> {
        self.of(id)?.iptables(&format!("-A INPUT -p tcp --dport {port} -j DROP"))
    }

    /// Drops the packets above 1,420 bytes between two replicas, as a tunnel does whose ICMP messages are filtered.
    ///
    /// # Errors
    /// When `iptables` fails.
    pub fn drop_large_packets(&self, one: u64, other: u64) -> Result<()> {
        [(one, other), (other, one)].into_iter().try_for_each(|(from, to)| {
            self.of(to)?.iptables(&format!("-A INPUT -s {} -m length --length 1421: -j DROP", Self::address(from)?))
        })
    }

    /// Undoes [`Self::close_port`] and [`Self::drop_large_packets`] on all hosts.
    ///
    /// # Errors
    /// When `iptables` fails.
    pub fn remove_packet_filters(&self) -> Result<()> {
        self.hosts.values().try_for_each(|host| host.iptables("-F INPUT"))
    }

    fn drop_packets_to(&self, from: u64, to: Ipv4Addr) -> Result<()> {
        let to = to.to_string();
        self.of(from)?.ip(&["neigh", "replace", &to, "lladdr", UNUSED_MAC, "dev", "eth0", "nud", "permanent"])
    }

    fn of(&self, id: u64) -> Result<&VirtualHost> {
        self.hosts.get(&id).with_context(|| format!("there is no host of replica {id}"))
    }
}

impl VirtualHost {
    fn nsenter_argument(&self) -> OsString {
        format!("--net={}", namespace_of(self.holder.pid()).display()).into()
    }

    fn ip(&self, words: &[&str]) -> Result<()> {
        run(Command::new("nsenter").arg(self.nsenter_argument()).args(["--", "ip"]).args(words))
    }

    fn iptables(&self, words: &str) -> Result<()> {
        run(Command::new("nsenter").arg(self.nsenter_argument()).arg("--").arg(which("iptables")?).args(words.split(' ')))
    }
}

fn namespace_of(pid: u32) -> PathBuf {
    format!("/proc/{pid}/ns/net").into()
}

/// Checks whether the harness runs in a private network namespace. That is assumed if the routing table is empty, or has only
/// routes that an earlier test cluster created.
///
/// # Errors
/// When the routes cannot be read.
pub fn is_private_namespace() -> Result<bool> {
    let routes = std::fs::read_to_string("/proc/net/route")?;
    Ok(routes.lines().skip(1).all(|line| line.starts_with("ollin")))
}

/// Finds the program `name` on `PATH`, or in `/usr/sbin` or `/sbin`.
///
/// # Errors
/// When the program is not found.
pub fn which(name: &str) -> Result<PathBuf> {
    let paths = std::env::var_os("PATH").unwrap_or_default();
    let mut found = std::env::split_paths(&paths).chain(["/usr/sbin".into(), "/sbin".into()]).map(|path| path.join(name));
    found
        .find(|path| path.is_file())
        .with_context(|| format!("there is no program {name} (util-linux, iproute2, iptables) on PATH"))
}

fn ip(words: &[&str]) -> Result<()> {
    run(Command::new(which("ip")?).args(words))
}

/// Runs a short command, and fails with its error output unless it succeeds.
pub(crate) fn run(command: &mut Command) -> Result<()> {
    let output = command.output().with_context(|| format!("{command:?}"))?;
    let said = String::from_utf8_lossy(&output.stderr);
    ensure!(output.status.success(), "{command:?}: {}", said.trim());
    Ok(())
}
