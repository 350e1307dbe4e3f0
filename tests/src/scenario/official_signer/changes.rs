//! Plays the manual's table "A provider changes something" against PostgreSQL and against a cluster for versions 5 and 6.

use std::time::Duration;

use alloy::primitives::{Address, U256, address};
use anyhow::{Context, Result, ensure};
use ollin_dev_l1::{DevAccount, NextRollup};
use ollin_protocol::official::Family;
use ollin_test_servers::PostgresServer;
use serde_json::{Value, json};

use super::TRIES;
use crate::cluster::TestCluster;
use crate::drop_in::manual::ManualSection;
use crate::drop_in::statement::{self, Schema};
use crate::drop_in::wire::PgTestClient;
use crate::drop_in::{
    CompanionProcess, LaterRelease, LaterSigner, NodeAccess, OfficialSignerScript, Operator, SigningOutcome, SigningSetup,
    TestDuty, TestDutyKind, TestRollup, attester, attesters, keystore,
};
use crate::report::ScenarioOutcome;
use crate::test_chain::TestChain;
use crate::wait::until_ok;

const HEADING: &str = "A provider changes something";
const NODES: [&str; 2] = ["node-1", "node-2"];
const MULTICALL3: Address = address!("cA11bde05977b3631167028862bE2a173976CA11");
/// The number of keys with which the cluster is created. The next key is the one that the provider announces.
const KEYS: usize = 5;
/// The time by which the drained node is faster than the other node.
const HEAD_START: Duration = Duration::from_millis(500);
/// The most slots that the manual allows an unannounced key to lose.
const MAX_LOST_SLOTS: u64 = 4;

/// Two official signers and their database.
struct ChangeFixture<'a> {
    site: &'a TestChain,
    script: &'a OfficialSignerScript,
    /// The database or the companion of each node.
    access: [NodeAccess; 2],
    /// The cluster, or `None` if the database is PostgreSQL.
    cluster: Option<&'a TestCluster>,
}

pub(super) async fn run_scenario(site: &TestChain, script: &OfficialSignerScript, outcome: &mut ScenarioOutcome) -> Result<()> {
    let mut cluster = TestCluster::prepare(site, "changes", &attesters(0..KEYS)).await?;
    cluster.write_keystore(&replica_keystore(site, KEYS))?;
    cluster.set_env("OLLIN_AUTO_ADMIT", "true");
    cluster.start().await?;
    let floor = cluster.create(Family::V5, &attesters(0..KEYS)).await?;
    let companion = async |id| CompanionProcess::start(&cluster.access(id, &[1, 2, 3]), &cluster.directory.join(id)).await;
    let companions = [companion(NODES[0]).await?, companion(NODES[1]).await?];
    let postgres = PostgresServer::start()?;
    let database = NodeAccess::create_database(&postgres, "changes")?;
    script.call::<Value>("migrate", json!([database.url(), "up"])).await?;
    PgTestClient::open(&database).await?.query(statement::MIGRATE_TO_SECOND, &[]).await?;
    let next = site.deploy_rollup(NextRollup::default()).await?;
    site.make_canonical(&next).await?;
    site.wait_for_slot(floor).await?;

    let on_postgres = ChangeFixture { site, script, access: [database.clone(), database], cluster: None };
    let on_ollin =
        ChangeFixture { site, script, access: companions.each_ref().map(|one| one.access.clone()), cluster: Some(&cluster) };
    let (with_postgres, with_ollin) = tokio::try_join!(on_postgres.play(&next), on_ollin.play(&next))?;
    let rows = ManualSection::read(HEADING)?.rows();
    outcome.check(format!("the manual's table '{HEADING}' has no row that is not played"), rows.len() == with_ollin.len());
    for ((name, postgres), (_, ollin)) in with_postgres.into_iter().zip(with_ollin) {
        let row = rows.iter().find(|row| row[0] == name).with_context(|| format!("the manual has no row '{name}'"))?;
        outcome.check(format!("{name}: '{postgres}' with PostgreSQL, '{ollin}' with Ollin"), row[1..3] == [postgres, ollin]);
    }
    Ok(())
}

impl<'a> ChangeFixture<'a> {
    /// Returns the name and the result of each row. All rows after the first are played on the new rollup `next`.
    async fn play(&self, next: &TestRollup) -> Result<Vec<(&'static str, &'static str)>> {
        let new_rollup = self.new_rollup(next).await?;
        let (announced, unannounced, drained) =
            tokio::try_join!(self.announced_key(next), self.unannounced_key(next), self.drained_node(next))?;
        Ok(vec![
            ("a new rollup", new_rollup),
            ("a new key", announced),
            ("a new key that only the nodes know", unannounced),
            ("the faster node is drained", drained),
            ("a node without a publisher key", self.remote_publisher(next).await?),
            ("a release with a new kind of statement", self.unknown_statement(next).await?),
            ("a release with a new schema, on one of two nodes", self.new_schema(next).await?),
        ])
    }

    async fn new_rollup(&self, next: &TestRollup) -> Result<&'static str> {
        let (key, old) = (attester(0), self.site.first_rollup());
        let (on_old, on_new) = (self.start(0, &key, &old).await?, self.start(1, &key, next).await?);
        if let Some(cluster) = self.cluster {
            let floor = Operator::new(cluster)?.duty_list(next.address()).await?.floor;
            next.wait_for_slot(floor.context("the new rollup has no floor")?.get()).await?;
        }
        let both_sign = attests(&on_old, &key, &old).await? && attests(&on_new, &key, next).await?;
        Ok(if both_sign { "signed on both rollups" } else { "lost" })
    }

    async fn announced_key(&self, rollup: &TestRollup) -> Result<&'static str> {
        let key = attester(KEYS);
        if let Some(cluster) = self.cluster {
            cluster.write_keystore(&replica_keystore(self.site, KEYS + 1))?;
        }
        let node = self.start(0, &key, rollup).await?;
        // A key's first committee is at least an epoch away.
        rollup.wait_for_slot(rollup.clock.slot_now() + self.site.l1_info().epoch_duration).await?;
        Ok(if attests(&node, &key, rollup).await? { "signed" } else { "lost" })
    }

    async fn unannounced_key(&self, rollup: &TestRollup) -> Result<&'static str> {
        let key = &self.site.l1_info().validators[0];
        let setup = SigningSetup { keystore: keystore(std::slice::from_ref(key)), ..self.setup(1, key)? };
        let node = LaterSigner::start(self.script, &setup, rollup.contracts, &Schema::Second.into()).await?;
        let first = rollup.clock.slot_now();
        for lost in 0..=MAX_LOST_SLOTS {
            rollup.wait_for_slot(first + lost).await?;
            if attests(&node, key, rollup).await? {
                return Ok(if lost == 0 { "signed" } else { "up to four slots lost" });
            }
        }
        Ok("lost")
    }

    async fn drained_node(&self, rollup: &TestRollup) -> Result<&'static str> {
        let key = attester(1);
        let (faster, other) = (self.start(0, &key, rollup).await?, self.start(1, &key, rollup).await?);
        if let Some(cluster) = self.cluster {
            Operator::new(cluster)?.run(&["node", "drain", NODES[0]]).await?;
        }
        for _ in 0..TRIES {
            let block = TestDuty::new(&key, rollup.clock.slot_now() + 2, TestDutyKind::Block(0));
            rollup.wait_for_slot(block.slot - 1).await?;
            let claim_later = async {
                tokio::time::sleep(HEAD_START).await;
                other.sign(&block.conflicting()).await
            };
            match (tokio::try_join!(faster.sign(&block), claim_later)?, self.cluster) {
                ((SigningOutcome::Signed, SigningOutcome::Signed), _) => return Ok("two signed"),
                ((SigningOutcome::Signed, _), None) => return Ok("the faster node builds"),
                ((_, SigningOutcome::Signed), Some(_)) => return Ok("the other node builds"),
                // A stalled machine can change the order of the claims, or outlast the drained node's wait.
                _ => {}
            }
        }
        Ok("the expected node never builds")
    }

    async fn remote_publisher(&self, rollup: &TestRollup) -> Result<&'static str> {
        let (publisher, mut setup) = (publisher(self.site).address, self.setup(1, &attester(2))?);
        setup.keystore["validators"][0]["publisher"] = json!([publisher]);
        let node = LaterSigner::start(self.script, &setup, rollup.contracts, &Schema::Second.into()).await?;
        match node.sign_transaction(MULTICALL3, U256::ZERO).await {
            Err(error) if error.to_string().contains("No remote signer") => return Ok("needs a separate signer"),
            signer => ensure!(signer? == publisher, "another key than the publisher's signed the transaction"),
        }
        match node.sign_transaction(MULTICALL3, U256::ONE).await {
            Err(error) if error.to_string().contains("may send no value") => Ok("signed, but no transfer"),
            transfer => transfer.map(|_| "signed"),
        }
    }

    async fn unknown_statement(&self, rollup: &TestRollup) -> Result<&'static str> {
        let (key, mut release) = (attester(3), LaterRelease::from(Schema::Second));
        release.insert = release.insert.replace("error_message,", "error_message, lock_token AS owner_token,");
        let node = LaterSigner::start(self.script, &self.setup(1, &key)?, rollup.contracts, &release).await?;
        match attests(&node, &key, rollup).await {
            Err(error) if error.to_string().contains("owner_token") => Ok("refused"),
            is_signed => Ok(if is_signed? { "signed" } else { "lost" }),
        }
    }

    async fn new_schema(&self, rollup: &TestRollup) -> Result<&'static str> {
        let key = attester(4);
        if let Some(cluster) = self.cluster {
            cluster.write_file("schemas", &format!("{} {}\n", NODES[0], Schema::WithExpiry.version()))?;
        } else {
            PgTestClient::open(&self.access[0]).await?.query(statement::MIGRATE_TO_EXPIRY, &[]).await?;
        }
        let start = async |node, schema: Schema| {
            LaterSigner::start(self.script, &self.setup(node, &key)?, rollup.contracts, &schema.into()).await
        };
        let upgraded = until_ok("the start of the new release", async || start(0, Schema::WithExpiry).await).await?;
        ensure!(attests(&upgraded, &key, rollup).await?, "the new release does not sign");
        match start(1, Schema::Second).await {
            Err(error) if error.to_string().contains("newer than expected") => Ok("the old release cannot restart"),
            old => Ok(if attests(&old?, &key, rollup).await? { "both releases start and sign" } else { "lost" }),
        }
    }

    /// Starts a node of the second schema, and retries as a supervisor would.
    async fn start(&self, node: usize, key: &DevAccount, rollup: &TestRollup) -> Result<LaterSigner<'a>> {
        let (setup, release) = (self.setup(node, key)?, Schema::Second.into());
        until_ok("the start of a node", async || LaterSigner::start(self.script, &setup, rollup.contracts, &release).await).await
    }

    fn setup(&self, node: usize, key: &DevAccount) -> Result<SigningSetup> {
        SigningSetup::on_either(NODES[node], &self.access[node], std::slice::from_ref(key), publisher(self.site))
    }
}

/// Requests an attestation for the slot that is being built, and returns true if the node obtains a signature.
async fn attests(node: &LaterSigner<'_>, key: &DevAccount, rollup: &TestRollup) -> Result<bool> {
    Ok(node.sign(&TestDuty::new(key, rollup.clock.slot_now() + 1, TestDutyKind::Attestation)).await? == SigningOutcome::Signed)
}

fn publisher(site: &TestChain) -> &DevAccount {
    &site.l1_info().publisher_keys[0]
}

/// Returns a keystore with the first `count` test attesters and the publisher.
fn replica_keystore(site: &TestChain, count: usize) -> Value {
    SigningSetup::standalone(&attesters(0..count), publisher(site)).keystore
}
