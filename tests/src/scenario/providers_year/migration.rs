//! The move from PostgreSQL to the cluster.

use anyhow::{Context, Result, ensure};
use ollin_test_servers::PostgresServer;
use serde_json::{Value, json};

use super::provider::{NODES, Provider, YearFixture};
use super::{FIRST_KEYS, KEYS_WITH_ROWS, OllinRelease};
use crate::clock::now_ms;
use crate::drop_in::wire::PgTestClient;
use crate::drop_in::{NodeAccess, NodeSettings, TestDuty, TestDutyKind, attesters, statement};

impl Provider<'_, '_> {
    /// Moves the running nodes to the cluster with the commands of the previous release.
    pub(super) async fn move_from_postgres(&mut self) -> Result<()> {
        let YearFixture { cluster, stream, .. } = self.fixture;
        let postgres = PostgresServer::start()?;
        let database = NodeAccess::create_database(&postgres, "duties")?;
        self.sign_on_postgres(&database).await?;
        let (url, chain_id) = (database.url(), self.rollup.contracts.chain_id.to_string());
        let keystore = cluster.keystore_path().display().to_string();
        self.operator.program = OllinRelease::Previous.program()?;
        let import = ["duties", "import", "--from-postgres", &url];
        let dry_run = cluster.run_program(&self.operator.program, 1, &[&import[..], &["--dry-run"]].concat()).await?;
        self.outcome.check(format!("a dry run on the live table passes: {}", dry_run.text.trim()), dry_run.code == Some(0));
        let flags = ["--l1-chain-id", &chain_id, "--drop-in", "--family", "5/6", "--keystore", &keystore];
        self.run_until_phase(&[&import[..], &flags].concat(), "imported").await?;
        self.stop_nodes(&self.rollup).await?;
        stream.keys.replace(self.keys.clone());

        let asked_ms = now_ms();
        let (created, ()) = tokio::try_join!(self.run_until_phase(&["cluster", "create"], "open"), self.start_nodes())?;
        let floor = created["floor"].as_u64().context("the cluster has no floor")?;
        self.check_floor("the move", floor, asked_ms);
        self.floors.insert(self.rollup.address(), floor);
        let bound = created["attesters"].as_array().map_or(0, Vec::len);
        self.outcome.check(format!("the import binds {bound} keys"), bound == self.keys.len());
        Ok(())
    }

    /// Starts both nodes on PostgreSQL with all keys, and gives duties to only some of the keys.
    async fn sign_on_postgres(&mut self, database: &NodeAccess) -> Result<()> {
        let YearFixture { script, stream, .. } = self.fixture;
        script.call::<Value>("migrate", json!([database.url(), "up"])).await?;
        let mut connection = PgTestClient::open(database).await?;
        connection.query(statement::MIGRATE_TO_SECOND, &[]).await?;
        for id in NODES {
            self.start_node(NodeSettings { access: database.clone(), ..self.settings(id) }).await?;
        }
        stream.keys.replace(attesters(KEYS_WITH_ROWS));
        stream.rollups.borrow_mut().insert(self.rollup.address());
        let node = stream.nodes_of(&self.rollup).remove(0);
        for key in attesters(KEYS_WITH_ROWS) {
            stream.sign(&node, &TestDuty::new(&key, self.rollup.clock.slot_now(), TestDutyKind::Attestation)).await;
        }
        stream.wait_for_signature(NODES[1]).await?;
        let with_rows = connection.query("SELECT DISTINCT validator_address FROM validator_duties", &[]).await?.rows.len();
        self.outcome.check(
            format!("{with_rows} of {} keys have rows in PostgreSQL", FIRST_KEYS.len()),
            with_rows == KEYS_WITH_ROWS.len(),
        );
        Ok(())
    }

    /// Runs a command that must bring the signing log to `phase`, and returns the output of `duties list`. The exit code does not
    /// decide, because a kill can hide a success, and the command is refused after one.
    async fn run_until_phase(&self, words: &[&str], phase: &str) -> Result<Value> {
        self.fixture
            .supervisor
            .despite_kills(async || {
                let output = self.operator.try_run(words).await?;
                let list = self.operator.run(&["duties", "list"]).await?;
                ensure!(list["phase"] == phase, "{}", output.text);
                Ok(list)
            })
            .await
    }
}
