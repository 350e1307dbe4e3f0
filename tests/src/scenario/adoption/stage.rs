//! The state and the helper functions that all parts of the `adoption` scenario share.

use std::time::{Duration, Instant};

use alloy::primitives::Address;
use anyhow::{Result, ensure};
use ollin_dev_l1::Account;
use ollin_protocol::official::Family;
use serde_json::{Value, json};

use crate::child::run;
use crate::drop_in::{Client, Cluster, Duty, Kind, PATIENCE, Rollup, Said, Site, Verdict, statement};
use crate::postgres::Postgres;
use crate::replica::Replica;
use crate::report::Outcome;
use crate::rpc::Rpc;

pub(super) const SEPOLIA: u64 = 11_155_111;
/// The delay before a failed signing request or operator command is retried.
const AGAIN: Duration = Duration::from_millis(200);

pub(super) struct Stage<'a> {
    pub(super) site: &'a Site,
    pub(super) l1: Rpc,
    /// The rollup that is currently canonical, with L1's current chain id. Every rollup in this scenario has the same slot
    /// duration.
    pub(super) rollup: Rollup,
    pub(super) postgres: Postgres,
    pub(super) outcome: Outcome,
}

impl<'a> Stage<'a> {
    pub(super) async fn new(site: &'a Site) -> Result<Self> {
        let (l1, postgres) = (Rpc::new(site.facts().rpc_url.as_str())?.patient(), Postgres::start().await?);
        Ok(Self { site, l1, rollup: site.rollup, postgres, outcome: Outcome::new("adoption", &[]) })
    }

    pub(super) async fn go_public(&mut self) -> Result<()> {
        self.rollup.chain_id = SEPOLIA;
        self.l1.call::<Value>("anvil_setChainId", json!([SEPOLIA])).await.map(drop)
    }

    /// Prepares three replicas that are configured for testnet, without starting them.
    pub(super) async fn lay_out(&self, name: &str, keys: &[Account]) -> Result<Cluster> {
        let mut cluster = Cluster::lay_out(self.site, name, keys).await?;
        cluster.replicas.iter_mut().for_each(on_testnet);
        Ok(cluster)
    }

    /// Prepares three testnet replicas without keys, and points them at `rollup`. The registry need not list that rollup.
    pub(super) async fn lay_out_for(&self, name: &str, rollup: Address) -> Result<Cluster> {
        let mut cluster = self.lay_out(name, &[]).await?;
        cluster.replicas.iter_mut().for_each(|replica| replica.set("ROLLUP_CONTRACT_ADDRESS", rollup.to_string()));
        Ok(cluster)
    }

    /// Returns a test client that acts as an official node and uses `cluster` as its database.
    pub(super) fn node(&self, cluster: &Cluster, family: Family) -> Result<Client> {
        Client::new(cluster.access("node-1", &[1, 2, 3]), family, self.rollup)
    }

    /// Creates a PostgreSQL database. Returns a test node that uses it, and the `ollin duties import` command line that imports
    /// its table.
    pub(super) async fn old_node(&self, database: &str, family: Family) -> Result<(Client, String)> {
        let access = self.postgres.create_database(database).await?;
        let import = format!("duties import --from-postgres {} --l1-chain-id {}", access.url(), self.rollup.chain_id);
        let mut node = Client::new(access, family, self.rollup)?;
        node.query(&statement::schema(family), &[]).await?;
        Ok((node, import))
    }

    /// Has `node` retry a duty of this `kind`, moving on with the current slot, until it is signed. Returns the signed duty.
    pub(super) async fn signed(&self, node: &mut Client, attester: &Account, kind: Kind) -> Result<Duty> {
        let deadline = Instant::now() + PATIENCE;
        loop {
            let duty = Duty::new(attester, self.site.clock.slot_now() + node.family.slots_ahead(), kind);
            let verdict = verdict(node, &duty).await?;
            if verdict == Verdict::Signed {
                return Ok(duty);
            }
            ensure!(Instant::now() < deadline, "{kind:?} of slot {} is not signed: {verdict:?}", duty.slot);
            tokio::time::sleep(AGAIN).await;
        }
    }

    /// Checks that the `ollin` command `line` is refused with the error `code`.
    pub(super) async fn refuses(&mut self, cluster: &Cluster, line: &str, code: &str, what: &str) -> Result<()> {
        let said = ollin(cluster, line).await?;
        ensure!(said.code == Some(3) && said.json["error"]["code"] == code, "{what} is not refused with {code}: {}", said.text);
        self.outcome.check(format!("{what} is refused with `{code}`"), true);
        Ok(())
    }

    /// Checks that `replica` exits at startup with code 1, and that its output contains `why`.
    pub(super) async fn does_not_start(&mut self, replica: &Replica, why: &str, what: &str) -> Result<()> {
        let (status, output) = run(replica.recipe("refused.log"), PATIENCE).await?;
        self.outcome.check(format!("{what} does not start, and says why"), status.code() == Some(1) && output.contains(why));
        Ok(())
    }
}

pub(super) fn on_testnet(replica: &mut Replica) {
    replica.set_arguments(&["start", "--node", "--network", "testnet"]);
    replica.set("L1_CHAIN_ID", SEPOLIA.to_string());
}

/// Runs an `ollin` command, against the leader if the command needs it. Retries errors that an election or a stalled L1 can
/// cause. `line` is split at spaces, so it cannot contain quoted arguments.
pub(super) async fn ollin(cluster: &Cluster, line: &str) -> Result<Said> {
    let (words, deadline) = (Vec::from_iter(line.split(' ').chain(["--json"])), Instant::now() + PATIENCE);
    loop {
        let via = if line.starts_with("attester") || line.starts_with("duties export") { cluster.leader().await? } else { 1 };
        let said = cluster.ollin(via, &words).await?;
        let may_pass = ["not_leader", "not_taken", "unfit", "behind", "unreachable", "clock", "l1", "witness"]
            .iter()
            .any(|code| said.json["error"]["code"] == *code);
        if !may_pass || Instant::now() >= deadline {
            return Ok(said);
        }
        tokio::time::sleep(AGAIN).await;
    }
}

/// Runs an `ollin` command that must succeed, and returns its JSON output.
pub(super) async fn done(cluster: &Cluster, line: &str) -> Result<Value> {
    Ok(ollin(cluster, line).await?.done()?.json)
}

/// Has `node` try to sign `duty`, and returns the cluster's verdict. Errors are retried until a timeout, because they report
/// temporary conditions such as a slot beyond the horizon.
pub(super) async fn verdict(node: &mut Client, duty: &Duty) -> Result<Verdict> {
    let deadline = Instant::now() + PATIENCE;
    loop {
        match node.sign(duty).await {
            Err(_) if Instant::now() < deadline => tokio::time::sleep(AGAIN).await,
            verdict => return verdict,
        }
    }
}

/// Checks whether the JSON array `list` contains an object that has all of these `fields`.
pub(super) fn lists(list: &Value, fields: &Value) -> bool {
    let fits = |item: &Value| fields.as_object().into_iter().flatten().all(|(name, value)| item[name] == *value);
    list.as_array().is_some_and(|list| list.iter().any(fits))
}
