//! What L1 holds of one logged checkpoint. None of it depends on our state, so that it is fetched ahead of its turn.

use alloy_primitives::B256;
use ollin_l1::{BlobError, CheckpointProposed, L1, L1Block};
use ollin_protocol::blob::{Blob, blobs_from_fields};
use ollin_protocol::invalidation::Invalidation;
use ollin_protocol::propose::ProposeCall;
use ollin_protocol::units::Slot;

use crate::calldata::{CalldataError, recover_propose};
use crate::error::SyncError;
use crate::store::Store;

/// A checkpoint of L1's pending chain.
pub(crate) enum Published {
    /// Its calldata cannot be found.
    Unreadable(CalldataError),
    /// Its attestations do not hold.
    Unattested { slot: Slot, reason: String, invalidation: Option<Invalidation> },
    /// The committee stands behind it.
    Attested(Box<Attested>),
}

/// A checkpoint that is to be verified.
pub(crate) struct Attested {
    pub(crate) call: ProposeCall,
    pub(crate) block: L1Block,
    /// None where no mana was used: an empty checkpoint is made again without them, also when L1 has long dropped them.
    pub(crate) blobs: Option<Result<Vec<Blob>, BlobError>>,
}

/// Reads a checkpoint as of the L1 block `head`; `None` if L1 has dropped it by then.
///
/// Source: npm @aztec/archiver 4.1.2, `src/modules/validation.ts`.
pub(crate) async fn fetch(
    l1: &L1,
    store: &Store,
    head: B256,
    event: &CheckpointProposed,
) -> Result<Option<Published>, SyncError> {
    let checkpoint = event.checkpoint;
    if l1.archive_at(head, checkpoint).await? != event.archive {
        return Ok(None);
    }
    let transaction = l1.logged_transaction(event.l1_block, event.transaction).await?;
    let call = match recover_propose(&transaction, l1.contracts().rollup, event) {
        Ok(call) => call,
        Err(error) => return Ok(Some(Published::Unreadable(error))),
    };
    let (header, slot) = (&call.args.header, call.args.header.slot);
    if !l1.escape_hatch_open(head, l1.schedule().epoch_of(slot)).await? {
        let committee = l1.committee(slot).await?;
        if let Err(fault) = call.attestations.validate(&committee, &call.args.attestation_root()) {
            let invalidation = Invalidation::of(&fault, checkpoint, call.attestations, committee);
            return Ok(Some(Published::Unattested { slot, reason: fault.to_string(), invalidation }));
        }
    }
    let block = l1.block_at(event.l1_block).await?.filter(|block| block.hash == event.l1_block_hash);
    let block = block.ok_or(SyncError::BlockGone { checkpoint, block: event.l1_block })?;
    let blobs = match store.executed(header)?.and_then(|fields| blobs_from_fields(&fields).ok()) {
        Some(own) => Some(Ok(own)),
        None if header.total_mana_used.is_zero() => None,
        None => Some(l1.blobs(&block, &event.versioned_blob_hashes).await),
    };
    Ok(Some(Published::Attested(Box::new(Attested { call, block, blobs }))))
}
