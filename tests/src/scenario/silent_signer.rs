//! Checks the effect of an unreachable remote signer. Only the attestations and proposals of the attester whose key it holds may
//! be lost.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::Permissions;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

use alloy::primitives::Address;
use anyhow::{Context, Result};
use ollin_chaos::{Emitted, OutletHistory};
use ollin_guard::DutyKind;
use serde_json::{Value, json};

use crate::port;
use crate::report::ScenarioOutcome;
use crate::world::World;

/// The number of slots, of the attesters that can sign, within which a checkpoint must land.
const SLOTS_TO_LAND: u32 = 4;

/// Restarts a follower with an unreachable remote signer for one attester, and makes it the leader. Checks that a checkpoint
/// lands with the attestations of all other attesters.
pub(super) async fn run_scenario(world: &mut World, outcome: &mut ScenarioOutcome) -> Result<()> {
    let leader = world.wait_until_settled(super::SETTLE_TIMEOUT).await?;
    let silent = world.l1_info().validators.last().context("no attesters")?.address;
    // The port was free a moment ago, so nothing listens on it.
    let signer = format!("http://127.0.0.1:{}", port::free(1)?[0]);
    let replica = world.replicas().iter().find(|one| one.id() != leader).context("no follower")?;
    let (id, keystore) = (replica.id(), replica.variable("KEY_STORE_DIRECTORY").context("a replica without keys")?.to_owned());
    let changed = replica.directory().join("keystore.json");
    with_remote(Path::new(&keystore), &changed, silent, &signer)?;
    world.restart_with(&[id], &[("KEY_STORE_DIRECTORY", &changed.display().to_string())]).await?;
    world.make_leader(id).await?;

    let height = world.chain().head_number().await?;
    let look = || async {
        let (landed, mut attested) =
            (world.chain().landed_since(height + 1).await.ok()?, attested_by(id, &world.outlets().ok()?));
        landed.into_keys().find_map(|slot| Some((slot, attested.remove(&slot)?)))
    };
    let able = Vec::from_iter(world.attesters().await?.into_iter().filter(|attester| *attester != silent));
    let max_wait = world.clock().slots(SLOTS_TO_LAND);
    let (slot, attesters) = world.site.until_in_slots_of(&able, "a checkpoint without that signer", max_wait, look).await?;
    let all = world.l1_info().validators.len();
    outcome.check(
        format!("slot {slot} is on L1 with a signer that does not answer: {} of {all} attesters signed", attesters.len()),
        attesters.len() + 1 == all && !attesters.contains(&silent),
    );
    world.restart_with(&[id], &[("KEY_STORE_DIRECTORY", &keystore)]).await
}

/// Copies the keystore `from` to `to`, replacing the last attester's key with a reference to the remote signer at the URL
/// `signer`.
fn with_remote(from: &Path, to: &Path, attester: Address, signer: &str) -> Result<()> {
    let mut keystore: Value = serde_json::from_slice(&std::fs::read(from)?)?;
    let keys = keystore.pointer_mut("/validators/0/attester").and_then(Value::as_array_mut).context("no attesters' keys")?;
    // The keys are in the same order as the deployment's validators, so the last key belongs to `attester`.
    *keys.last_mut().context("no attesters' keys")? = json!({"address": attester, "remoteSignerUrl": signer});
    std::fs::write(to, keystore.to_string())?;
    Ok(std::fs::set_permissions(to, Permissions::from_mode(0o600))?)
}

/// Returns, for each slot, the attesters whose attestations appear in the outlet record of replica `id`.
fn attested_by(id: u64, history: &OutletHistory) -> BTreeMap<u64, BTreeSet<Address>> {
    let mut attested: BTreeMap<u64, BTreeSet<Address>> = BTreeMap::new();
    for emission in history.emissions.iter().filter(|emission| emission.origin.replica.get() == id) {
        if let Emitted::Signature(one) = &emission.emitted
            && one.key.duty.kind == DutyKind::Attestation
        {
            attested.entry(one.key.duty.slot.get()).or_default().insert(one.key.duty.attester);
        }
    }
    attested
}
