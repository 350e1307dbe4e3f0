//! All machines of one operator, and the steps of `docs/official-nodes.md`.

use std::collections::BTreeSet;
use std::fs;
use std::net::Ipv4Addr;
use std::path::Path;
use std::rc::Rc;

use alloy::primitives::Address;
use anyhow::{Context, Result, ensure};
use futures::future::{join_all, try_join_all};
use nix::sys::stat::{Mode, umask};
use ollin_dev_l1::{DevAccount, Options};
use ollin_protocol::official::Family;
use ollin_test_servers::{PostgresServer, TcpProxy};
use serde_json::{Value, json};

use super::case::CaseStart;
use super::folder::ClusterFolder;
use super::hosted_node::{HostedNode, OWN_KEYS, RETRY_BACKOFF};
use super::machine::Machine;
use super::node_keystore::LoadedKeystore;
use super::shared_files::SharedFiles;
use crate::cluster::CommandOutput;
use crate::drop_in::{NodeAccess, SignerClient, SigningOutcome, TestDuty, TestDutyKind, attester, keystore, statement};
use crate::network::{HARNESS, L1, VirtualNetwork};
use crate::test_chain::TestChain;

/// The command that moves test nodes from the database that they use.
pub(super) const MIGRATE: &str = "ollin cluster migrate --family 5/6";
/// The command that moves the nodes back, with the operator's consent.
pub(super) const MIGRATE_BACK: &str = "ollin cluster migrate-back --yes --accept release";
/// The command that moves the nodes back, and asks at a terminal.
pub(super) const ASK_TO_MIGRATE_BACK: &str = "ollin cluster migrate-back";
/// The coinbase with which the nodes begin.
pub(super) const COINBASE: Address = Address::repeat_byte(0x11);

/// An operator's machines, nodes and old database, and their L1.
#[derive(Debug)]
pub struct OperatorSite {
    /// The hosts of the replicas.
    pub hosts: Vec<Rc<Machine>>,
    /// The nodes, beginning with `node-1`. The first two share the first two hosts.
    pub nodes: Vec<HostedNode>,
    /// The current copy of the operator's folder.
    pub folder: ClusterFolder,
    /// The attester that all nodes have from the start.
    pub attester: DevAccount,
    /// The path of the package that a new machine gets.
    pub package: String,
    pub shared: SharedFiles,
    pub network: VirtualNetwork,
    pub chain: TestChain,
    pub postgres: PostgresServer,
    /// The nodes' old database, as the machines reach it.
    pub database: NodeAccess,
    _database_proxy: TcpProxy,
}

impl OperatorSite {
    /// Starts three hosts, the operator's machine and an empty table of duties, but no node.
    pub async fn start(start: CaseStart, seed: u64, directory: &Path) -> Result<Self> {
        // The machines' other users must be able to read the files that the harness writes.
        umask(Mode::S_IWGRP | Mode::S_IWOTH);
        fs::create_dir_all(directory)?;
        let mut network = VirtualNetwork::start(directory)?;
        let shared = SharedFiles::mount(directory.join("shared"))?;
        if start == CaseStart::ForOfficialNodes {
            shared.add_official_node()?;
        }
        let package = shared.package("ollin", shared.strip(&start.program()?)?)?;
        let desk = Rc::new(Machine::start("desk.test", &mut network, &shared, directory).await?);
        let mut hosts = Vec::new();
        for name in ["one.test", "two.test", "three.test"] {
            hosts.push(Rc::new(Machine::start(name, &mut network, &shared, directory).await?));
        }
        let folder = ClusterFolder::create(desk, "cluster").await?;

        let installations = try_join_all(hosts.iter().chain([&folder.desk]).map(|machine| machine.install(&package)));
        let options = Options { listen: Ipv4Addr::UNSPECIFIED.into(), seed: Some(seed), ..Options::new(start.rollup()) };
        // The start of PostgreSQL blocks the thread, so it comes after the others have started their processes.
        let postgres = async { PostgresServer::start() };
        let (_, chain, postgres) = tokio::try_join!(biased; installations, TestChain::start_with(options, directory), postgres)?;
        chain.register_cluster(directory);
        let _database_proxy = open_to_machines(&postgres)?;
        let database = NodeAccess { hosts: vec![HARNESS], ..NodeAccess::create_database(&postgres, "aztec")? };
        SignerClient::new(database.clone(), Family::V5, chain.rollup)?.query(&statement::schema(Family::V5), &[]).await?;

        Ok(Self {
            hosts,
            nodes: Vec::new(),
            folder,
            attester: attester(0),
            package,
            shared,
            network,
            chain,
            postgres,
            database,
            _database_proxy,
        })
    }

    /// Starts a further machine, and installs Ollin's package on it.
    pub async fn start_machine(&mut self, name: &'static str) -> Result<Rc<Machine>> {
        let machine = Machine::start(name, &mut self.network, &self.shared, &self.chain.directory).await?;
        machine.install(&self.package).await?;
        Ok(machine.into())
    }

    /// Starts a node that holds the attester's key and a publisher of its own, and signs through PostgreSQL.
    pub async fn add_old_node(&mut self, machine: Rc<Machine>) -> Result<()> {
        let number = self.nodes.len() + 1;
        let node = HostedNode::install(machine, &self.chain).await?;
        node.use_database(&format!("node-{number}"), &self.database)?;
        node.use_own_keys(&old_keystore(&self.attester, number))?;
        node.restart().await?;
        self.nodes.push(node);
        Ok(())
    }

    /// Copies each node's folder of keystores to `old-keys/HOST`.
    pub async fn collect_keystores(&self) -> Result<()> {
        for host in self.nodes.iter().map(|node| node.machine.name) {
            self.folder.run(&format!("mkdir -p old-keys; scp -r {host}:{OWN_KEYS} old-keys/{host}")).await?;
        }
        Ok(())
    }

    /// Runs `ollin cluster init` for the site's nodes. The flags must say where the keys come from.
    pub async fn init(&self, flags: &str) -> Result<CommandOutput> {
        let node_hosts = Vec::from_iter(self.nodes.iter().map(|node| node.machine.name)).join(",");
        self.init_with(&format!("--use signing --node-hosts {node_hosts} {flags}")).await
    }

    /// Runs `ollin cluster init` with the site's hosts and L1, and these flags.
    pub async fn init_with(&self, flags: &str) -> Result<CommandOutput> {
        let hosts = Vec::from_iter(self.hosts.iter().map(|host| host.name)).join(",");
        let l1 = self.chain.l1_info();
        let command = format!(
            "ollin cluster init --systemd --hosts {hosts} --l1-rpc-urls {} --registry-contract-address {} \
             --set ETHEREUM_SLOT_DURATION={} {flags}",
            seen_from_machines(l1.rpc_url.as_str()),
            l1.registry,
            l1.ethereum_slot_duration,
        );
        self.folder.run(&command).await
    }

    /// Follows the whole set-up, and waits until every node signs through Ollin.
    pub async fn move_to_ollin(&self) -> Result<()> {
        self.collect_keystores().await?;
        self.init("--keystore old-keys").await?;
        self.wait_for_signatures(&self.attester).await?;
        self.folder.apply("").await?;
        self.folder.run(&format!("{MIGRATE} --from-postgres {}", self.database.url())).await?;
        self.restart_nodes().await?;
        self.wait_for_signatures(&self.attester).await
    }

    /// Repeats `migrate-back` after the nodes' restart. Fails unless all replicas and companions are then gone for good.
    pub async fn finish_way_back(&self) -> Result<()> {
        self.folder.run_with_code(MIGRATE_BACK, 0).await?;
        for host in &self.hosts {
            // This starts the units that a boot would start.
            host.run("systemctl default").await?;
            for service in ["ollin", "ollin-companion"] {
                let state = host.run(&format!("systemctl show --value --property ActiveState {service}")).await?;
                ensure!(state == "inactive", "{service} is {state} on {}", host.name);
            }
            let keystores = host.path("/etc/ollin/keys").read_dir().map_or(0, Iterator::count);
            ensure!(keystores == 0, "the replica on {} would still find its keys", host.name);
        }
        Ok(())
    }

    /// Waits for a checkpoint of a later slot. Fails unless it has this coinbase and one of these publishers.
    pub async fn wait_for_checkpoint(&self, coinbase: Address, publishers: &[DevAccount]) -> Result<()> {
        let landed = self.chain.wait_for_checkpoint(self.chain.clock.slot_now() + 1).await?;
        println!("slot {} has landed with the coinbase {}, from {}", landed.slot(), landed.coinbase, landed.publisher);
        ensure!(landed.coinbase == coinbase, "the coinbase is not {coinbase}");
        ensure!(publishers.iter().any(|publisher| publisher.address == landed.publisher), "another account has paid");
        Ok(())
    }

    /// Fails unless every node signs, and the hosts agree with the folder.
    pub async fn ensure_working(&self) -> Result<()> {
        self.wait_for_signatures(&self.attester).await?;
        self.folder.ensure_applied().await
    }

    /// Restarts all nodes, and returns what each has loaded.
    pub async fn restart_nodes(&self) -> Result<Vec<LoadedKeystore>> {
        try_join_all(self.nodes.iter().map(HostedNode::restart)).await
    }

    /// Returns the coinbase with which the nodes run the first attester. Fails if they disagree.
    pub async fn coinbase(&self) -> Result<Address> {
        let keystores = try_join_all(self.nodes.iter().map(HostedNode::keystore)).await?;
        let mut coinbases = BTreeSet::from_iter(keystores.iter().map(|loaded| loaded.attesters[&self.attester.address].coinbase));
        ensure!(coinbases.len() == 1, "the nodes have the coinbases {coinbases:?}");
        coinbases.pop_first().context("there is no node")
    }

    /// Waits until every node has obtained a new signature of `attester`.
    pub async fn wait_for_signatures(&self, attester: &DevAccount) -> Result<()> {
        for node in &self.nodes {
            node.wait_for_signature(attester).await?;
        }
        Ok(())
    }

    /// Waits until every replica can sign.
    pub async fn wait_for_replicas(&self) -> Result<()> {
        let wait = async |id| self.folder.run(&format!("ollin status --wait --via {id} > /dev/null")).await;
        try_join_all(self.hosts.iter().map(|host| wait(host.id))).await.map(drop)
    }

    /// Puts an earlier `cluster.toml` back after a failed run, and applies it. The hosts have undone that run themselves, so only
    /// their record of the description may change.
    pub async fn revert_description(&self, description: &str) -> Result<()> {
        self.folder.write("cluster.toml", description)?;
        self.wait_for_replicas().await?;
        let steps = self.folder.apply("--json").await?.json["steps"].take();
        let only_records = |step: &Value| step["action"] == "deliver" && step["files"] == json!([]);
        ensure!(steps.as_array().is_some_and(|steps| steps.iter().all(only_records)), "the failed run was not undone: {steps}");
        Ok(())
    }

    /// Returns the process of each replica, by which a test sees whether it was restarted.
    pub async fn replica_processes(&self) -> Result<Vec<u32>> {
        try_join_all(self.hosts.iter().map(|host| host.process_of("ollin"))).await
    }

    /// Returns the process of each node's companion.
    pub async fn companion_processes(&self) -> Result<Vec<u32>> {
        try_join_all(self.nodes.iter().map(|node| node.machine.process_of("ollin-companion"))).await
    }

    /// Runs `work` while the nodes compete for an attestation in every slot. Fails if a slot ends without one.
    pub async fn while_signing<T>(&self, work: impl Future<Output = Result<T>>) -> Result<T> {
        let mut slot = self.chain.clock.slot_now() + 1;
        let attest = async {
            loop {
                self.attest(slot).await?;
                self.chain.wait_for_slot(slot).await?;
                slot += 1;
            }
        };
        let result = tokio::select! {
            result = work => result,
            missed = attest => missed,
        }?;
        self.attest(slot).await?;
        Ok(result)
    }

    async fn attest(&self, slot: u64) -> Result<()> {
        let duty = TestDuty::new(&self.attester, slot, TestDutyKind::Attestation);
        let is_signed = |outcome: &SigningOutcome| {
            matches!(outcome, SigningOutcome::Signed | SigningOutcome::AlreadySigned(_)) && outcome.refusal().is_none()
        };
        loop {
            let outcomes = join_all(self.nodes.iter().map(|node| node.sign(&duty))).await;
            if outcomes.iter().flatten().any(is_signed) {
                return Ok(());
            }
            ensure!(self.chain.clock.slot_now() <= slot, "no node has attested in slot {slot}: {outcomes:?}");
            tokio::time::sleep(RETRY_BACKOFF).await;
        }
    }
}

/// Lets the machines reach a server at the harness's address, for as long as the result lives.
pub(super) fn open_to_machines(server: &PostgresServer) -> Result<TcpProxy> {
    TcpProxy::start_at((HARNESS, server.port()).into(), (Ipv4Addr::LOCALHOST, server.port()).into())
}

/// Rewrites a URL of the development L1 so that the machines reach it.
pub(super) fn seen_from_machines(url: &str) -> String {
    url.replace("127.0.0.1", &L1.to_string())
}

/// Returns a keystore with the key of `attester` and the publisher of the node with this number.
pub(super) fn old_keystore(attester: &DevAccount, node: usize) -> Value {
    keystore_with(attester, &publisher_of(node))
}

/// Returns a keystore with these keys and [`COINBASE`].
pub(super) fn keystore_with(attester: &DevAccount, publisher: &DevAccount) -> Value {
    let mut keystore = keystore(std::slice::from_ref(attester));
    keystore["validators"][0]["publisher"] = json!([publisher.private_key]);
    keystore["validators"][0]["coinbase"] = json!(COINBASE);
    keystore
}

/// Returns the publisher that the node with this number has before the move.
pub(super) fn publisher_of(node: usize) -> DevAccount {
    attester(100 + node)
}
