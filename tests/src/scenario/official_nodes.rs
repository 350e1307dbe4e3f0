//! Runs a committee of four attesters on three official nodes.
//!
//! Two of the nodes are a high-availability (HA) pair with companions. They sign for two attesters whose keys are only in our
//! cluster, so no checkpoint can get its three signatures without the cluster. The cluster also holds the pair's publisher keys.

use std::collections::BTreeSet;

use anyhow::{Context, Result, bail, ensure};
use futures::future::try_join_all;
use ollin_dev_l1::test_transaction;
use ollin_protocol::official::Family;
use ollin_protocol::tx::TxHash;
use ollin_test_servers::PostgresServer;
use serde_json::{Value, json};

use super::RunLength;
use crate::cluster::TestCluster;
use crate::drop_in::manual::ManualSection;
use crate::drop_in::wire::PgTestClient;
use crate::drop_in::{CompanionProcess, NodeAccess, SigningSetup, keystore, statement};
use crate::official::{OfficialNodeProcess, PeerDiscovery};
use crate::report::ScenarioOutcome;
use crate::test_chain::{STEP_TIMEOUT, TestChain};
use crate::traffic;
use crate::wait::until;
use crate::wallet::OfficialWallet;

const PAIR: [&str; 2] = ["node-1", "node-2"];
/// The maximum number of extra slots to wait until each of the two high-availability nodes has signed a duty. The nodes race for
/// every duty, so the slower node may need several slots to win once.
const MAX_EXTRA_SLOTS: usize = 4;
/// The number of checkpoints among which one must come from the high-availability pair.
const MAX_CHECKPOINTS_OF_OTHERS: usize = 24;

struct OfficialCommittee<'a> {
    site: &'a TestChain,
    /// The running official nodes. The first holds its own keys, and the other two are the high-availability pair.
    nodes: Vec<OfficialNodeProcess>,
    sent: Vec<TxHash>,
    outcome: ScenarioOutcome,
}

pub(super) async fn run_scenario(site: &TestChain, form: RunLength) -> Result<ScenarioOutcome> {
    let (facts, slots) = (site.l1_info(), form.pick(3, 20));
    let (own, shared) = facts.validators.split_at(2);
    let mut cluster = TestCluster::prepare(site, "cluster", shared).await?;
    let mut keys = keystore(shared);
    keys["validators"][0]["publisher"] = json!([0, 1].map(|index| facts.publisher_keys[index].private_key));
    cluster.write_keystore(&keys)?;
    cluster.start().await?;
    if form == RunLength::Push {
        cluster.create(Family::V4, shared).await?;
    }
    let first = SigningSetup::standalone(own, &facts.publisher_keys[2]).start(site, "node-0", PeerDiscovery::Listen).await?;
    let outcome = ScenarioOutcome::new("official-nodes", &["", "slots", "landed"]);
    let mut committee = OfficialCommittee { site, nodes: vec![first], sent: Vec::new(), outcome };
    let on_postgres = if form == RunLength::Full { Some(committee.on_postgres(&mut cluster, slots).await?) } else { None };

    let order = TestCluster::ids_starting_with(cluster.wait_until_serving().await?);
    let access = [0, 1].map(|index| cluster.access(PAIR[index], &TestCluster::ids_starting_with(order[index])));
    let directories = [1, 2].map(|number| site.directory.join(format!("companion-{number}")));
    let companions =
        try_join_all(access.iter().zip(&directories).map(|(access, at)| CompanionProcess::start(access, at))).await?;
    committee
        .start_pair(|index| SigningSetup::without_keys(&companions[index].access, shared, &facts.publisher_keys[index]))
        .await?;
    let first_slot_on_ollin = site.clock.slot_now();
    let landed = committee.watch("on Ollin", slots).await?;
    if let Some(on_postgres) = on_postgres {
        committee.outcome.check(format!("{landed} of {slots} slots land, {on_postgres} on PostgreSQL"), landed >= on_postgres);
        committee.use_wallet().await?;
    }
    let leader = cluster.leader().await?;
    let kill = async {
        // The first log entry after the start of a slot is a claim. Killing the leader right after that entry interrupts the HA
        // pair while it signs.
        site.wait_for_slot(site.clock.slot_now() + 1).await?;
        let before = cluster.status(leader).await["log"]["last"].as_u64();
        cluster.wait_for_status(leader, "a claim", |status| status["log"]["last"].as_u64() > before).await?;
        cluster.replica_mut(leader).kill()
    };
    tokio::try_join!(kill, committee.watch("our leader is killed", 3))?;
    committee.both_sign(&companions[0].access).await?;
    cluster.start().await?;
    committee.no_offences().await;
    committee.nodes.pop();
    committee.watch("one node of the pair is killed", 4).await?;
    for id in TestCluster::ids_starting_with(cluster.wait_until_serving().await?) {
        let what = format!("replica {id} is exchanged");
        tokio::try_join!(cluster.restart_gracefully(id), committee.watch(&what, 2))?;
    }
    committee.pair_publishes(first_slot_on_ollin).await?;
    committee.transactions_landed().await?;
    committee.no_offences().await;
    let status = cluster.wait_for_status(cluster.leader().await?, "its status", Value::is_object).await?;
    committee.outcome.check("the cluster takes no signature on L1 for a foreign one", status["frozen"].is_null());
    Ok(committee.outcome)
}

impl OfficialCommittee<'_> {
    /// Runs the high-availability pair of official nodes for `slots` slots, with PostgreSQL and their own keys, and then imports
    /// their duty table into `cluster`. Returns the number of slots that landed on L1.
    async fn on_postgres(&mut self, cluster: &mut TestCluster, slots: u64) -> Result<usize> {
        let (facts, postgres) = (self.site.l1_info(), PostgresServer::start()?);
        let database = NodeAccess::create_database(&postgres, "duties")?;
        PgTestClient::open(&database).await?.query(&statement::schema(Family::V4), &[]).await?;
        self.start_pair(|index| {
            Ok(SigningSetup::on_postgres(PAIR[index], &database, &facts.validators[2..], &facts.publisher_keys[index]))
        })
        .await?;
        let landed = self.watch("on PostgreSQL", slots).await?;
        self.no_offences().await;
        let import =
            ["duties", "import", "--from-postgres", &database.url(), "--l1-chain-id", &facts.chain_id.to_string(), "--drop-in"];
        for words in [&["cluster", "upgrade"][..], &import, &["cluster", "create"]] {
            cluster.ollin(1, words).await?.ensure_success()?;
        }
        self.nodes.truncate(1);
        // Delete the pair's data, so that its nodes get new peer ids. They restart on different ports, where the first node would
        // not find them under their old ids.
        PAIR.iter().try_for_each(|name| std::fs::remove_dir_all(self.site.directory.join(name).join("data")))?;
        self.sent.clear();
        Ok(landed)
    }

    /// Starts the high-availability pair of official nodes, and waits for a checkpoint that the pair has signed. `setup` returns
    /// the configuration for the node with a given index.
    async fn start_pair(&mut self, setup: impl Fn(usize) -> Result<SigningSetup>) -> Result<()> {
        let record: String = self.nodes[0].rpc().call("node_getEncodedEnr", json!([])).await?;
        let start = async |index: usize| setup(index)?.start(self.site, PAIR[index], PeerDiscovery::Bootstrap(&record)).await;
        let pair = try_join_all([start(0), start(1)]).await?;
        self.nodes.extend(pair);
        self.site.wait_for_checkpoint(self.site.clock.slot_now()).await.map(drop)
    }

    /// Sends one transaction for each of the next `slots` slots, and returns how many of those slots land. Fails unless the last
    /// of them, or a later slot, lands.
    async fn watch(&mut self, what: &str, slots: u64) -> Result<usize> {
        let first = self.site.clock.slot_now() + 1;
        for slot in first..first + slots {
            let tx = test_transaction(self.site.l1_info().rollup_version, rand::random());
            self.sent.push(traffic::send(&self.nodes[self.sent.len() % self.nodes.len()].rpc(), &tx).await?);
            self.site.wait_for_slot(slot).await?;
        }
        let last = self.site.wait_for_checkpoint(first + slots - 1).await.context(what.to_owned())?;
        let landed = self.site.landed().await?.range(first..first + slots).count();
        self.outcome.table.row([what.to_owned(), slots.to_string(), landed.to_string()]);
        self.outcome
            .check(format!("{what}: slot {} lands with {} signatures", last.slot(), last.signatures), last.signatures >= 3);
        Ok(landed)
    }

    async fn use_wallet(&mut self) -> Result<()> {
        let wallet = OfficialWallet::start(&[&self.nodes[1].rpc()], &self.site.directory.join("wallet")).await?;
        let deployed = wallet.call("deployAccounts").await?;
        self.outcome.check("the official wallet deploys three accounts", deployed.len() == 3);
        self.sent.extend(deployed);
        Ok(())
    }

    /// Checks that both nodes of the high-availability pair have signed a duty, by running the last SQL query from the manual's
    /// section "Look at the duties". The nodes race for each duty, so this may take several slots.
    async fn both_sign(&mut self, access: &NodeAccess) -> Result<()> {
        let [queries] = ManualSection::read("Look at the duties")?.blocks("sql")?;
        let query = queries.trim().split_inclusive(';').next_back().context("no query")?;
        let mut signers = BTreeSet::new();
        for _ in 0..MAX_EXTRA_SLOTS {
            let rows = PgTestClient::open(access).await?.query(query, &[]).await?.rows;
            signers.extend(rows.iter().filter(|row| row["signed_count"] != "0").filter_map(|row| row.get("node_id").cloned()));
            if PAIR.iter().all(|node| signers.contains(*node)) {
                break;
            }
            self.site.wait_for_slot(self.site.clock.slot_now() + 1).await?;
        }
        self.outcome.optional_check(format!("both nodes sign: {signers:?}"), PAIR.iter().all(|node| signers.contains(*node)));
        ensure!(!signers.is_empty(), "the cluster has recorded no signature");
        Ok(())
    }

    /// Waits for a checkpoint that the pair has published without holding a key. Each slot is the pair's with a chance of one half.
    async fn pair_publishes(&mut self, from_slot: u64) -> Result<()> {
        let publishers = &self.site.l1_info().publisher_keys[..PAIR.len()];
        let mut slot = from_slot;
        for _ in 0..MAX_CHECKPOINTS_OF_OTHERS {
            let landed = self.site.wait_for_checkpoint(slot).await?;
            if publishers.iter().any(|publisher| publisher.address == landed.publisher) {
                self.outcome.check(format!("a node without any key publishes slot {}", landed.slot()), true);
                return Ok(());
            }
            slot = landed.slot() + 1;
        }
        bail!("the pair has published none of {MAX_CHECKPOINTS_OF_OTHERS} checkpoints")
    }

    async fn transactions_landed(&mut self) -> Result<()> {
        let node = self.nodes[0].rpc();
        let count = || async {
            let receipts =
                try_join_all(self.sent.iter().map(|hash| node.call::<Value>("node_getTxReceipt", json!([hash])))).await.ok()?;
            Some(receipts.iter().filter(|receipt| receipt["status"] == "checkpointed").count()).filter(|count| *count > 0)
        };
        let count = until("a transaction on L1", STEP_TIMEOUT, count).await?;
        self.outcome.figure("transactions on L1 at the end", format!("{count} of {}", self.sent.len()));
        Ok(())
    }

    async fn no_offences(&mut self) {
        for (index, node) in self.nodes.iter().enumerate() {
            let offences = node.offences().await;
            self.outcome.check(
                format!("node-{index} runs, and lists the offences {offences:?}"),
                offences.is_ok_and(|list| list.is_empty()),
            );
        }
    }
}
