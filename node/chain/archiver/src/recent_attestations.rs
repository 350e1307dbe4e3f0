//! Searches L1 for recent attestations by given keys. A cluster runs this search before it starts signing, to detect that its
//! keys are in use elsewhere (safety rule R9).

use std::collections::BTreeSet;

use alloy_primitives::{Address, B256};
use ollin_l1::{CheckpointProposed, FoundEvents, L1, L1Error, LogCheck};
use ollin_protocol::propose::RawProposeCall;
use ollin_protocol::signature::recover;
use ollin_protocol::units::{L1BlockNumber, SigningRoot, Slot};

use crate::calldata::fetch_propose;

/// The number of L1 blocks covered by one request for logs.
const LOG_BATCH_BLOCKS: u64 = 1_000;

/// An attestation in a checkpoint that was proposed on L1.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ObservedAttestation {
    pub attester: Address,
    pub slot: Slot,
    pub root: SigningRoot,
    pub l1_block: L1BlockNumber,
    /// The hash of the L1 transaction that carried the attestation.
    pub transaction: B256,
}

/// Returns the attestations by `attesters` in all checkpoints proposed on L1 for slot `since` or later, newest first. Checkpoints
/// that L1 later dropped are included.
///
/// Only attestations are searched, because an attestation covers its slot and the proposer's signature over the bundle does not.
/// No proposer is missed, as the rollup accepts no checkpoint without the proposer's attestation.
///
/// A signature that never reached L1 is not found. The result is marked partial if logs are missing, or if a contract assembled a
/// proposal and no trace of it is available.
///
/// # Errors
/// [`L1Error`] if L1 cannot be read.
pub async fn find_recent_attestations(
    l1: &L1,
    attesters: &BTreeSet<Address>,
    since: Slot,
) -> Result<FoundEvents<ObservedAttestation>, L1Error> {
    let head = l1.head().await?;
    let mut from = l1.first_block_from(l1.schedule().slot_start(since), head.number).await?;
    let (mut found, mut is_partial) = (Vec::new(), false);
    while from <= head.number {
        let to = from.saturating_add(LOG_BATCH_BLOCKS - 1).min(head.number);
        let shown = l1.checkpoints_proposed(from, to, LogCheck::DetectPruning).await?;
        is_partial |= shown.is_partial;
        for event in shown.events {
            match fetch_propose(l1, &event).await? {
                Ok(call) => found.extend(attestations_by(&call, &event, attesters).into_iter().filter(|one| one.slot >= since)),
                Err(error) => {
                    tracing::warn!(checkpoint = %event.checkpoint, %error, "the attestations of a checkpoint on L1 cannot be read");
                    is_partial = true;
                }
            }
        }
        from = to.saturating_add(1);
    }
    found.sort_by_key(|one| std::cmp::Reverse(one.slot));
    Ok(FoundEvents { events: found, is_partial })
}

fn attestations_by(call: &RawProposeCall, event: &CheckpointProposed, attesters: &BTreeSet<Address>) -> Vec<ObservedAttestation> {
    let (slot, root) = (call.slot, call.attestation_root());
    let signatures = call.attestations.signatures();
    let signers = signatures.iter().filter_map(|raw| recover(&root, &raw.parse().ok()?).ok());
    let ours = signers.filter(|signer| attesters.contains(signer));
    ours.map(|attester| ObservedAttestation { attester, slot, root, l1_block: event.l1_block, transaction: event.transaction })
        .collect()
}
