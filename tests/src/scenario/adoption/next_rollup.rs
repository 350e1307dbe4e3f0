//! Governance makes the next rollup canonical under a running cluster.

use alloy::primitives::{Address, U256};
use anyhow::Result;
use ollin_protocol::official::Family;
use serde_json::{Value, json};

use super::contract::{call, deploy};
use super::stage::{Stage, lists};
use crate::child::run;
use crate::drop_in::{Client, Cluster, Kind, PATIENCE, attester};
use crate::wait::until;

const NEXT: Address = Address::repeat_byte(0x66);
/// A registry that knows only the next rollup.
const OTHER_REGISTRY: Address = Address::repeat_byte(0x77);

/// `cluster` signs for attester 1 on the rollup of before. From here on the stage's rollup is the next one.
pub(super) async fn becomes_canonical(stage: &mut Stage<'_>, cluster: &mut Cluster) -> Result<()> {
    register(stage).await?;
    cluster.restart(2).await?;
    let status = cluster.shows(2, "open ports", |status| status["official_nodes"]["ports_open"] == true).await?;
    let mut node = Client::new(cluster.access("node-2", &[2]), Family::V4, stage.rollup)?;
    stage.signed(&mut node, &attester(1), Kind::Attestation).await?;
    // Only the rollup of before has checkpoints that can be read.
    let reads_bound = status["official_nodes"]["looks_for_foreign"] == true;
    stage.outcome.check("restarted under the next canonical rollup, a replica reads the bound one, and serves", reads_bound);

    let mut doctor = cluster.replica(2).recipe("doctor.log");
    doctor.arguments = ["doctor", "--node", "--json"].map(Into::into).into();
    let report: Value = serde_json::from_str(&run(doctor, PATIENCE).await?.1)?;
    let has = |fields| lists(&report["checks"], &fields);
    let is_well =
        ["settings", "keystore", "certificates"].iter().all(|subject| has(json!({"subject": subject, "verdict": "ok"})));
    let is_spared = !["blobs", "funds", "registration"].iter().any(|subject| has(json!({"subject": subject})));
    stage.outcome.check(
        "`doctor --node` wants neither keys, blobs nor funds",
        is_well && is_spared && !has(json!({"subject": "rollup", "verdict": "fail"})),
    );

    let next = NEXT.into_word().into();
    deploy(&stage.l1, OTHER_REGISTRY, &[("getCanonicalRollup()", next), ("getRollup(uint256)", next)]).await?;
    cluster.replica_mut(2).kill()?;
    cluster.replica_mut(2).set("REGISTRY_CONTRACT_ADDRESS", OTHER_REGISTRY.to_string());
    let why = format!("bound to rollup {}", stage.rollup.address);
    stage.does_not_start(cluster.replica(2), &why, "a replica whose L1 leads only to another rollup").await?;
    stage.rollup.address = NEXT;
    Ok(())
}

/// Adds a rollup of four getters to the real registry, as its owner.
async fn register(Stage { l1, site, .. }: &Stage<'_>) -> Result<()> {
    let facts = site.facts();
    let getters = [
        ("getVersion()", 6),
        ("getGenesisTime()", facts.genesis_time),
        ("getSlotDuration()", facts.slot_duration),
        ("getEpochDuration()", 32),
    ];
    deploy(l1, NEXT, &getters.map(|(signature, number)| (signature, U256::from(number)))).await?;
    let ask = async |getter| {
        l1.call("eth_call", json!([{"to": facts.registry, "data": call(getter, &[])}, "latest"])).await.map(Address::from_word)
    };
    let owner = ask("owner()").await?;
    let add = json!({"from": owner, "to": facts.registry, "data": call("addRollup(address)", NEXT.into_word().as_slice())});
    for (method, parameters) in [
        ("anvil_setBalance", json!([owner, U256::from(u64::MAX)])),
        ("anvil_impersonateAccount", json!([owner])),
        ("eth_sendTransaction", json!([add])),
    ] {
        l1.call::<Value>(method, parameters).await?;
    }
    until("the next rollup", PATIENCE, || async {
        ask("getCanonicalRollup()").await.ok().filter(|canonical| *canonical == NEXT)
    })
    .await?;
    Ok(())
}
