//! Runs a test cluster of real `ollin` processes on a development L1.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::Permissions;
use std::io::ErrorKind;
use std::net::Ipv4Addr;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use alloy::primitives::B256;
use anyhow::{Context, Result, ensure};
use nix::sys::signal::Signal;
use ollin_chaos::{OutletHistory, Wake};
use ollin_dev_l1::{DevL1, DevL1Info, FundedAccounts, Options, Prover, RollupProfile};
use ollin_schema::view::{ClusterStatus, DutyState};

use crate::chain::{L1RollupReader, LandedCheckpoint};
use crate::child::{ProcessSpec, run};
use crate::clock::{SlotClock, now_ms};
use crate::network::{self, VirtualNetwork};
use crate::port;
use crate::replica::{ReplicaPorts, ReplicaProcess};
use crate::wait::until;

/// The admin key of every test replica. The replicas are configured with its hash only.
pub(crate) const ADMIN_KEY: &str = "scenario-admin-key";
/// The time allowed for a replica to start responding after it is started.
const REPLICA_START_TIMEOUT: Duration = Duration::from_secs(180);

/// The interval between a leader's heartbeats, in milliseconds.
const HEARTBEAT_MS: &str = "100";
/// The time without a heartbeat after which a follower starts an election, in milliseconds.
const ELECTION_TIMEOUT_MS: &str = "300";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TestReplicaKind {
    /// The replica is a full replica, which holds the keys.
    Full,
    /// The replica is a witness, which votes in Raft but holds no keys.
    Witness,
}

/// A test cluster together with its development L1, and the state needed to check both.
#[derive(Debug)]
pub struct World {
    /// The current replicas. This field comes first so that they are dropped, and so killed, before L1 stops.
    replicas: Vec<ReplicaProcess>,
    /// The replicas that left the cluster or belonged to another cluster on the same L1. They have been killed, but the oracles
    /// still check their outlet records.
    former: Vec<ReplicaProcess>,
    /// The simulated network, or `None` if all replicas are on the loopback address.
    network: Option<VirtualNetwork>,
    l1: DevL1,
    clock: SlotClock,
    chain: L1RollupReader,
    directory: PathBuf,
    ready_ms: u64,
    wakes: Vec<Wake>,
    /// The L1 accounts from which validators outside this cluster publish their checkpoints.
    pub(crate) other_publishers: Vec<alloy::primitives::Address>,
    created: serde_json::Value,
}

impl World {
    /// Starts a development L1 and a cluster of three replicas on it, with all files under `directory`.
    ///
    /// # Errors
    /// When a program is missing or does not come up in time.
    pub async fn start(profile: RollupProfile, prover: Prover, directory: &Path) -> Result<Self> {
        let mut world = Self::start_following(profile, prover, directory).await?;
        world.create_cluster().await?;
        Ok(world)
    }

    /// Starts a development L1 and three replicas, but does not create the cluster. The replicas sync from L1 and sign nothing
    /// until [`World::create_cluster`] is called.
    ///
    /// # Errors
    /// As [`World::start`].
    pub async fn start_following(profile: RollupProfile, prover: Prover, directory: &Path) -> Result<Self> {
        Self::start_on(None, Options { prover, funded: FundedAccounts::TestAccounts, ..Options::new(profile) }, directory).await
    }

    /// Starts a development L1 and a cluster with each replica in its own network namespace. The replicas share one outlet
    /// record, so its lines are in the order of writing even if their clocks disagree.
    ///
    /// # Errors
    /// When [`World::start`] would fail, or network namespaces are not available.
    pub async fn start_in_namespaces(profile: RollupProfile, directory: &Path, anchors: &Path) -> Result<Self> {
        std::fs::create_dir_all(directory)?;
        let network = VirtualNetwork::start(directory, anchors)?;
        let options = Options { listen: Ipv4Addr::UNSPECIFIED.into(), ..Options::new(profile) };
        let mut world = Self::start_on(Some(network), options, directory).await?;
        world.create_cluster().await?;
        Ok(world)
    }

    /// Starts a development L1 and a cluster whose replicas run `program` instead of this build's `ollin`. The chain has no
    /// funded accounts, so that every release can sync it.
    ///
    /// # Errors
    /// As [`World::start`].
    pub async fn start_with(program: &Path, profile: RollupProfile, directory: &Path) -> Result<Self> {
        let mut world = Self::prepare(None, Options::new(profile), directory).await?;
        for replica in &mut world.replicas {
            replica.set_program(program.to_owned());
            replica.start()?;
        }
        world.create_cluster().await?;
        Ok(world)
    }

    /// Starts a development L1 with funded accounts and prepares the files of three replicas. The caller configures and starts
    /// them.
    ///
    /// # Errors
    /// As [`World::start`].
    pub async fn unstarted(profile: RollupProfile, directory: &Path) -> Result<Self> {
        Self::prepare(None, Options { funded: FundedAccounts::TestAccounts, ..Options::new(profile) }, directory).await
    }

    /// Does the same as [`World::unstarted`], on an L1 with another chain id.
    ///
    /// # Errors
    /// As [`World::start`].
    pub async fn unstarted_on_chain(profile: RollupProfile, chain_id: u64, directory: &Path) -> Result<Self> {
        Self::prepare(None, Options { funded: FundedAccounts::TestAccounts, chain_id, ..Options::new(profile) }, directory).await
    }

    async fn start_on(network: Option<VirtualNetwork>, options: Options, directory: &Path) -> Result<Self> {
        let mut world = Self::prepare(network, options, directory).await?;
        for replica in &mut world.replicas {
            replica.start()?;
        }
        Ok(world)
    }

    async fn prepare(mut network: Option<VirtualNetwork>, options: Options, directory: &Path) -> Result<Self> {
        std::fs::create_dir_all(directory)?;
        let l1 = ollin_dev_l1::start(options).await.context("the development L1")?;
        let facts = l1.info();
        let clock = SlotClock::of(facts);
        let chain = L1RollupReader::new(facts, clock)?;
        let ready_ms = now_ms();
        let replicas = prepare_replicas(facts, directory, network.as_mut()).await?;
        let directory = directory.to_owned();
        let (former, wakes, created) = (Vec::new(), Vec::new(), serde_json::Value::Null);
        Ok(Self {
            replicas,
            former,
            network,
            l1,
            clock,
            chain,
            directory,
            ready_ms,
            wakes,
            other_publishers: Vec::new(),
            created,
        })
    }

    pub const fn l1(&self) -> &DevL1 {
        &self.l1
    }

    /// Returns the development L1's contract addresses, account keys and timing parameters.
    pub fn l1_info(&self) -> &DevL1Info {
        self.l1.info()
    }

    pub const fn clock(&self) -> &SlotClock {
        &self.clock
    }

    /// Returns the client that reads the rollup's checkpoints from L1.
    pub const fn chain(&self) -> &L1RollupReader {
        &self.chain
    }

    pub fn directory(&self) -> &Path {
        &self.directory
    }

    /// Returns the time at which the development L1 became ready, in milliseconds since the Unix epoch.
    pub const fn ready_ms(&self) -> u64 {
        self.ready_ms
    }

    /// Returns the simulated network between the replicas.
    ///
    /// # Errors
    /// When the replicas do not run in their own network namespaces.
    pub fn network(&self) -> Result<&VirtualNetwork> {
        self.network.as_ref().context("the replicas of this world are on one host")
    }

    pub fn replicas(&self) -> &[ReplicaProcess] {
        &self.replicas
    }

    /// Returns the replica with this id.
    ///
    /// # Errors
    /// When there is no such replica.
    pub fn replica(&self, id: u64) -> Result<&ReplicaProcess> {
        self.replicas.iter().find(|replica| replica.id() == id).with_context(|| format!("there is no replica {id}"))
    }

    /// Returns the replica with this id, mutably.
    ///
    /// # Errors
    /// When there is no such replica.
    pub fn replica_mut(&mut self, id: u64) -> Result<&mut ReplicaProcess> {
        self.replicas.iter_mut().find(|replica| replica.id() == id).with_context(|| format!("there is no replica {id}"))
    }

    /// Creates the certificate and directories for an additional replica, without starting it or making it a member.
    ///
    /// # Errors
    /// When `ollin cluster certificates --extend` fails.
    pub async fn prepare_replica(&mut self, id: u64, part: TestReplicaKind) -> Result<()> {
        let ports = port::free(4)?;
        let host = host_of(id, self.network.as_mut()).await?;
        let ports = ReplicaPorts { host, public: ports[0], admin: ports[1], p2p: ports[2], cluster: ports[3] };
        let cluster = self.directory.join("cluster");
        let arguments = [
            "cluster".to_owned(),
            "certificates".into(),
            "--extend".into(),
            "--out".into(),
            cluster.display().to_string(),
            if part == TestReplicaKind::Witness { "--witness" } else { "--replica" }.into(),
            format!("{id}={host}:{}", ports.cluster),
        ];
        let log = self.directory.join(format!("certificates-{id}.log"));
        let (status, output) = run(command("cluster certificates", &arguments, log)?, Duration::from_secs(30)).await?;
        ensure!(status.success(), "ollin cluster certificates --extend: {status}\n{output}");
        let mut environment = shared_environment(self.l1_info(), &self.directory.join("keystore.json"), self.network.as_ref());
        if part == TestReplicaKind::Witness {
            // A witness needs neither keys nor access to L1.
            for name in ["KEY_STORE_DIRECTORY", "ETHEREUM_HOSTS", "BLOB_FILE_STORE_URLS", "REGISTRY_CONTRACT_ADDRESS"] {
                environment.remove(name);
            }
            environment.insert("OLLIN_WITNESS".to_owned(), "true".to_owned());
        }
        let replica = prepare_member(id, &self.directory, ports, &environment)?;
        self.replicas.push(in_namespace(replica, &self.directory, self.network.as_ref())?);
        Ok(())
    }

    /// Kills a replica that is no longer a member and removes it from the test cluster. The oracles still check its outlet
    /// record.
    ///
    /// # Errors
    /// When there is no such replica, or it cannot be killed.
    pub fn remove_replica(&mut self, id: u64) -> Result<()> {
        let at =
            self.replicas.iter().position(|replica| replica.id() == id).with_context(|| format!("there is no replica {id}"))?;
        let mut replica = self.replicas.remove(at);
        replica.kill()?;
        self.former.push(replica);
        Ok(())
    }

    /// Returns the path of the shared `cluster.json`, which lists every replica that was ever issued a certificate.
    pub fn cluster_file(&self) -> PathBuf {
        self.directory.join("cluster").join("cluster.json")
    }

    /// Overwrites a replica's `cluster.json` with the shared file, which lists every replica that was ever issued a certificate.
    ///
    /// # Errors
    /// When the file cannot be copied.
    pub fn refresh_cluster_file(&self, id: u64) -> Result<()> {
        let own = self.directory.join("cluster").join(format!("replica-{id}")).join("cluster.json");
        std::fs::copy(self.cluster_file(), &own).with_context(|| format!("cannot copy to {}", own.display()))?;
        Ok(())
    }

    /// Runs `ollin cluster WORDS... --json` against the admin port of replica `via`, and returns the exit code and the JSON
    /// output.
    ///
    /// # Errors
    /// When the command does not finish within `max_wait`, or prints no JSON.
    pub async fn cluster_command(&self, via: u64, words: &[&str], max_wait: Duration) -> Result<(i32, serde_json::Value)> {
        let mut arguments: Vec<String> = std::iter::once("cluster").chain(words.iter().copied()).map(Into::into).collect();
        let key_file = self.directory.join("admin-key").display().to_string();
        let url = self.replica(via)?.admin().url().to_owned();
        arguments.extend(["--json".into(), "--admin-url".into(), url, "--api-key-file".into(), key_file]);
        let log = self.directory.join(format!("{}-{}.log", words.join("-").replace('/', "_"), now_ms()));
        let (status, output) = run(command(&format!("cluster {}", words.join(" ")), &arguments, log)?, max_wait).await?;
        // The JSON may be preceded by log messages, and may span several lines.
        let values = |text| serde_json::Deserializer::from_str(text).into_iter::<serde_json::Value>();
        let json = output.find('{').and_then(|start| values(&output[start..]).find_map(Result::ok));
        Ok((status.code().unwrap_or(-1), json.with_context(|| format!("no JSON in {output:?}"))?))
    }

    /// Returns the id of a replica that reports itself as the active leader, ignoring the replica `except`.
    pub async fn active_except(&self, except: Option<u64>) -> Option<u64> {
        for replica in self.replicas.iter().filter(|replica| Some(replica.id()) != except && replica.child().is_some()) {
            if replica.status().await.is_some_and(|status| status.replica.duty_state == DutyState::Active) {
                return Some(replica.id());
            }
        }
        None
    }

    /// Waits until a replica other than `except` is the active leader. Returns its id and the time at which this was seen, in
    /// milliseconds since the Unix epoch.
    ///
    /// # Errors
    /// When there is no such leader within `max_wait`.
    pub async fn wait_for_leader(&self, except: Option<u64>, max_wait: Duration) -> Result<(u64, u64)> {
        let id = until("an active leader", max_wait, || self.active_except(except))
            .await
            .map_err(|fault| self.with_log_tails(fault))?;
        Ok((id, now_ms()))
    }

    /// Waits until all replicas are running, there is an active leader, and the followers have caught up with it. Returns the
    /// leader's id.
    ///
    /// # Errors
    /// When a replica has exited, or a wait exceeds `max_wait`.
    pub async fn wait_until_settled(&mut self, max_wait: Duration) -> Result<u64> {
        for index in 0..self.replicas.len() {
            self.supervise(self.replicas[index].id())?;
        }
        let (leader, _) = self.wait_for_leader(None, max_wait).await?;
        for replica in &self.replicas {
            self.wait_until_caught_up(replica.id(), max_wait).await?;
        }
        Ok(leader)
    }

    /// Waits until replica `id` knows an active leader and has applied everything that the leader has committed.
    ///
    /// # Errors
    /// When the replica does not catch up within `max_wait`.
    pub async fn wait_until_caught_up(&self, id: u64, max_wait: Duration) -> Result<()> {
        let look = || async {
            let own = self.replica(id).ok()?.status().await?;
            let leader = self.replica(own.leader?.get()).ok()?.status().await?;
            let active = leader.replica.duty_state == DutyState::Active;
            (active && own.log.applied? >= leader.log.committed?).then_some(())
        };
        until(format!("replica {id} caught up"), max_wait, look).await.map_err(|fault| self.with_log_tails(fault))
    }

    /// Waits until replica `id` has halted or exited with a message that contains `words`, and returns that message.
    ///
    /// # Errors
    /// When this does not happen within `max_wait`.
    pub async fn wait_for_halt(&mut self, id: u64, words: &str, max_wait: Duration) -> Result<String> {
        let replica = self.replica_mut(id)?;
        let admin = replica.admin().clone();
        let look = || {
            let last_words = (!replica.alive()).then(|| replica.log_tail(4));
            let admin = admin.clone();
            async move {
                let halted = || async { admin.get::<ClusterStatus>("/cluster/status").await.ok()?.halted };
                let said = match last_words {
                    Some(said) => Some(said),
                    None => halted().await,
                };
                said.filter(|said| said.contains(words))
            }
        };
        let said = until(format!("replica {id} to take no part or to end, and to name '{words}'"), max_wait, look).await;
        said.map_err(|fault| self.with_log_tails(fault))
    }

    /// Moves a stopped replica's store aside with `ollin cluster discard`, as the manual describes.
    ///
    /// # Errors
    /// When `ollin cluster discard` refuses.
    pub async fn discard(&self, id: u64) -> Result<()> {
        let directory = self.replica(id)?.directory();
        let data = directory.join("data").display().to_string();
        let words = ["cluster", "discard", "--json", "--data-directory", &data, "--confirm", &id.to_string()].map(Into::into);
        let (status, said) =
            run(command("cluster discard", &words, directory.join("discard.log"))?, REPLICA_START_TIMEOUT).await?;
        let done = last_json(&said).is_some_and(|answer| answer.get("aside").is_some());
        ensure!(status.success() && done, "ollin cluster discard: {status}, {said}");
        Ok(())
    }

    /// Kills replica `id` with SIGKILL, and returns the time of the kill in milliseconds since the Unix epoch.
    ///
    /// # Errors
    /// When the signal cannot be sent.
    pub fn kill(&mut self, id: u64) -> Result<u64> {
        let killed_ms = now_ms();
        self.replica_mut(id)?.kill()?;
        Ok(killed_ms)
    }

    /// Starts replica `id` again and waits until it has caught up with the leader.
    ///
    /// # Errors
    /// When the replica does not start or catch up in time.
    pub async fn restart(&mut self, id: u64) -> Result<()> {
        self.replica_mut(id)?.start()?;
        let deadline = Instant::now() + REPLICA_START_TIMEOUT;
        loop {
            match self.wait_until_caught_up(id, Duration::from_secs(2)).await {
                Err(_) if Instant::now() < deadline => self.supervise(id)?,
                waited => return waited,
            }
        }
    }

    /// Restarts replica `id` if it exited because the machine was too slow for its timers, as an operator's supervisor would.
    ///
    /// # Errors
    /// When the replica exited for any other reason.
    pub fn supervise(&mut self, id: u64) -> Result<()> {
        let replica = self.replica_mut(id)?;
        if replica.alive() {
            return Ok(());
        }
        let said = replica.log_tail(15);
        ensure!(said.contains("timers do not fit"), "replica {id} has ended by itself:\n{said}");
        replica.start()
    }

    /// Returns the test cluster to a working state after a scenario has failed midway. L1 resumes mining, paused replicas are
    /// resumed, and replicas that are dead or have hit a failpoint are restarted.
    ///
    /// # Errors
    /// When any of these steps fails.
    pub async fn recover(&mut self) -> Result<()> {
        self.l1.resume_mining().await?;
        for replica in &mut self.replicas {
            if replica.alive() && replica.failpoints().hit_any() {
                replica.kill()?;
            }
            if replica.alive() {
                replica.failpoints().clear()?;
                replica.child().map_or(Ok(()), |child| child.signal(Signal::SIGCONT))?;
            } else {
                replica.start()?;
            }
        }
        Ok(())
    }

    /// Sends `signal` to replica `id`.
    ///
    /// # Errors
    /// When the replica is not running.
    pub fn signal(&self, id: u64, signal: Signal) -> Result<()> {
        self.replica(id)?.child().with_context(|| format!("replica {id} does not run"))?.signal(signal)
    }

    /// Waits until L1's time has passed the end of `slot`, so that L1 can no longer accept a checkpoint for it.
    ///
    /// # Errors
    /// When L1 stops producing blocks.
    pub async fn wait_for_slot_end(&self, slot: u64) -> Result<()> {
        let end = self.clock.slot_end(slot);
        let max_wait = Duration::from_secs(end.saturating_sub(now_ms() / 1000)) + Duration::from_secs(10);
        let look = || async { self.chain.head_timestamp().await.ok().filter(|now| *now >= end).map(|_| ()) };
        Ok(until(format!("end of slot {slot} on L1"), max_wait, look).await?)
    }

    /// Waits until `slot` has a checkpoint on L1 or has ended. Returns the checkpoint, or `None` if the slot was missed.
    ///
    /// # Errors
    /// When L1 stops producing blocks.
    pub async fn wait_for_slot_result(&self, slot: u64) -> Result<Option<LandedCheckpoint>> {
        let end = self.clock.slot_end(slot);
        let max_wait = Duration::from_secs(end.saturating_sub(now_ms() / 1000)) + Duration::from_secs(10);
        let searched_head = AtomicU64::new(0);
        let look = || async {
            // Search only once for each new L1 block, because the search fetches the logs of all checkpoints.
            let now = self.chain.head_timestamp().await.ok().filter(|now| *now != searched_head.load(Ordering::Relaxed))?;
            // Read the checkpoints after the L1 head, so that a checkpoint in the slot's last L1 block is not missed.
            let landed = self.chain.landed().await.ok()?.remove(&slot);
            searched_head.store(now, Ordering::Relaxed);
            (landed.is_some() || now >= end).then_some(landed)
        };
        Ok(until(format!("slot {slot} landed or over"), max_wait, look).await?)
    }

    /// Waits for the first checkpoint on L1 and returns it. A new cluster may skip earlier slots, because they are at or below
    /// its floor.
    ///
    /// # Errors
    /// When no checkpoint is published within about six slots.
    pub async fn wait_for_first_checkpoint(&self) -> Result<LandedCheckpoint> {
        let look = || async { self.chain.landed().await.ok()?.into_values().next() };
        let max_wait = self.clock.slots(6) + Duration::from_secs(20);
        until("the first checkpoint on L1", max_wait, look).await.map_err(|fault| self.with_log_tails(fault))
    }

    /// Reads the outlet records of all current and former replicas into one history.
    ///
    /// # Errors
    /// When a file cannot be read or contains a malformed line.
    pub fn outlets(&self) -> Result<OutletHistory> {
        let mut history = OutletHistory::default();
        for path in self.outlet_paths() {
            match std::fs::read(&path) {
                Ok(bytes) => history.add_record(&path.display().to_string(), &bytes)?,
                Err(fault) if fault.kind() == ErrorKind::NotFound => {}
                Err(fault) => return Err(fault).context("outlet record"),
            }
        }
        Ok(history)
    }

    /// Returns the paths of the outlet records of all current and former replicas.
    pub fn outlet_paths(&self) -> BTreeSet<PathBuf> {
        self.former.iter().chain(&self.replicas).map(ReplicaProcess::outlet_path).collect()
    }

    /// Prepares three more replicas in the subdirectory `name`, without starting them. They are for a second cluster with the
    /// same keys on the same L1.
    ///
    /// # Errors
    /// When their directories, certificates or keystore cannot be written.
    pub async fn prepare_another_cluster(&mut self, name: &str) -> Result<Vec<ReplicaProcess>> {
        let directory = self.directory.join(name);
        std::fs::create_dir_all(&directory)?;
        let replicas = prepare_replicas(self.l1.info(), &directory, None).await?;
        Ok(replicas)
    }

    /// Writes a keystore with the first `count` attesters of the development L1, and returns its path.
    ///
    /// # Errors
    /// When the file cannot be written.
    pub fn keystore_of(&self, count: usize) -> Result<String> {
        let path = self.directory.join(format!("keystore-of-{count}.json"));
        write_keystore(self.l1.info(), count, &path)?;
        Ok(path.display().to_string())
    }

    /// Returns the replicas that left the cluster or belonged to another cluster on the same L1.
    pub fn former(&self) -> &[ReplicaProcess] {
        &self.former
    }

    /// Kills the current replicas and makes `replicas` the test cluster in their place.
    ///
    /// # Errors
    /// When a replica cannot be killed.
    pub fn replace_cluster(&mut self, replicas: Vec<ReplicaProcess>) -> Result<()> {
        for replica in &mut self.replicas {
            replica.kill()?;
        }
        self.former.append(&mut self.replicas);
        self.replicas = replicas;
        Ok(())
    }

    /// Kills the replicas of another cluster, and keeps their outlet records for the oracles to check.
    ///
    /// # Errors
    /// When a replica cannot be killed.
    pub fn retire_replicas(&mut self, mut replicas: Vec<ReplicaProcess>) -> Result<()> {
        for replica in &mut replicas {
            replica.kill()?;
        }
        self.former.append(&mut replicas);
        Ok(())
    }

    /// Runs an `ollin` command against the admin port of `replica`, with the admin key, and returns its exit code and output.
    /// Commands with the same `name` share a log file, so the output starts with that of earlier such commands.
    ///
    /// # Errors
    /// When the command does not finish in time.
    pub async fn ollin(&self, replica: &ReplicaProcess, name: &str, arguments: &[&str]) -> Result<(Option<i32>, String)> {
        let key_file = self.directory.join("admin-key").display().to_string();
        let at = ["--admin-url", replica.admin().url(), "--api-key-file", &key_file];
        let arguments: Vec<String> = arguments.iter().chain(&at).map(|word| (*word).to_owned()).collect();
        let log = self.directory.join(format!("{name}.log"));
        let (status, output) = run(command(name, &arguments, log)?, REPLICA_START_TIMEOUT).await?;
        Ok((status.code(), output))
    }

    /// Records that a paused replica was resumed, so that the oracles can check what it did afterwards.
    pub fn record_wake(&mut self, wake: Wake) {
        self.wakes.push(wake);
    }

    /// Returns the JSON that `ollin cluster create --json` printed.
    pub const fn created(&self) -> &serde_json::Value {
        &self.created
    }

    /// Returns the records of all paused replicas that were resumed so far.
    pub fn wakes(&self) -> &[Wake] {
        &self.wakes
    }

    /// Returns the last `lines` lines of every replica's log, for use in an error message.
    pub fn log_tails(&self, lines: usize) -> String {
        let tails = self.replicas.iter().map(|replica| format!("-- replica {}\n{}", replica.id(), replica.log_tail(lines)));
        tails.collect::<Vec<_>>().join("\n")
    }

    /// Kills all replicas and stops the development L1.
    ///
    /// # Errors
    /// When a replica cannot be killed.
    pub async fn stop(self) -> Result<()> {
        for mut replica in self.replicas {
            replica.kill()?;
        }
        self.l1.stop().await;
        Ok(())
    }

    fn with_log_tails(&self, fault: crate::wait::WaitTimeout) -> anyhow::Error {
        anyhow::Error::new(fault).context(self.log_tails(6))
    }

    /// Waits for all replicas to respond, then runs `ollin cluster create`.
    ///
    /// # Errors
    /// When a replica does not respond in time, or the command fails.
    pub async fn create_cluster(&mut self) -> Result<()> {
        let first = self.replicas.first().context("no replicas")?;
        let up = || async {
            // Creating the cluster contacts every member, and fails if any is still starting.
            for replica in &self.replicas {
                replica.admin().text("/status").await.ok()?;
            }
            Some(())
        };
        until("every replica's admin port", REPLICA_START_TIMEOUT, up).await.map_err(|fault| self.with_log_tails(fault))?;
        let key_file = self.directory.join("admin-key");
        std::fs::write(&key_file, ADMIN_KEY)?;
        let arguments = [
            "cluster".into(),
            "create".into(),
            "--json".into(),
            "--admin-url".into(),
            first.admin().url().to_owned(),
            "--api-key-file".into(),
            key_file.display().to_string(),
        ];
        let log = self.directory.join("create.log");
        let (status, output) = run(command("cluster create", &arguments, log)?, REPLICA_START_TIMEOUT).await?;
        ensure!(status.success(), "ollin cluster create: {status}\n{output}\n{}", self.log_tails(10));
        let start = output.find('{').with_context(|| format!("ollin cluster create --json printed {output:?}"))?;
        self.created = serde_json::from_str(&output[start..]).context("what ollin cluster create printed")?;
        Ok(())
    }
}

/// Returns the path of the program `name` from this build. `tests/run` names a directory with copies of the programs in
/// `OLLIN_TEST_PROGRAMS`. Without that variable, the program is taken from cargo's output directory.
///
/// # Errors
/// When the program has not been built.
pub fn program(name: &str) -> Result<PathBuf> {
    let own = std::env::current_exe()?;
    // Cargo puts test binaries into `deps`, one level below the programs.
    let built = own.ancestors().skip(1).find(|directory| !directory.ends_with("deps")).context("the harness has no directory")?;
    let path = path_from_environment("OLLIN_TEST_PROGRAMS").unwrap_or_else(|| built.to_owned()).join(name);
    ensure!(path.is_file(), "{} was not built: run cargo build --workspace --features ollin/failpoints", path.display());
    Ok(path)
}

/// Returns the directory for everything that tests download, build or leave for inspection.
///
/// # Errors
/// When the environment names no such directory.
pub fn cache_directory() -> Result<PathBuf> {
    let in_home = || Some(path_from_environment("HOME")?.join(".cache/ollin"));
    let directory = path_from_environment("OLLIN_CACHE").or_else(in_home).context("neither OLLIN_CACHE nor HOME is set")?;
    Ok(std::path::absolute(directory)?)
}

fn path_from_environment(variable: &str) -> Option<PathBuf> {
    std::env::var_os(variable).filter(|value| !value.is_empty()).map(PathBuf::from)
}

/// Returns the last JSON object in `output` that starts at the beginning of a line.
pub fn last_json(output: &str) -> Option<serde_json::Value> {
    let lines = output.match_indices("\n{").map(|(at, _)| at + 1).chain(output.starts_with('{').then_some(0));
    let start = lines.max()?;
    serde_json::Deserializer::from_str(&output[start..]).into_iter().next()?.ok()
}

/// Returns the process description for a short-lived `ollin` command.
///
/// # Errors
/// When `ollin` was not built.
pub fn command(name: &str, arguments: &[String], log: PathBuf) -> Result<ProcessSpec> {
    Ok(ProcessSpec {
        name: format!("ollin {name}"),
        program: program("ollin")?,
        arguments: arguments.iter().map(Into::into).collect(),
        environment: BTreeMap::new(),
        log,
    })
}

/// Writes the certificates, keystore and directories for three replicas, without starting them.
async fn prepare_replicas(
    facts: &DevL1Info,
    directory: &Path,
    mut network: Option<&mut VirtualNetwork>,
) -> Result<Vec<ReplicaProcess>> {
    let free = port::free(12)?;
    let mut ports = Vec::new();
    for (id, chunk) in (1..).zip(free.chunks_exact(4)) {
        let host = host_of(id, network.as_deref_mut()).await?;
        ports.push(ReplicaPorts { host, public: chunk[0], admin: chunk[1], p2p: chunk[2], cluster: chunk[3] });
    }
    let cluster = directory.join("cluster");
    let mut arguments = vec!["cluster".to_owned(), "certificates".into(), "--out".into(), cluster.display().to_string()];
    for (id, ports) in (1..).zip(&ports) {
        let id: u64 = id;
        arguments.extend(["--replica".into(), format!("{id}={}:{}", ports.host, ports.cluster)]);
    }
    let log = directory.join("certificates.log");
    let (status, output) = run(command("cluster certificates", &arguments, log)?, Duration::from_secs(30)).await?;
    ensure!(status.success(), "ollin cluster certificates: {status}\n{output}");
    let keystore = directory.join("keystore.json");
    write_keystore(facts, facts.validators.len(), &keystore)?;
    let network = network.as_deref();
    let environment = shared_environment(facts, &keystore, network);
    let members = (1..)
        .zip(&ports)
        .map(|(id, ports)| in_namespace(prepare_member(id, directory, *ports, &environment)?, directory, network));
    members.collect()
}

/// Returns a replica's IP address. With a simulated network, first creates the replica's namespace if needed.
async fn host_of(id: u64, network: Option<&mut VirtualNetwork>) -> Result<Ipv4Addr> {
    let Some(network) = network else { return Ok(Ipv4Addr::LOCALHOST) };
    network.add_host(id).await?;
    VirtualNetwork::address(id)
}

/// Configures a replica to run in its own network namespace. Without a simulated network, returns the replica unchanged.
fn in_namespace(mut replica: ReplicaProcess, directory: &Path, network: Option<&VirtualNetwork>) -> Result<ReplicaProcess> {
    let Some(network) = network else { return Ok(replica) };
    replica.set_env("OLLIN_OUTLET_RECORD", directory.join("outlets.jsonl").display().to_string());
    replica.set_env("OLLIN_SNAPSHOT_EVERY", network::SNAPSHOT_EVERY.to_string());
    replica.set_env("OLLIN_ANCHOR_DIRECTORY", network.anchors(replica.id())?.display().to_string());
    let prefix = network.prefix(replica.id())?;
    Ok(replica.with_prefix(prefix))
}

/// Prepares a replica that uses the certificates in the `cluster` subdirectory of `directory`.
pub(crate) fn prepare_member(
    id: u64,
    directory: &Path,
    ports: ReplicaPorts,
    environment: &BTreeMap<String, String>,
) -> Result<ReplicaProcess> {
    let mut replica = ReplicaProcess::new(&program("ollin")?, id, directory, ports, environment)?.with_admin_key(ADMIN_KEY);
    replica.set_env("OLLIN_CLUSTER_DIRECTORY", directory.join("cluster").join(format!("replica-{id}")).display().to_string());
    Ok(replica)
}

/// Returns the environment variables that all replicas share.
pub(crate) fn shared_environment(
    facts: &DevL1Info,
    keystore: &Path,
    network: Option<&VirtualNetwork>,
) -> BTreeMap<String, String> {
    // The development L1 reports loopback URLs. A replica in its own network namespace must use L1's address on the bridge
    // instead.
    let seen = |url: &dyn std::fmt::Display| match network {
        Some(_) => url.to_string().replace("127.0.0.1", &network::L1.to_string()),
        None => url.to_string(),
    };
    let pairs = [
        ("KEY_STORE_DIRECTORY", keystore.display().to_string()),
        ("LOG_LEVEL", "info".to_owned()),
        ("ETHEREUM_HOSTS", seen(&facts.rpc_url)),
        ("P2P_IP", "127.0.0.1".to_owned()),
        ("REGISTRY_CONTRACT_ADDRESS", facts.registry.to_string()),
        ("L1_CHAIN_ID", facts.chain_id.to_string()),
        ("ETHEREUM_SLOT_DURATION", facts.ethereum_slot_duration.to_string()),
        ("BLOB_FILE_STORE_URLS", seen(&facts.blob_url)),
        ("SEQ_BUILD_CHECKPOINT_IF_EMPTY", "true".to_owned()),
        ("SEQ_MIN_TX_PER_BLOCK", "0".to_owned()),
        ("TEST_ACCOUNTS", (facts.funded == FundedAccounts::TestAccounts).to_string()),
        ("P2P_MIN_TX_POOL_AGE_MS", "0".to_owned()),
        ("AZTEC_ADMIN_API_KEY_HASH", admin_key_hash()),
        ("RUST_BACKTRACE", "1".to_owned()),
        // Use generous Raft timers, because test machines are slow and shared, and a spurious election would disturb the
        // scenario. A killed leader is detected without timers.
        ("OLLIN_HEARTBEAT_INTERVAL_MS", HEARTBEAT_MS.to_owned()),
        ("OLLIN_ELECTION_TIMEOUT_MS", ELECTION_TIMEOUT_MS.to_owned()),
    ];
    pairs.into_iter().map(|(name, value)| (name.to_owned(), value)).collect()
}

/// Returns the hex-encoded SHA-256 hash of the admin key, which is the form that the official node stores.
fn admin_key_hash() -> String {
    use sha2::{Digest, Sha256};
    alloy::hex::encode(Sha256::digest(ADMIN_KEY))
}

fn write_keystore(facts: &DevL1Info, count: usize, path: &Path) -> Result<()> {
    std::fs::write(path, keystore_json(facts, count)?)?;
    Ok(std::fs::set_permissions(path, Permissions::from_mode(0o600))?)
}

/// Returns a keystore as JSON, with the first `count` attesters of the development L1 and a separate publisher account.
fn keystore_json(facts: &DevL1Info, count: usize) -> Result<String> {
    let publisher = facts.publisher_keys.first().context("the development L1 names no publisher account")?;
    let attesters: Vec<B256> = facts.validators.iter().take(count).map(|account| account.private_key).collect();
    let coinbase = facts.validators.first().context("the development L1 names no validator")?.address;
    let keystore = serde_json::json!({
        "schemaVersion": 1,
        "validators": [{
            "attester": attesters,
            "publisher": [publisher.private_key],
            "coinbase": coinbase,
            "feeRecipient": format!("{:#066x}", 0x0111_u32),
        }],
    });
    Ok(serde_json::to_string_pretty(&keystore)?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_last_json_object_is_extracted_from_mixed_command_output() {
        let output = "a warning\n{\n  \"n\": {\n  \"of\": 1 }\n}\nanother\n{\"n\":2}\nthe end\n";
        assert_eq!(last_json(output), Some(serde_json::json!({ "n": 2 })));
        assert_eq!(last_json("{\"n\":1}\n"), Some(serde_json::json!({ "n": 1 })));
        assert_eq!(last_json("nothing {here}"), None);
    }
}
