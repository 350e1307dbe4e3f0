//! Runs the code blocks of the manual page about official nodes. Following that page, a running high-availability (HA) pair moves
//! from PostgreSQL to Ollin and back.

use std::collections::BTreeMap;

use anyhow::{Context, Result, ensure};
use futures::future::try_join_all;
use ollin_protocol::official::Family;
use ollin_test_servers::PostgresServer;

use crate::child::{ProcessSpec, run};
use crate::clock::now_ms;
use crate::cluster::TestCluster;
use crate::drop_in::manual::{ManualSection, variables};
use crate::drop_in::wire::{PgServerError, PgTestClient};
use crate::drop_in::{
    CompanionProcess, NodeAccess, SignerClient, SignerRpcError, SigningSetup, TestDuty, TestDutyKind, new_lock_token, statement,
};
use crate::network::which;
use crate::official::{OfficialNodeProcess, PeerDiscovery, launcher_path};
use crate::port;
use crate::program::program;
use crate::report::ScenarioOutcome;
use crate::test_chain::{STEP_TIMEOUT, TestChain};
use crate::wait::until;

const PAIR: [&str; 2] = ["node-1", "node-2"];

/// Shell functions that stand in for `ollin` and `aztec` when the test runs the manual's commands. The manual assumes that they
/// run on a replica's host and gives no admin address, so the `ollin` function adds `--admin-url`.
const PROGRAMS: &str = r#"
ollin() { OLLIN_ADMIN_URL=${ADMIN_URL:-} OLLIN_ADMIN_KEY_FILE=admin.key "$OLLIN" "$@"; }
aztec() { "$AZTEC" "$@"; }
"#;

struct ManualRunner<'a> {
    site: &'a TestChain,
    cluster: TestCluster,
    /// The shell variables that the manual page tells the reader to set.
    variables: BTreeMap<String, String>,
    outcome: ScenarioOutcome,
}

pub(super) async fn run_scenario(site: &TestChain) -> Result<ScenarioOutcome> {
    let cluster = TestCluster::prepare(site, "cluster", &site.l1_info().validators).await?;
    let mut operator =
        ManualRunner { site, cluster, variables: BTreeMap::new(), outcome: ScenarioOutcome::new("official-move", &[]) };
    let postgres = PostgresServer::start()?;
    let (old, new) =
        (NodeAccess::create_database(&postgres, "old_duties")?, NodeAccess::create_database(&postgres, "new_duties")?);
    PgTestClient::open(&old).await?.query(&statement::schema(Family::V4), &[]).await?;
    operator.set_up_replicas().await.context("setting up the replicas")?;
    let pair = operator.pair_on(&old).await.context("before the move")?;
    let (pair, companions) = operator.move_to_ollin(pair, &old).await.context("the way there")?;
    operator.move_to_postgres(pair, companions[0].access.clone(), &new).await.context("the way back")?;
    Ok(operator.outcome)
}

impl ManualRunner<'_> {
    async fn set_up_replicas(&mut self) -> Result<()> {
        let (section, directory) = (ManualSection::read("Set up the replicas")?, self.cluster.directory.clone());
        self.set("OLLIN", program("ollin")?.display());
        self.set("AZTEC", launcher_path()?.display());
        let (facts, replica_port) = (self.site.l1_info(), port::free(1)?[0]);
        (1..=3).for_each(|id| self.set(&format!("HOST{id}"), self.cluster.host(id)));
        self.set("NETWORK", "local");
        self.set("L1_CHAIN_ID", facts.chain_id);
        self.set("ETHEREUM_HOSTS", &facts.rpc_url);
        self.set("REGISTRY_CONTRACT_ADDRESS", facts.registry);
        // Run only the code block that creates the files. The section's other blocks name the machines and use Docker.
        let [_, files, _] = section.blocks("sh")?;
        self.run_shell(&files.replace(":7000", &format!(":{replica_port}"))).await?;
        std::fs::copy(directory.join("admin-key"), directory.join("admin.key"))?;
        for id in 1..=3 {
            let (folder, access) = (format!("{}/host-{id}", directory.display()), self.cluster.access(PAIR[0], &[id]));
            let own = [
                ("/var/lib/cluster", format!("{folder}/cluster")),
                ("0.0.0.0", access.hosts[0].to_string()),
                ("5432", access.database_port.to_string()),
                ("9000", access.signer_port.context("no signer port")?.to_string()),
            ];
            let replica = self.cluster.replica_mut(id);
            let settings = variables(&std::fs::read_to_string(format!("{folder}/.env"))?, &own);
            // Take only the `OLLIN_` settings from the page. The harness keeps its own admin key, and has already set the L1
            // settings. The port substitution above could corrupt those, because their numbers may contain one of the page's
            // ports. So may the metrics key's hash. Only Compose reads `OLLIN_CLUSTER_PORT`.
            settings
                .into_iter()
                .filter(|(name, _)| {
                    name.starts_with("OLLIN_") && !["OLLIN_CLUSTER_PORT", "OLLIN_METRICS_KEY_HASH"].contains(&name.as_str())
                })
                .for_each(|(name, value)| replica.set_env(&name, value));
            replica.set_env("OLLIN_CLUSTER_DIRECTORY", format!("{folder}/cluster"));
            replica.set_env("OLLIN_CLUSTER_LISTEN", format!("{}:{replica_port}", access.hosts[0]));
            replica.set_env("KEY_STORE_DIRECTORY", format!("{folder}/keys"));
        }
        self.cluster.start().await
    }

    async fn move_to_ollin(
        &mut self,
        pair: Vec<OfficialNodeProcess>,
        old: &NodeAccess,
    ) -> Result<(Vec<OfficialNodeProcess>, [CompanionProcess; 2])> {
        let (site, section) = (self.site, ManualSection::read("Move from PostgreSQL")?);
        self.set("ADMIN_URL", self.cluster.replica(2).admin().url().to_owned());
        self.set("POSTGRES", old.url());
        self.set("KEYSTORE", "host-2/keys".to_owned());
        let ([commands], begun_s) = (section.blocks("sh")?, now_ms() / 1000);
        self.run_shell(&commands).await?;
        let (bound_s, created_s) = (self.pause_end_s()?, now_ms() / 1000);
        let status = self.cluster.wait_for_status(2, "the open log", |status| status["phase"] == "open").await?;
        let first = status["floor"].as_u64().context("an open log without a floor")? + 1;
        let late = SignerClient::new(old.clone(), Family::V4, site.rollup)?.sign(&self.block(first)).await;
        self.outcome.check(
            format!("after the import nobody signs by the old table: {:?}", PgServerError::of(&late)),
            PgServerError::of(&late).is_some(),
        );

        self.stop(pair).await;
        let companions = [self.companion(PAIR[0]).await?, self.companion(PAIR[1]).await?];
        let setup = |index: usize| {
            SigningSetup::on_companion(
                &companions[index].access,
                &site.l1_info().validators,
                &site.l1_info().publisher_keys[index],
            )
        };
        let pair = start_pair(site, setup).await?;
        let back = site.clock.slot_now() + 1;
        let (landed, last) = (site.wait_for_checkpoint(first).await?.slot(), slot_in(old, "max").await?);
        self.outcome.check(format!("the old table ends at slot {last}, Ollin begins at {first}"), last < first);
        self.outcome
            .check("Ollin's first slot begins within the pause that the page names", site.clock.slot_start(first) <= bound_s);
        self.outcome.optional_check(
            format!("the first slot after the pause and the nodes' start lands: {landed}"),
            landed <= first.max(back),
        );
        self.outcome.figure(
            "the way there",
            format!("commands {} s, {} slots without a checkpoint", created_s - begun_s, landed - last - 1),
        );

        self.variables.extend(setup(0)?.install(&site.directory.join("check"))?);
        let [check] = ManualSection::read("Set up the nodes")?.blocks("sh")?;
        let said = self.run_shell(&check).await?;
        self.outcome.check("the check from a node says 'No migrations to apply'", said.contains("No migrations to apply"));
        Ok((pair, companions))
    }

    async fn move_to_postgres(&mut self, pair: Vec<OfficialNodeProcess>, access: NodeAccess, new: &NodeAccess) -> Result<()> {
        let (site, section) = (self.site, ManualSection::read("Go back to PostgreSQL")?);
        self.stop(pair).await;
        // Simulate a node that was only paused, not stopped, and that still holds a grant for the latest slot.
        let (mut paused, held) = (SignerClient::new(access, Family::V4, site.rollup)?, self.block(site.clock.slot_now()));
        ensure!(paused.insert_with_retries(&held, &new_lock_token()).await?["is_new"] == "t", "the paused node has no grant");
        self.set("ADMIN_URL", self.cluster.replica(self.cluster.leader().await?).admin().url().to_owned());
        self.set("ATTESTERS", held.attester.address);
        self.set("NEW_POSTGRES", new.url());
        let [release, prepare] = section.blocks("sh")?;
        let said = self.run_shell(&release).await?;
        let time = said
            .split_once("over at ")
            .and_then(|(_, rest)| rest.split_inclusive('Z').next())
            .with_context(|| format!("no time in: {said}"))?;
        let over_s: u64 = self.run_shell(&format!("date -u -d '{time}' +%s")).await?.trim().parse()?;
        self.outcome.check(format!("the release names {time}, within the page's bound"), over_s <= self.pause_end_s()?);
        self.run_shell(&prepare).await?;
        until("the time that the release names", STEP_TIMEOUT, || async { (now_ms() / 1000 >= over_s).then_some(()) }).await?;

        let free = self.block(site.clock.slot_at(over_s).context("a time before genesis")?);
        let (verdict, call) = (paused.sign(&free).await?, paused.signature(&free).await);
        let is_refused = verdict.refusal().is_some() && SignerRpcError::of(&call).is_some();
        self.outcome.check(format!("from that time on Ollin signs nothing: {verdict:?}"), is_refused);
        let pair = self.pair_on(new).await?;
        let first = slot_in(new, "min").await?;
        let what =
            format!("the new table begins at slot {first}; the paused node holds {}, Ollin ends before {}", held.slot, free.slot);
        self.outcome.check(what, held.slot < free.slot && free.slot <= first);
        self.stop(pair).await;
        Ok(())
    }

    /// Starts the two official nodes with the PostgreSQL `database`, and waits for their first checkpoint.
    async fn pair_on(&self, database: &NodeAccess) -> Result<Vec<OfficialNodeProcess>> {
        let facts = self.site.l1_info();
        let pair = start_pair(self.site, |index| {
            Ok(SigningSetup::on_postgres(PAIR[index], database, &facts.validators, &facts.publisher_keys[index]))
        })
        .await?;
        self.site.wait_for_checkpoint(self.site.clock.slot_now()).await?;
        Ok(pair)
    }

    async fn stop(&mut self, pair: Vec<OfficialNodeProcess>) {
        let offences = try_join_all(pair.iter().map(OfficialNodeProcess::offences)).await.map(|lists| lists.concat());
        self.outcome.check(
            format!("both nodes run until they are stopped; offences: {offences:?}"),
            offences.is_ok_and(|list| list.is_empty()),
        );
    }

    /// Starts the companion of `node` in the folder that the manual's commands have created. It gets those settings of that folder
    /// which the page shows, with the test's ports.
    async fn companion(&self, node: &str) -> Result<CompanionProcess> {
        let folder = self.cluster.directory.join(node).join("companion");
        let replicas = self.cluster.access(node, &[1]);
        let of_page = ManualSection::read("Set up the companions")?.settings(&[])?;
        let mut settings = variables(&std::fs::read_to_string(folder.join("companion.env"))?, &[]);
        settings.retain(|name, _| of_page.contains_key(name));
        ensure!(settings.keys().eq(of_page.keys()), "companion.env lacks a setting that the page shows: {settings:?}");
        settings.insert("OLLIN_REPLICA_DATABASE_PORT".to_owned(), replicas.database_port.to_string());
        settings.insert("OLLIN_REPLICA_SIGNER_PORT".to_owned(), replicas.signer_port.context("no signer port")?.to_string());
        let database = settings["OLLIN_DATABASE_NAME"].clone();
        let secret = std::fs::read_to_string(folder.join("secret"))?.split_whitespace().nth(1).context("no secret")?.to_owned();
        let companion = CompanionProcess::launch(&NodeAccess { secret, database, ..replicas }, &folder, settings)?;
        companion.wait_for_replicas().await?;
        Ok(companion)
    }

    /// Returns the Unix time, in seconds, by which signing must have resumed if a migration begins now. The longest allowed pause
    /// is read from the manual.
    fn pause_end_s(&self) -> Result<u64> {
        let slots = ManualSection::read_from("clocks.md", "The pause after a limit")?.pause_slots()?;
        Ok(now_ms() / 1000 + slots * self.site.clock.slot_duration + self.site.clock.ethereum_slot_duration)
    }

    /// Returns a block proposal duty in `slot` with block index 9. The running official nodes never reach that index, so the test
    /// can sign the duty without conflicting with them.
    fn block(&self, slot: u64) -> TestDuty {
        TestDuty::new(&self.site.l1_info().validators[0], slot, TestDutyKind::Block(9))
    }

    fn set(&mut self, name: &str, value: impl ToString) {
        self.variables.insert(name.to_owned(), value.to_string());
    }

    async fn run_shell(&self, block: &str) -> Result<String> {
        let script = format!("cd \"$0\"{PROGRAMS}{block}");
        let arguments = vec!["-euc".into(), script.into(), self.cluster.directory.clone().into()];
        let log = self.cluster.directory.join(format!("page-{}.log", now_ms()));
        let recipe =
            ProcessSpec { name: "the page".into(), program: which("bash")?, arguments, environment: self.variables.clone(), log };
        let (status, said) = run(recipe, STEP_TIMEOUT).await?;
        ensure!(status.success(), "{block}{status}: {said}");
        Ok(said)
    }
}

async fn start_pair(site: &TestChain, setup: impl Fn(usize) -> Result<SigningSetup>) -> Result<Vec<OfficialNodeProcess>> {
    let start = async |index: usize| setup(index)?.start(site, PAIR[index], PeerDiscovery::None).await;
    try_join_all([start(0), start(1)]).await
}

/// Returns the lowest or highest slot in the `validator_duties` table. `end` is the SQL function to use, `min` or `max`.
async fn slot_in(database: &NodeAccess, end: &str) -> Result<u64> {
    let rows = PgTestClient::open(database).await?.query(&format!("SELECT {end}(slot) FROM validator_duties"), &[]).await?.rows;
    Ok(rows.first().and_then(|row| row.get(end)).context("the table is empty")?.parse()?)
}
