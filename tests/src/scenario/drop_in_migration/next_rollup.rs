//! Tests a running cluster while governance adds a new rollup to the registry, which makes that rollup the network's current
//! ("canonical") one. A move from 4.x needs a second cluster (safety rule R32).

use alloy::primitives::Address;
use anyhow::Result;
use ollin_protocol::official::Family;
use serde_json::{Value, json};

use super::contract::{deploy, deploy_rollup, make_canonical};
use super::fixture::{AdoptionFixture, contains_object};
use crate::cluster::TestCluster;
use crate::drop_in::{SignerClient, TestDutyKind, TypedDataContracts, attester};

const NEXT_ROLLUP: Address = Address::repeat_byte(0x66);
/// The address of a stub registry contract, which lists only the rollup that this test introduces as the network's next.
const OTHER_REGISTRY: Address = Address::repeat_byte(0x77);

/// Checks that a cluster does not follow the registry to a rollup on which one of its keys has just attested. A stub registry lists
/// the development L1's real rollup after a stub rollup.
pub(super) async fn is_not_admitted_beside_another_signer(stage: &mut AdoptionFixture<'_>) -> Result<()> {
    let (earlier, registry) = (Address::repeat_byte(0x44), Address::repeat_byte(0x45));
    deploy_rollup(stage, earlier, stage.site.l1_info().genesis_time).await?;
    let getters = [("getCanonicalRollup()", stage.rollup.address), ("getRollup(uint256)", earlier)];
    deploy(&stage.l1, registry, &getters.map(|(getter, rollup)| (getter, rollup.into_word().into()))).await?;
    let mut cluster = TestCluster::prepare(stage.site, "earlier", &[]).await?;
    cluster.set_env("OLLIN_AUTO_ADMIT", "true");
    cluster.set_env("REGISTRY_CONTRACT_ADDRESS", &registry.to_string());
    cluster.set_env("ROLLUP_CONTRACT_ADDRESS", &earlier.to_string());
    cluster.start().await?;
    cluster.create(Family::V5, &stage.site.l1_info().validators[..1]).await?;
    let mut is_admitted = false;
    for id in 1..=3 {
        let is_warned = |status: &Value| status.to_string().contains("already signs there");
        is_admitted |=
            cluster.wait_for_status(id, "the warning about the other signer", is_warned).await?["rollups"][1].is_object();
    }
    stage.outcome.check("every replica refuses a rollup on which another signer uses the keys", !is_admitted);

    // After a power cut, the cluster cannot tell that attestation from one of its own that it has forgotten.
    (1..=3).try_for_each(|id| cluster.power_off(id))?;
    cluster.start().await?;
    let command = format!("ollin rollup add {} --accept unheard", stage.rollup.address);
    let status =
        cluster.wait_for_status(1, "the warning about a restore", |status| status.to_string().contains("in a restore")).await?;
    let is_left_to_operator = status["warnings"].to_string().contains(&command) && status["rollups"][1].is_null();
    stage.outcome.check("after a closing, the warning names a restore as a possible cause, and the command", is_left_to_operator);
    Ok(())
}

/// Adds a new rollup to the registry, and checks that `cluster` still signs for the test key `attester(1)` on the previous
/// rollup. Afterwards `stage.rollup` refers to the new rollup.
pub(super) async fn becomes_canonical(stage: &mut AdoptionFixture<'_>, cluster: &mut TestCluster) -> Result<()> {
    let second = create_next_cluster(stage).await?;
    let add = |rollup: Address| format!("rollup add {rollup} --accept unheard");
    stage.check_refused(cluster, &add(NEXT_ROLLUP), "family", "a second rollup in a cluster of 4.x").await?;
    let what = "on a public chain, a rollup of 4.1.2 in a cluster of 5/6";
    stage.check_refused(&second, &add(stage.rollup.address), "family", what).await?;
    make_canonical(&stage.l1, stage.site.l1_info().registry, NEXT_ROLLUP).await?;
    let mut node = SignerClient::new(
        second.access("node-1", &[1]),
        Family::V5,
        TypedDataContracts { address: NEXT_ROLLUP, ..stage.rollup },
    )?;
    stage.sign_next_duty(&mut node, &attester(1), TestDutyKind::Attestation).await?;
    stage.outcome.check("a cluster that was created, and restarted, before its rollup became canonical signs for it", true);
    drop(second);

    cluster.restart_gracefully(2).await?;
    cluster.wait_for_status(2, "open ports", |status| status["official_nodes"]["ports_open"] == true).await?;
    let mut node = SignerClient::new(cluster.access("node-2", &[2]), Family::V4, stage.rollup)?;
    stage.sign_next_duty(&mut node, &attester(1), TestDutyKind::Attestation).await?;
    let warning = cluster.wait_for_warning("not_canonical").await?;
    let reads_bound = warning.contains(&format!("works only on {}.", stage.rollup.address));
    stage.outcome.check("restarted under the next canonical rollup, a replica reads the bound one, and serves", reads_bound);

    let report: Value = serde_json::from_str(&cluster.replica(2).ollin(&["doctor", "--node", "--json"]).await?.text)?;
    let has = |fields| contains_object(&report["checks"], &fields);
    let is_well =
        ["settings", "keystore", "certificates"].iter().all(|subject| has(json!({"subject": subject, "verdict": "ok"})));
    let is_spared = !["blobs", "funds", "registration"].iter().any(|subject| has(json!({"subject": subject})));
    stage.outcome.check(
        "`doctor --node` wants neither keys, blobs nor funds",
        is_well && is_spared && !has(json!({"subject": "rollup", "verdict": "fail"})),
    );

    let next = NEXT_ROLLUP.into_word().into();
    deploy(&stage.l1, OTHER_REGISTRY, &[("getCanonicalRollup()", next), ("getRollup(uint256)", next)]).await?;
    cluster.replica_mut(2).kill()?;
    cluster.replica_mut(2).set_env("REGISTRY_CONTRACT_ADDRESS", OTHER_REGISTRY.to_string());
    let why = format!("bound to rollup {}", stage.rollup.address);
    stage.check_start_fails(cluster.replica(2), &why, "a replica whose L1 leads only to another rollup").await?;
    stage.rollup.address = NEXT_ROLLUP;
    Ok(())
}

/// Deploys a stub of the network's next rollup, and returns a running cluster that is bound to it. No registry lists that rollup
/// yet.
async fn create_next_cluster(stage: &mut AdoptionFixture<'_>) -> Result<TestCluster> {
    let mut cluster = stage.lay_out_for("next", NEXT_ROLLUP).await?;
    let what = "a replica whose ROLLUP_CONTRACT_ADDRESS has no contract";
    stage.check_start_fails(cluster.replica(1), "ROLLUP_CONTRACT_ADDRESS", what).await?;
    deploy_rollup(stage, NEXT_ROLLUP, stage.site.l1_info().genesis_time).await?;
    cluster.start().await?;
    cluster.create(Family::V5, &[attester(1)]).await?;
    cluster.restart_gracefully(1).await?;
    Ok(cluster)
}
