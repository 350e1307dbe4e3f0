//! Tests that the cluster recovers from invalid checkpoints that another committee member sends to L1.
//!
//! That member proposes checkpoints with only its own attestation, each with one 32-byte value that no node can process. The
//! cluster holds the committee's other three keys, and must invalidate each such checkpoint in its own next slot.

pub(super) mod proposal;

use alloy::primitives::B256;
use anyhow::{Context, Result, ensure};
use rand::rngs::StdRng;
use rand::seq::SliceRandom;
use rand::{RngExt, SeedableRng};

use self::proposal::{CorruptedField, HostileProposal, ProposalRoute};
use super::{SETTLE_TIMEOUT, ScenarioOptions};
use crate::report::ScenarioOutcome;
use crate::wait::until;
use crate::world::World;
use crate::{agreement, peering};

pub(super) const OUR_KEYS: usize = 3;
/// The maximum number of slots that the scenario searches for one in which a given committee member is the proposer.
const MAX_SLOTS_PER_WAIT: u64 = 60;

pub(super) async fn run_scenario(world: &mut World, request: ScenarioOptions) -> Result<ScenarioOutcome> {
    let mut outcome = ScenarioOutcome::new("hostile-checkpoints", &[]);
    let keystore = world.keystore_of(OUR_KEYS)?;
    world.set_env("KEY_STORE_DIRECTORY", &keystore);
    // The long form lasts several slashing rounds. If the cluster slashed the hostile member, too few validators would be left
    // for a committee.
    let hostile_member = world.l1_info().validators[OUR_KEYS].address.to_string();
    world.set_env("SLASH_VALIDATORS_NEVER", &hostile_member);
    world.create_cluster().await?;
    world.wait_until_settled(SETTLE_TIMEOUT).await?;
    world.wait_for_first_checkpoint().await?;

    let mut random = StdRng::seed_from_u64(request.seed);
    let mut no_field_element = || B256::from(random.random::<[u8; 32]>()) | B256::right_padding_from(&[0x80]);
    let mut cases = vec![
        ("an archive that is no field element", CorruptedField::Archive(no_field_element()), ProposalRoute::Direct),
        ("its parent's archive", CorruptedField::ParentArchive, ProposalRoute::Direct),
        ("an archive of zeros", CorruptedField::Archive(B256::ZERO), ProposalRoute::Direct),
        (
            "a hash of block headers that is no field element",
            CorruptedField::BlockHeadersHash(no_field_element()),
            ProposalRoute::Direct,
        ),
        ("an out hash that is no field element", CorruptedField::OutHash(no_field_element()), ProposalRoute::Direct),
        ("a fee recipient that is no field element", CorruptedField::FeeRecipient(no_field_element()), ProposalRoute::Direct),
        (
            "an archive of ones, in a call that a contract assembles",
            CorruptedField::Archive(B256::repeat_byte(0xff)),
            ProposalRoute::Assembled,
        ),
    ];
    cases.shuffle(&mut random);
    cases.truncate(request.form.pick(2, cases.len()));
    for (name, word, route) in cases {
        let (slot, number) = propose(world, HostileProposal { word, route, further_key: None }).await?;
        let ours = next_slot(world, slot + 1, |key| key != hostile_member_key(world)).await?;
        let landed = world.wait_for_slot_result(ours).await?;
        outcome.check(
            format!("{name} in slot {slot}: our checkpoint in slot {ours} takes its number"),
            landed.is_some_and(|landed| landed.checkpoint() == number),
        );
    }

    let height = agreement::height(world).await?;
    world.kill(1)?;
    std::fs::remove_dir_all(world.replica(1).directory().join("data/archiver"))?;
    world.restart(1).await?;
    let caught_up =
        until("the same height", SETTLE_TIMEOUT, || async { agreement::height(world).await.ok().filter(|now| *now >= height) })
            .await;
    outcome.check("a replica with an empty archive reads past all of them", caught_up.is_ok());

    // Add an attestation by one of the cluster's own keys. Two signatures out of four are still too few for a valid checkpoint,
    // but the cluster did not make that signature and must freeze the attester.
    let further_key = Some(world.l1_info().validators[0].private_key);
    propose(
        world,
        HostileProposal { word: CorruptedField::Archive(B256::repeat_byte(0xff)), route: ProposalRoute::Assembled, further_key },
    )
    .await?;
    for replica in world.replicas() {
        let look = || replica.warning("frozen");
        let frozen = until("a frozen attester", world.clock().slots(3), look).await;
        outcome.check(format!("replica {} finds a foreign signature of ours in such a proposal", replica.id()), frozen.is_ok());
    }
    Ok(outcome)
}

pub(super) fn hostile_member_key(world: &World) -> B256 {
    world.l1_info().validators[OUR_KEYS].private_key
}

/// Sends the invalid proposal in the next slot of the hostile committee member. Returns that slot and the checkpoint's number.
async fn propose(world: &World, hostile: HostileProposal) -> Result<(u64, u64)> {
    let slot = next_slot(world, world.clock().slot_now() + 1, |key| key == hostile_member_key(world)).await?;
    world.wait_for_slot_end(slot - 1).await?;
    Ok((
        slot,
        hostile.send(world, slot, hostile_member_key(world)).await.with_context(|| format!("the proposal of slot {slot}"))?,
    ))
}

/// Returns the first slot, starting at `first`, whose proposer's key satisfies `is_wanted`. Waits for slots to pass while it
/// searches, because L1 knows proposers only a short time ahead.
pub(super) async fn next_slot(world: &World, first: u64, is_wanted: impl Fn(B256) -> bool) -> Result<u64> {
    let mut slot = first;
    while !is_wanted(peering::proposer(world, slot).await?.1) {
        ensure!(slot < first + MAX_SLOTS_PER_WAIT, "that proposer has none of {MAX_SLOTS_PER_WAIT} slots");
        world.wait_for_slot_end(slot - 1).await?;
        slot += 1;
    }
    Ok(slot)
}
