//! Defines the one kind of slashable offence that L1 proves, which is proposing a checkpoint with bad attestations.

use alloy_primitives::B256;
use ollin_l1::{CheckpointProposed, L1, L1Error};
use ollin_protocol::invalidation::Invalidation;
use ollin_protocol::units::{L1BlockNumber, Slot};
use serde::{Deserialize, Serialize};

/// A checkpoint that its proposer has published with bad attestations. The record outlasts the checkpoint's invalidation, because
/// the slashing vote comes hours later.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Offence {
    /// The checkpoint's slot, which identifies the proposer.
    pub slot: Slot,
    pub kind: OffenceKind,
    /// The L1 block that contains the checkpoint.
    pub l1_block: L1BlockNumber,
    /// The hash of that L1 block. The offence counts only while L1's chain still has this block.
    pub l1_block_hash: B256,
}

/// The fault in a checkpoint's attestations. The order of the variants is part of the stored format.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum OffenceKind {
    TooFewAttestations,
    WrongAttestation,
}

impl Offence {
    /// Returns the offence that the checkpoint of `event` is, if the rollup accepts its `invalidation` at the L1 block `head`.
    /// Asking the rollup keeps a fault in our own validation from becoming a vote against an honest proposer.
    pub(crate) async fn confirmed_by_l1(
        l1: &L1,
        head: B256,
        (event, slot): (&CheckpointProposed, Slot),
        invalidation: Option<&Invalidation>,
    ) -> Result<Option<Self>, L1Error> {
        let Some(invalidation) = invalidation else { return Ok(None) };
        let kind = invalidation.wrong_attestation.map_or(OffenceKind::TooFewAttestations, |_| OffenceKind::WrongAttestation);
        let offence = Self { slot, kind, l1_block: event.l1_block, l1_block_hash: event.l1_block_hash };
        Ok(l1.accepts_invalidation(head, invalidation).await?.then_some(offence))
    }
}
