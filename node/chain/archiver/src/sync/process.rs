//! Processes one fetched checkpoint. The checkpoint is verified and stored, skipped as invalid, or reported as a fault.

use ollin_l1::CheckpointProposed;
use ollin_protocol::blob::{Blob, decode_blob_input};
use ollin_protocol::chain::CheckpointInputs;
use ollin_protocol::invalidation::Invalidation;
use ollin_protocol::propose::ProposeCall;
use ollin_protocol::units::{Epoch, Slot};
use tokio::task::spawn_blocking;

use super::Synchronizer;
use crate::checkpoint_fetch::{AttestedCheckpoint, FetchedCheckpoint};
use crate::error::SyncError;
use crate::fault::CheckpointFault;
use crate::record::{InvalidCheckpoint, StoredCheckpoint};
use crate::tip::TipState;
use crate::verification::{CheckpointVerifier, VerificationError, VerifiedCheckpoint};

impl Synchronizer {
    /// Stores a valid checkpoint or skips an invalid checkpoint. Returns the fault if the checkpoint can be neither stored nor
    /// skipped.
    pub(super) async fn process_checkpoint(
        &mut self,
        event: &CheckpointProposed,
        published: FetchedCheckpoint,
    ) -> Result<Option<CheckpointFault>, SyncError> {
        let checkpoint = event.checkpoint;
        if let FetchedCheckpoint::Unattested { offence: Some(offence), .. } = &published {
            self.store.insert_offence(offence)?;
        }
        match published {
            _ if checkpoint <= self.tip.checkpoint => {}
            _ if self.tip.checkpoint.next() != Some(checkpoint) => self.skip_descendant(event)?,
            FetchedCheckpoint::Unreadable(fault) => return Ok(Some(fault)),
            FetchedCheckpoint::Unattested { slot, reason, invalidation, .. } => {
                tracing::warn!(%checkpoint, %slot, fault = reason, "checkpoint skipped: its attestations are not valid");
                self.remember_invalid(event, Some(slot), reason, invalidation)?;
            }
            FetchedCheckpoint::Attested(attested) => return self.verify_and_store(event, *attested).await,
        }
        Ok(None)
    }

    /// Verifies an attested checkpoint against this replica's state and stores it. Returns the fault if verification fails.
    async fn verify_and_store(
        &mut self,
        event: &CheckpointProposed,
        attested: AttestedCheckpoint,
    ) -> Result<Option<CheckpointFault>, SyncError> {
        self.disk_reserve.require_room(self.store.path(), 0)?;
        let AttestedCheckpoint { call, block, blobs, .. } = attested;
        let (checkpoint, slot, is_guess) = (event.checkpoint, call.args.header.slot, blobs.is_none());
        let mut verified = self.verify(event, &call, blobs.transpose()?).await?;
        if is_guess && verified.is_err() {
            let blobs = self.l1.blobs(&block, &event.versioned_blob_hashes).await?;
            verified = self.verify(event, &call, Some(blobs)).await?;
        }
        let VerifiedCheckpoint { built, blocks } = match verified {
            Ok(verified) => verified,
            Err(fault) => return Ok(Some(fault)),
        };
        let stored = StoredCheckpoint {
            number: checkpoint,
            header: built.header,
            archive: built.last_block.archive,
            first_block: self.tip.block.saturating_add(1),
            block_header: built.last_block.header,
            block_hash: built.last_block.hash,
            out_hash: built.out_hash,
            fee_asset_price_modifier: call.args.fee_asset_price_modifier,
            attestations: call.attestations,
            signers: call.signers,
            l1_block: block.number,
            l1_block_hash: block.hash,
            l1_timestamp: block.timestamp,
            transaction: event.transaction,
            state: built.state,
        };
        let transactions: usize = blocks.iter().map(|block| block.effects.len()).sum();
        let stored = self.blocking(move |store| store.insert_checkpoint(&stored, &blocks).map(|()| stored)).await?;
        self.advance(&stored, self.schedule.epoch_of(slot));
        tracing::info!(%checkpoint, %slot, l1_block = %block.number, block_hash = %stored.block_hash, transactions, "checkpoint verified");
        Ok(None)
    }

    async fn verify(
        &self,
        event: &CheckpointProposed,
        call: &ProposeCall,
        blobs: Option<Vec<Blob>>,
    ) -> Result<Result<VerifiedCheckpoint, CheckpointFault>, SyncError> {
        let (checkpoint, header, constants) = (event.checkpoint, &call.args.header, self.l1.constants());
        let inputs = CheckpointInputs {
            chain_id: constants.chain_id,
            rollup_version: constants.rollup_version,
            checkpoint,
            first_block: self.tip.block.saturating_add(1),
            slot: header.slot,
            timestamp: self.schedule.slot_start(header.slot),
            coinbase: header.coinbase,
            fee_recipient: header.fee_recipient,
            gas_fees: header.gas_fees,
            mana_limit: None,
            messages: self.store.messages_of(checkpoint)?,
            previous_out_hashes: self.tip.previous_out_hashes(self.schedule.epoch_of(header.slot)),
        };
        let verification = CheckpointVerifier {
            inputs,
            args: call.args,
            versioned_blob_hashes: event.versioned_blob_hashes.clone(),
            commitments: decode_blob_input(&call.blob_input).unwrap_or_default(),
            is_proven: checkpoint <= self.proven_on_l1,
            parent: self.tip.chain.clone(),
            executed: self.store.proposed(),
            state: self.store.state().tip().map_err(|error| self.store.state_error(error))?,
        };
        // Verification runs on a blocking thread so that it cannot delay Raft heartbeats on the async runtime.
        let verified = spawn_blocking(move || verification.verify(blobs.as_deref())).await;
        match verified.map_err(|_| SyncError::Interrupted)? {
            Ok(verified) => Ok(Ok(verified)),
            Err(VerificationError::Fault(fault)) => Ok(Err(fault)),
            Err(VerificationError::State(error)) => Err(self.store.state_error(error).into()),
        }
    }

    fn advance(&mut self, stored: &StoredCheckpoint, epoch: Epoch) {
        let mut epoch_out_hashes = self.tip.previous_out_hashes(epoch);
        epoch_out_hashes.push(stored.out_hash);
        self.tip = TipState {
            checkpoint: stored.number,
            block: stored.block(),
            slot: Some(stored.slot()),
            chain: stored.state.clone(),
            epoch_out_hashes,
            epoch: Some(epoch),
        };
        self.faulty_checkpoint = None;
    }

    /// Handles a checkpoint that does not directly follow the stored tip. If an ancestor was skipped as invalid, this checkpoint
    /// is recorded as invalid too. Otherwise logs are missing, and an error is returned.
    fn skip_descendant(&self, event: &CheckpointProposed) -> Result<(), SyncError> {
        let skipped = self.store.invalid_checkpoints()?;
        let Some(ancestor) = skipped.iter().find(|invalid| invalid.number < event.checkpoint) else {
            return Err(SyncError::CheckpointsMissing { expected: event.checkpoint, found: self.tip.checkpoint });
        };
        let reason = format!("builds on checkpoint {}, which is invalid", ancestor.number);
        self.remember_invalid(event, None, reason, None)
    }

    fn remember_invalid(
        &self,
        event: &CheckpointProposed,
        slot: Option<Slot>,
        reason: String,
        invalidation: Option<Invalidation>,
    ) -> Result<(), SyncError> {
        metrics::counter!("ollin_archiver_invalid_checkpoints_total").increment(1);
        self.store.insert_invalid(&InvalidCheckpoint {
            number: event.checkpoint,
            archive: event.archive.0,
            slot,
            reason,
            invalidation,
            l1_block: event.l1_block,
            transaction: event.transaction,
        })?;
        Ok(())
    }
}
