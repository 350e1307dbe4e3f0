//! Runs the steps of one `official-signer` test case against one backend, which is PostgreSQL or Ollin.

use std::collections::{BTreeMap, BTreeSet};

use alloy::primitives::{Address, B256};
use anyhow::{Context, Result, ensure};
use futures::future::try_join_all;
use ollin_dev_l1::Account;
use ollin_protocol::official::Family;
use serde_json::{Value, json};

use super::case::{Payload, Step, Variant};
use super::server::{Servers, Side};
use crate::drop_in::{Classes, Companion, Duty, Kind, Setup, Site, signer_of};

const URL: &str = "VALIDATOR_HA_DATABASE_URL";
/// The entry that is added to a case's responses when one of its steps fails.
const BROKEN_OFF: &str = "broken off";

/// The fixture on which the cases run: two processes with the official signing code, a PostgreSQL server and an Ollin cluster.
pub(super) struct Ring<'a> {
    pub(super) nodes: [Classes; 2],
    site: &'a Site,
    servers: Servers,
    /// The test attesters. Each run of a case takes the next two, so that several runs can use the same slot.
    attesters: Vec<Account>,
}

/// The result of running one test case against one backend.
#[derive(Debug, Default)]
pub(super) struct Played {
    answers: Vec<String>,
    /// The error messages that the nodes received, kept for the report of a failed case.
    errors: Vec<String>,
    /// The signing roots for which a node obtained a valid signature that it could send, keyed by the type and block index of
    /// each requested duty.
    signed: BTreeMap<(&'static str, i32), BTreeSet<B256>>,
    has_lost_a_node: bool,
}

struct Bout<'a, 'site> {
    ring: &'a mut Ring<'site>,
    side: Side,
    /// The companion of each node. Empty unless the case runs through companions.
    companions: Vec<Companion>,
    /// The slot of this case's duties. It is set to the current slot when the first duty is requested.
    slot: Option<u64>,
    started: [bool; 2],
    begun: [Option<Duty>; 2],
    played: Played,
}

impl<'a> Ring<'a> {
    pub(super) async fn start(site: &'a Site, servers: Servers, attesters: Vec<Account>) -> Result<Self> {
        let (first, second) = tokio::try_join!(process(site, &servers, 0), process(site, &servers, 1))?;
        first.order::<Value>("migrate", json!([servers.postgres(0).url(), "up"])).await?;
        Ok(Self { nodes: [first, second], site, servers, attesters })
    }

    pub(super) async fn play(&mut self, side: Side, steps: &[Step]) -> Result<Played> {
        self.attesters.rotate_left(2);
        self.site.reach(self.servers.closed().await?.map_or(0, |closed| closed + 1)).await?;
        let mut companions = Vec::new();
        for node in (0..2).filter(|_| side == Side::Companion) {
            companions
                .push(Companion::start(&self.servers.ollin(node), &self.site.directory.join(format!("companion-{node}"))).await?);
        }
        let (started, begun, played) = ([false; 2], [None, None], Played::default());
        let mut bout = Bout { ring: self, side, companions, slot: None, started, begun, played };
        let ended = bout.take_all(steps).await;
        // Keep the companions running until the nodes below have closed their connections.
        let Bout { mut played, companions: _companions, .. } = bout;
        for (index, node) in self.nodes.iter_mut().enumerate() {
            if node.died_of_its_pool().await {
                played.has_lost_a_node = true;
                *node = process(self.site, &self.servers, index).await?;
            }
            node.order::<()>("stop", json!([])).await?;
        }
        self.servers.mend().await?;
        if let Err(fault) = ended {
            played.answers.push(BROKEN_OFF.to_owned());
            played.errors.push(format!("{fault:#}"));
        }
        Ok(played)
    }
}

impl Played {
    /// Returns the responses that the nodes received, in order, as one line. Repeats are shortened, as in `2 x signs`.
    pub(super) fn answers(&self) -> String {
        let counted = |run: &[String]| if run.len() == 1 { run[0].clone() } else { format!("{} x {}", run.len(), run[0]) };
        self.answers.chunk_by(String::eq).map(counted).collect::<Vec<_>>().join(", ")
    }

    /// Returns the outcome of the duty in the words of the manual's tables, such as `one signed` or `lost`.
    pub(super) fn fate(&self) -> String {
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

impl Bout<'_, '_> {
    async fn take_all(&mut self, steps: &[Step]) -> Result<()> {
        for step in steps {
            self.take(*step).await.with_context(|| format!("{step:?}"))?;
        }
        Ok(())
    }

    async fn take(&mut self, step: Step) -> Result<()> {
        match step {
            Step::Start(node, variants) => self.start(node, variants).await,
            Step::Sign(node, payload) => {
                let duty = self.duty(payload);
                let result = self.order(node, "sign", json!([self.stated(&duty)])).await?;
                self.note(&duty, &result)
            }
            Step::Unsent(node, payload) => {
                let duty = self.duty(payload);
                let result = self.order(node, "sign", json!([self.stated(&duty)])).await?;
                result.get("signature").map(drop).with_context(|| result.to_string())
            }
            Step::Begin(node, payload) => {
                let duty = self.duty(payload);
                self.begun[node] = Some(duty.clone());
                self.order(node, "begin", json!([self.stated(&duty)])).await.map(drop)
            }
            Step::Finish(node) => {
                let duty = self.begun[node].take().context("nothing was begun")?;
                let result = self.order(node, "finish", json!([])).await?;
                self.note(&duty, &result)
            }
            Step::Fault(node, fault) => self.order(node, "fault", json!([fault])).await.map(drop),
            Step::CleanUp(node) => self.order(node, "cleanUp", json!([])).await.map(drop),
            Step::Race(payloads) => self.race(payloads).await,
            Step::WholeSlot => self.whole_slot().await,
            Step::Migrate(direction) => {
                let applied = self.order(0, "migrate", json!([self.setup(0, &[])?.environment[URL], direction])).await;
                let count = applied.ok().and_then(|names| names.as_array().map(Vec::len));
                self.played.answers.push(count.map_or_else(|| "error".to_owned(), |count| format!("{count} applied")));
                Ok(())
            }
            Step::Harm(harm) => self.ring.servers.harm(self.side, harm).await,
        }
    }

    async fn start(&mut self, node: usize, variants: &[Variant]) -> Result<()> {
        let is_stranger = variants.contains(&Variant::OtherRollup);
        let rollup = if is_stranger { Address::repeat_byte(0x22) } else { self.ring.site.rollup.address };
        self.started[node] = true;
        match self.ring.nodes[node].order("start", json!([self.setup(node, variants)?, rollup])).await {
            Err(refusal) if is_stranger && refusal.to_string().contains("rollup") => {
                self.played.answers.push("does not start".into())
            }
            Ok(()) if is_stranger => self.played.answers.push("starts".into()),
            started => return started,
        }
        Ok(())
    }

    async fn race(&mut self, payloads: usize) -> Result<()> {
        let rivals = std::iter::successors(Some(self.duty(Payload::Block)), |duty| Some(duty.rival()));
        let duties: Vec<Duty> = rivals.take(payloads).cycle().take(10).collect();
        let stated: Vec<Value> = duties.iter().map(|duty| self.stated(duty)).collect();
        // Use the default idle timeout, so that connections stay open. Ten nodes share one process here, and a new handshake for
        // every poll would keep it busy for seconds.
        let setup = self.setup(1, &[Variant::DefaultIdleTimeout])?;
        let results: Vec<Value> = self.ring.nodes[1].order("race", json!([setup, self.ring.site.rollup.address, stated])).await?;
        duties.iter().zip(&results).try_for_each(|(duty, result)| self.note(duty, result))?;
        self.played.answers.sort();
        Ok(())
    }

    async fn whole_slot(&mut self) -> Result<()> {
        self.start(0, &[]).await?;
        let Duty { attester, slot, .. } = self.duty(Payload::Block);
        let duties = Kind::OF_A_SLOT.map(|kind| Duty::new(&attester, slot, kind));
        let results: Vec<Value> =
            try_join_all(duties.iter().map(|duty| self.ring.nodes[0].order("sign", json!([self.stated(duty)])))).await?;
        duties.iter().zip(&results).try_for_each(|(duty, result)| self.note(duty, result))
    }

    async fn order(&mut self, node: usize, order: &str, parameters: Value) -> Result<Value> {
        if !self.started[node] {
            self.start(node, &[]).await?;
        }
        self.ring.nodes[node].order(order, parameters).await
    }

    fn setup(&self, node: usize, variants: &[Variant]) -> Result<Setup> {
        let Ring { site, servers, attesters, .. } = &*self.ring;
        let attesters = &attesters[..if variants.contains(&Variant::TwoAttesters) { 2 } else { 1 }];
        let publisher = &site.facts().publisher_keys[node];
        let setup = match self.companions.get(node) {
            Some(companion) => Setup::on_companion(&companion.access, attesters, publisher)?,
            None => Setup::on_ollin(&servers.ollin(node), attesters, publisher)?,
        };
        let mut setup = setup.with("VALIDATOR_HA_OLD_DUTIES_MAX_AGE_H", "24");
        if self.side == Side::Postgres {
            setup = setup.with(URL, &format!("{}?query_timeout=4000", servers.postgres(node).url()));
        }
        if self.side == Side::Postgres || variants.contains(&Variant::KeysOnNode) {
            setup.keystore = Setup::alone(attesters, publisher).keystore;
        }
        Ok(variants.iter().fold(setup, |setup, variant| match variant {
            Variant::NoHa => setup.with("VALIDATOR_HA_SIGNING_ENABLED", "false"),
            Variant::SharedId => setup.with("VALIDATOR_HA_NODE_ID", "node-1"),
            Variant::NoRetention => setup.with("VALIDATOR_HA_OLD_DUTIES_MAX_AGE_H", "0"),
            Variant::DefaultIdleTimeout => setup.with("VALIDATOR_HA_POOL_IDLE_TIMEOUT_MS", "10000"),
            Variant::KeysOnNode | Variant::OtherRollup | Variant::TwoAttesters => setup,
        }))
    }

    fn duty(&mut self, payload: Payload) -> Duty {
        let (attester, slot) = (&self.ring.attesters[0], *self.slot.get_or_insert_with(|| self.ring.site.clock.slot_now()));
        match payload {
            Payload::Attestation => Duty::new(attester, slot, Kind::Attestation),
            Payload::OtherAttestation => Duty::new(attester, slot, Kind::Attestation).rival(),
            Payload::Block => Duty::new(attester, slot, Kind::Block(0)),
            Payload::OtherBlock => Duty::new(attester, slot, Kind::Block(0)).rival(),
            Payload::Checkpoint => Duty::new(attester, slot, Kind::Checkpoint),
            Payload::OtherCheckpoint => Duty::new(attester, slot, Kind::Checkpoint).rival(),
            Payload::Bundle => Duty::new(attester, slot, Kind::Bundle),
            Payload::Stale => Duty::new(attester, 3, Kind::Attestation),
        }
    }

    /// Returns `duty` in the JSON form that the test script `classes.mjs` expects.
    fn stated(&self, duty: &Duty) -> Value {
        Classes::stated(duty, &self.ring.site.rollup)
    }

    fn note(&mut self, duty: &Duty, result: &Value) -> Result<()> {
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

async fn process(site: &Site, servers: &Servers, node: usize) -> Result<Classes> {
    let setup = Setup::on_ollin(&servers.ollin(node), &site.facts().validators, &site.facts().publisher_keys[node])?;
    Classes::start(setup, &site.directory.join(format!("node-{}", node + 1))).await
}
