//! Fetches the calldata and blobs of a checkpoint that L1 has logged, and validates its attestations. None of this depends on the
//! world state, so later checkpoints can be fetched while earlier checkpoints are being verified.

use std::collections::BTreeMap;
use std::sync::Arc;

use alloy_primitives::{Address, B256};
use futures::{StreamExt, stream};
use ollin_l1::{BlobFetchError, CheckpointProposed, L1, L1Block, L1Error};
use ollin_protocol::attestations::{CommitteeAttestations, CommitteeEntry};
use ollin_protocol::blob::{Blob, BlobCommitment, blobs_from_fields, commitments_match, decode_blob_input};
use ollin_protocol::invalidation::Invalidation;
use ollin_protocol::propose::ProposeCall;
use ollin_protocol::units::{Epoch, Slot};
use parking_lot::Mutex;
use tokio::sync::OnceCell;
use tokio::task::spawn_blocking;

use crate::calldata::fetch_propose;
use crate::error::SyncError;
use crate::fault::CheckpointFault;
use crate::offence::Offence;
use crate::store::ArchiverStore;

/// The members that must attest in an epoch, or `None` if the epoch's escape hatch is open.
type RequiredCommittee = Option<Vec<Address>>;

/// The L1 block as of which checkpoints are fetched, with the committees that have been read for them.
pub(crate) struct RollupAtBlock {
    block: B256,
    /// The committee of each epoch, in a cell so that concurrent fetches share one read. The lock is not held during a read.
    committees: Mutex<BTreeMap<Epoch, Arc<OnceCell<RequiredCommittee>>>>,
}

impl RollupAtBlock {
    pub(crate) fn new(block: B256) -> Self {
        Self { block, committees: Mutex::default() }
    }

    async fn required_committee(&self, l1: &L1, slot: Slot) -> Result<RequiredCommittee, L1Error> {
        let epoch = l1.schedule().epoch_of(slot);
        let cell = Arc::clone(self.committees.lock().entry(epoch).or_default());
        let read = || async move {
            let (is_open, committee) = tokio::join!(l1.escape_hatch_open(self.block, epoch), l1.committee(slot));
            if is_open? { Ok(None) } else { committee.map(Some) }
        };
        cell.get_or_try_init(read).await.cloned()
    }
}

/// The result of fetching a checkpoint of L1's pending chain.
pub(crate) enum FetchedCheckpoint {
    /// The checkpoint's `propose` call cannot be found or parsed, so the checkpoint can be neither verified nor invalidated.
    Unreadable(CheckpointFault),
    /// The checkpoint's attestations are invalid.
    Unattested { slot: Slot, reason: String, invalidation: Option<Invalidation>, offence: Option<Offence> },
    /// The checkpoint's attestations are valid, or are not needed because the escape hatch is open.
    Attested(Box<AttestedCheckpoint>),
}

/// A checkpoint that has passed the attestation check, and whose contents still have to be verified.
pub(crate) struct AttestedCheckpoint {
    pub(crate) call: ProposeCall,
    pub(crate) block: L1Block,
    /// The versioned hashes of the checkpoint's blobs, from the L1 log.
    pub(crate) blob_hashes: Vec<B256>,
    /// The checkpoint's blobs, or `None` until [`download_blobs`] runs. It remains `None` if the checkpoint used no mana. Such an
    /// empty checkpoint is rebuilt without its blob, which works even after L1 has dropped the blob.
    pub(crate) blobs: Option<Result<Vec<Blob>, BlobFetchError>>,
}

impl AttestedCheckpoint {
    /// Returns the blob commitments from the calldata, if they match the versioned hashes in the L1 log.
    fn commitments(&self) -> Option<Vec<BlobCommitment>> {
        let commitments = decode_blob_input(&self.call.blob_input).ok()?;
        commitments.iter().map(BlobCommitment::versioned_hash).eq(self.blob_hashes.iter().copied()).then_some(commitments)
    }
}

/// Fetches the checkpoint of `event` as of `rollup`'s L1 block. Returns `None` if L1 has dropped the checkpoint by that block.
///
/// The attestations are validated before the header is parsed. A single committee member can put an unparsable header on L1, and
/// such a checkpoint must be invalidated like any other that lacks attestations.
///
/// Source: npm @aztec/archiver 4.1.2, `src/modules/validation.ts`.
pub(crate) async fn fetch(
    l1: &L1,
    store: &ArchiverStore,
    rollup: &RollupAtBlock,
    event: &CheckpointProposed,
) -> Result<Option<FetchedCheckpoint>, SyncError> {
    let checkpoint = event.checkpoint;
    // The L1 block is needed only at the end. Requesting it now saves a round trip.
    let (archive, block) = tokio::join!(l1.archive_at(rollup.block, checkpoint), l1.block_at(event.l1_block));
    if archive? != event.archive {
        return Ok(None);
    }
    let mut raw = match fetch_propose(l1, event).await? {
        Ok(raw) => raw,
        Err(source) => return Ok(Some(FetchedCheckpoint::Unreadable(CheckpointFault::Calldata { checkpoint, source }))),
    };
    let slot = raw.slot;
    // The list of signers in the calldata is not trusted. The logged hashes do not cover it, so the sender could have placed a
    // copy of the call with a false list before the real call.
    raw.signers.clear();
    if let Some(committee) = rollup.required_committee(l1, slot).await? {
        if let Err(fault) = raw.attestations.validate(&committee, &raw.attestation_root()) {
            let invalidation = Invalidation::for_fault(&fault, checkpoint, raw.attestations, committee);
            let offence = Offence::confirmed_by_l1(l1, rollup.block, (event, slot), invalidation.as_ref()).await?;
            return Ok(Some(FetchedCheckpoint::Unattested { slot, reason: fault.to_string(), invalidation, offence }));
        }
        raw.signers = signers(&raw.attestations, committee);
    }
    let call = match raw.parse() {
        Ok(call) => call,
        Err(source) => return Ok(Some(FetchedCheckpoint::Unreadable(CheckpointFault::Unparsable { checkpoint, slot, source }))),
    };
    let block = block?.filter(|block| block.hash == event.l1_block_hash);
    let block = block.ok_or(SyncError::BlockGone { checkpoint, block: event.l1_block })?;
    let blobs = store.executed(&call.args.header)?.and_then(|fields| blobs_from_fields(&fields).ok()).map(Ok);
    Ok(Some(FetchedCheckpoint::Attested(Box::new(AttestedCheckpoint {
        call,
        block,
        blob_hashes: event.versioned_blob_hashes.clone(),
        blobs,
    }))))
}

/// Downloads and checks the blobs of the checkpoints that have transactions and that this replica has not executed itself.
pub(crate) async fn download_blobs(l1: &L1, mut checkpoints: Vec<&mut AttestedCheckpoint>, concurrency: usize) {
    checkpoints.retain(|attested| attested.blobs.is_none() && !attested.call.args.header.total_mana_used.is_zero());
    let together = if checkpoints.len() > 1 { download_together(l1, &checkpoints, concurrency).await } else { None };
    let downloaded: Vec<Result<Vec<Blob>, BlobFetchError>> = match together {
        Some(all) => all.into_iter().map(Ok).collect(),
        None => {
            let downloads: Vec<_> = checkpoints.iter().map(|attested| l1.blobs(&attested.block, &attested.blob_hashes)).collect();
            stream::iter(downloads).buffered(concurrency).collect().await
        }
    };
    for (attested, blobs) in checkpoints.into_iter().zip(downloaded) {
        attested.blobs = Some(blobs);
    }
}

/// Downloads the blobs of several checkpoints and checks them in one batch, which computes a single KZG commitment. Returns
/// `None` if any blob is missing or wrong.
async fn download_together(l1: &L1, checkpoints: &[&mut AttestedCheckpoint], concurrency: usize) -> Option<Vec<Vec<Blob>>> {
    let commitments = checkpoints.iter().map(|attested| attested.commitments()).collect::<Option<Vec<_>>>()?;
    let downloads: Vec<_> =
        checkpoints.iter().map(|attested| l1.unchecked_blobs(&attested.block, &attested.blob_hashes)).collect();
    let (mut downloads, mut all) = (stream::iter(downloads).buffered(concurrency), Vec::new());
    while let Some(blobs) = downloads.next().await {
        all.push(blobs?);
    }
    let checked = spawn_blocking(move || {
        let pairs: Vec<_> = all.iter().flatten().zip(commitments.into_iter().flatten()).collect();
        commitments_match(&pairs).then_some(all)
    });
    checked.await.ok()?
}

/// Returns the members of `committee` that have a signature in `attestations`. The signatures are not verified here, so the
/// caller must have validated them.
fn signers(attestations: &CommitteeAttestations, committee: Vec<Address>) -> Vec<Address> {
    let entries = attestations.unpack(committee.len()).unwrap_or_default();
    committee
        .into_iter()
        .zip(entries)
        .filter(|(_, entry)| matches!(entry, CommitteeEntry::Signed(_)))
        .map(|(member, _)| member)
        .collect()
}
