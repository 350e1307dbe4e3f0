//! Upgrades a drop-in cluster from the previous release one replica at a time, and then goes back in the same way. One node signs
//! through a companion of each release.

use std::path::Path;
use std::time::Instant;

use anyhow::{Context, Result};
use ollin_protocol::official::Family;
use ollin_schema::view::ClusterStatus;

use crate::backup;
use crate::cluster::TestCluster;
use crate::drop_in::{CompanionProcess, SignerClient, SigningOutcome, TestDuty, TestDutyKind, attester};
use crate::program::{previous_program, program};
use crate::report::ScenarioOutcome;
use crate::test_chain::TestChain;

struct RoundTrip<'a> {
    site: &'a TestChain,
    cluster: TestCluster,
    /// The nodes behind the previous and the current companion. Each has the attester with its position as the number.
    nodes: Vec<SignerClient>,
    /// The last slot in which a floor may keep a duty from being signed.
    floor: u64,
    outcome: ScenarioOutcome,
}

pub(in crate::scenario) async fn run_round_trip(site: &TestChain) -> Result<ScenarioOutcome> {
    let (previous, current) = (previous_program()?, program("ollin")?);
    let keys = [0, 1, 2, 3].map(attester);
    let mut cluster = TestCluster::prepare(site, "cluster", &keys).await?;
    cluster.ids().into_iter().for_each(|id| cluster.replica_mut(id).set_program(previous.clone()));
    cluster.start().await?;
    let floor = cluster.create(Family::V5, &keys[..2]).await?;
    let mut companions = Vec::new();
    for (name, ollin) in [("node-1", &previous), ("node-2", &current)] {
        let replicas = cluster.access(name, &[1, 2, 3]);
        companions.push(CompanionProcess::start_program(ollin.clone(), &replicas, &site.directory.join(name)).await?);
    }
    let nodes = companions.iter().map(|companion| SignerClient::new(companion.access.clone(), Family::V5, site.rollup));
    let outcome = ScenarioOutcome::new("round-trip", &[]);
    let mut trip = RoundTrip { site, cluster, nodes: nodes.collect::<Result<_>>()?, floor, outcome };

    let new_keys = [2, 3].map(|number| keys[number].address.to_string());
    let [add_first_key, add_second_key] =
        new_keys.each_ref().map(|key| ["attester", "add", key.as_str(), "--drop-in", "--accept", "unheard", "--json"]);
    trip.exchange(1, &current).await?;
    trip.cluster.make_leader(3).await?;
    let said = trip.cluster.ollin(1, &add_first_key).await?;
    trip.outcome.check(format!("a command is passed to a leader of the previous release: {}", said.json), said.code == Some(0));
    trip.cluster.make_leader(1).await?;
    for id in [2, 3] {
        trip.exchange(id, &current).await?;
    }
    // This floor makes each replica store a recent limit in this release's form.
    trip.cluster.ollin(2, &add_second_key).await?.ensure_success()?;
    for id in [1, 2, 3] {
        trip.exchange(id, &previous).await?;
    }
    let status = trip.cluster.status(1).await;
    trip.outcome
        .check("the previous release knows the new keys", status["attesters"].as_array().is_some_and(|all| all.len() == 4));
    trip.outcome.check("no slot was closed", status["closed"].is_null());

    trip.exchange(1, &current).await?;
    trip.cluster.make_leader(2).await?;
    trip.cluster.power_off(3)?;
    backup::empty(&trip.cluster.replica(3).data_directory())?;
    for ollin in [&previous, &current] {
        trip.check_halted_replica_is_silent(ollin).await?;
    }
    Ok(trip.outcome)
}

impl RoundTrip<'_> {
    /// Restarts replica `id` with the program `ollin`. The duties from before stay bound, and both nodes sign afterwards.
    async fn exchange(&mut self, id: u64, ollin: &Path) -> Result<()> {
        let before = self.attest().await?;
        self.cluster.replica_mut(id).set_program(ollin.to_owned());
        self.cluster.restart_gracefully(id).await?;
        self.cluster.wait_until_serving().await?;
        let mut direct = SignerClient::new(self.cluster.access("node-3", &[id]), Family::V5, self.site.rollup)?;
        let conflict = direct.sign(&before.conflicting()).await;
        let step = format!("after replica {id} has become {}", ollin.display());
        self.outcome
            .check(format!("{step}, it signs no conflict: {conflict:?}"), !matches!(conflict, Ok(SigningOutcome::Signed)));
        self.attest().await.map(drop)
    }

    /// Starts the wiped replica 3 with the program `ollin`. Once it has halted, the follower 1 must take no report from it. Otherwise
    /// that follower's status would allow a restart that costs the quorum.
    async fn check_halted_replica_is_silent(&mut self, ollin: &Path) -> Result<()> {
        self.cluster.replica_mut(3).set_program(ollin.to_owned());
        self.cluster.start().await?;
        self.cluster.wait_for_status(3, "its halt", |status| status["halted"].is_string()).await?;
        let halted = Instant::now();
        let is_silent = |status: &serde_json::Value| {
            serde_json::from_value::<ClusterStatus>(status.clone()).is_ok_and(|status| {
                // Until then, the replica may be silent only because it was off.
                let is_long_enough = halted.elapsed().as_millis() > status.leadership.timers.member_timeout_ms().into();
                is_long_enough
                    && status
                        .members
                        .iter()
                        .any(|member| member.id.get() == 3 && ollin_judgement::Facts::of(&status).is_silent(member))
            })
        };
        let silent = self.cluster.wait_for_status(1, "a silent replica 3", is_silent).await;
        silent.with_context(|| format!("while {} is halted", ollin.display()))?;
        self.cluster.power_off(3)
    }

    /// Has both nodes attest in the next slot, and returns one of the duties.
    async fn attest(&mut self) -> Result<TestDuty> {
        let slot = self.site.clock.slot_now().max(self.floor) + 1;
        self.site.wait_for_slot(slot).await?;
        let duties = [0, 1].map(|number| TestDuty::new(&attester(number), slot, TestDutyKind::Attestation));
        for (node, duty) in self.nodes.iter_mut().zip(&duties) {
            let signed = node.sign(duty).await?;
            self.outcome.check(format!("{} attests in slot {slot}", node.node_id), matches!(signed, SigningOutcome::Signed));
        }
        Ok(duties[0].clone())
    }
}
