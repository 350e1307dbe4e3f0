//! Compares the attestation and proposal rates that `ollin sequencer status` reports with the harness's own count from L1.

use anyhow::{Context, Result};
use serde_json::json;

use super::official_keys::ollin;
use crate::report::ScenarioOutcome;
use crate::world::World;

/// Checks the attestation and proposal rates that `ollin sequencer status` reports, for the whole committee and for the
/// development L1's last validator. That validator must already have missed an attestation.
pub(super) async fn run_scenario(world: &World, outcome: &mut ScenarioOutcome) -> Result<()> {
    let facts = world.l1_info();
    world.wait_for_slot_end(world.chain().landed().await?.into_keys().last().context("no checkpoint")?).await?;
    let silent = facts.validators.last().context("no attesters")?.address.to_string();
    let status = ollin(world.directory(), &["sequencer", "status", &silent, "--l1-rpc-urls", facts.rpc_url.as_str()]).await?;
    let slot = |name: &str| status["performance"][name].as_u64().with_context(|| format!("no {name} in {status}"));
    let (from, until) = (slot("from_slot")?, slot("until_slot")?);
    let signatures: Vec<usize> = world.chain().landed().await?.range(from..until).map(|(_, landed)| landed.signatures).collect();
    let expected = json!({
        "attestations": {"done": signatures.iter().sum::<usize>(), "due": signatures.len() * facts.validators.len()},
        "proposals": {"done": signatures.len(), "due": until - from},
    });
    let (all, own) = (&status["performance"]["committee"], &status["attesters"][0]["performance"]["attestations"]);
    outcome.check(format!("the committee's rates are {all}, expected {expected}"), *all == expected);
    let has_missed = own["due"] == signatures.len() && own["done"].as_u64() < own["due"].as_u64();
    outcome.check(format!("the silent attester's attestations are {own}"), has_missed);
    Ok(())
}
