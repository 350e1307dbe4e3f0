//! Tests the admission of validators from inserts, while the test itself is another signer that publishes checkpoints.

use alloy::primitives::B256;
use anyhow::{Context, Result, ensure};
use ollin_dev_l1::DevAccount;
use ollin_protocol::blob::BlobCommitment;

use super::fixture::KeysFixture;
use crate::drop_in::{SigningOutcome, TestDuty, TestDutyKind, attester, keystore};
use crate::report::ScenarioOutcome;
use crate::scenario::hostile_checkpoints::proposal::{CorruptedField, HostileProposal, ProposalRoute};
use crate::wait::until_ok;

pub(super) async fn admit_and_watch(stage: &KeysFixture<'_>, outcome: &mut ScenarioOutcome) -> Result<()> {
    let (busy, stranger) = (publish(stage, None).await?, attester(3_000));
    let idle = stage.site.l1_info().validators.iter().find(|key| key.address != busy.address).context("a second validator")?;
    // Another signer may have signed this block a moment ago, and L1 would not show it.
    let block = TestDuty { kind: TestDutyKind::Block(0), ..stage.attestation(idle) };
    let floor = until_ok("the decisions on the inserts", async || {
        for key in [&stranger, &busy, idle] {
            stage.sign_with_own_key(&stage.attestation(key)).await?;
        }
        let warnings = stage.leader_status().await?["warnings"].to_string();
        ensure!(warnings.contains(&format!("{}, because their keys are at work", busy.address)), "{warnings}");
        stage.floor(idle.address).await?.context("the idle validator is unbound")
    })
    .await?;
    outcome.figure("slots that a key from an insert has lost", (floor + 1).saturating_sub(block.slot).to_string());
    let is_refused = stage.sign_with_own_key(&block).await?.refusal().is_some();
    outcome.check("an admitted key signs no block that another signer may have signed", is_refused && block.slot <= floor);
    outcome.check("a key that is at work is not admitted", stage.floor(busy.address).await?.is_none());
    outcome.check("an address without stake is not admitted", stage.floor(stranger.address).await?.is_none());
    stage.cluster.write_keystore(&keystore(&[&stage.keys[..], std::slice::from_ref(&busy)].concat()))?;
    let warning = stage.cluster.wait_for_warning("not_admitted").await?;
    outcome.check("the followers also find a key of their keystore at work", warning.contains(&busy.address.to_string()));

    stage.site.wait_for_slot(floor).await?;
    outcome.check("no other signer is reported yet", !stage.leader_status().await?.to_string().contains("other_signer"));
    publish(stage, Some(idle)).await?;
    let warning = stage.cluster.wait_for_warning("other_signer").await?;
    outcome.check("every replica reports the unclaimed attestation", warning.contains(&idle.address.to_string()));
    let status = stage.leader_status().await?;
    outcome.check("the status says that all rollups are watched", status["official_nodes"]["looks_for_foreign"] == true);
    let signs = stage.sign_with_own_key(&stage.attestation(idle)).await? == SigningOutcome::Signed;
    outcome.check("its attester is not frozen, and signs", signs && status["frozen"][0].is_null());
    stop_and_resume_proposals(stage, idle, outcome).await
}

async fn stop_and_resume_proposals(stage: &KeysFixture<'_>, key: &DevAccount, outcome: &mut ScenarioOutcome) -> Result<()> {
    let advice = format!("attester unfreeze {} --last-seen ", key.address);
    let slot = until_ok("the stop of the proposals", async || {
        let warnings = stage.leader_status().await?["warnings"].to_string();
        let (_, rest) = warnings.split_once(&advice).with_context(|| warnings.clone())?;
        Ok(rest.split(' ').next().unwrap_or_default().to_owned())
    })
    .await?;
    let block = || TestDuty { kind: TestDutyKind::Block(0), ..stage.attestation(key) };
    let is_refused = stage.sign_with_own_key(&block()).await?.refusal().is_some_and(|reason| reason.contains("another signer"));
    outcome.check("the key's block is refused", is_refused);
    let attests = stage.sign_with_own_key(&stage.attestation(key)).await?.refusal().is_none();
    outcome.check("the stopped key attests", attests);
    stage.ollin(&format!("{advice}{slot} --reason gone")).await?.ensure_success()?;
    let proposes = stage.sign_with_own_key(&block()).await? == SigningOutcome::Signed;
    outcome.check("the key proposes at once after the command in the warning", proposes);
    Ok(())
}

/// Publishes a checkpoint in a coming slot, with the attestations of its proposer and of `further`. Returns the proposer.
async fn publish(stage: &KeysFixture<'_>, further: Option<&DevAccount>) -> Result<DevAccount> {
    let (site, further_key) = (stage.site, further.map(|key| key.private_key));
    let proposal = HostileProposal { word: CorruptedField::FeeRecipient(B256::ZERO), route: ProposalRoute::Direct, further_key };
    until_ok("another signer's checkpoint", async || {
        let slot = site.clock.slot_now() + 1;
        site.wait_for_slot(slot).await?;
        let key = site.proposer(slot).await?;
        proposal.send_with_blob(&site.l1, slot, key.private_key, BlobCommitment::ZERO_BLOB).await?;
        Ok(key.clone())
    })
    .await
}
