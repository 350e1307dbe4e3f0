//! Delays all packets of one host by filling its uplink, as a backup does. The kernel's `netem` would be simpler, but not every
//! machine has it.

use std::collections::BTreeMap;
use std::net::UdpSocket;
use std::process::Command;
use std::time::Duration;

use anyhow::{Context, Result};

use super::{HARNESS, VirtualNetwork, run, which};
use crate::child::{Child, ProcessSpec};

const DATAGRAM_BYTES: u64 = 1400;
/// The part of a socket's send buffer that Linux charges for one such datagram.
const CHARGED_BYTES: u64 = 2304;

/// A stream of datagrams that keeps a host's uplink full. Dropping it restores the link.
#[derive(Debug)]
pub struct FullUplink {
    remove_limit: Command,
    _sender: Child,
    /// The socket that the datagrams go to. It is never read.
    _receiver: UdpSocket,
}

impl VirtualNetwork {
    /// Delays each packet that replica `id` sends by half of `longest` to `longest`. No packet is lost.
    ///
    /// The sender blocks once its send buffer is in the link's queue, and goes on when half of it has left. The link's rate is set
    /// so that the whole buffer takes `longest`.
    ///
    /// # Errors
    /// When `tc` fails.
    pub fn fill_uplink(&self, id: u64, longest: Duration) -> Result<FullUplink> {
        let buffer = std::fs::read_to_string("/proc/sys/net/core/wmem_default")?;
        let queued_bytes = buffer.trim().parse::<u64>().context("net.core.wmem_default")? / CHARGED_BYTES * DATAGRAM_BYTES;
        let kbit_per_s = u128::from(queued_bytes * 8) / longest.as_millis().max(1);
        let namespace = self.of(id)?.nsenter_argument();
        let tc = |words: &str| -> Result<Command> {
            let mut command = Command::new("nsenter");
            command.arg(&namespace).arg("--").arg(which("tc")?).args(words.split(' '));
            Ok(command)
        };
        run(&mut tc(&format!("qdisc replace dev eth0 root tbf rate {kbit_per_s}kbit burst 4kb limit 16mb"))?)?;
        let receiver = UdpSocket::bind((HARNESS, 0))?;
        let script = format!("exec dd if=/dev/zero bs={DATAGRAM_BYTES} > /dev/udp/{HARNESS}/{}", receiver.local_addr()?.port());
        let sender = Child::start(ProcessSpec {
            name: format!("upload of replica {id}"),
            program: which("nsenter")?,
            arguments: vec![namespace.clone(), "--".into(), "bash".into(), "-c".into(), script.into()],
            environment: BTreeMap::new(),
            log: self.logs.join(format!("upload-{id}.log")),
        })?;
        Ok(FullUplink { remove_limit: tc("qdisc delete dev eth0 root")?, _sender: sender, _receiver: receiver })
    }
}

impl Drop for FullUplink {
    fn drop(&mut self) {
        if let Err(error) = run(&mut self.remove_limit) {
            eprintln!("a host's uplink stays limited: {error:#}");
        }
    }
}
