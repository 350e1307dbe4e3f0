//! Starts and controls a cluster of replica processes on this machine.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{BufRead, BufReader, Write};
use std::net::{Ipv4Addr, SocketAddr};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::{Child, ChildStdin, ChildStdout, Command, Stdio};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail, ensure};
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use ollin_consensus::certificates::{self, NewReplica};
use ollin_protocol::units::ReplicaId;

use crate::proxy::DelayProxy;
use crate::request::{BenchReplicaSpec, BenchReplicaStatus, BenchRequest, BenchResponse, CallLatencies, Load, SlotTime};

const SETTLE_TIMEOUT: Duration = Duration::from_secs(60);

/// The size of a benchmark cluster, and the delays that are added to its network and disks.
#[derive(Clone, Copy, Debug)]
pub(crate) struct FleetConfig {
    pub(crate) replicas: u64,
    pub(crate) attesters: u64,
    /// The delay added to every round trip between two replicas.
    pub(crate) round_trip: Duration,
    /// The delay added to every disk sync.
    pub(crate) sync_delay: Duration,
    /// True if connections go through a proxy that counts their bytes, even when no delay is added.
    pub(crate) counts_bytes: bool,
}

impl Default for FleetConfig {
    fn default() -> Self {
        Self { replicas: 3, attesters: 500, round_trip: Duration::ZERO, sync_delay: Duration::ZERO, counts_bytes: false }
    }
}

/// The replica processes of one benchmark cluster. Dropping it kills them, and they also exit when their standard input closes.
pub(crate) struct Fleet {
    pub(crate) directory: PathBuf,
    members: BTreeMap<u64, FleetMember>,
    proxies: Vec<DelayProxy>,
    cluster_id: String,
}

struct FleetMember {
    spec: BenchReplicaSpec,
    running: Option<ReplicaPipes>,
}

struct ReplicaPipes {
    child: Child,
    requests: ChildStdin,
    responses: BufReader<ChildStdout>,
}

impl Fleet {
    /// Starts the replicas and creates the cluster. Returns once there is a leader and every replica has finished recovery.
    pub(crate) fn start(directory: &Path, shape: FleetConfig) -> Result<Self> {
        fs::create_dir_all(directory)?;
        let ports = ollin_ports::free(usize::try_from(shape.replicas)?)?;
        let listens: Vec<(u64, u16)> = (1..).zip(ports).collect();
        let mut proxies = Vec::new();
        let mut announced = Vec::new();
        for (id, port) in &listens {
            let behind = SocketAddr::from((Ipv4Addr::LOCALHOST, *port));
            let mut address = behind;
            if shape.counts_bytes || !shape.round_trip.is_zero() {
                let proxy = DelayProxy::start(0, behind, shape.round_trip / 2)?;
                address = proxy.address();
                proxies.push(proxy);
            }
            announced.push(NewReplica::full(ReplicaId::new(*id), address.to_string()));
        }
        let cluster = certificates::create(&directory.join("certificates"), &announced)?;
        let keystore = keystore(directory, shape.attesters)?;
        // The heartbeat interval of the one-region timer profile is too short for such a round trip.
        let multi_region = shape.round_trip > Duration::from_millis(15);
        let member = |(id, port): (u64, u16)| {
            let spec = BenchReplicaSpec {
                id,
                directory: directory.join(format!("replica-{id}")),
                certificates: directory.join(format!("certificates/replica-{id}")),
                keystore: keystore.clone(),
                port,
                multi_region,
                sync_delay_us: u64::try_from(shape.sync_delay.as_micros()).unwrap_or(u64::MAX),
            };
            (id, FleetMember { spec, running: None })
        };
        let members = listens.into_iter().map(member).collect();
        let mut fleet = Self { directory: directory.to_owned(), members, proxies, cluster_id: cluster.cluster_id };
        for id in fleet.ids() {
            fleet.spawn(id)?;
        }
        for id in fleet.ids() {
            fleet.wait_until_open(id)?;
        }
        fleet.request(1, &BenchRequest::Create)?;
        fleet.wait_until_settled()?;
        Ok(fleet)
    }

    pub(crate) fn ids(&self) -> Vec<u64> {
        self.members.keys().copied().collect()
    }

    /// Returns the total bytes that the replicas have sent each other, as counted by the TCP proxies between them. It is 0 if the
    /// cluster runs without proxies.
    pub(crate) fn bytes_forwarded(&self) -> u64 {
        self.proxies.iter().map(DelayProxy::bytes_forwarded).sum()
    }

    pub(crate) fn data_directory(&self, id: u64) -> PathBuf {
        self.directory.join(format!("replica-{id}/data"))
    }

    fn member(&mut self, id: u64) -> Result<&mut FleetMember> {
        self.members.get_mut(&id).with_context(|| format!("there is no replica {id}"))
    }

    fn running(&mut self, id: u64) -> Result<&mut ReplicaPipes> {
        self.member(id)?.running.as_mut().with_context(|| format!("replica {id} does not run"))
    }

    /// Spawns a replica's process, without waiting until it is ready.
    pub(crate) fn spawn(&mut self, id: u64) -> Result<()> {
        let member = self.member(id)?;
        fs::create_dir_all(&member.spec.directory)?;
        let log = File::options().create(true).append(true).open(member.spec.directory.join("log"))?;
        let mut child = Command::new(std::env::current_exe()?)
            .args(["replica", &serde_json::to_string(&member.spec)?])
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(log)
            .spawn()
            .context("a replica's process")?;
        let orders = child.stdin.take().context("its standard input")?;
        let answers = BufReader::new(child.stdout.take().context("its standard output")?);
        member.running = Some(ReplicaPipes { child, requests: orders, responses: answers });
        Ok(())
    }

    /// Waits until the replica `id` reports that it has opened its signing log.
    pub(crate) fn wait_until_open(&mut self, id: u64) -> Result<()> {
        let begun = self.receive(id)?;
        ensure!(matches!(begun, BenchResponse::Done), "replica {id} began with {begun:?}");
        Ok(())
    }

    pub(crate) fn send(&mut self, id: u64, order: &BenchRequest) -> Result<()> {
        let mut line = serde_json::to_vec(order)?;
        line.push(b'\n');
        let running = self.running(id)?;
        running.requests.write_all(&line).with_context(|| format!("replica {id} takes no orders"))
    }

    pub(crate) fn receive(&mut self, id: u64) -> Result<BenchResponse> {
        let mut line = String::new();
        self.running(id)?.responses.read_line(&mut line)?;
        ensure!(!line.is_empty(), "replica {id} has ended: see {}", self.directory.join(format!("replica-{id}/log")).display());
        let answer = serde_json::from_str(&line)?;
        if let BenchResponse::Failed(reason) = answer {
            bail!("replica {id}: {reason}");
        }
        Ok(answer)
    }

    /// Reads the next response of each replica in `of`, in parallel. Returns each response with the time at which it arrived.
    pub(crate) fn receive_from_all(&mut self, of: &[u64]) -> Result<Vec<(u64, Instant, BenchResponse)>> {
        let listening = self.members.iter_mut().filter(|(id, _)| of.contains(id));
        let listening = listening.filter_map(|(id, member)| Some((*id, member.running.as_mut()?)));
        std::thread::scope(|scope| {
            let hear = |(id, running): (u64, &'_ mut ReplicaPipes)| {
                let mut line = String::new();
                running.responses.read_line(&mut line)?;
                let heard = Instant::now();
                let answer = serde_json::from_str(&line).with_context(|| format!("replica {id} answered {line:?}"))?;
                Ok((id, heard, answer))
            };
            let threads: Vec<_> = listening.map(|one| scope.spawn(move || hear(one))).collect();
            threads.into_iter().map(|thread| thread.join().map_err(|_| anyhow::anyhow!("a thread panicked"))?).collect()
        })
    }

    pub(crate) fn request(&mut self, id: u64, order: &BenchRequest) -> Result<BenchResponse> {
        self.send(id, order)?;
        self.receive(id)
    }

    pub(crate) fn status(&mut self, id: u64) -> Result<BenchReplicaStatus> {
        let BenchResponse::Look(look) = self.request(id, &BenchRequest::Look)? else {
            bail!("replica {id} does not say how it is")
        };
        Ok(look)
    }

    /// Runs `load` on the replica `leader`, and returns the latency of each call.
    pub(crate) fn load(&mut self, leader: u64, load: Load) -> Result<CallLatencies> {
        let BenchResponse::Load(timed) = self.request(leader, &BenchRequest::Load(load))? else {
            bail!("replica {leader} bore no load")
        };
        Ok(timed)
    }

    /// Makes `leader` claim and sign one slot's attestations for `attesters` attesters, and returns the time taken.
    pub(crate) fn sign_slot(&mut self, leader: u64, attesters: usize) -> Result<SlotTime> {
        let BenchResponse::Slot(time) = self.request(leader, &BenchRequest::Slot { attesters })? else {
            bail!("replica {leader} signed no slot")
        };
        Ok(time)
    }

    /// Waits until there is a leader, and every replica has finished recovery and has applied all but at most two of the newest
    /// log entries. Returns the leader's id.
    pub(crate) fn wait_until_settled(&mut self) -> Result<u64> {
        let until = Instant::now() + SETTLE_TIMEOUT;
        let ids = self.ids();
        while Instant::now() < until {
            let looks = ids.iter().map(|id| Ok((*id, self.status(*id)?))).collect::<Result<Vec<_>>>()?;
            if let Some((id, look)) = looks.iter().find(|(_, look)| look.halted.is_some()) {
                bail!("replica {id} is halted: {look:?}");
            }
            let leader = looks.iter().find(|(_, look)| look.active);
            if let Some((leader, leading)) = leader
                && looks.iter().all(|(_, look)| look.whole && look.leader == Some(*leader) && look.applied + 2 >= leading.applied)
            {
                return Ok(*leader);
            }
            std::thread::sleep(Duration::from_millis(20));
        }
        bail!("the cluster did not settle within {} s", SETTLE_TIMEOUT.as_secs())
    }

    pub(crate) fn pid(&mut self, id: u64) -> Result<u32> {
        Ok(self.running(id)?.child.id())
    }

    pub(crate) fn signal(&mut self, id: u64, signal: Signal) -> Result<()> {
        let pid = Pid::from_raw(i32::try_from(self.pid(id)?)?);
        Ok(kill(pid, signal)?)
    }

    /// Kills a replica's process if it is still alive, and waits for it to exit.
    pub(crate) fn kill(&mut self, id: u64) -> Result<()> {
        if let Some(mut running) = self.member(id)?.running.take() {
            running.child.kill()?;
            running.child.wait()?;
        }
        Ok(())
    }

    /// Restarts a replica whose process was killed, and waits until it has opened its signing log.
    pub(crate) fn restart(&mut self, id: u64) -> Result<()> {
        self.spawn(id)?;
        self.wait_until_open(id)
    }
}

impl Drop for Fleet {
    fn drop(&mut self) {
        for member in self.members.values_mut() {
            if let Some(mut running) = member.running.take() {
                drop(running.child.kill());
                drop(running.child.wait());
            }
            let anchor = ollin_consensus::default_anchor_directory();
            let file = anchor.map(|directory| directory.join(format!("{}-{}.anchor", self.cluster_id, member.spec.id)));
            drop(file.map(fs::remove_file));
        }
    }
}

/// Writes a keystore whose private keys are the numbers 1, 2, 3 and so on, and returns its path.
fn keystore(directory: &Path, attesters: u64) -> Result<PathBuf> {
    let key = |number: u64| format!("0x{number:064x}");
    let keys: Vec<String> = (1..=attesters).map(key).collect();
    let validators = serde_json::json!([{"attester": keys, "publisher": [key(attesters + 1)], "feeRecipient": key(7)}]);
    let path = directory.join("keystore.json");
    fs::write(&path, serde_json::json!({"schemaVersion": 1, "validators": validators}).to_string())?;
    fs::set_permissions(&path, fs::Permissions::from_mode(0o600))?;
    Ok(path)
}
