//! Runs the steps of one `official-signer` test case against one backend, which is PostgreSQL or Ollin.

use std::collections::{BTreeMap, BTreeSet};

use alloy::primitives::{Address, B256};
use anyhow::{Context, Result, ensure};
use futures::future::try_join_all;
use ollin_dev_l1::DevAccount;
use ollin_protocol::official::Family;
use serde_json::{Value, json};

use super::case::{NodeDeviation, SignerPayload, SignerStep};
use super::server::{BackendUnderTest, Servers};
use crate::drop_in::{CompanionProcess, OfficialSignerScript, SigningSetup, TestDuty, TestDutyKind, signer_of};
use crate::test_chain::TestChain;

const URL: &str = "VALIDATOR_HA_DATABASE_URL";
/// The text that is recorded in place of a node's response when a step of a test case cannot be completed.
const BROKEN_OFF: &str = "broken off";

/// The fixture on which the cases run: two processes with the official signing code, a PostgreSQL server and an Ollin cluster.
pub(super) struct SignerFixture<'a> {
    pub(super) nodes: [OfficialSignerScript; 2],
    site: &'a TestChain,
    servers: Servers,
    /// The test attesters. Each run of a case takes the next two, so that several runs can use the same slot.
    attesters: Vec<DevAccount>,
}

/// The result of running one test case against one backend.
#[derive(Debug, Default)]
pub(super) struct SignerCaseResult {
    answers: Vec<String>,
    /// The error messages that the nodes received, kept for the report of a failed case.
    errors: Vec<String>,
    /// The signing roots for which any node obtained a valid signature that it could send, keyed by the duty's type and block
    /// index. Two roots under one key are an equivocation.
    signed: BTreeMap<(&'static str, i32), BTreeSet<B256>>,
    has_lost_a_node: bool,
}

struct SignerCaseRun<'a, 'site> {
    ring: &'a mut SignerFixture<'site>,
    side: BackendUnderTest,
    /// The companion process of each official signer. It is empty if the signers connect to the backend directly.
    companions: Vec<CompanionProcess>,
    /// The slot of this case's duties. It is set to the current slot when the first duty is requested.
    slot: Option<u64>,
    started: [bool; 2],
    begun: [Option<TestDuty>; 2],
    played: SignerCaseResult,
}

impl<'a> SignerFixture<'a> {
    pub(super) async fn start(site: &'a TestChain, servers: Servers, attesters: Vec<DevAccount>) -> Result<Self> {
        let (first, second) = tokio::try_join!(process(site, &servers, 0), process(site, &servers, 1))?;
        first.call::<Value>("migrate", json!([servers.postgres(0).url(), "up"])).await?;
        Ok(Self { nodes: [first, second], site, servers, attesters })
    }

    pub(super) async fn run_scenario(&mut self, side: BackendUnderTest, steps: &[SignerStep]) -> Result<SignerCaseResult> {
        self.attesters.rotate_left(2);
        self.site.wait_for_slot(self.servers.closed().await?.map_or(0, |closed| closed + 1)).await?;
        let mut companions = Vec::new();
        for node in (0..2).filter(|_| side == BackendUnderTest::Companion) {
            companions.push(
                CompanionProcess::start(&self.servers.ollin(node), &self.site.directory.join(format!("companion-{node}")))
                    .await?,
            );
        }
        let (started, begun, played) = ([false; 2], [None, None], SignerCaseResult::default());
        let mut bout = SignerCaseRun { ring: self, side, companions, slot: None, started, begun, played };
        let ended = bout.take_all(steps).await;
        // Keep the companions running until the nodes below have closed their connections.
        let SignerCaseRun { mut played, companions: _companions, .. } = bout;
        for (index, node) in self.nodes.iter_mut().enumerate() {
            if node.crashed_on_pool_error().await {
                played.has_lost_a_node = true;
                *node = process(self.site, &self.servers, index).await?;
            }
            node.call::<()>("stop", json!([])).await?;
        }
        self.servers.undo_faults().await?;
        if let Err(fault) = ended {
            played.answers.push(BROKEN_OFF.to_owned());
            played.errors.push(format!("{fault:#}"));
        }
        Ok(played)
    }
}

impl SignerCaseResult {
    /// Returns the responses that the nodes received, in order, as one line. Repeats are shortened, as in `2 x signs`.
    pub(super) fn answers(&self) -> String {
        let counted = |run: &[String]| if run.len() == 1 { run[0].clone() } else { format!("{} x {}", run.len(), run[0]) };
        self.answers.chunk_by(String::eq).map(counted).collect::<Vec<_>>().join(", ")
    }

    /// Returns the outcome of the duty in the words of the manual's tables, such as `one signed` or `lost`.
    pub(super) fn duty_outcome(&self) -> String {
        let fates = [
            (self.has_equivocated(), "two signed"),
            (self.has_lost_a_node, "the node ends"),
            (self.answers.iter().any(|answer| answer == BROKEN_OFF), BROKEN_OFF),
            (self.signed.values().any(BTreeSet::is_empty), "lost"),
        ];
        fates.into_iter().find_map(|(holds, fate)| holds.then_some(fate)).unwrap_or("one signed").to_owned()
    }

    pub(super) fn has_equivocated(&self) -> bool {
        self.signed.values().any(|roots| roots.len() > 1)
    }
}

impl SignerCaseRun<'_, '_> {
    async fn take_all(&mut self, steps: &[SignerStep]) -> Result<()> {
        for step in steps {
            self.take(*step).await.with_context(|| format!("{step:?}"))?;
        }
        Ok(())
    }

    async fn take(&mut self, step: SignerStep) -> Result<()> {
        match step {
            SignerStep::Start(node, variants) => self.start(node, variants).await,
            SignerStep::Sign(node, payload) => {
                let duty = self.duty(payload);
                let result = self.call_node(node, "sign", json!([self.duty_json(&duty)])).await?;
                self.note(&duty, &result)
            }
            SignerStep::Unsent(node, payload) => {
                let duty = self.duty(payload);
                let result = self.call_node(node, "sign", json!([self.duty_json(&duty)])).await?;
                result.get("signature").map(drop).with_context(|| result.to_string())
            }
            SignerStep::Begin(node, payload) => {
                let duty = self.duty(payload);
                self.begun[node] = Some(duty.clone());
                self.call_node(node, "begin", json!([self.duty_json(&duty)])).await.map(drop)
            }
            SignerStep::Finish(node) => {
                let duty = self.begun[node].take().context("nothing was begun")?;
                let result = self.call_node(node, "finish", json!([])).await?;
                self.note(&duty, &result)
            }
            SignerStep::Fault(node, fault) => self.call_node(node, "fault", json!([fault])).await.map(drop),
            SignerStep::CleanUp(node) => self.call_node(node, "cleanUp", json!([])).await.map(drop),
            SignerStep::Race(payloads) => self.race(payloads).await,
            SignerStep::WholeSlot => self.whole_slot().await,
            SignerStep::Migrate(direction) => {
                let applied = self.call_node(0, "migrate", json!([self.setup(0, &[])?.environment[URL], direction])).await;
                let count = applied.ok().and_then(|names| names.as_array().map(Vec::len));
                self.played.answers.push(count.map_or_else(|| "error".to_owned(), |count| format!("{count} applied")));
                Ok(())
            }
            SignerStep::Harm(harm) => self.ring.servers.inject_fault(self.side, harm).await,
        }
    }

    async fn start(&mut self, node: usize, variants: &[NodeDeviation]) -> Result<()> {
        let is_stranger = variants.contains(&NodeDeviation::OtherRollup);
        let rollup = if is_stranger { Address::repeat_byte(0x22) } else { self.ring.site.rollup.address };
        self.started[node] = true;
        match self.ring.nodes[node].call("start", json!([self.setup(node, variants)?, rollup])).await {
            Err(refusal) if is_stranger && refusal.to_string().contains("rollup") => {
                self.played.answers.push("does not start".into())
            }
            Ok(()) if is_stranger => self.played.answers.push("starts".into()),
            started => return started,
        }
        Ok(())
    }

    async fn race(&mut self, payloads: usize) -> Result<()> {
        let rivals = std::iter::successors(Some(self.duty(SignerPayload::Block)), |duty| Some(duty.conflicting()));
        let duties: Vec<TestDuty> = rivals.take(payloads).cycle().take(10).collect();
        let stated: Vec<Value> = duties.iter().map(|duty| self.duty_json(duty)).collect();
        // Use the default idle timeout, so that connections stay open. Ten nodes share one process here, and a new handshake for
        // every poll would keep it busy for seconds.
        let setup = self.setup(1, &[NodeDeviation::DefaultIdleTimeout])?;
        let results: Vec<Value> = self.ring.nodes[1].call("race", json!([setup, self.ring.site.rollup.address, stated])).await?;
        duties.iter().zip(&results).try_for_each(|(duty, result)| self.note(duty, result))?;
        self.played.answers.sort();
        Ok(())
    }

    async fn whole_slot(&mut self) -> Result<()> {
        self.start(0, &[]).await?;
        let TestDuty { attester, slot, .. } = self.duty(SignerPayload::Block);
        let duties = TestDutyKind::PROPOSER_DUTIES.map(|kind| TestDuty::new(&attester, slot, kind));
        let results: Vec<Value> =
            try_join_all(duties.iter().map(|duty| self.ring.nodes[0].call("sign", json!([self.duty_json(duty)])))).await?;
        duties.iter().zip(&results).try_for_each(|(duty, result)| self.note(duty, result))
    }

    async fn call_node(&mut self, node: usize, order: &str, parameters: Value) -> Result<Value> {
        if !self.started[node] {
            self.start(node, &[]).await?;
        }
        self.ring.nodes[node].call(order, parameters).await
    }

    fn setup(&self, node: usize, variants: &[NodeDeviation]) -> Result<SigningSetup> {
        let SignerFixture { site, servers, attesters, .. } = &*self.ring;
        let attesters = &attesters[..if variants.contains(&NodeDeviation::TwoAttesters) { 2 } else { 1 }];
        let publisher = &site.l1_info().publisher_keys[node];
        let setup = match self.companions.get(node) {
            Some(companion) => SigningSetup::on_companion(&companion.access, attesters, publisher)?,
            None => SigningSetup::on_ollin(&servers.ollin(node), attesters, publisher)?,
        };
        let mut setup = setup.with("VALIDATOR_HA_OLD_DUTIES_MAX_AGE_H", "24");
        if self.side == BackendUnderTest::Postgres {
            setup = setup.with(URL, &format!("{}?query_timeout=4000", servers.postgres(node).url()));
            // PostgreSQL lets two blocks be signed in many cases, so the oracles judge only Ollin's side.
            setup.signatures_file = None;
        }
        if self.side == BackendUnderTest::Postgres || variants.contains(&NodeDeviation::KeysOnNode) {
            setup.keystore = SigningSetup::standalone(attesters, publisher).keystore;
        }
        Ok(variants.iter().fold(setup, |setup, variant| match variant {
            NodeDeviation::NoHa => setup.with("VALIDATOR_HA_SIGNING_ENABLED", "false"),
            NodeDeviation::SharedId => setup.with("VALIDATOR_HA_NODE_ID", "node-1"),
            NodeDeviation::NoRetention => setup.with("VALIDATOR_HA_OLD_DUTIES_MAX_AGE_H", "0"),
            NodeDeviation::DefaultIdleTimeout => setup.with("VALIDATOR_HA_POOL_IDLE_TIMEOUT_MS", "10000"),
            NodeDeviation::KeysOnNode | NodeDeviation::OtherRollup | NodeDeviation::TwoAttesters => setup,
        }))
    }

    fn duty(&mut self, payload: SignerPayload) -> TestDuty {
        let (attester, slot) = (&self.ring.attesters[0], *self.slot.get_or_insert_with(|| self.ring.site.clock.slot_now()));
        match payload {
            SignerPayload::Attestation => TestDuty::new(attester, slot, TestDutyKind::Attestation),
            SignerPayload::OtherAttestation => TestDuty::new(attester, slot, TestDutyKind::Attestation).conflicting(),
            SignerPayload::Block => TestDuty::new(attester, slot, TestDutyKind::Block(0)),
            SignerPayload::OtherBlock => TestDuty::new(attester, slot, TestDutyKind::Block(0)).conflicting(),
            SignerPayload::Checkpoint => TestDuty::new(attester, slot, TestDutyKind::Checkpoint),
            SignerPayload::OtherCheckpoint => TestDuty::new(attester, slot, TestDutyKind::Checkpoint).conflicting(),
            SignerPayload::Bundle => TestDuty::new(attester, slot, TestDutyKind::Bundle),
            SignerPayload::Stale => TestDuty::new(attester, 3, TestDutyKind::Attestation),
        }
    }

    /// Returns `duty` in the JSON form that the test script `classes.mjs` expects.
    fn duty_json(&self, duty: &TestDuty) -> Value {
        OfficialSignerScript::duty_json(duty, &self.ring.site.rollup)
    }

    fn note(&mut self, duty: &TestDuty, result: &Value) -> Result<()> {
        let roots = self.played.signed.entry((duty.kind.name(), duty.kind.index())).or_default();
        if let Some(signature) = result["signature"].as_str() {
            let root = duty.root(Family::V4, &self.ring.site.rollup);
            ensure!(signer_of(signature, root) == Some(duty.attester.address), "{signature} is not the attester's signature");
            roots.insert(root);
        }
        let message = result["message"].as_str().unwrap_or_default();
        let answer = match result["error"].as_str() {
            None => "signs",
            Some("SlashingProtectionError") => "other data",
            Some("DutyAlreadySignedError") if message.contains("by node ollin: ") => "refused",
            Some("DutyAlreadySignedError") if message.contains("(timeout)") => "gives up",
            Some("DutyAlreadySignedError") => "already signed",
            Some(_) => "error",
        };
        self.played.answers.push(answer.to_owned());
        self.played.errors.push(message.to_owned());
        Ok(())
    }
}

async fn process(site: &TestChain, servers: &Servers, node: usize) -> Result<OfficialSignerScript> {
    let setup = SigningSetup::on_ollin(&servers.ollin(node), &site.l1_info().validators, &site.l1_info().publisher_keys[node])?;
    OfficialSignerScript::start(setup, &site.directory.join(format!("node-{}", node + 1))).await
}
