//! One pass over L1: what the chain is at one L1 block.

use std::sync::Arc;
use std::time::Duration;

use alloy_primitives::B256;
use futures::{StreamExt, stream};
use ollin_l1::{CheckpointProposed, L1, L1Head, RollupStatus, Scrutiny};
use ollin_protocol::blob::{Blob, decode_blob_input};
use ollin_protocol::chain::CheckpointInputs;
use ollin_protocol::field::Fr;
use ollin_protocol::invalidation::Invalidation;
use ollin_protocol::propose::ProposeCall;
use ollin_protocol::schedule::Schedule;
use ollin_protocol::units::{CheckpointNumber, Epoch, L1BlockNumber, Slot};
use tokio::sync::mpsc;
use tokio::task::spawn_blocking;
use tokio::time::Instant;

use crate::error::{ArchiverError, SyncError};
use crate::fault::Fault;
use crate::inbox::follow;
use crate::kept;
use crate::published::{self, Attested, Published};
use crate::record::{InvalidCheckpoint, StoredCheckpoint, StoredMessage, SyncPoint};
use crate::store::Store;
use crate::tip::{Tip, TipState, Tips};
use crate::verification::{Unverified, Verification, Verified};

/// Checkpoints' worth of L1 blocks in one request for logs. Source: npm @aztec/archiver 4.1.2, `ARCHIVER_BATCH_SIZE`.
const BATCH_CHECKPOINTS: u64 = 100;
/// Checkpoints that are fetched at once, while earlier ones are verified.
const FETCHED_AHEAD: usize = 4;
/// How far before the tip's L1 block logs are read again when the sync point is lost: a reorg may have moved the tip's own
/// transaction to an earlier block. Source: npm @aztec/archiver 4.1.2, `src/modules/l1_synchronizer.ts`.
const REWIND_BLOCKS: u64 = 64;
/// For so many L1 slots the inbox must have more than was found before messages are looked for back to the last known one.
const FAR_LOOK_L1_SLOTS: u64 = 2;

/// What a pass found out besides the tip.
#[derive(Clone, Debug)]
pub(crate) struct Passed {
    pub(crate) tips: Tips,
    pub(crate) inbox_in_progress: CheckpointNumber,
    pub(crate) invalid: Vec<InvalidCheckpoint>,
    pub(crate) fault: Option<String>,
}

/// Brings the store in line with one L1 block after another.
#[derive(Debug)]
pub(crate) struct Synchronizer {
    l1: L1,
    store: Arc<Store>,
    schedule: Schedule,
    tip: TipState,
    /// The L1 block up to which messages have been read. A hint: whether it was right is told by the inbox's hash.
    messages_read: L1BlockNumber,
    /// Since when the inbox has had more than was found.
    missed_since: Option<Instant>,
    /// The checkpoint in front of which the archiver stands, and why: it need not be fetched again.
    faulty: Option<(B256, String)>,
    /// Logs are believed until the contracts show that some are missing.
    scrutiny: Scrutiny,
    proven: Tip,
    finalized: Tip,
}

impl Synchronizer {
    /// Goes on from what the store holds.
    pub(crate) fn new(l1: L1, store: Arc<Store>) -> Result<Self, ArchiverError> {
        let schedule = l1.schedule();
        let tip = tip_state(&store, &schedule, store.last_checkpoint()?)?;
        let genesis = Tip::genesis();
        let messages_read = L1BlockNumber::new(0);
        Ok(Self {
            l1,
            store,
            schedule,
            tip,
            messages_read,
            missed_since: None,
            faulty: None,
            scrutiny: Scrutiny::Believe,
            proven: genesis,
            finalized: genesis,
        })
    }

    /// The state at the tip of the pending chain.
    pub(crate) fn tip(&self) -> &TipState {
        &self.tip
    }

    /// Reads everything that L1 says at `head`.
    pub(crate) async fn pass(&mut self, head: &L1Head) -> Result<Passed, SyncError> {
        let passed = self.read(head).await;
        match &passed {
            Ok(_) => self.scrutiny = Scrutiny::Believe,
            Err(SyncError::CheckpointsMissing { .. } | SyncError::MessagesMissing { .. } | SyncError::Inbox(_)) => {
                self.scrutiny = Scrutiny::Check
            }
            Err(_) => {}
        }
        passed
    }

    async fn read(&mut self, head: &L1Head) -> Result<Passed, SyncError> {
        let inbox_in_progress = self.sync_messages(head).await?;
        let status = self.unwind_to_common(head).await?;
        let next_l1_block = head.timestamp.saturating_add(self.schedule.ethereum_slot_duration);
        let is_prune_due = self.l1.can_prune_at(head.hash, next_l1_block).await?;
        // A due prune happens in the next proposal: the chain to build on is the proven one already now.
        let target = if is_prune_due { status.proven } else { status.pending };
        if self.tip.checkpoint > target {
            tracing::warn!(tip = %self.tip.checkpoint, proven = %status.proven, "unproven checkpoints are dropped: a prune is due");
            self.unwind(target)?;
        }
        let target_archive = if is_prune_due { status.proven_archive } else { status.pending_archive };
        let fault = if self.tip.archive_root() == target_archive { None } else { self.sync_checkpoints(head, target).await? };
        let invalid = self.settle_invalid(head).await?;
        self.check_complete(target, target_archive, &invalid, fault.is_some())?;
        self.follow_proven(&status).await?;
        Ok(Passed { tips: self.tips()?, inbox_in_progress, invalid, fault })
    }

    /// Brings the messages in line with the inbox; tells which tree it is filling.
    async fn sync_messages(&mut self, head: &L1Head) -> Result<CheckpointNumber, SyncError> {
        let state = self.l1.inbox_state(head.hash).await?;
        let mut last = self.store.last_message()?;
        let agrees = |last: &Option<StoredMessage>| {
            let (count, hash) = last.map(|message| (message.count, message.rolling_hash)).unwrap_or_default();
            count == state.total && hash == state.rolling_hash
        };
        if agrees(&last) {
            (self.messages_read, self.missed_since) = (head.number, None);
            return Ok(state.in_progress);
        }
        while let Some(message) = last {
            // Messages in a block that is still on L1 are still in the inbox, and so are all before them.
            let block = self.l1.block_at(message.l1_block).await?;
            if block.is_none() && message.l1_block <= head.number {
                // Another endpoint has answered, which is behind.
                return Err(SyncError::BlockUnknown { block: message.l1_block, head: head.number });
            }
            if block.is_some_and(|block| block.hash == message.l1_block_hash) && message.count <= state.total {
                break;
            }
            tracing::warn!(index = message.index, l1_block = %message.l1_block, "message dropped: its L1 block is gone");
            self.store.unwind_messages(message.index)?;
            self.messages_read = self.messages_read.min(message.l1_block);
            last = self.store.message_before(message.index)?;
        }
        // Most likely an endpoint has a head and not yet its logs. Only then is it looked further back, for months it may be.
        let missed = self.missed_since.get_or_insert_with(Instant::now).elapsed();
        let patience = Duration::from_secs(self.schedule.ethereum_slot_duration.saturating_mul(FAR_LOOK_L1_SLOTS));
        let again = if missed < patience { self.messages_read } else { L1BlockNumber::new(0) };
        let mut from = last.map_or(self.l1.constants().l1_start_block, |message| message.l1_block);
        from = from.max(self.messages_read.saturating_sub(REWIND_BLOCKS));
        while !agrees(&last) && from <= head.number {
            let to = self.batch_end(from, head.number);
            let mut messages = Vec::new();
            for sent in self.l1.messages_sent(from, to, self.scrutiny).await?.events {
                if last.is_none_or(|message| message.index < sent.index) {
                    let followed = follow(last.as_ref(), &sent);
                    if followed.is_err() {
                        // One before it was not shown.
                        self.messages_read = again;
                    }
                    let message = followed?;
                    messages.push(message);
                    last = Some(message);
                }
            }
            self.store.insert_messages(&messages)?;
            self.messages_read = to;
            from = to.saturating_add(1);
        }
        if agrees(&last) {
            self.missed_since = None;
            return Ok(state.in_progress);
        }
        self.messages_read = again;
        let found = last.map_or(0, |message| message.count);
        // A hash that differs at the same count means that what is stored is of another fork: begin with it again.
        if let Some(message) = last.filter(|_| found >= state.total) {
            self.store.unwind_messages(message.index.saturating_sub(REWIND_BLOCKS))?;
            self.messages_read = L1BlockNumber::new(0);
        }
        Err(SyncError::MessagesMissing { expected: state.total, found })
    }

    /// Drops checkpoints from the tip down to the last one whose archive L1 still has: after a prune, an invalidation, a reorg.
    async fn unwind_to_common(&mut self, head: &L1Head) -> Result<RollupStatus, SyncError> {
        let status = self.l1.rollup_status(head.hash, self.tip.checkpoint).await?;
        if status.archive_of_asked == self.tip.archive_root() {
            return Ok(status);
        }
        self.require_common(head).await?;
        let mut number = self.tip.checkpoint;
        loop {
            number = number.previous().ok_or(SyncError::Genesis)?;
            let expected = match self.store.checkpoint(number)? {
                Some(checkpoint) => checkpoint.archive.root,
                None => self.store.genesis().archive().root,
            };
            if self.l1.archive_at(head.hash, number).await? == expected {
                break;
            }
        }
        tracing::warn!(from = %self.tip.checkpoint, to = %number, l1_block = %head.number, "checkpoints unwound: L1 dropped them");
        self.unwind(number)?;
        Ok(status)
    }

    /// Where L1 has nothing of what is kept here, nothing is unwound: most likely an endpoint is days behind, and what is dropped could not be
    /// read again once its blobs are gone.
    async fn require_common(&self, head: &L1Head) -> Result<(), SyncError> {
        let checkpoint = self.lowest()?;
        let Some(kept) = self.store.checkpoint(checkpoint)? else { return Ok(()) };
        if self.l1.archive_at(head.hash, checkpoint).await? == kept.archive.root {
            return Ok(());
        }
        Err(SyncError::Pruned { checkpoint, kept_from: checkpoint })
    }

    /// The lowest checkpoint to which the chain can be unwound.
    fn lowest(&self) -> Result<CheckpointNumber, ArchiverError> {
        let of_records = kept::lowest(self.store.kept_from()?, self.schedule.epoch_duration);
        Ok(self.store.history_from()?.max(of_records.unwrap_or_default()))
    }

    fn unwind(&mut self, to: CheckpointNumber) -> Result<(), SyncError> {
        let kept_from = self.lowest()?;
        if to < kept_from {
            return Err(SyncError::Pruned { checkpoint: to, kept_from });
        }
        let unwound = self.store.unwind_checkpoints(to);
        // Also if only some of them went.
        self.tip = tip_state(&self.store, &self.schedule, self.store.last_checkpoint()?)?;
        Ok(unwound?)
    }

    /// Reads the logs that have not been read yet and judges each checkpoint up to `target`.
    async fn sync_checkpoints(&mut self, head: &L1Head, target: CheckpointNumber) -> Result<Option<String>, SyncError> {
        let mut from = self.scan_start().await?;
        while from <= head.number {
            let to = self.batch_end(from, head.number);
            let mut events = self.l1.checkpoints_proposed(from, to, self.scrutiny).await?.events;
            events.retain(|event| self.tip.checkpoint < event.checkpoint && event.checkpoint <= target);
            if let Some(fault) = self.judge_all(head, events).await? {
                return Ok(Some(fault));
            }
            // A first pass over a long chain would else keep the state after every block until its end.
            if to < head.number
                && let Ok(finalized) = self.l1.proven_at_finalized().await
            {
                self.store.prune_history(kept::history_from(finalized.min(self.tip.checkpoint)))?;
            }
            from = to.saturating_add(1);
        }
        self.store.set_sync_point(Some(SyncPoint { block: head.number, hash: head.hash }))?;
        Ok(None)
    }

    /// The first L1 block whose logs have not been read, if the last one that has is still on L1; else some way before the tip.
    async fn scan_start(&self) -> Result<L1BlockNumber, SyncError> {
        let start = self.l1.constants().l1_start_block;
        if let Some(point) = self.store.sync_point()? {
            let block = self.l1.block_at(point.block).await?;
            if block.is_some_and(|block| block.hash == point.hash) {
                return Ok(point.block.saturating_add(1));
            }
        }
        let tip = self.store.checkpoint(self.tip.checkpoint)?;
        Ok(tip.map_or(start, |tip| tip.l1_block.saturating_sub(REWIND_BLOCKS).max(start)))
    }

    fn batch_end(&self, from: L1BlockNumber, head: L1BlockNumber) -> L1BlockNumber {
        let schedule = &self.schedule;
        let per_checkpoint = schedule.slot_duration.checked_div(schedule.ethereum_slot_duration).unwrap_or(1).max(1);
        from.saturating_add(BATCH_CHECKPOINTS.saturating_mul(per_checkpoint) - 1).min(head)
    }

    /// Judges checkpoints in order while later ones are fetched; tells why the archiver stands still, if it does.
    async fn judge_all(&mut self, head: &L1Head, events: Vec<CheckpointProposed>) -> Result<Option<String>, SyncError> {
        // By payload, not by archive: a right checkpoint may claim the same archive as a wrong one.
        if let Some((payload_digest, reason)) = &self.faulty
            && let Some(event) = events.iter().find(|event| event.payload_digest == *payload_digest)
            && self.tip.checkpoint.next() == Some(event.checkpoint)
            && self.l1.archive_at(head.hash, event.checkpoint).await? == event.archive
        {
            return Ok(Some(reason.clone()));
        }
        let (l1, store) = (&self.l1.clone(), &Arc::clone(&self.store));
        let (send, mut fetched) = mpsc::channel(FETCHED_AHEAD);
        let fetching = async move {
            let fetch = |event| async move { (published::fetch(l1, store, head.hash, &event).await, event) };
            let mut ahead = stream::iter(events).map(fetch).buffered(FETCHED_AHEAD);
            while let Some(next) = ahead.next().await
                && send.send(next).await.is_ok()
            {}
        };
        let judging = async move {
            while let Some((published, event)) = fetched.recv().await {
                let Some(published) = published? else { continue };
                if let Some(fault) = self.judge(&event, published).await? {
                    return Ok(Some(self.stand_still(&event, &fault)));
                }
            }
            Ok(None)
        };
        tokio::join!(fetching, judging).1
    }

    async fn judge(&mut self, event: &CheckpointProposed, published: Published) -> Result<Option<Fault>, SyncError> {
        let checkpoint = event.checkpoint;
        match published {
            _ if checkpoint <= self.tip.checkpoint => {}
            _ if self.tip.checkpoint.next() != Some(checkpoint) => self.skip_descendant(event)?,
            Published::Unreadable(source) => return Ok(Some(Fault::Calldata { checkpoint, source })),
            Published::Unattested { slot, reason, invalidation } => {
                tracing::warn!(%checkpoint, %slot, fault = reason, "checkpoint skipped: its attestations are not valid");
                self.remember_invalid(event, Some(slot), reason, invalidation)?;
            }
            Published::Attested(attested) => return self.take(event, *attested).await,
        }
        Ok(None)
    }

    /// Applies the checkpoint to our state, compares, stores.
    async fn take(&mut self, event: &CheckpointProposed, attested: Attested) -> Result<Option<Fault>, SyncError> {
        let Attested { call, block, blobs } = attested;
        let (checkpoint, slot, is_guess) = (event.checkpoint, call.args.header.slot, blobs.is_none());
        let mut verified = self.verify(event, &call, blobs.transpose()?).await?;
        if is_guess && verified.is_err() {
            let blobs = self.l1.blobs(&block, &event.versioned_blob_hashes).await?;
            verified = self.verify(event, &call, Some(blobs)).await?;
        }
        let Verified { built, blocks } = match verified {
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
        let store = Arc::clone(&self.store);
        let written = spawn_blocking(move || store.insert_checkpoint(&stored, &blocks).map(|()| stored)).await;
        let stored = written.map_err(|_| SyncError::Interrupted { checkpoint })??;
        self.advance(&stored, self.schedule.epoch_of(slot));
        tracing::info!(%checkpoint, %slot, l1_block = %block.number, block_hash = %stored.block_hash, transactions, "checkpoint verified");
        Ok(None)
    }

    async fn verify(
        &self,
        event: &CheckpointProposed,
        call: &ProposeCall,
        blobs: Option<Vec<Blob>>,
    ) -> Result<Result<Verified, Fault>, SyncError> {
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
        let verification = Verification {
            inputs,
            args: call.args,
            versioned_blob_hashes: event.versioned_blob_hashes.clone(),
            commitments: decode_blob_input(&call.blob_input).unwrap_or_default(),
            parent: self.tip.chain.clone(),
            state: self.store.state().tip().map_err(|error| self.store.unread(error))?,
        };
        // Not on the runtime's threads, which the log's heartbeats share.
        let verified = spawn_blocking(move || verification.verify(blobs.as_deref())).await;
        match verified.map_err(|_| SyncError::Interrupted { checkpoint })? {
            Ok(verified) => Ok(Ok(verified)),
            Err(Unverified::Fault(fault)) => Ok(Err(fault)),
            Err(Unverified::State(error)) => Err(self.store.unread(error).into()),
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
        self.faulty = None;
    }

    /// A checkpoint that does not follow ours stands on one that was skipped, or logs are missing.
    fn skip_descendant(&self, event: &CheckpointProposed) -> Result<(), SyncError> {
        let skipped = self.store.invalid_checkpoints()?;
        let Some(ancestor) = skipped.iter().find(|invalid| invalid.number < event.checkpoint) else {
            return Err(SyncError::CheckpointsMissing { expected: event.checkpoint, found: self.tip.checkpoint });
        };
        let reason = format!("stands on checkpoint {}, which is invalid", ancestor.number);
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
            archive: event.archive,
            slot,
            reason,
            invalidation,
            l1_block: event.l1_block,
            transaction: event.transaction,
        })?;
        Ok(())
    }

    fn stand_still(&mut self, event: &CheckpointProposed, fault: &Fault) -> String {
        let reason = fault.to_string();
        self.faulty = Some((event.payload_digest, reason.clone()));
        reason
    }

    /// Forgets invalid checkpoints that L1 has dropped since; gives those that are still in its pending chain.
    async fn settle_invalid(&self, head: &L1Head) -> Result<Vec<InvalidCheckpoint>, SyncError> {
        let mut remaining = Vec::new();
        for invalid in self.store.invalid_checkpoints()? {
            // The same checkpoint may have come again with valid attestations, and is ours then.
            let is_replaced = invalid.number <= self.tip.checkpoint;
            if !is_replaced && self.l1.archive_at(head.hash, invalid.number).await? == invalid.archive {
                remaining.push(invalid);
            } else {
                self.store.remove_invalid(&invalid)?;
            }
        }
        Ok(remaining)
    }

    /// Everything that L1 has is ours, or there is a known reason why not.
    fn check_complete(
        &self,
        target: CheckpointNumber,
        target_archive: Fr,
        invalid: &[InvalidCheckpoint],
        is_faulty: bool,
    ) -> Result<(), SyncError> {
        if self.tip.archive_root() == target_archive || is_faulty || !invalid.is_empty() {
            return Ok(());
        }
        // Logs behind the sync point are missing: the next pass reads them again from before the tip.
        self.store.set_sync_point(None)?;
        Err(SyncError::CheckpointsMissing { expected: target, found: self.tip.checkpoint })
    }

    /// The proven tip, believed if its archive is ours; the finalized one, as far as it is proven here.
    async fn follow_proven(&mut self, status: &RollupStatus) -> Result<(), SyncError> {
        if let Some(proven) = self.tip_at(status.proven, Some(status.proven_archive))? {
            self.proven = proven;
        } else if self.proven.checkpoint > self.tip.checkpoint {
            self.proven = self.tip_at(self.tip.checkpoint, None)?.unwrap_or(self.proven);
        }
        // An endpoint without that history refuses: the tip then stays where it was.
        let finalized = match self.l1.proven_at_finalized().await {
            Ok(number) => number.min(self.proven.checkpoint),
            Err(error) => {
                tracing::debug!(%error, "finalized tip not read");
                self.finalized.checkpoint.min(self.proven.checkpoint)
            }
        };
        if let Some(finalized) = self.tip_at(finalized, None)? {
            self.finalized = finalized;
            self.store.prune_history(kept::history_from(finalized.checkpoint))?;
            self.store.prune(kept::kept_from(finalized.checkpoint))?;
        }
        Ok(())
    }

    /// A tip of ours, if we have that checkpoint and its archive is the expected one.
    fn tip_at(&self, number: CheckpointNumber, archive: Option<Fr>) -> Result<Option<Tip>, SyncError> {
        if number == CheckpointNumber::new(0) {
            return Ok(Some(Tip::genesis()));
        }
        let stored = self.store.checkpoint(number)?;
        Ok(stored.filter(|stored| archive.is_none_or(|archive| stored.archive.root == archive)).as_ref().map(Tip::of))
    }

    fn tips(&self) -> Result<Tips, SyncError> {
        let checkpointed = self.tip_at(self.tip.checkpoint, None)?.unwrap_or_else(Tip::genesis);
        Ok(Tips { proposed: checkpointed, checkpointed, proven: self.proven, finalized: self.finalized })
    }
}

/// The state at a stored checkpoint, or at genesis.
pub(crate) fn tip_state(
    store: &Store,
    schedule: &Schedule,
    checkpoint: Option<StoredCheckpoint>,
) -> Result<TipState, ArchiverError> {
    let Some(checkpoint) = checkpoint else {
        return Ok(TipState::genesis(store.genesis()));
    };
    let epoch = schedule.epoch_of(checkpoint.slot());
    let mut epoch_out_hashes = vec![checkpoint.out_hash];
    let mut number = checkpoint.number;
    while let Some(previous) = number.previous() {
        match store.checkpoint(previous)? {
            Some(earlier) if schedule.epoch_of(earlier.slot()) == epoch => epoch_out_hashes.push(earlier.out_hash),
            Some(_) | None => break,
        }
        number = previous;
    }
    epoch_out_hashes.reverse();
    Ok(TipState {
        checkpoint: checkpoint.number,
        block: checkpoint.block(),
        slot: Some(checkpoint.slot()),
        chain: checkpoint.state,
        epoch_out_hashes,
        epoch: Some(epoch),
    })
}
