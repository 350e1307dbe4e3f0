//! The state and the helper functions that all parts of the `drop-in-migration` scenario share.

use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use alloy::primitives::{Address, U64};
use anyhow::{Result, ensure};
use ollin_dev_l1::DevAccount;
use ollin_protocol::official::Family;
use ollin_test_servers::PostgresServer;
use serde_json::{Value, json};

use crate::child::run;
use crate::cluster::{CommandOutput, TestCluster};
use crate::drop_in::{NodeAccess, SignerClient, SigningOutcome, TestDuty, TestDutyKind, TypedDataContracts, statement};
use crate::replica::ReplicaProcess;
use crate::report::ScenarioOutcome;
use crate::rpc::Rpc;
use crate::test_chain::{STEP_TIMEOUT, TestChain};
use crate::wait::until;

pub(super) const SEPOLIA: u64 = 11_155_111;
/// The delay before a failed signing request is retried.
const RETRY_DELAY: Duration = Duration::from_millis(200);

pub(super) struct AdoptionFixture<'a> {
    pub(super) site: &'a TestChain,
    pub(super) l1: Rpc,
    /// The rollup that is currently canonical, which means newest in the registry, together with L1's current chain id. Every
    /// rollup in this scenario has the same slot duration.
    pub(super) rollup: TypedDataContracts,
    postgres: PostgresServer,
    /// The CA certificate of the PostgreSQL server, once it requires TLS.
    postgres_authority: Option<PathBuf>,
    pub(super) outcome: ScenarioOutcome,
}

impl<'a> AdoptionFixture<'a> {
    pub(super) async fn new(site: &'a TestChain) -> Result<Self> {
        let (l1, postgres) = (Rpc::new(site.l1_info().rpc_url.as_str())?.with_long_timeout(), PostgresServer::start()?);
        Ok(Self {
            site,
            l1,
            rollup: site.rollup,
            postgres,
            postgres_authority: None,
            outcome: ScenarioOutcome::new("drop-in-migration", &[]),
        })
    }

    pub(super) async fn switch_to_sepolia(&mut self) -> Result<()> {
        self.rollup.chain_id = SEPOLIA;
        // On a busy machine, anvil has been seen to lose the new chain id. It must therefore still hold after the next block.
        let number = async |method| self.l1.call::<U64>(method, json!([])).await.ok();
        let switch = || async {
            self.l1.call::<Value>("anvil_setChainId", json!([SEPOLIA])).await.ok()?;
            let head = number("eth_blockNumber").await?;
            let next_block = || async { number("eth_blockNumber").await.filter(|next| *next > head) };
            until("the next L1 block", STEP_TIMEOUT, next_block).await.ok()?;
            (number("eth_chainId").await? == U64::from(SEPOLIA)).then_some(())
        };
        Ok(until("Sepolia's chain id", STEP_TIMEOUT, switch).await?)
    }

    /// Prepares three replicas that are configured for testnet, without starting them.
    pub(super) async fn lay_out(&self, name: &str, keys: &[DevAccount]) -> Result<TestCluster> {
        let mut cluster = TestCluster::prepare(self.site, name, keys).await?;
        cluster.replicas.iter_mut().for_each(configure_for_testnet);
        Ok(cluster)
    }

    /// Prepares three testnet replicas without keys, and points them at `rollup`. The registry need not list that rollup.
    pub(super) async fn lay_out_for(&self, name: &str, rollup: Address) -> Result<TestCluster> {
        let mut cluster = self.lay_out(name, &[]).await?;
        cluster.replicas.iter_mut().for_each(|replica| replica.set_env("ROLLUP_CONTRACT_ADDRESS", rollup.to_string()));
        Ok(cluster)
    }

    /// Returns a test client that acts as an official node and uses `cluster` as its database.
    pub(super) fn node(&self, cluster: &TestCluster, family: Family) -> Result<SignerClient> {
        SignerClient::new(cluster.access("node-1", &[1, 2, 3]), family, self.rollup)
    }

    /// Makes PostgreSQL demand TLS from nodes, with the certificate of a replica's ports from its cluster directory `certificates`.
    pub(super) fn require_tls_at_postgres(&mut self, certificates: &Path) -> Result<()> {
        let read = |name: &str| std::fs::read_to_string(certificates.join(name));
        let (certificate, key, only_tls) = (
            read("ports-cert.pem")?,
            read("ports-key.pem")?,
            "host all postgres 127.0.0.0/8 trust\nhostssl all aztec 127.0.0.0/8 trust\n",
        );
        self.postgres_authority = Some(certificates.join("ca.pem"));
        self.postgres.reconfigure(&[("server.crt", &certificate), ("server.key", &key), ("pg_hba.conf", only_tls)], ("ssl", "on"))
    }

    /// Creates a PostgreSQL database. Returns a test node that uses it, and the `ollin duties import` command line that imports
    /// its table.
    pub(super) async fn old_node(&self, database: &str, family: Family) -> Result<(SignerClient, String)> {
        let access =
            NodeAccess { authority: self.postgres_authority.clone(), ..NodeAccess::create_database(&self.postgres, database)? };
        let import = format!("duties import --from-postgres {} --l1-chain-id {}", access.url(), self.rollup.chain_id);
        let mut node = SignerClient::new(access, family, self.rollup)?;
        node.query(&statement::schema(family), &[]).await?;
        Ok((node, import))
    }

    /// Makes `node` request a duty of this `kind` in the current slot, and repeats that, in later slots if necessary, until the
    /// duty is signed. Returns the signed duty.
    pub(super) async fn sign_next_duty(
        &self,
        node: &mut SignerClient,
        attester: &DevAccount,
        kind: TestDutyKind,
    ) -> Result<TestDuty> {
        let deadline = Instant::now() + STEP_TIMEOUT;
        loop {
            let duty = TestDuty::new(attester, self.site.clock.slot_now() + node.family.slots_ahead(), kind);
            let verdict = sign_with_retry(node, &duty).await?;
            if verdict == SigningOutcome::Signed {
                return Ok(duty);
            }
            ensure!(Instant::now() < deadline, "{kind:?} of slot {} is not signed: {verdict:?}", duty.slot);
            tokio::time::sleep(RETRY_DELAY).await;
        }
    }

    /// Checks that the `ollin` command `line` is refused with the error `code`.
    pub(super) async fn check_refused(&mut self, cluster: &TestCluster, line: &str, code: &str, what: &str) -> Result<()> {
        let said = ollin(cluster, line).await?;
        ensure!(said.code == Some(3) && said.json["error"]["code"] == code, "{what} is not refused with {code}: {}", said.text);
        self.outcome.check(format!("{what} is refused with `{code}`"), true);
        Ok(())
    }

    /// Checks that `replica` exits at startup with code 1, and that its output contains `why`.
    pub(super) async fn check_start_fails(&mut self, replica: &ReplicaProcess, why: &str, what: &str) -> Result<()> {
        let (status, output) = run(replica.process_spec("refused.log"), STEP_TIMEOUT).await?;
        self.outcome.check(format!("{what} does not start, and says why"), status.code() == Some(1) && output.contains(why));
        Ok(())
    }
}

pub(super) fn configure_for_testnet(replica: &mut ReplicaProcess) {
    replica.set_arguments(&["start", "--node", "--network", "testnet"]);
    replica.set_env("L1_CHAIN_ID", SEPOLIA.to_string());
}

/// Runs an `ollin` command, against the leader if the command needs it. `line` is split at spaces, so it cannot contain quoted
/// arguments.
pub(super) async fn ollin(cluster: &TestCluster, line: &str) -> Result<CommandOutput> {
    let via = if line.starts_with("attester") || line.starts_with("duties export") { cluster.leader().await? } else { 1 };
    cluster.ollin(via, &Vec::from_iter(line.split(' ').chain(["--json"]))).await
}

/// Runs an `ollin` command that must succeed, and returns its JSON output.
pub(super) async fn ollin_ok(cluster: &TestCluster, line: &str) -> Result<Value> {
    Ok(ollin(cluster, line).await?.ensure_success()?.json)
}

/// Has `node` try to sign `duty`, and returns the cluster's verdict. Errors are retried until a timeout, because they report
/// temporary conditions such as a slot beyond the horizon.
pub(super) async fn sign_with_retry(node: &mut SignerClient, duty: &TestDuty) -> Result<SigningOutcome> {
    let deadline = Instant::now() + STEP_TIMEOUT;
    loop {
        match node.sign(duty).await {
            Err(_) if Instant::now() < deadline => tokio::time::sleep(RETRY_DELAY).await,
            verdict => return verdict,
        }
    }
}

/// Checks whether the JSON array `list` contains an object that has all of these `fields`.
pub(super) fn contains_object(list: &Value, fields: &Value) -> bool {
    let fits = |item: &Value| fields.as_object().into_iter().flatten().all(|(name, value)| item[name] == *value);
    list.as_array().is_some_and(|list| list.iter().any(fits))
}
